/**
 * Runs operations on this node when a key's coordinator is of version 0.2.0, which cannot run them. Only a rolling
 * upgrade from that version needs this file.
 *
 *      read the entry ─► run all waiting operations ─► write if the version is unchanged ─► reply, or start again
 *
 * A node runs one round per key at a time, for all its connections together.
 */
import {
  type CommandView,
  type Counted,
  freshOf,
  type Hit,
  type Miss,
  type Outcome,
  RingholdError,
} from '@ringhold/sdk/protocol'
import type { OperationEntry } from '../../replication/commands/operation.ts'
import { replyType } from '../../replication/dedup/saved-replies.ts'
import { parseInteger } from '../wire/integer.ts'
import { Program } from '../wire/program.ts'
import { isConflict, type Receiver, retryMsMax, submit } from './attempts.ts'
import type { Backend } from './backend.ts'
import type { Key } from './key.ts'

interface Waiting {
  readonly program: Uint8Array
  readonly receiver: Receiver
}

interface Round {
  readonly entry: OperationEntry | undefined
  readonly isWritten: boolean
  readonly replies: readonly Uint8Array[]
}

/** The most operations of one key that are combined into one write. */
const roundOperations = 64

export class CasFallback {
  readonly #backend: Backend
  readonly #queues = new Map<string, Waiting[]>()

  constructor(backend: Backend) {
    this.#backend = backend
  }

  /**
   * Queues a batch of commands to run by compare-and-set. No node may have executed them yet. They start
   * asynchronously, so it is safe to call this from a callback of the replication engine.
   */
  run(key: Key, program: Uint8Array, receiver: Receiver): void {
    const { id } = key
    const queue = this.#queues.get(id) ?? []
    queue.push({ program, receiver })
    if (this.#queues.has(id)) return
    this.#queues.set(id, queue)
    queueMicrotask(() => this.#drain(key, queue))
  }

  async #drain(key: Key, queue: Waiting[]): Promise<void> {
    while (queue.length > 0) {
      const batch = queue.splice(0, roundOperations)
      try {
        let replies = await this.#round(key, batch)
        for (const startedAt = this.#backend.now(); replies === undefined; replies = await this.#round(key, batch)) {
          const detail = `other clients kept changing the key for ${retryMsMax} ms, so it could not be updated atomically`
          if (this.#backend.now() - startedAt > retryMsMax) throw new RingholdError('RINGHOLD_OVERLOADED', { detail })
        }
        for (const [at, value] of replies.entries())
          batch[at]?.receiver.resolve({ type: 'hit', value, contentType: replyType, version: 0 })
      } catch (error) {
        for (const { receiver } of batch) receiver.reject(error)
      }
    }
    this.#queues.delete(key.id)
  }

  /**
   * Makes one compare-and-set attempt. Returns the replies, or undefined if another write changed the key first. The
   * read counts as time 0, so `expiresAt` equals the remaining TTL.
   */
  async #round(key: Key, batch: readonly Waiting[]): Promise<readonly Uint8Array[] | undefined> {
    const read = key.command('get')
    read.isWhole = true
    const found = freshOf((await this.#execute(read, batch)) as Hit | Miss)
    const before =
      found.type === 'hit' ? { ...found, valueBytes: found.value.length, expiresAt: found.ttlMs } : undefined
    const { entry, isWritten, replies } = this.#operate(batch, before)
    if (!isWritten || (entry ?? before) === undefined) return replies
    if (before !== undefined && this.#isAddition(batch, before, entry)) return this.#add(key, batch, before, entry)
    const write = key.command(entry === undefined ? 'delete' : 'set')
    write.condition = before === undefined ? { type: 'absent' } : { type: 'version', versions: [before.version] }
    if (entry !== undefined) {
      const { value, contentType, tags, expiresAt } = entry
      // Subtract 1 ms from an unchanged TTL. Reads round it up, so a busy key would otherwise never expire.
      const ttlMs = expiresAt !== undefined && expiresAt === before?.expiresAt ? Math.max(1, expiresAt - 1) : expiresAt
      Object.assign(write, { value, contentType, tags, ttlMs, neverExpires: ttlMs === undefined })
    }
    return isConflict(await this.#execute(write, batch)) ? undefined : replies
  }

  /** Returns whether a batch acts as a plain increment: it adds a fixed amount, and does not remove the TTL. */
  #isAddition(
    batch: readonly Waiting[],
    before: OperationEntry,
    after: OperationEntry | undefined,
  ): after is OperationEntry {
    // Exclude scripts: one may add only below some limit, which trying two start values would not reveal.
    if (batch.some(({ program }) => new Program(program).scriptFlags !== 0)) return false
    const [from, to] = [parseInteger(before.value), after && parseInteger(after.value)]
    if (from === undefined || to === undefined || (before.expiresAt && !after?.expiresAt)) return false
    const next = this.#operate(batch, withCount(before, from + 1n)).entry
    return next !== undefined && parseInteger(next.value) === to + 1n
  }

  /**
   * Applies a batch as one atomic increment, because compare-and-set might never succeed on a busy counter. Returns the
   * replies, or undefined if the batch only changes the TTL and the key no longer exists.
   */
  async #add(
    key: Key,
    batch: readonly Waiting[],
    before: OperationEntry,
    after: OperationEntry,
  ): Promise<readonly Uint8Array[] | undefined> {
    const increment = key.command('increment')
    const touch = key.command('touch')
    increment.by = (parseInteger(after.value) as bigint) - (parseInteger(before.value) as bigint)
    increment.ttlMs = touch.ttlMs = after.expiresAt
    const changesTtl = after.expiresAt !== before.expiresAt
    // Skip an increment by zero, because it would recreate a concurrently deleted key with the value 0.
    if (increment.by === 0n) {
      const isGone = changesTtl && isConflict(await this.#execute(touch, batch))
      return isGone ? undefined : this.#operate(batch, before).replies
    }
    const { value, created } = (await this.#execute(increment, batch)) as Counted
    if (changesTtl && !created) await this.#execute(touch, batch)
    return this.#operate(batch, withCount(before, value - increment.by)).replies
  }

  #operate(batch: readonly Waiting[], before: OperationEntry | undefined): Round {
    const round = { entry: before, isWritten: false, replies: [] as Uint8Array[] }
    for (const { program } of batch) {
      const { entry, isWritten, reply } = this.#backend.operate(program, round.entry, { now: 0, wallMs: Date.now() })
      round.entry = entry
      round.isWritten ||= isWritten
      round.replies.push(reply)
    }
    return round
  }

  /** Executes a command for a batch. It stops retrying once all clients of the batch have disconnected. */
  #execute(command: CommandView, batch: readonly Waiting[]): Promise<Outcome> {
    const caller = {
      get destroyed() {
        return batch.every(({ receiver }) => receiver.caller.destroyed)
      },
      checkHangUp: () => {},
    }
    const acceptedAt = this.#backend.now()
    const { client, commandName } = (batch[0] as Waiting).receiver
    return new Promise((resolve, reject) =>
      submit(this.#backend, command, { caller, acceptedAt, client, commandName, resolve, reject }),
    )
  }
}

function withCount(entry: OperationEntry, count: bigint): OperationEntry {
  const value = Buffer.from(String(count))
  return { ...entry, value, valueBytes: value.length }
}
