/**
 * The arithmetic of `INCRBYFLOAT`. Redis computes with C's `long double` and prints 17 decimal places, so 0.1 + 0.2 is
 * 0.3. This file emulates the x86 format of that type, which has a 64-bit significand, with exact BigInt arithmetic.
 */

/** A finite number: `significand` × 2^`exponent`. */
export interface LongDouble {
  readonly significand: bigint
  readonly exponent: number
}

export const zero: LongDouble = { significand: 0n, exponent: 0 }

/** Redis refuses a number that has this many characters or more. */
export const longDoubleChars = 5_120
const significandBits = 64
/** The exponent of the smallest positive number, and the power of two that is too large to represent. */
const lowestExponent = -16_445
const overflowExponent = 16_384
/** A written exponent beyond this is out of range, whatever digits precede it. */
const hopelessExponent = 40_000
const decimalPlaces = 17

const decimal = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i
const hexadecimal = /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i

/** Parses a number like C's `strtold`. Returns undefined for invalid text, and for a number that is out of range. */
export function parseLongDouble(text: string): LongDouble | 'infinite' | undefined {
  if (text.length >= longDoubleChars) return undefined
  if (/^[+-]?inf(?:inity)?$/i.test(text)) return 'infinite'
  const hex = hexadecimal.exec(text)
  const [, sign, whole = '', fraction = '', written = '0'] = hex ?? decimal.exec(text) ?? []
  if (whole + fraction === '') return undefined
  const digits = BigInt(`${hex ? '0x' : ''}${whole}${fraction}`)
  if (digits === 0n) return zero
  if (Math.abs(Number(written)) > hopelessExponent) return undefined
  const power = Number(written) - fraction.length * (hex ? 4 : 1)
  const scale = (hex ? 2n : 10n) ** BigInt(Math.abs(power))
  const signed = sign === '-' ? -digits : digits
  const number = power < 0 ? nearest(signed, scale, 0) : nearest(signed * scale, 1n, 0)
  return number?.significand === 0n ? undefined : number
}

/** Returns the rounded sum, or undefined if it is too large. */
export function sumOf(a: LongDouble, b: LongDouble): LongDouble | undefined {
  const exponent = Math.min(a.exponent, b.exponent)
  const sum = (a.significand << BigInt(a.exponent - exponent)) + (b.significand << BigInt(b.exponent - exponent))
  return sum === 0n ? zero : nearest(sum, 1n, exponent)
}

/** Formats a number without an exponent and without trailing zeros. */
export function formatLongDouble({ significand, exponent }: LongDouble): string {
  const scaled = roundedQuotient(magnitudeOf(significand) * 10n ** BigInt(decimalPlaces), 1n, exponent)
  const digits = String(scaled).padStart(decimalPlaces + 1, '0')
  const fraction = digits.slice(-decimalPlaces).replace(/0+$/, '')
  const sign = significand < 0n && scaled > 0n ? '-' : ''
  return `${sign}${digits.slice(0, -decimalPlaces)}${fraction === '' ? '' : '.'}${fraction}`
}

/** Returns the number closest to `numerator` / `denominator` × 2^`power`, or undefined if that is too large. */
function nearest(numerator: bigint, denominator: bigint, power: number): LongDouble | undefined {
  const magnitude = magnitudeOf(numerator)
  const lengths = bitsOf(magnitude) - bitsOf(denominator)
  const isAbove =
    lengths < 0 ? magnitude << BigInt(-lengths) >= denominator : magnitude >> BigInt(lengths) >= denominator
  const exponent = Math.max(lowestExponent, lengths + (isAbove ? 1 : 0) + power - significandBits)
  const rounded = roundedQuotient(magnitude, denominator, power - exponent)
  if (bitsOf(rounded) + exponent > overflowExponent) return undefined
  return { significand: numerator < 0n ? -rounded : rounded, exponent }
}

/** Returns `numerator` / `denominator` × 2^`power`, rounded to the nearest integer with ties to even. */
function roundedQuotient(numerator: bigint, denominator: bigint, power: number): bigint {
  const dividend = numerator << BigInt(Math.max(0, power))
  const divisor = denominator << BigInt(Math.max(0, -power))
  const quotient = dividend / divisor
  const twiceRest = 2n * (dividend % divisor)
  return twiceRest > divisor || (twiceRest === divisor && quotient % 2n === 1n) ? quotient + 1n : quotient
}

function magnitudeOf(integer: bigint): bigint {
  return integer < 0n ? -integer : integer
}

function bitsOf(integer: bigint): number {
  return integer.toString(2).length
}
