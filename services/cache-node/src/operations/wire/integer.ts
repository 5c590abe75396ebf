/** Redis' syntax for integers, which applies to arguments and to the values of counters. */
import { int64Max, int64Min } from '../../replication/commands/counter.ts'

const int64Digits = 19
/** A number with up to this many digits is exact as a double. */
const exactDigits = 15

/**
 * Parses a signed 64-bit decimal integer. Returns undefined unless the bytes are the integer's shortest form, which
 * rules out a plus sign, leading zeros, spaces and `-0`.
 */
export function parseInteger(bytes: Uint8Array, from = 0, to: number = bytes.length): bigint | undefined {
  const isNegative = bytes[from] === 0x2d
  const first = isNegative ? from + 1 : from
  const digits = to - first
  if (digits < 1 || digits > int64Digits || (bytes[first] === 0x30 && to - from > 1)) return undefined
  let number = 0
  for (let at = first; at < to; at++) {
    const digit = (bytes[at] as number) - 0x30
    if (digit < 0 || digit > 9) return undefined
    number = number * 10 + digit
  }
  if (digits <= exactDigits) return BigInt(isNegative ? -number : number)
  const integer = BigInt(String.fromCharCode(...bytes.subarray(from, to)))
  return integer < int64Min || integer > int64Max ? undefined : integer
}
