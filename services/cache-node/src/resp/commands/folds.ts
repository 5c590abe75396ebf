/**
 * Folds an `EXPIRE` inside `MULTI` into the last write of its key, although other commands come between them. The write
 * then sets value and TTL together, so that a crash cannot leave the key without its TTL.
 */
import { longKeyBytesMax } from '@ringhold/sdk/protocol'
import type { KeyCommand } from '../execution/operating.ts'
import { type Part, Total } from '../execution/steps.ts'
import { CommandError } from '../wire/errors.ts'
import { noReply } from '../wire/reply.ts'
import { firstKeyAt } from '../wire/script-call.ts'
import type { Call } from './command.ts'
import { keyCommandOf } from './each-key.ts'
import { Expire, expireUnits } from './expiry.ts'
import type { QueuedCalls } from './queued-calls.ts'

/** The commands that read a TTL. An `EXPIRE` is not moved in front of them. */
const ttlReads = new Set(['ttl', 'pttl', 'expiretime', 'pexpiretime'])
/** The search yields after this many commands or keys, so that the connection can end its time slice. */
const searchedPerYield = 16
/** The multiplier that packs a command's index and a key's argument index into one number, for use as a map key. */
const argumentsPerCommand = 2 ** 21

export class Folds {
  readonly #calls: QueuedCalls
  /** Maps a write (its packed command and key indexes) to the index of the `EXPIRE` that runs together with it. */
  readonly #byWrite = new Map<number, number>()
  /** The replies of the `EXPIRE` commands that were started early with a write, by their index in the transaction. */
  readonly #replies = new Map<number, Total>()

  constructor(calls: QueuedCalls) {
    this.#calls = calls
  }

  /**
   * Pairs each `EXPIRE` with the last write of its key before it. It scans the transaction backwards, so that it only
   * has to remember the keys that have an `EXPIRE`.
   */
  *find(): Generator<Part> {
    const calls = this.#calls
    const expires = new Map<string, number>()
    let searched = 0
    for (let index = calls.length - 1; index >= 0; index--) {
      const { name, access, keys, script } = calls.commandAt(index)
      // Do not move an `EXPIRE` in front of a script, which may read or set the TTL of any of its keys.
      if (script !== undefined && expires.size > 0) yield* forgetKeys(calls.callAt(index), expires)
      if (access === 'clear') expires.clear()
      const isIrrelevant = keys === undefined || (access === 'get' && !ttlReads.has(name))
      if (isIrrelevant || (expires.size === 0 && !expireUnits.has(name))) continue
      const call = calls.callAt(index)
      const { keyStep, request } = call
      for (let keyAt = request.count - 1 - ((request.count - 2) % keyStep); keyAt > 0; keyAt -= keyStep) {
        const { id } = call.key(keyAt)
        const expireAt = expires.get(id)
        if (expireAt !== undefined && (access === 'set' || access === 'increment'))
          this.#byWrite.set(index * argumentsPerCommand + keyAt, expireAt)
        if (setsTtl(call)) expires.set(id, index)
        else expires.delete(id)
        if (++searched % searchedPerYield === 0 || request.lengthOf(keyAt) > 4_096) yield noReply
      }
    }
  }

  /** Returns the later `EXPIRE` that the caller must run together with this write, or undefined if there is none. */
  take(index: number, keyAt: number): KeyCommand | undefined {
    const expireAt = this.#byWrite.get(index * argumentsPerCommand + keyAt)
    if (expireAt === undefined) return undefined
    const total = new Total(false)
    this.#replies.set(expireAt, total)
    return keyCommandOf(this.#calls.callAt(expireAt), 1, total)
  }

  /**
   * Returns the reply of the command at `index` if it is an `EXPIRE` that was already started with an earlier write.
   */
  replyAt(index: number): Total | undefined {
    const total = this.#replies.get(index)
    this.#replies.delete(index)
    return total
  }
}

/** Removes all `KEYS` of a script call from `expires`, so that no `EXPIRE` on them is moved in front of the script. */
function* forgetKeys(call: Call, expires: Map<string, number>): Generator<Part> {
  const { request } = call
  const end = Math.min(request.count, firstKeyAt + Number(request.integer(2) ?? 0))
  for (let keyAt = firstKeyAt; keyAt < end; keyAt++) {
    if (request.lengthOf(keyAt) <= longKeyBytesMax) expires.delete(call.key(keyAt).id)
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
