/**
 * Refuses a runtime on which the client would fail later, or return wrong values. It looks for functions instead of a
 * version, so that Deno and Bun work. A built-in that only some values need is not listed here.
 */
import { RingholdError } from './protocol/errors.ts'

/** Throws RINGHOLD_BAD_CONFIG if the runtime lacks a built-in function that every client needs. */
export function checkBuiltIns(): void {
  const builtIns = {
    'JSON.isRawJSON': Reflect.get(JSON, 'isRawJSON'),
    'process.getBuiltinModule': process.getBuiltinModule,
  }
  const [missing] = Object.entries(builtIns).find(([, value]) => value === undefined) ?? []
  if (missing === undefined) return
  throw new RingholdError('RINGHOLD_BAD_CONFIG', {
    detail: `the SDK needs Node.js 26 or later, but this runtime (${process.version}) lacks ${missing}`,
    advice: 'Upgrade the runtime.',
  })
}
