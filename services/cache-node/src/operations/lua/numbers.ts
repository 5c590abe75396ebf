/** Converts numbers as C does on the 64-bit machines that run Redis. */
import { costs } from './costs.ts'
import type { Machine } from './machine.ts'

/** Truncates a number to a signed 64-bit integer. As on x86, a number that does not fit gives the lowest one. */
export function int64Of(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n)
}

/** Truncates a number to an unsigned 64-bit integer. A negative number gives its two's complement. */
export function uint64Of(value: number): bigint {
  if (value >= 2 ** 64) return 0n
  return value >= 2 ** 63 ? BigInt(value) : BigInt.asUintN(64, int64Of(value))
}

/** Formats a number like C's `%.{digits}g`. */
export function formatNumber(machine: Machine, value: number, digits: number): string {
  if (Number.isSafeInteger(value)) {
    const text = Object.is(value, -0) ? '-0' : String(value)
    if (text.length <= digits) return text
  }
  if (Number.isNaN(value)) return 'nan'
  if (value < 0) return `-${formatNumber(machine, -value, digits)}`
  if (value === Number.POSITIVE_INFINITY) return 'inf'
  const [mantissa = '', power] = roundedToEven(machine, value, digits).split('e')
  const exponent = Number(power)
  const figures = mantissa.replace('.', '').replace(/0+$/, '')
  if (exponent < -4 || exponent >= digits) {
    return `${withPoint(figures, 1)}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`
  }
  return exponent < 0 ? `0.${'0'.repeat(-exponent - 1)}${figures}` : withPoint(figures, exponent + 1)
}

/** Like `toExponential` with `digits` significant digits, but rounds ties to even, as C does. */
function roundedToEven(machine: Machine, value: number, digits: number): string {
  // Charge more for very large or small numbers, because formatting them needs longer big-integer arithmetic.
  machine.spend(costs.formattedNumber * (1 + Math.abs(Math.log10(value || 1)) / 50))
  const longer = value.toExponential(digits)
  if (/[02468]\.?5e/.test(longer)) {
    machine.spend(4 * costs.formattedNumber)
    if (value.toExponential(digits + 30).includes(`5${'0'.repeat(30)}e`)) return longer.replace('5e', 'e')
  }
  return value.toExponential(digits - 1)
}

function withPoint(figures: string, at: number): string {
  return figures.length > at ? `${figures.slice(0, at)}.${figures.slice(at)}` : figures.padEnd(at, '0')
}
