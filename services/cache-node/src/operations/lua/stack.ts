/**
 * The value stack of a Lua thread, through which JavaScript exchanges values with Lua. Index 1 is the first argument,
 * and -1 is the top. A JavaScript string has one character per byte. Tables are accessed without their metamethods.
 */
import { copyRange } from '../wire/copy.ts'
import { type CApi, type Pointer, types } from './c-api.ts'
import { costs } from './costs.ts'
import { tooMuchRecursion } from './limits.ts'
import type { Machine } from './machine.ts'

/** Scratch addresses for exchanging lengths and short strings with C. Emscripten leaves the first KiB unused. */
const lengthAt = 256
const scratchAt = 512
const scratchBytes = 512
/** Up to this length, a loop copies a string faster than a call into Node.js. */
const shortBytes = 24

export class Stack {
  readonly machine: Machine
  readonly api: CApi
  readonly thread: Pointer

  constructor(machine: Machine, thread: Pointer) {
    this.machine = machine
    this.api = machine.api
    this.thread = thread
  }

  get top(): number {
    return this.api.lua_gettop(this.thread)
  }

  set top(index: number) {
    this.api.lua_settop(this.thread, index)
  }

  /** The length of the string that `locate` has found last. */
  get locatedBytes(): number {
    return this.machine.wordAt(lengthAt)
  }

  pop(count = 1): void {
    this.top = -count - 1
  }

  /** Ensures that the Lua stack has enough free slots to process one more level of a nested table. */
  reserve(): void {
    if (!this.api.lua_checkstack(this.thread, 8)) throw tooMuchRecursion()
  }

  /** Ensures that a function can push one more result, or raises Lua's "stack overflow" error with this reason. */
  reserveResult(reason: string): void {
    if (!this.api.lua_checkstack(this.thread, 8)) this.fail(`stack overflow (${reason})`)
  }

  type(index: number): number {
    return this.api.lua_type(this.thread, index)
  }

  typeName(index: number): string {
    return this.machine.textAt(this.api.lua_typename(this.thread, this.type(index)))
  }

  isAbsent(index: number): boolean {
    return this.type(index) <= types.nil
  }

  /** Returns whether a value is a string or a number, which Lua converts to a string on demand. */
  isText(index: number): boolean {
    const type = this.type(index)
    return type === types.string || type === types.number
  }

  boolean(index: number): boolean {
    return this.api.lua_toboolean(this.thread, index) !== 0
  }

  /** Returns the number at a stack index, or raises Lua's "bad argument" error if the value is not numeric. */
  number(index: number): number {
    return this.api.luaL_checknumber(this.thread, index)
  }

  /** Returns a view of a string, which is valid while the string is on the stack. */
  view(index: number): Uint8Array {
    const from = this.locate(index)
    return new Uint8Array(this.machine.memory.buffer, from, this.locatedBytes)
  }

  /** Like `view`, but the string's length costs no work. The caller must charge for the bytes that it reads. */
  peek(index: number): Buffer {
    const from = this.locate(index, 0)
    return this.machine.memory.subarray(from, from + this.locatedBytes)
  }

  text(index: number): string {
    const { memory } = this.machine
    const from = this.locate(index)
    const to = from + this.locatedBytes
    this.machine.spend(costs.scannedByte * (to - from))
    return memory.toString('latin1', from, to)
  }

  pushNil(): void {
    this.api.lua_pushnil(this.thread)
  }

  pushCopy(index: number): void {
    this.api.lua_pushvalue(this.thread, index)
  }

  push(value: number | boolean | string | Uint8Array): void {
    if (typeof value === 'number') this.api.lua_pushnumber(this.thread, value)
    else if (typeof value === 'boolean') this.api.lua_pushboolean(this.thread, value ? 1 : 0)
    else this.pushRange(value, 0, value.length)
  }

  /** Pushes a part of some bytes or of a text as a string. */
  pushRange(source: string | Uint8Array, from: number, to: number): void {
    const { api, machine } = this
    const { memory } = machine
    const length = to - from
    machine.spend(costs.hostCall + length)
    const at = length <= scratchBytes ? scratchAt : api.malloc(length)
    if (typeof source !== 'string') copyRange(source, from, to, memory, at)
    else if (length > shortBytes) memory.write(source.slice(from, to), at, 'latin1')
    else for (let index = 0; index < length; index++) memory[at + index] = source.charCodeAt(from + index)
    api.lua_pushlstring(this.thread, at, length)
    if (at !== scratchAt) api.free(at)
  }

  /** Pushes the only result of a function, and returns the number of results. */
  result(value: number | boolean | string): number {
    this.push(value)
    return 1
  }

  /** Pushes a string, and returns the address of its zero-terminated bytes. */
  pushCString(text: string): Pointer {
    this.push(text)
    return this.locate(-1)
  }

  /** Pushes an empty table with space for some array elements, and returns its index. */
  pushTable(elements = 0): number {
    this.api.lua_createtable(this.thread, elements, 0)
    return this.top
  }

  /** Pushes a table's field, and returns its type. `table` is a stack index, which must not be relative to the top. */
  pushField(table: number, key: string | number): number {
    if (typeof key === 'number') this.api.lua_rawgeti(this.thread, table, key)
    else {
      this.push(key)
      this.api.lua_rawget(this.thread, table)
    }
    return this.type(-1)
  }

  /** Pops a value into a field of a table. */
  setField(table: number, key: string | number): void {
    if (typeof key === 'number') this.api.lua_rawseti(this.thread, table, key)
    else {
      this.push(key)
      this.api.lua_insert(this.thread, -2)
      this.api.lua_rawset(this.thread, table)
    }
  }

  /** Replaces the key on top with the table's next key and value. At the end, it pops the key and returns false. */
  next(table: number): boolean {
    return this.api.lua_next(this.thread, table) !== 0
  }

  /** Pops the top value, and stores it at stack position `index`. */
  replace(index: number): void {
    this.api.lua_replace(this.thread, index)
  }

  /** Raises the value on top as a Lua error. */
  raise(): never {
    return this.api.lua_error(this.thread)
  }

  /** Raises a Lua error that starts with the caller's position. */
  fail(message: string): never {
    this.api.luaL_where(this.thread, 1)
    this.push(message)
    this.api.lua_concat(this.thread, 2)
    return this.raise()
  }

  failArgument(index: number, message: string): never {
    return this.api.luaL_argerror(this.thread, index, this.pushCString(message))
  }

  /** Returns the address of the string at a stack index. `locatedBytes` then has its length. */
  locate(index: number, byteCost = 1): Pointer {
    const from = this.api.luaL_checklstring(this.thread, index, lengthAt)
    this.machine.spend(costs.value + byteCost * (this.locatedBytes >>> 0))
    return from
  }
}
