/**
 * Decides how much one Redis connection reads from its socket, and counts its memory against the input account:
 * incomplete requests, requests in flight, commands that `MULTI` has queued, input that waits behind unread replies, and
 * the working memory of a command, such as the keys that `KEYS` has collected.
 *
 * The connection reserves memory before it reads. The first read of a burst is short and fits into its allowance,
 * because many idle clients can start to send at once.
 */
import { type Account, Balance, type Holder, type Need } from '../memory/account.ts'
import type { ClientReader } from '../net/client-reader.ts'
import { countCopiedBytes } from '../runtime/tuning/buffer-garbage.ts'
import { readBytes, shortReadBytes } from '../runtime/tuning/shared-read-buffer.ts'
import { RequestParser, requestBytesMax } from './wire/parser.ts'

/** A client cannot reserve memory just by announcing a large argument. This much of its request must have arrived. */
const announcedAfterBytes = 4_096

export interface InputOptions {
  readonly reader: Pick<ClientReader, 'isPaused' | 'isClosed' | 'setPaused'>
  readonly account: Account
  readonly holder: Holder
  /** Returns the memory of the requests that have been parsed and are not answered yet. */
  readonly parsedBytes: () => number
  /** Returns whether new input should wait until the other connections of this event-loop iteration have been read. */
  readonly goesLast: () => boolean
}

/** What the connection is doing, as far as it matters for reading. */
export interface Demand {
  /** Whether it can go on only with more input. */
  readonly isBlocked: boolean
  /** Whether the next request has not arrived completely. */
  readonly needsInput: boolean
  /** Whether it reads far ahead, because many clients send a whole pipeline before they read any reply. */
  readonly readsAhead: boolean
  readonly need: Need
}

export class Input {
  readonly parser = new RequestParser()
  readonly balance: Balance
  isNextReadShort = true
  readonly #options: InputOptions
  /** Whether the last read returned all input that had arrived. */
  #isDrained = true
  /** The working memory of the current command. `#wanted` is a pending request for a larger total. */
  #workingBytes = 0
  #wanted: { readonly bytes: number; readonly need: Need; readonly grant: () => void } | undefined

  constructor(options: InputOptions) {
    this.#options = options
    this.balance = new Balance(options.account, options.holder)
  }

  /** Whether input may be waiting in the socket for lack of memory. */
  get isHeldUp(): boolean {
    return (this.#options.reader.isPaused || !this.#isDrained) && !this.balance.hasRoom(readBytes, 'request')
  }

  /**
   * Copies a chunk from the socket. Returns true if the read was short, and a full read continues it at once. Waiting
   * for that read lets a short pipeline arrive whole before any reply is sent. Also returns true if it `goesLast`.
   */
  add(chunk: Uint8Array): boolean {
    const { parser, isNextReadShort: wasShort } = this
    countCopiedBytes(chunk.length)
    parser.feed(chunk)
    this.#count()
    this.#isDrained = chunk.length < (wasShort ? shortReadBytes : readBytes)
    const isReserved = this.balance.reservedBytes >= readBytes
    this.isNextReadShort = !isReserved && (this.#isDrained || !this.balance.hasRoom(readBytes, 'request'))
    return (wasShort && !this.#isDrained && !this.isNextReadShort) || this.#options.goesLast()
  }

  /** Counts the connection's memory, and resumes or pauses the socket. */
  regulate({ isBlocked, needsInput, readsAhead, need }: Demand): void {
    const { parser, balance } = this
    const { unreadBytes } = parser
    const { reader } = this.#options
    this.#count()
    if (!this.#grantWorkingMemory()) {
      reader.setPaused(true)
      return
    }
    const bytes = Math.max(shortReadBytes, unreadBytes < announcedAfterBytes ? 0 : parser.awaitedBytes)
    const wantsInput = needsInput || unreadBytes < (readsAhead ? requestBytesMax : readBytes)
    // A connection that is not blocked does not wait for memory, because its commands in flight will free some.
    if (wantsInput && (isBlocked || balance.hasRoom(bytes, need))) reader.setPaused(!balance.reserve(bytes, need))
    else {
      balance.cancel()
      reader.setPaused(true)
    }
  }

  /** Resolves when the current command may hold `bytes` in total, or when the connection has closed. */
  grow(bytes: number, need: Need = 'batch'): Promise<void> {
    return new Promise((grant) => {
      if (this.#options.reader.isClosed) return grant()
      this.#wanted = { bytes, need, grant }
      this.#grantWorkingMemory()
    })
  }

  /** Records that the current command now holds `bytes`, without waiting. */
  shrink(bytes: number): void {
    this.#workingBytes = bytes
    if (!this.#options.reader.isClosed) this.#count()
  }

  /** Discards the unread input, and gives all memory back. */
  close(): void {
    this.#wanted?.grant()
    this.#wanted = undefined
    this.parser.clear()
    this.balance.cancel()
    this.balance.hold(0)
  }

  /** Lets the current command continue if there is memory for it. Returns false while it waits. */
  #grantWorkingMemory(): boolean {
    const wanted = this.#wanted
    if (wanted === undefined) return true
    const moreBytes = wanted.bytes - this.#workingBytes
    if (moreBytes > 0 && !this.balance.reserve(moreBytes, wanted.need)) return false
    this.#workingBytes = wanted.bytes
    this.#count()
    this.#wanted = undefined
    wanted.grant()
    return true
  }

  #count(): void {
    this.balance.hold(this.parser.memoryBytes + this.#options.parsedBytes() + this.#workingBytes)
  }
}
