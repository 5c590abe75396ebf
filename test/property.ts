import * as fc from 'fast-check'
import type { Test } from '#tap'

/**
 * The time limit for shrinking a counterexample. Without it, the test file could time out before reporting the failure.
 */
const shrinkMs = 60_000

/** The details of a failed check, with fast-check's report of the seed and the counterexample. */
type Failure<T> = fc.RunDetails<T> & { readonly report: string }

/** Checks a fast-check property. If any run fails, it fails the test with the shrunk counterexample and its seed. */
export async function holds<T>(
  t: Test,
  name: string,
  property: fc.Property<T>,
  runs = 500,
  draw: { readonly seed?: number } = {},
): Promise<void> {
  const failure = await shrunkFailureOf(property, { ...draw, numRuns: runs }, shrinkMs)
  // The error comes first, because the counterexample may be very long.
  if (failure) t.fail(`${name}\n${String(failure.errorInstance)}\n${failure.report}`)
  else t.pass(`${name} (${runs} runs)`)
}

/**
 * Returns a property's first failure, or undefined if every run passes. The time limit applies only to shrinking, so it
 * never reduces the number of runs. If the failure does not reproduce, it returns the original counterexample.
 */
export async function shrunkFailureOf<T>(
  property: fc.Property<T>,
  parameters: fc.Parameters<T>,
  limitMs: number,
): Promise<Failure<T> | undefined> {
  const found = await failureOf(property, { ...parameters, endOnFailure: true })
  if (!found?.counterexamplePath) return found
  const plugins = [...(parameters.plugins ?? []), fc.interruptAfterTimeLimit(limitMs)]
  const again = await failureOf(property, { ...parameters, seed: found.seed, path: found.counterexamplePath, plugins })
  return again?.counterexamplePath ? again : found
}

/** Runs `fc.assert`, and returns its failure instead of throwing it. An error in a generator still rejects. */
async function failureOf<T>(property: fc.Property<T>, parameters: fc.Parameters<T>): Promise<Failure<T> | undefined> {
  let details: fc.RunDetails<T> | undefined
  const recordDetails: fc.Plugin<T> = () => ({
    onAllRunsComplete(completed) {
      details = completed
    },
  })
  try {
    await fc.assert(property, { ...parameters, plugins: [recordDetails, ...(parameters.plugins ?? [])] })
    return undefined
  } catch (error) {
    if (details === undefined) throw error
    return { ...details, report: (error as Error).message }
  }
}
