/**
 * Atomic read-modify-write for the Redis commands that have no equivalent among Ringhold's commands, such as `APPEND`.
 * It uses optimistic concurrency control, so it works with coordinators of every version:
 *
 *      read the entry ─► apply all waiting updates ─► write if the version is unchanged ─► reply, or start again
 *
 * A node runs one round per key at a time, for all its connections together. So at most one writer per node competes
 * for a hot key, and each write completes a whole batch of commands.
 */
import { setImmediate as nextIteration, setTimeout as pause } from 'node:timers/promises'
import {
  type CommandView,
  freshOf,
  type Hit,
  type Miss,
  type Outcome,
  RingholdError,
  type Written,
} from '@ringhold/sdk/protocol'
import type { Reply } from '../wire/reply.ts'
import { isConflict, type Receiver, retryMsMax, submit } from './attempts.ts'
import type { Backend, Caller } from './backend.ts'
import type { Key } from './key.ts'

/** The parts of an entry that a read-modify-write command can read and change. */
export interface Entry {
  readonly value: Uint8Array
  readonly contentType: string
  readonly tags?: Uint8Array | undefined
  /** The remaining TTL in milliseconds, or undefined if the entry never expires. */
  readonly ttlMs: number | undefined
}

/** The result of applying an update. To leave the key unchanged, `entry` is the entry that the update was given. */
export interface Change {
  readonly entry: Entry | undefined
  readonly reply: Reply
  /** Called once the change has taken effect. */
  readonly onCommitted?: (() => void) | undefined
}

/** Computes a change from a key's entry, or throws to refuse the command. It is called again after each conflict. */
export type Update = (entry: Entry | undefined) => Change

/** A Redis command that has queued a read-modify-write and waits for its result. */
export interface Updater extends Pick<Receiver, 'caller' | 'acceptedAt' | 'reject'> {
  finish(reply: Reply): void
}

interface Waiting {
  readonly update: Update
  readonly updater: Updater
}

/** The most updates of one key that are combined into one write. This bounds how long they block the event loop. */
const roundUpdates = 256
/**
 * A backoff that keeps nodes from starving each other, because the node closest to a key's coordinator would win every
 * conflict. After a write, a node pauses its updates of the key with probability `yieldShare`. The pause lasts
 * `yieldRounds` times as long as the read and write took, and at most `longestYieldMs`.
 */
const yieldShare = 1 / 8
const yieldRounds = 4
const longestYieldMs = 250
/** The number of keys whose exact expiry time is remembered. */
const knownExpiries = 1_024

export class Updates {
  readonly #backend: Backend
  readonly #queues = new Map<string, Waiting[]>()
  /**
   * The exact expiry times that this node last wrote, by key. A read returns the TTL rounded up to a millisecond. If
   * each update wrote that TTL back, a key that is updated several times per millisecond would never expire.
   */
  readonly #expiries = new Map<string, { readonly version: number; readonly expiresAt: number }>()

  constructor(backend: Backend) {
    this.#backend = backend
  }

  add(key: Key, update: Update, updater: Updater): void {
    const { id } = key
    const queue = this.#queues.get(id)
    if (queue === undefined) void this.#drain(id, key, [{ update, updater }])
    else queue.push({ update, updater })
  }

