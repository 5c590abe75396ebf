/**
 * Compare-and-set for one element of a collection. The console uses it, because a condition on the version of a busy
 * key would never hold. The condition is a fingerprint, so it does not count against the size limits of a request.
 */
import { hash32Bytes } from '../ring/hash.ts'

/** The key under which the options of a handle's write carry `ChangeSettings.ifElement`. It is not a public option. */
export const ifElementOption: unique symbol = Symbol.for('ringhold.ifElement')

/**
 * Returns the 52-bit fingerprint of a field's value or a member's score, and 0 for an absent element. A member of a plain
 * set has the score 0.
 */
export function elementFingerprintOf(value: Uint8Array | number | undefined): number {
  if (value === undefined) return 0
  const bytes = typeof value === 'number' ? Buffer.from(String(value)) : value
  return 1 + hash32Bytes(bytes, 1) * 2 ** 20 + (hash32Bytes(bytes, 2) >>> 12)
}
