/**
 * The `struct` library, with the interface and the error messages that it has in Redis. Each field and each byte of a
 * string costs work, which keeps a packed string below 4 MiB.
 */
import { costs } from './costs.ts'
import { extend } from './library.ts'
import { uint64Of } from './numbers.ts'
import type { Stack } from './stack.ts'
import { type Field, paddingOf, StructFormat } from './struct-format.ts'

/** Holds one number in little-endian order. Only the lowest eight bytes of a wider integer are used. */
const scratch = Buffer.alloc(8)

export function openStructLibrary(main: Stack): void {
  extend(main, 'struct', { pack, unpack, size })
}

function pack(stack: Stack): number {
  const format = new StructFormat(stack)
  // Redis reports a missing argument as nil.
  stack.pushNil()
  let bytes = ''
  let index = 2
  for (let field = format.next(); field !== undefined; field = format.next()) {
    bytes += '\0'.repeat(paddingOf(field, bytes.length))
    if (field.letter === 'x') bytes += '\0'
    else if (isString(field)) bytes += packedString(stack, index++, field)
    else bytes += packedNumber(stack, index++, field)
  }
  return stack.result(bytes)
}

function packedString(stack: Stack, index: number, { letter, size }: Field): string {
  const text = stack.text(index)
  // Redis names the following argument in this error.
  if (text.length < size) stack.failArgument(index + 1, 'string too short')
  return letter === 's' ? `${text}\0` : text.slice(0, size || text.length)
}

function packedNumber(stack: Stack, index: number, field: Field): string {
  stack.machine.spend(costs.binaryNumber * (1 + (field.size >>> 3)))
  const value = stack.number(index)
  if (field.letter === 'f') scratch.writeFloatLE(value)
  else if (field.letter === 'd') scratch.writeDoubleLE(value)
  else scratch.writeBigUInt64LE(uint64Of(value))
  const codes: number[] = []
  for (let at = 0; at < field.size; at++) codes.push(scratch[ordered(at, field)] ?? 0)
  return String.fromCharCode(...codes)
}

/** Returns the values of all fields, followed by the position of the first byte after them. */
function unpack(stack: Stack): number {
  const format = new StructFormat(stack)
  const bytes = stack.peek(2)
  let at = (stack.isAbsent(3) ? 1 : Math.trunc(stack.number(3))) - 1
  if (at === -1) stack.failArgument(3, 'offset must be 1 or greater')
  const { top } = stack
  for (let field = format.next(); field !== undefined; field = format.next()) {
    const { letter } = field
    at += paddingOf(field, at)
    const size = letter === 'c' && field.size === 0 ? popSize(stack, top) : field.size
    if (!(at >= 0 && size >= 0 && at + size <= bytes.length)) stack.failArgument(2, 'data string too short')
    stack.reserveResult('too many results')
    if (letter === 's') at += pushTerminated(stack, bytes.subarray(at))
    else if (letter === 'c') stack.push(bytes.subarray(at, at + size))
    else if (letter !== 'x') stack.push(unpackedNumber(stack, bytes, at, field))
    at += size
  }
  stack.push(at + 1)
  return stack.top - top
}

/** Pops the previous result, which is the size of a `c0` field. The results lie above the stack index `base`. */
function popSize(stack: Stack, base: number): number {
  if (stack.top === base || !stack.api.lua_isnumber(stack.thread, -1)) stack.fail("format 'c0' needs a previous size")
  const size = Math.trunc(stack.number(-1))
  stack.pop()
  return size
}

/** Pushes the bytes before the first zero, and returns their number including the zero. */
function pushTerminated(stack: Stack, bytes: Buffer): number {
  const length = bytes.indexOf(0)
  stack.machine.spend(costs.value + (length < 0 ? bytes.length : length))
  if (length < 0) stack.fail('unfinished string in data')
  stack.push(bytes.subarray(0, length))
  return length + 1
}

function unpackedNumber(stack: Stack, bytes: Buffer, from: number, field: Field): number {
  const { letter, size } = field
  stack.machine.spend(costs.binaryNumber)
  for (let at = 0; at < scratch.length; at++) scratch[at] = at < size ? (bytes[from + ordered(at, field)] as number) : 0
  if (letter === 'f') return scratch.readFloatLE()
  if (letter === 'd') return scratch.readDoubleLE()
  const integer = scratch.readBigUInt64LE()
  return Number('bhil'.includes(letter) ? BigInt.asIntN(8 * Math.min(size, scratch.length), integer) : integer)
}

function size(stack: Stack): number {
  const format = new StructFormat(stack)
  let total = 0
  for (let field = format.next(); field !== undefined; field = format.next()) {
    if (isString(field) && field.size === 0)
      stack.failArgument(1, `option '${field.letter === 's' ? 's' : 'c0'}' has no fixed size`)
    total += paddingOf(field, total) + field.size
  }
  return stack.result(total)
}

function isString({ letter }: Field): boolean {
  return letter === 'c' || letter === 's'
}

/** Converts the offset of a number's byte between little-endian order and that of a field. */
function ordered(offset: number, { size, isBigEndian }: Field): number {
  return isBigEndian ? size - 1 - offset : offset
}
