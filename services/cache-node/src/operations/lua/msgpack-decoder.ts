/** Decodes MessagePack for `cmsgpack.unpack`. Like Redis, it refuses the binary and extension types. */
import { costs } from './costs.ts'
import { scriptTableDepthMax } from './limits.ts'
import type { Stack } from './stack.ts'

export class MsgpackDecoder {
  /** The offset of the next value. */
  at: number
  readonly #stack: Stack
  readonly #bytes: Buffer

  constructor(stack: Stack, bytes: Buffer, at: number) {
    this.#stack = stack
    this.#bytes = bytes
    this.at = at
  }

  /** Pushes the next value. */
  push(depth = 0): void {
    const stack = this.#stack
    stack.machine.spend(costs.value)
    const type = this.#unsigned(1)
    if (type < 0x80) stack.push(type)
    else if (type < 0x90) this.#table('map', type - 0x80, depth + 1)
    else if (type < 0xa0) this.#table('array', type - 0x90, depth + 1)
    else if (type < 0xc0) this.#string(type - 0xa0)
    else if (type >= 0xe0) stack.push(type - 0x100)
    else if (type >= 0xde) this.#table('map', this.#unsigned(2 << (type - 0xde)), depth + 1)
    else if (type >= 0xdc) this.#table('array', this.#unsigned(2 << (type - 0xdc)), depth + 1)
    else if (type >= 0xd9) this.#string(this.#unsigned(1 << (type - 0xd9)))
    else if (type >= 0xca && type <= 0xd3) stack.push(this.#number(type))
    else if (type === 0xc2 || type === 0xc3) stack.push(type === 0xc3)
    else if (type === 0xc0) stack.pushNil()
    else stack.fail('Bad data format in input.')
  }

  #number(type: number): number {
    const bytes = this.#bytes
    this.#stack.machine.spend(costs.binaryNumber)
    if (type === 0xca) return bytes.readFloatBE(this.#take(4))
    if (type === 0xcb) return bytes.readDoubleBE(this.#take(8))
    const size = 1 << (type & 3)
    // Redis reads an unsigned 64-bit integer as a signed one too.
    if (size === 8) return Number(bytes.readBigInt64BE(this.#take(8)))
    return type < 0xd0 ? this.#unsigned(size) : bytes.readIntBE(this.#take(size), size)
  }

  #string(length: number): void {
    const from = this.#take(length)
    this.#stack.push(this.#bytes.subarray(from, this.at))
  }

  /** The table grows with its elements, because the input can announce more of them than it has. */
  #table(kind: 'array' | 'map', count: number, depth: number): void {
    const stack = this.#stack
    if (depth > scriptTableDepthMax) stack.fail(`Found too many nested data structures (${depth}) at byte ${this.at}`)
    stack.machine.spend(costs.nesting)
    stack.reserve()
    const table = stack.pushTable()
    for (let index = 1; index <= count; index++) {
      if (kind === 'array') stack.push(index)
      else this.push(depth)
      this.push(depth)
      stack.api.lua_rawset(stack.thread, table)
    }
  }

  #unsigned(size: number): number {
    return this.#bytes.readUIntBE(this.#take(size), size)
  }

  /** Consumes some bytes, and returns the offset of the first. */
  #take(size: number): number {
    if (size > this.#bytes.length - this.at) this.#stack.fail('Missing bytes in input.')
    this.at += size
    return this.at - size
  }
}
