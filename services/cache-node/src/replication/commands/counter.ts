/**
 * The increment of a counter, for all ports: Ringhold's own `increment`, and Redis' `INCRBY` and `HINCRBY`. A counter is
 * a signed 64-bit integer that is stored as decimal text, which any client can read as JSON.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'

/** The content type of a new counter. */
export const counterType = 'application/json'
export const int64Min = -(2n ** 63n)
export const int64Max = 2n ** 63n - 1n

export interface Increment {
  readonly by: bigint
  /** The value that a missing counter starts from. Default: 0. */
  readonly initial?: bigint | undefined
  /** The inclusive bounds of the result. */
  readonly min?: bigint | undefined
  readonly max?: bigint | undefined
}

/**
 * Adds to a stored counter, or to a missing one, and returns the sum and its stored form. Throws RINGHOLD_OUT_OF_RANGE
 * if the sum is out of bounds. `parse` reads the stored value or throws, because Redis accepts fewer spellings of a
 * number than Ringhold's own commands do.
 */
export function incremented(
  stored: Uint8Array | undefined,
  { by, initial = 0n, min = int64Min, max = int64Max }: Increment,
  parse: (stored: Uint8Array) => bigint,
): { readonly sum: bigint; readonly value: Uint8Array } {
  const sum = (stored === undefined ? initial : parse(stored)) + by
  if (sum < min || sum > max || sum < int64Min || sum > int64Max) {
    throw new RingholdError('RINGHOLD_OUT_OF_RANGE', {
      detail: `the counter would become ${sum}, which is outside its bounds or the signed 64-bit range`,
    })
  }
  return { sum, value: digitsOf(String(sum)) }
}

/** Returns the text of a number as bytes. */
export function digitsOf(digits: string): Uint8Array {
  const bytes = new Uint8Array(digits.length)
  for (let at = 0; at < digits.length; at++) bytes[at] = digits.charCodeAt(at)
  return bytes
}
