/** Reports failures that a library gives its adapter no way to report. */
import { RingholdError } from '../protocol/index.ts'
import type { RingholdPartialError } from '../results.ts'

/** Returns a function that prints a process warning for each error code once. A closed client is not a failure. */
export function warningsOf(adapter: string): (error: unknown) => void {
  const warned = new Set<string>(['RINGHOLD_CLOSED'])
  return (error) => {
    const code = error instanceof RingholdError ? error.code : 'RINGHOLD_INTERNAL'
    if (warned.has(code)) return
    warned.add(code)
    const reason = error instanceof Error ? error.message : String(error)
    process.emitWarning(`${adapter} failed: ${reason}`, { type: 'RingholdWarning', code })
  }
}

/** The warnings of each adapter and cache that has failed. A library may create many adapters for one cache. */
const warningsBySource = new Map<string, (error: unknown) => void>()

/**
 * Returns a handler for `catch` that rethrows the error, for a library that may hide it. A failure that a retry cannot
 * cure, such as a rejected access token, also prints one warning for each cache and error code.
 */
export function warnAndThrowOf(adapter: string, cacheName: string): (error: unknown) => never {
  return (error) => {
    const failures = (error as Partial<RingholdPartialError>)?.failures?.values() ?? [error]
    for (const failure of failures) {
      if (!(failure instanceof RingholdError) || failure.retryable) continue
      const source = `${adapter} for the cache ${cacheName}`
      if (!warningsBySource.has(source)) warningsBySource.set(source, warningsOf(source))
      warningsBySource.get(source)?.(failure)
    }
    throw error
  }
}
