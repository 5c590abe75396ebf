/** The `bit` library, with the interface of LuaBitOp. All results are signed 32-bit integers. */
import { costs } from './costs.ts'
import { extend, type HostFunction } from './library.ts'
import type { Stack } from './stack.ts'

export function openBitLibrary(stack: Stack): void {
  extend(stack, 'bit', {
    tobit: unary((bits) => bits),
    bnot: unary((bits) => ~bits),
    bswap: unary((bits) => (bits << 24) | ((bits & 0xff00) << 8) | ((bits >>> 8) & 0xff00) | (bits >>> 24)),
    band: folding((left, right) => left & right),
    bor: folding((left, right) => left | right),
    bxor: folding((left, right) => left ^ right),
    lshift: shifting((bits, count) => bits << count),
    rshift: shifting((bits, count) => bits >>> count),
    arshift: shifting((bits, count) => bits >> count),
    rol: shifting((bits, count) => (bits << count) | (bits >>> -count)),
    ror: shifting((bits, count) => (bits >>> count) | (bits << -count)),
    tohex,
  })
}

const double = new DataView(new ArrayBuffer(8))

/**
 * Converts an argument to a 32-bit integer. Adding 2^52 + 2^51 rounds it into the low bits of the double's mantissa.
 */
function bitsOf(stack: Stack, index: number): number {
  stack.machine.spend(costs.hostCall >>> 2)
  double.setFloat64(0, stack.number(index) + (2 ** 52 + 2 ** 51))
  return double.getInt32(4)
}

function unary(operate: (bits: number) => number): HostFunction {
  return (stack) => stack.result(operate(bitsOf(stack, 1)))
}

function shifting(operate: (bits: number, count: number) => number): HostFunction {
  return (stack) => stack.result(operate(bitsOf(stack, 1), bitsOf(stack, 2)) | 0)
}

function folding(operate: (left: number, right: number) => number): HostFunction {
  return (stack) => {
    let bits = bitsOf(stack, 1)
    for (let index = stack.top; index > 1; index--) bits = operate(bits, bitsOf(stack, index))
    return stack.result(bits)
  }
}

/** Formats the lowest hexadecimal digits of a number. A negative count selects uppercase. */
function tohex(stack: Stack): number {
  stack.machine.spend(costs.value)
  const all = (bitsOf(stack, 1) >>> 0).toString(16).padStart(8, '0')
  const count = stack.top < 2 ? 8 : bitsOf(stack, 2)
  const digits = all.slice(Math.max(0, 8 - Math.abs(count)))
  return stack.result(count < 0 ? digits.toUpperCase() : digits)
}
