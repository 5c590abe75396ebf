/**
 * Replaces the parts of Lua's libraries that use C's `long`. It has 64 bits in Redis but 32 in
 * WebAssembly, where `string.format('%d', milliseconds)` would overflow.
 */
import { type CFunction, types } from './c-api.ts'
import { costs } from './costs.ts'
import type { HostFunction } from './library.ts'
import { int64Of, uint64Of } from './numbers.ts'
import type { Stack } from './stack.ts'

const radixes: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 }
const allBits = 2n ** 64n - 1n

/** Wraps a Lua string function to clamp the position arguments at `indexes`, which could overflow 32 bits. */
export function withPositions(...indexes: number[]): HostFunction {
  return (stack, original) => {
    for (const index of indexes) {
      const position = stack.api.lua_tonumber(stack.thread, index)
      if (position >= 2 ** 31 && position < 2 ** 63) {
        stack.push(2 ** 30)
        stack.replace(index)
      }
    }
    return original(stack.thread)
  }
}

/** `string.format` with 64-bit integers. It formats `%d`, `%x` and the like itself, and leaves the rest to Lua. */
export function format(stack: Stack, original: CFunction): number {
  const template = stack.text(1)
  const directives = /%([-+ #0]{0,5})(\d{0,2})(?:\.(\d{0,2}))?(.)/gs
  let rewritten = ''
  let copied = 0
  let index = 1
  for (let match = directives.exec(template); match && index < stack.top; match = directives.exec(template)) {
    stack.machine.spend(costs.value)
    const [directive, flags = '', width, precision, letter = ''] = match
    if (directive !== '%%') index++
    if (radixes[letter] === undefined) continue
    stack.machine.spend(costs.formattedNumber)
    stack.push(formatInteger(stack.number(index), letter, flags, Number(width), precision))
    stack.replace(index)
    rewritten += `${template.slice(copied, match.index)}%s`
    copied = directives.lastIndex
  }
  stack.push(rewritten + template.slice(copied))
  stack.replace(1)
  return original(stack.thread)
}

function formatInteger(
  value: number,
  letter: string,
  flags: string,
  width: number,
  precision: string | undefined,
): string {
  const isSigned = letter === 'd' || letter === 'i'
  const integer = isSigned ? int64Of(value) : uint64Of(value)
  const magnitude = integer === 0n ? '' : (integer < 0n ? -integer : integer).toString(radixes[letter])
  let digits = magnitude.padStart(Number(precision ?? 1), '0')
  let prefix = ''
  if (integer < 0n) prefix = '-'
  else if (isSigned) prefix = ['+', ' '].find((sign) => flags.includes(sign)) ?? ''
  else if (flags.includes('#') && radixes[letter] === 16 && integer !== 0n) prefix = '0x'
  else if (flags.includes('#') && letter === 'o' && !digits.startsWith('0')) prefix = '0'
  const isLeftAligned = flags.includes('-')
  if (flags.includes('0') && !isLeftAligned && precision === undefined)
    digits = digits.padStart(width - prefix.length, '0')
  const text = letter === 'X' ? (prefix + digits).toUpperCase() : prefix + digits
  return isLeftAligned ? text.padEnd(width) : text.padStart(width)
}

export function tonumber(stack: Stack, original: CFunction): number {
  const base = stack.isAbsent(2) ? 10 : stack.number(2) | 0
  if (base === 10 && stack.type(1) === types.string) {
    // Parse plain decimals in JavaScript. The C library emulates 128-bit floats, which would dominate a script's time.
    const text = stack.text(1)
    if (/^-?\d{1,19}(\.\d{1,19})?$/.test(text)) return stack.result(Number(text))
  }
  if (base === 10 || base < 2 || base > 36) return original(stack.thread)
  const text = stack.text(1)
  stack.machine.spend(costs.value * (1 + text.length))
  const value = parseUnsigned(text, base)
  if (value === undefined) stack.pushNil()
  else stack.push(Number(value))
  return 1
}

/** Parses a whole string like C's `strtoul`. */
function parseUnsigned(text: string, base: number): bigint | undefined {
  const [, sign, digits] = /^[\t-\r ]*([-+]?)([\da-z]+)[\t-\r ]*$/i.exec(text) ?? []
  if (digits === undefined) return undefined
  let value = 0n
  for (const character of base === 16 ? digits.replace(/^0x(?=.)/i, '') : digits) {
    const digit = Number.parseInt(character, base)
    if (Number.isNaN(digit)) return undefined
    if (value <= allBits) value = value * BigInt(base) + BigInt(digit)
  }
  if (value > allBits) return allBits
  return sign === '-' ? -value & allBits : value
}
