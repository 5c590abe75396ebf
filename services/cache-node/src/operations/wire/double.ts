/** Redis' syntax for the scores of sorted sets, which are 64-bit floating-point numbers. */

const decimal = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i
const hexadecimal = /^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i
const infinity = /^[+-]?inf(?:inity)?$/i
/** Redis prints an integer up to this size with all its digits. */
const plainInteger = 2 ** 62

/** Parses a number like C's `strtod`, which rounds a number that is out of range. Returns NaN for invalid text. */
export function parseDouble(text: string): number {
  if (decimal.test(text)) return Number(text)
  if (infinity.test(text)) return text.startsWith('-') ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY
  const [, sign, whole, fraction = '', power = '0'] = hexadecimal.exec(text) ?? []
  if (whole === undefined) return Number.NaN
  return Number.parseInt(`${sign}${whole}${fraction}`, 16) * 2 ** (Number(power) - 4 * fraction.length)
}

/** Like `parseDouble`, but also returns NaN for a number that was rounded to infinity or to zero. */
export function parseScore(text: string): number {
  const score = parseDouble(text)
  if (score === 0) return /^[+-]?(?:0x[0.]*(?:p|$)|[0.]*(?:e|$))/i.test(text) ? score : Number.NaN
  return Number.isFinite(score) || infinity.test(text) ? score : Number.NaN
}

/** Formats a number as Redis 7.2 does, with the fewest digits that identify it. */
export function formatDouble(value: number): string {
  if (Number.isSafeInteger(value)) return Object.is(value, -0) ? '-0' : String(value)
  if (value < 0) return `-${formatDouble(-value)}`
  if (value === Number.POSITIVE_INFINITY) return 'inf'
  if (Number.isInteger(value) && value <= plainInteger) return String(BigInt(value))
  const scientific = value.toExponential()
  const [mantissa = '', power] = scientific.split('e')
  const digits = mantissa.replace('.', '')
  const exponent = Number(power)
  const zeros = exponent + 1 - digits.length
  if (zeros >= 0) return zeros < 8 ? digits + '0'.repeat(zeros) : scientific
  return zeros > -7 || Math.abs(exponent) < 4 ? String(value) : scientific
}
