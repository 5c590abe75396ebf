/**
 * Assertions of invariants, for the client and the nodes. A failed assertion is a bug in Ringhold, and never the result
 * of bad input. It is counted and reported, and fails only the request that met it, because a request that ended the
 * process would be retried on the next node and end that one too.
 *
 * Messages are constant strings that state the invariant, so a passing assertion costs only its comparison.
 */
import { RingholdError } from './errors.ts'

/** The state of the self-checks, which all clients and nodes of a thread share. */
export const selfChecks = {
  /** The number of assertions that have failed. */
  failures: 0,
  /** The functions that are called with each failure, before it is thrown. */
  listeners: new Set<(failure: RingholdError) => void>(),
  /** Whether pools destroy returned objects and buffers instead of reusing them, so that a later use fails in tests. */
  poisons: false,
}

const failures = new WeakSet<object>()

/** Throws RINGHOLD_INTERNAL unless the condition holds. Use it where the error fails only the current request. */
export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) throw violated(invariant)
}

/**
 * Counts and reports a broken invariant, and returns its error without throwing it. Use it where an exception would also
 * abort the work of other requests, as in cleanup and in loops that complete many requests.
 */
export function violated(invariant: string): RingholdError {
  const failure = new RingholdError('RINGHOLD_INTERNAL', {
    detail: `assertion failed: expected that ${invariant}`,
    advice: 'Please report this as a bug in Ringhold.',
  })
  failures.add(failure)
  selfChecks.failures++
  for (const listener of selfChecks.listeners) listener(failure)
  return failure
}

/** Returns whether an error comes from an assertion that has failed in this thread, and so has been reported already. */
export function isAssertionFailure(error: unknown): boolean {
  return failures.has(error as object)
}
