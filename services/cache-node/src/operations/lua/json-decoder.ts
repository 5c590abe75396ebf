/**
 * Decodes JSON for `cjson.decode`. `JSON.parse` is not used because its CPU cost cannot be metered, it cannot keep
 * bytes that are not UTF-8, and its syntax and error messages differ from those of Redis.
 */
import { costs } from './costs.ts'
import type { JsonSettings } from './json-settings.ts'
import type { Stack } from './stack.ts'

/** Maps punctuation to the token names that appear in cjson's error messages. */
const punctuation: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
  '\0': 'T_END',
}
const escapes: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
}
const whitespace = /[ \t\r\n]+/y
const literal = /true|false|null/y
const plainCharacters = /[^"\\\0]+/y
const unicodeEscape = /\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u(?![dD][89a-fA-F])[\da-fA-F]{4}/y
const number = /[-+]?(?:0x[\da-f]+|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|inf(?:inity)?|nan)/iy
/** Matches the numbers that C parses but JSON does not allow. */
const invalidNumber = /^(?:\+|-?(?:0[\dx]|[in]))/i

export class JsonDecoder {
  readonly #stack: Stack
  readonly #settings: JsonSettings
  readonly #text: string
  #at = 0
  /** The name of the current token, such as `T_COMMA`, or an error text such as "invalid number". */
  #token = ''
  #tokenAt = 0
  /** The value of the current token, if it is a string, a number or a boolean. */
  #scalar: string | number | boolean | undefined

  constructor(stack: Stack, settings: JsonSettings, text: string) {
    this.#stack = stack
    this.#settings = settings
    this.#text = text
  }

  /** Pushes the decoded value. */
  push(): void {
    if (this.#text.length >= 2 && this.#text.slice(0, 2).includes('\0')) {
      this.#stack.fail('JSON parser does not support UTF-16 or UTF-32')
    }
    this.#advance()
    this.#value(0)
    if (this.#advance() !== 'T_END') this.#expected('the end')
  }

  #value(depth: number): void {
    const stack = this.#stack
    if (this.#scalar !== undefined) stack.push(this.#scalar)
    else if (this.#token === 'T_NULL') stack.api.lua_pushlightuserdata(stack.thread, 0)
    else if (this.#token === 'T_ARR_BEGIN') this.#table('array', depth + 1)
    else if (this.#token === 'T_OBJ_BEGIN') this.#table('object', depth + 1)
    else this.#expected('value')
  }

  #table(kind: 'array' | 'object', depth: number): void {
    const stack = this.#stack
    if (depth > this.#settings.decodeDepth) {
      stack.fail(`Found too many nested data structures (${depth}) at character ${this.#at}`)
    }
    stack.machine.spend(costs.nesting)
    stack.reserve()
    const table = stack.pushTable()
    const end = kind === 'array' ? 'T_ARR_END' : 'T_OBJ_END'
    if (this.#advance() === end) return
    for (let index = 1; ; index++) {
      const key = kind === 'array' ? index : this.#key()
      this.#value(depth)
      stack.setField(table, key)
      if (this.#advance() === end) return
      if (this.#token !== 'T_COMMA') this.#expected(`comma or ${kind} end`)
      this.#advance()
    }
  }

  #key(): string {
    const key = this.#scalar
    if (typeof key !== 'string') return this.#expected('object key string')
    if (this.#advance() !== 'T_COLON') this.#expected('colon')
    this.#advance()
    return key
  }

  #expected(what: string): never {
    return this.#stack.fail(`Expected ${what} but found ${this.#token} at character ${this.#tokenAt + 1}`)
  }

  #advance(): string {
    this.#stack.machine.spend(costs.value)
    if (this.#text.charCodeAt(this.#at) <= 0x20) this.#take(whitespace)
    this.#tokenAt = this.#at
    this.#scalar = undefined
    const first = this.#text[this.#at] ?? '\0'
    const mark = punctuation[first]
    if (mark !== undefined) this.#at++
    this.#token = mark ?? (first === '"' ? this.#string() : this.#word(first))
    return this.#token
  }

  #word(first: string): string {
    const word = this.#take(literal)
    if (word === 'null') return 'T_NULL'
    if (word !== '') {
      this.#scalar = word === 'true'
      return 'T_BOOLEAN'
    }
    this.#stack.machine.spend(costs.value)
    const isLenient = this.#settings.decodesInvalidNumbers
    const text = first === '.' ? '' : this.#take(number)
    if (text === '' || (!isLenient && invalidNumber.test(text))) {
      return /[-\d]/.test(first) || (first === '+' && isLenient) ? 'invalid number' : 'invalid token'
    }
    const magnitude = /i/i.test(text) ? Number.POSITIVE_INFINITY : Number(first < '0' ? text.slice(1) : text)
    this.#scalar = first === '-' ? -magnitude : magnitude
    return 'T_NUMBER'
  }

  #string(): string {
    this.#at++
    let value = this.#take(plainCharacters)
    while (this.#text[this.#at] === '\\') {
      this.#stack.machine.spend(costs.escape)
      const letter = this.#text.charAt(this.#at + 1)
      const bytes = letter === 'u' ? this.#unicode() : escapes[letter]
      if (bytes === undefined) return this.#invalidHere(`invalid ${letter === 'u' ? 'unicode ' : ''}escape code`)
      if (letter !== 'u') this.#at += 2
      value += bytes + this.#take(plainCharacters)
    }
    if (this.#text[this.#at] !== '"') return this.#invalidHere('unexpected end of string')
    this.#at++
    this.#scalar = value
    return 'T_STRING'
  }

  /** Reads a `\u` escape or a surrogate pair, and returns its bytes in UTF-8. */
  #unicode(): string | undefined {
    this.#stack.machine.spend(4 * costs.value)
    const escaped = this.#take(unicodeEscape)
    return escaped === '' ? undefined : Buffer.from(JSON.parse(`"${escaped}"`)).toString('latin1')
  }

  #invalidHere(problem: string): string {
    this.#tokenAt = this.#at
    return problem
  }

  /** Consumes and returns the text that a sticky regex matches at the current position, or '' if it does not match. */
  #take(pattern: RegExp): string {
    const from = this.#at
    pattern.lastIndex = from
    if (pattern.test(this.#text)) this.#at = pattern.lastIndex
    return this.#text.slice(from, this.#at)
  }
}
