/**
 * Converts the value that a script returns to a reply, by the rules of Redis. The strings inside a nested reply are
 * views of the interpreter's memory, so the caller must encode the reply before the next script is compiled or run.
 */
import { CommandError } from '../wire/errors.ts'
import { framingBytes, type Protocol, Raw, Replies, type Reply, status } from '../wire/reply.ts'
import { stopCollector, types } from './c-api.ts'
import { costs } from './costs.ts'
import {
  replyTooDeep,
  scriptMemoryBytesMax,
  scriptMessageBytesMax,
  scriptTableDepthMax,
  tooMuchMemory,
} from './limits.ts'
import { messageLineOf, trimmedMessage } from './messages.ts'
import { formatNumber, int64Of } from './numbers.ts'
import type { Stack } from './stack.ts'

export class ReplyReader {
  readonly #stack: Stack
  readonly #clientProtocol: Protocol
  readonly #scriptProtocol: Protocol
  #bytes = 0

  constructor(stack: Stack, clientProtocol: Protocol, scriptProtocol: Protocol) {
    this.#stack = stack
    this.#clientProtocol = clientProtocol
    this.#scriptProtocol = scriptProtocol
    // A collection could free the strings of a weak table after they have been read.
    stack.api.lua_gc(stack.thread, stopCollector, 0)
  }

  /** Pops a value, and returns it as a reply. */
  pop(depth = 0): Reply {
    const stack = this.#stack
    const index = stack.top
    stack.machine.spend(costs.value)
    this.#count(framingBytes)
    const reply = this.#read(index, depth)
    stack.top = index - 1
    return reply
  }

  #read(index: number, depth: number): Reply {
    const stack = this.#stack
    switch (stack.type(index)) {
      case types.number: {
        const value = Math.trunc(stack.number(index))
        return Number.isSafeInteger(value) ? value : int64Of(value)
      }
      case types.string: {
        const bytes = stack.view(index)
        this.#count(bytes.length)
        stack.machine.spend(costs.value)
        return depth === 0 ? Buffer.from(bytes) : bytes
      }
      case types.boolean: {
        const value = stack.boolean(index)
        if (this.#scriptProtocol === 2) return value ? 1 : null
        return this.#clientProtocol === 2 ? Number(value) : new Raw(value ? '#t\r\n' : '#f\r\n')
      }
      case types.table:
        if (depth >= scriptTableDepthMax) throw replyTooDeep()
        stack.reserve()
        return (
          (this.#hasNamedFields(index) ? this.#tagged(index, depth + 1) : undefined) ?? this.#array(index, depth + 1)
        )
      default:
        return null
    }
  }

  #hasNamedFields(table: number): boolean {
    const stack = this.#stack
    for (stack.pushNil(); stack.next(table); stack.pop()) {
      stack.machine.spend(costs.hostCall)
      if (stack.type(-2) !== types.string) continue
      stack.pop(2)
      return true
    }
    return false
  }

  /** Returns a table's elements up to the first nil. */
  #array(table: number, depth: number): Reply[] {
    const elements: Reply[] = []
    while (this.#stack.pushField(table, elements.length + 1) !== types.nil) elements.push(this.pop(depth))
    return elements
  }

  /**
   * Converts a table with a special field such as `ok`, `err` or `map` to that reply type. Otherwise returns undefined.
   */
  #tagged(table: number, depth: number): Reply | undefined {
    const stack = this.#stack
    const { machine } = stack
    if (this.#has(table, 'err', types.string)) {
      machine.spend(costs.error)
      return new CommandError(messageLineOf(trimmedMessage(this.#text())))
    }
    if (this.#has(table, 'ok', types.string)) return status(this.#line())
    if (this.#has(table, 'double', types.number)) return this.#typed(',', formatNumber(machine, stack.number(-1), 17))
    if (this.#has(table, 'big_number', types.string)) return this.#typed('(', this.#line())
    const verbatim = this.#has(table, 'verbatim_string', types.table) ? this.#verbatim(stack.top) : undefined
    if (verbatim !== undefined) return verbatim
    if (this.#has(table, 'map', types.table)) return this.#collection('map', stack.top, depth)
    if (this.#has(table, 'set', types.table)) return this.#collection('set', stack.top, depth)
    return undefined
  }

  /** Returns whether a table's field `name` has the given Lua type, and if so leaves its value on the stack. */
  #has(table: number, name: string, type: number): boolean {
    if (this.#stack.pushField(table, name) === type) return true
    this.#stack.pop()
    return false
  }

  #line(): string {
    return messageLineOf(this.#text())
  }

  #text(): string {
    const text = this.#stack.text(-1)
    this.#stack.machine.spend(costs.messageByte * Math.min(text.length, scriptMessageBytesMax))
    this.#count(text.length)
    return text
  }

  /** Encodes a double or a big number: with its type marker in RESP3, and as a bulk string in RESP2. */
  #typed(marker: string, text: string): Reply {
    return this.#clientProtocol === 2 ? text : new Raw(`${marker}${text}\r\n`)
  }

  #verbatim(table: number): Reply | undefined {
    if (!this.#has(table, 'format', types.string)) return undefined
    const format = this.#line().slice(0, 3).padEnd(3)
    if (!this.#has(table, 'string', types.string)) return undefined
    const text = this.#text()
    return this.#clientProtocol === 2 ? text : new Raw(`=${text.length + 4}\r\n${format}:${text}\r\n`)
  }

  #collection(kind: 'map' | 'set', table: number, depth: number): Reply {
    const stack = this.#stack
    const elements: Reply[] = []
    for (stack.pushNil(); stack.next(table);) {
      stack.pushCopy(-2)
      elements.push(this.pop(depth))
      if (kind === 'map') elements.push(this.pop(depth))
      else stack.pop()
    }
    if (this.#clientProtocol === 2) return elements
    // Write the RESP3 header directly, because a JavaScript Map or Set would merge keys that convert to equal replies.
    return new Replies([
      new Raw(kind === 'map' ? `%${elements.length / 2}\r\n` : `~${elements.length}\r\n`),
      ...elements,
    ])
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes > scriptMemoryBytesMax) throw tooMuchMemory()
  }
}
