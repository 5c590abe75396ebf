/** Reports failures that a library gives its adapter no way to report. */
import { RingholdError } from '../protocol/index.ts'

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
