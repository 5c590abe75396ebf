/**
 * Folds an `EXPIRE` inside `MULTI` into the last write of its key, although other commands come between them. The write
 * then sets value and TTL together, so that a crash cannot leave the key without its TTL.
 *
 * A transaction can have hundreds of thousands of them, so the state is kept in arrays of integers instead of objects.
 */

import { randomInt } from 'node:crypto'
import { longKeyBytesMax } from '@ringhold/sdk/internal/protocol'
import { Expire, expireUnits } from '../../operations/types/expiry.ts'
import { CommandError } from '../../operations/wire/errors.ts'
import { type IntegerArray, integerArray } from '../../operations/wire/integer-array.ts'
import { noReply, type Reply } from '../../operations/wire/reply.ts'
import { firstKeyAt } from '../../operations/wire/script-call.ts'
import { KeyHash } from '../../store/key-hash.ts'
import type { Key } from '../execution/key.ts'
import type { KeyCommand } from '../execution/operating.ts'
import { type Part, Total } from '../execution/steps.ts'
import type { Call } from './command.ts'
import { keyCommandOf } from './each-key.ts'
import type { QueuedCalls } from './queued-calls.ts'

/** The commands that read a TTL. An `EXPIRE` is not moved in front of them. */
const ttlReads = new Set(['ttl', 'pttl', 'expiretime', 'pexpiretime'])
/** The search yields after this many commands or keys, so that the connection can end its time slice. */
const searchedPerYield = 16
/** The hash function has a secret, so that a client cannot choose keys that collide. */
const keyHash = new KeyHash([randomInt(2 ** 32), randomInt(2 ** 32)])

export class Folds {
  readonly #calls: QueuedCalls
  /**
   * A stack with the earliest write on top. Each fold takes three elements: the index of the write, the argument index
   * of its key, and the index of the `EXPIRE`.
   */
  #stack: IntegerArray = []
  #top = 0
  /** The `EXPIRE` commands that were started with a write and are unfinished or have failed, by their index. */
  readonly #started = new Map<number, Total>()
  /** By command index, the reply of a folded `EXPIRE` that has succeeded, or -1. */
  #replies: IntegerArray = []

  constructor(calls: QueuedCalls) {
    this.#calls = calls
  }

  /**
   * Pairs each `EXPIRE` with the last write of its key before it. It scans the transaction backwards, so that it only
   * has to remember the keys that have an `EXPIRE`.
   */
  *find(): Generator<Part> {
    const calls = this.#calls
    const count = calls.countOf(({ name }) => expireUnits.has(name))
    if (count === 0) return
    const expires = new UnpairedExpires(calls, count)
    this.#stack = integerArray(3 * count)
    this.#replies = integerArray(calls.length).fill(-1)
    let searched = 0
    for (let index = calls.length - 1; index >= 0; index--) {
      if (++searched % searchedPerYield === 0) yield noReply
      const { name, access, keys, script } = calls.commandAt(index)
      // Do not move an `EXPIRE` in front of a script, which may read or set the TTL of any of its keys.
      if (script !== undefined && expires.size > 0) yield* forgetKeys(calls.callAt(index), expires)
      if (access === 'flush') expires.clear()
      const isIrrelevant = keys === undefined || (access === 'get' && !ttlReads.has(name))
      if (isIrrelevant || (expires.size === 0 && !expireUnits.has(name))) continue
      const call = calls.callAt(index)
      const { keyStep, request } = call
      // The keys are at 1, 1 + keyStep, and so on.
      const lastKeyAt = request.count - 1 - ((request.count - 2) % keyStep)
      for (let keyAt = lastKeyAt; keyAt > 0; keyAt -= keyStep) {
        const expireAt = expires.replace(call.key(keyAt), setsTtl(call) ? index : undefined)
        if (expireAt !== undefined && (access === 'set' || access === 'increment'))
          for (const element of [index, keyAt, expireAt]) this.#stack[this.#top++] = element
        if (++searched % searchedPerYield === 0 || request.lengthOf(keyAt) > 4_096) yield noReply
      }
    }
  }