  async #drain(id: string, key: Key, queue: Waiting[]): Promise<void> {
    this.#queues.set(id, queue)
    while (queue.length > 0) {
      const batch = queue.splice(0, roundUpdates)
      const startedAt = this.#backend.now()
      try {
        const result = await this.#round(id, key, batch)
        if (result === 'conflict') queue.unshift(...batch.filter(({ updater }) => this.#mayContinue(updater)))
        if (result === 'written' && !this.#backend.isAlone() && Math.random() < yieldShare)
          await pause(Math.min(longestYieldMs, yieldRounds * (this.#backend.now() - startedAt)))
        else if (queue.length > 0) await nextIteration()
      } catch (error) {
        for (const { updater } of batch) updater.reject(error)
      }
    }
    this.#queues.delete(id)
  }

  /** Applies a batch of updates and answers them, unless there is a conflict. */
  async #round(id: string, key: Key, batch: readonly Waiting[]): Promise<'conflict' | 'written' | 'unchanged'> {
    const read = key.command('get')
    read.isWhole = true
    const readAt = this.#backend.now()
    const found = freshOf((await this.#execute(read, batch)) as Hit | Miss)
    const now = this.#backend.now()
    const before = found.type === 'hit' ? this.#entryOf(id, found, readAt, now) : undefined
    let entry = before
    const replySenders = batch.map(({ update, updater }) => {
      try {
        if (updater.caller.destroyed) throw new RingholdError('RINGHOLD_TIMEOUT', { detail: 'the client disconnected' })
        const change = update(entry)
        entry = change.entry
        return () => {
          change.onCommitted?.()
          updater.finish(change.reply)
        }
      } catch (error) {
        return () => updater.reject(error)
      }
    })
    if (entry !== before) {
      const write = writeOf(key, before, entry)
      write.condition = found.type === 'hit' ? { type: 'version', versions: [found.version] } : { type: 'absent' }
      const outcome = await this.#execute(write, batch)
      if (isConflict(outcome)) return 'conflict'
      if (entry?.ttlMs !== undefined) this.#rememberExpiry(id, (outcome as Written).version, now + entry.ttlMs)
    }
    for (const sendReply of replySenders) sendReply()
    return entry === before ? 'unchanged' : 'written'
  }

  /** Returns the entry of a hit, or undefined if it has expired by `now`. */
  #entryOf(id: string, hit: Hit, readAt: number, now: number): Entry | undefined {
    const { value, contentType, tags, version } = hit
    if (hit.ttlMs === undefined) return { value, contentType, tags, ttlMs: undefined }
    const known = this.#expiries.get(id)
    // Count the TTL from the start of the read. That errs on the early side, which offsets the delay until the write
    // reaches the coordinator.
    const estimate = Math.max(readAt + hit.ttlMs - 0.5, now + 0.5)
    const ttlMs = (known?.version === version ? known.expiresAt : estimate) - now
    return ttlMs > 0 ? { value, contentType, tags, ttlMs } : undefined
  }

  #rememberExpiry(id: string, version: number, expiresAt: number): void {
    if (this.#expiries.size === knownExpiries) this.#expiries.clear()
    this.#expiries.set(id, { version, expiresAt })
  }

  /** Returns whether an update may be tried again after a conflict. If not, its command fails. */
  #mayContinue(updater: Updater): boolean {
    if (this.#backend.now() - updater.acceptedAt < retryMsMax) return true
    const detail = `other clients kept changing the key for ${retryMsMax} ms, so it could not be updated atomically`
    updater.reject(new RingholdError('RINGHOLD_OVERLOADED', { detail }))
    return false
  }

  /**
   * Executes the read or the write for a batch of updates. It stops retrying once all their clients have disconnected.
   */
  #execute(command: CommandView, batch: readonly Waiting[]): Promise<Outcome> {
    const { acceptedAt } = (batch[0] as Waiting).updater
    return new Promise((resolve, reject) => {
      submit(this.#backend, command, { caller: new BatchCaller(batch), acceptedAt, resolve, reject })
    })
  }
}

class BatchCaller implements Caller {
  readonly #batch: readonly Waiting[]

  constructor(batch: readonly Waiting[]) {
    this.#batch = batch
  }

  get destroyed(): boolean {
    return this.#batch.every(({ updater }) => updater.caller.destroyed)
  }

  checkHangUp(): void {
    for (const { updater } of this.#batch) updater.caller.checkHangUp()
  }
}

/** Returns the set, touch or delete that replaces the entry `before` with `entry`. Undefined means a missing key. */
function writeOf(key: Key, before: Entry | undefined, entry: Entry | undefined): CommandView {
  if (entry === undefined) return key.command('delete')
  const write = key.command(entry.value === before?.value ? 'touch' : 'set')
  write.ttlMs = entry.ttlMs === undefined ? undefined : Math.max(1, Math.round(entry.ttlMs))
  write.neverExpires = entry.ttlMs === undefined
  if (write.type === 'touch') return write
  write.value = entry.value
  write.contentType = entry.contentType
  write.tags = entry.tags
  return write
}
