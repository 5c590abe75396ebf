/**
 * Importing this file turns on poisoning in the current thread, and makes the process fail if an assertion of Ringhold
 * has failed, even if the code under test has swallowed the error.
 */
import { type RingholdError, selfChecks } from '@ringhold/sdk/internal/protocol'

const unexpected: RingholdError[] = []

selfChecks.poisons = true
selfChecks.listeners.add((failure) => unexpected.push(failure))
process.on('exit', () => {
  for (const { stack } of unexpected.slice(0, 10)) console.log(`not ok - ${stack}`)
  if (unexpected.length > 0) process.exitCode = 1
})

/** Runs code that is expected to break invariants. Returns those invariants, which then do not fail the process. */
export async function brokenInvariantsOf(run: () => unknown): Promise<string[]> {
  const before = unexpected.length
  await run()
  return unexpected
    .splice(before)
    .map(({ facts }) => String(facts.detail).replace('assertion failed: expected that ', ''))
}

/** Lets the pools reuse their objects and buffers, as in production, until the test ends. */
export function withoutPoison(t: { teardown(run: () => void): void }): void {
  selfChecks.poisons = false
  t.teardown(() => {
    selfChecks.poisons = true
  })
}