  /**
   * Returns the later `EXPIRE` that the caller must run together with this write, or undefined if there is none. The
   * caller must ask in the order of the transaction, and may skip commands.
   */
  take(index: number, keyAt: number): KeyCommand | undefined {
    const stack = this.#stack
    while (this.#top > 0 && (stack[this.#top - 3] as number) < index) this.#top -= 3
    if (this.#top === 0 || stack[this.#top - 3] !== index || stack[this.#top - 2] !== keyAt) return undefined
    const expireAt = stack[this.#top - 1] as number
    this.#top -= 3
    const total = new FoldedReply((reply) => {
      this.#started.delete(expireAt)
      this.#replies[expireAt] = reply
    })
    this.#started.set(expireAt, total)
    return keyCommandOf(this.#calls.callAt(expireAt), 1, total)
  }

  /**
   * Returns the reply of the command at `index` if it is an `EXPIRE` that was already started with an earlier write.
   */
  replyAt(index: number): Total | undefined {
    const reply = this.#replies[index] ?? -1
    const started = this.#started.get(index)
    this.#started.delete(index)
    if (reply < 0) return started
    const total = new Total(false)
    total.add(reply)
    return total
  }
}

/** Receives the reply of a folded `EXPIRE`, and reports it unless it is an error. */
class FoldedReply extends Total {
  readonly #onSuccess: (reply: number) => void

  constructor(onSuccess: (reply: number) => void) {
    super(false)
    this.#onSuccess = onSuccess
  }

  override add(reply: Reply): void {
    super.add(reply)
    if (typeof reply === 'number') this.#onSuccess(reply)
  }
}

/** Maps keys to the index of an `EXPIRE` whose write has not been found yet. It is a hash table with chaining. */
class UnpairedExpires {
  size = 0
  readonly #calls: QueuedCalls
  readonly #buckets: number
  /** The link to each bucket's newest entry, followed by the entries. Each has a link, a hash and a command index. */
  readonly #table: IntegerArray
  /** The range of the entries that were added since the last `clear`. A link below it ends its chain. */
  #start: number
  #end: number

  constructor(calls: QueuedCalls, capacity: number) {
    this.#calls = calls
    this.#buckets = capacity
    this.#table = integerArray(4 * capacity).fill(0)
    this.#start = capacity
    this.#end = capacity
  }

  /** Removes and returns the key's index, and then stores `index` for the key if it is given. */
  replace(key: Key, index?: number): number | undefined {
    const table = this.#table
    const hash = keyHash.of(cacheHashOf(key.cache), key.bytes, key.from, key.to - key.from) >>> 2
    const bucket = hash % this.#buckets
    const removed = this.#remove(key, hash, bucket)
    if (index === undefined) return removed
    const entry = this.#end
    for (const element of [table[bucket] as number, hash, index]) table[this.#end++] = element
    table[bucket] = entry
    this.size++
    return removed
  }

  clear(): void {
    this.#start = this.#end
    this.size = 0
  }

  #remove(key: Key, hash: number, bucket: number): number | undefined {
    const table = this.#table
    for (let link = bucket; (table[link] as number) >= this.#start; link = table[link] as number) {
      const entry = table[link] as number
      const index = table[entry + 2] as number
      if (table[entry + 1] !== hash || !this.#calls.callAt(index).key().equals(key)) continue
      table[link] = table[entry] as number
      this.size--
      return index
    }
    return undefined
  }
}

function cacheHashOf(cache: string): number {
  return keyHash.of(0, Buffer.from(cache, 'latin1'), 0, cache.length)
}

/** Removes all `KEYS` of a script call from `expires`, so that no `EXPIRE` on them is moved in front of the script. */
function* forgetKeys(call: Call, expires: UnpairedExpires): Generator<Part> {
  const { request } = call
  const end = Math.min(request.count, firstKeyAt + Number(request.integer(2) ?? 0))
  for (let keyAt = firstKeyAt; keyAt < end; keyAt++) {
    if (request.lengthOf(keyAt) <= longKeyBytesMax) expires.replace(call.key(keyAt))
    yield noReply
  }
}

/** Returns whether a call is a valid `EXPIRE` with a time in the future. */
function setsTtl(call: Call): boolean {
  const unit = expireUnits.get(call.command.name)
  try {
    return unit !== undefined && new Expire(call, unit, Date.now()).ttlMs > 0
  } catch (error) {
    if (error instanceof CommandError) return false
    throw error
  }
}
