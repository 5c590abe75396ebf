/**
 * Encodes Lua values as MessagePack for `cmsgpack.pack`, each in its shortest form. Reading a string costs work, which
 * keeps the result below 4 MiB.
 */
import { types } from './c-api.ts'
import { costs } from './costs.ts'
import type { Stack } from './stack.ts'

/** As in Redis, a table inside this many others is encoded as nil. This also ends a table that contains itself. */
const encodedLevels = 16
/** Holds a type byte and the number that follows it. */
const scratch = Buffer.alloc(9)

export class MsgpackEncoder {
  readonly #stack: Stack
  #bytes = ''

  constructor(stack: Stack) {
    this.#stack = stack
  }

  /** Returns the encodings of all arguments, one after the other. */
  encode(): string {
    const stack = this.#stack
    for (let index = 1, count = stack.top; index <= count; index++) this.#value(index, 0)
    return this.#bytes
  }

  #value(index: number, depth: number): void {
    const stack = this.#stack
    stack.machine.spend(costs.value)
    const type = stack.type(index)
    if (type === types.string) this.#bytes += encodedString(stack.text(index))
    else if (type === types.number) {
      stack.machine.spend(costs.binaryNumber)
      this.#bytes += encodedNumber(stack.number(index))
    } else if (type === types.boolean) this.#bytes += stack.boolean(index) ? '\xc3' : '\xc2'
    else if (type === types.table && depth < encodedLevels) this.#table(index, depth + 1)
    else this.#bytes += '\xc0'
  }

  #table(table: number, depth: number): void {
    const stack = this.#stack
    stack.machine.spend(costs.nesting)
    stack.reserve()
    const { count, isArray } = this.#shapeOf(table)
    const slot = stack.top + 1
    this.#bytes += isArray ? tableHeader(count, 0x90, 0xdc) : tableHeader(count, 0x80, 0xde)
    if (isArray) {
      for (let key = 1; key <= count; key++) {
        stack.pushField(table, key)
        this.#value(slot, depth)
        stack.pop()
      }
    } else {
      for (stack.pushNil(); stack.next(table); stack.pop()) {
        this.#value(slot, depth)
        this.#value(slot + 1, depth)
      }
    }
  }

  /** Counts the keys of a table. It is an array if they are exactly the integers from 1 to that count. */
  #shapeOf(table: number): { count: number; isArray: boolean } {
    const stack = this.#stack
    let count = 0
    let highest = 0
    for (stack.pushNil(); stack.next(table); stack.pop()) {
      stack.machine.spend(costs.hostCall)
      const key = stack.type(-2) === types.number ? stack.number(-2) : 0
      highest = Math.max(highest, key >= 1 && Number.isInteger(key) ? key : Number.POSITIVE_INFINITY)
      count++
    }
    return { count, isArray: highest === count }
  }
}

function encodedString(text: string): string {
  const { length } = text
  return (length < 32 ? String.fromCharCode(0xa0 + length) : unsigned(0xd9, length)) + text
}

function tableHeader(count: number, shortType: number, longType: number): string {
  return count < 16 ? String.fromCharCode(shortType + count) : unsigned(longType, count, 2)
}

function encodedNumber(value: number): string {
  if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) {
    return Math.fround(value) === value
      ? typed(0xca, scratch.writeFloatBE(value, 1))
      : typed(0xcb, scratch.writeDoubleBE(value, 1))
  }
  if (value >= -32 && value < 128) return String.fromCharCode(value & 0xff)
  if (value >= 2 ** 32 || value < -(2 ** 31))
    return typed(value > 0 ? 0xcf : 0xd3, scratch.writeBigInt64BE(BigInt(value), 1))
  if (value > 0) return unsigned(0xcc, value)
  const step = value >= -(2 ** 7) ? 0 : value >= -(2 ** 15) ? 1 : 2
  return typed(0xd0 + step, scratch.writeIntBE(value, 1, 2 ** step))
}

/** Encodes an integer below 2^32. `type` stands for one of `size` bytes, and each following type for twice as many. */
function unsigned(type: number, value: number, size = 1): string {
  return value < 256 ** size ? typed(type, scratch.writeUIntBE(value, 1, size)) : unsigned(type + 1, value, 2 * size)
}

/** Returns a type byte, followed by the number that has been written to `scratch` up to `end`. */
function typed(type: number, end: number): string {
  scratch[0] = type
  return scratch.toString('latin1', 0, end)
}
