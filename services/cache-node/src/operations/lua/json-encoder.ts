/** Encodes a Lua value for `cjson.encode`. Reading a string costs work, which keeps the text below 4 MiB. */
import { types } from './c-api.ts'
import { costs } from './costs.ts'
import type { JsonSettings } from './json-settings.ts'
import { formatNumber } from './numbers.ts'
import type { Stack } from './stack.ts'

/** Matches control characters, the quotation mark, the slash and the backslash. */
const special = /[^ !#-.0-[\]-~\x80-\xff]/g
const escapes: Record<string, string> = { '/': '\\/', '\x7f': '\\u007f' }

export class JsonEncoder {
  readonly #stack: Stack
  readonly #settings: JsonSettings
  #text = ''

  constructor(stack: Stack, settings: JsonSettings) {
    this.#stack = stack
    this.#settings = settings
  }

  /** Pops a value, and returns its JSON text. */
  encode(): string {
    this.#value(0)
    return this.#text
  }

  #value(depth: number): void {
    const stack = this.#stack
    stack.machine.spend(costs.value)
    const type = stack.type(-1)
    if (type === types.string) this.#string(stack.text(-1))
    else if (type === types.number) this.#text += this.#number(-1)
    else if (type === types.boolean) this.#text += stack.boolean(-1)
    else if (type === types.nil || type === types.lightUserdata) this.#text += 'null'
    else if (type === types.table) this.#table(stack.top, depth + 1)
    else this.#refuse(stack.typeName(-1), 'type not supported')
    stack.pop()
  }

  #string(text: string): void {
    let copied = 0
    this.#text += '"'
    for (special.lastIndex = 0; special.test(text); copied = special.lastIndex) {
      this.#stack.machine.spend(costs.escape)
      const character = text.charAt(special.lastIndex - 1)
      escapes[character] ??= JSON.stringify(character).slice(1, -1)
      this.#text += text.slice(copied, special.lastIndex - 1) + escapes[character]
    }
    this.#text += `${text.slice(copied)}"`
  }

  #number(index: number): string {
    const { encodesInvalidNumbers, precision } = this.#settings
    const value = this.#stack.number(index)
    if (Number.isFinite(value) || encodesInvalidNumbers === true)
      return formatNumber(this.#stack.machine, value, precision)
    return encodesInvalidNumbers || this.#refuse('number', 'must not be NaN or Inf')
  }

  #table(table: number, depth: number): void {
    const stack = this.#stack
    if (depth > this.#settings.encodeDepth) stack.fail(`Cannot serialise, excessive nesting (${depth})`)
    stack.machine.spend(costs.nesting)
    stack.reserve()
    const length = this.#arrayLength(table)
    if (length > 0) this.#array(table, length, depth)
    else this.#object(table, depth)
  }

  #array(table: number, length: number, depth: number): void {
    for (let index = 1; index <= length; index++) {
      this.#text += index === 1 ? '[' : ','
      this.#stack.pushField(table, index)
      this.#value(depth)
    }
    this.#text += ']'
  }

  #object(table: number, depth: number): void {
    const stack = this.#stack
    this.#text += '{'
    stack.pushNil()
    for (let separator = ''; stack.next(table); separator = ',') {
      if (!stack.isText(-2)) this.#refuse(stack.typeName(-2), 'table key must be a number or string')
      stack.machine.spend(costs.value)
      this.#text += separator
      this.#string(stack.type(-2) === types.number ? this.#number(-2) : stack.text(-2))
      this.#text += ':'
      this.#value(depth)
    }
    this.#text += '}'
  }

  /** Returns the highest index of a table, or 0 if it must be encoded as an object. */
  #arrayLength(table: number): number {
    const stack = this.#stack
    let length = 0
    let count = 0
    for (stack.pushNil(); stack.next(table); stack.pop()) {
      stack.machine.spend(costs.hostCall)
      const key = stack.type(-2) === types.number ? stack.number(-2) : 0
      if (key < 1 || key !== (key | 0)) {
        stack.pop(2)
        return 0
      }
      length = Math.max(length, key)
      count++
    }
    const { sparseRatio, sparseLength, encodesSparseAsObject } = this.#settings
    if (sparseRatio === 0 || length <= count * sparseRatio || length <= sparseLength) return length
    return encodesSparseAsObject ? 0 : this.#refuse('table', 'excessively sparse array')
  }

  #refuse(type: string, reason: string): never {
    return this.#stack.fail(`Cannot serialise ${type}: ${reason}`)
  }
}
