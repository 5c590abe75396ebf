/**
 * Retries failed deletes in the background when `failOpen` or `ack: 'none'` has hidden the failure from the caller. A
 * failed delete leaves a stale entry in the cache. The client resends the delete as soon as a node is available. Later
 * commands for the same key wait for the delete, so this client never reads the stale value. The delete keeps its place
 * among the client's writes: it follows the earlier ones, and never undoes a later one.
 *
 * A tag invalidation that has failed open is retried with them (late-invalidations.ts).
 */

import { type DeleteCommand, RingholdError } from '../../protocol/index.ts'
import { type EventContext, ofListener } from '../../time/async-context.ts'
import { type Runtime, Waiters } from '../../time/timers.ts'
import { keyIdOf } from '../order/key-order.ts'
import { type AdapterStep, LateInvalidations, type LateInvalidationsOptions } from './late-invalidations.ts'

/** The most failed deletes that wait for a retry. Beyond that, the oldest one is dropped. */
export const lateDeletesMax = 10_000
const retryMs = 250
/** Number of failed deletes that are retried concurrently, once a first retry has got through to a node. */
const retryConcurrency = 256

/** The key of the option with which an adapter sets `retriesLate` for a delete. */
export const retryLate: unique symbol = Symbol.for('ringhold.retryLate')
/** The key of the cache's method with which an adapter listens for the client's `lateDelete` events. */
export const onLateDelete: unique symbol = Symbol.for('ringhold.onLateDelete')

/**
 * A state change of a failed delete that the client retries in the background. The state is first `'waiting'` and then
 * `'done'`. It is `'lost'` if too many deletes are pending, a node rejects it permanently, or the client is closed.
 */
export interface LateDelete {
  readonly cache: string
  /** The key as it is stored on the nodes. */
  readonly key: string
  readonly state: 'waiting' | 'done' | 'lost'
}

/** A failed delete. It follows the client's calls up to this number, and precedes the later ones. */
export interface FailedDelete {
  readonly command: DeleteCommand
  readonly number: number
}

export interface LateDeletesOptions extends LateInvalidationsOptions {
  readonly runtime: Runtime
  /** Returns whether the client knows of an outage, so that a retry would be pointless. */
  readonly isPaused: () => boolean
  /** Returns whether a delete must wait, because an earlier write of its key is unfinished or a later one was sent. */
  readonly isBlocked: (failed: FailedDelete) => boolean
  /** Returns whether a call on the key that was started between two deletes is unfinished. */
  readonly hasCallBetween: (first: FailedDelete, second: FailedDelete) => boolean
  /** Sends one delete. Resolves with the error if it failed, and with undefined otherwise. */
  readonly send: (command: DeleteCommand) => Promise<unknown>
  readonly onChange: (change: LateDelete, context: EventContext) => void
}

type KeyOfCache = Pick<DeleteCommand, 'cache' | 'key'>

export class LateDeletes {
  readonly #options: LateDeletesOptions
  /**
   * The failed deletes of each key in their order, and the retry that is in flight for the key, by the key's ID. A key
   * has several only while calls are waiting between them, so the limit on calls in flight bounds their number.
   */
  readonly #failed = new Map<string, FailedDelete[]>()
  readonly #sending = new Map<string, Promise<boolean>>()
  readonly invalidations: LateInvalidations
  readonly #backoff: Waiters
  #isRetrying = false
  #hasGivenUp = false
  #hasNewTags = false

  constructor(options: LateDeletesOptions) {
    this.#options = options
    this.invalidations = new LateInvalidations(options)
    this.#backoff = new Waiters(options.runtime)
  }

  /** The number of keys and tags that are waiting for a retry. */
  get size(): number {
    return this.#failed.size + this.invalidations.size
  }

  get counts(): { readonly lateDeletes: number; readonly lateInvalidations: number } {
    return { lateDeletes: this.#failed.size, lateInvalidations: this.invalidations.size }
  }

  /** Returns whether a delete must be retried before the call on a key with this number. Default: a new call. */
  precedes(key: KeyOfCache, number = Number.POSITIVE_INFINITY): boolean {
    return this.#failed.size > 0 && (this.#firstOf(keyIdOf(key))?.number ?? number) < number
  }

  /** Queues the invalidation of some tags, or an adapter's step of it. */
  addTags(cache: string, tags: readonly string[], step?: AdapterStep): void {
    this.invalidations.add(cache, tags, step)
    this.#hasNewTags ||= step === undefined
    if (this.#hasGivenUp) this.giveUp()
    else if (!this.#isRetrying) void this.#retry()
  }

  add(failed: FailedDelete, context: EventContext = ofListener): void {
    const id = keyIdOf(failed.command)
    const known = this.#failed.get(id)
    if (known !== undefined) {
      const all = [...known, failed].sort((one, other) => one.number - other.number)
      const isNeeded = (one: FailedDelete, next: FailedDelete | undefined) =>
        !next || this.#options.hasCallBetween(one, next)
      this.#failed.set(
        id,
        all.filter((one, at) => isNeeded(one, all[at + 1])),
      )
      return
    }
    const [oldest] = this.#failed.values()
    if (this.#failed.size >= lateDeletesMax) for (const each of oldest ?? []) this.#end(each, 'lost')
    this.#failed.set(id, [failed])
    this.#report(failed.command, 'waiting', context)
    if (!this.#isRetrying) void this.#retry()
  }

  /** Drops the failed delete of a key that the call with this number has since replaced or deleted. */
  overwritten(key: KeyOfCache, number: number): void {
    while (this.precedes(key, number)) this.#end(this.#firstOf(keyIdOf(key)) as FailedDelete, 'done')
  }

  /** Retries the deletes that precede a call. Resolves with whether the call may now be sent. */
  async sendBefore(key: KeyOfCache, number?: number): Promise<boolean> {
    while (this.precedes(key, number)) if (!(await this.#sendOnce(keyIdOf(key)))) return false
    return true
  }

  /** Retries everything that precedes a scan of a cache, or of one key. Resolves with whether that may be sent. */
  async sendBeforeScan(cache: string, key?: string): Promise<boolean> {
    if (key !== undefined) return (await this.invalidations.send(cache)) && this.sendBefore({ cache, key })
    const ids = [...this.#failed.keys()].filter((id) => this.#firstOf(id)?.command.cache === cache)
    return (await this.invalidations.send(cache)) && (await this.#sendDeletes(ids))
  }

  /** Retries everything once. The last attempt is that of a closing client. */
  async sendAll({ isLast = false } = {}): Promise<void> {
    await Promise.all([this.invalidations.sendAll(isLast), this.#sendDeletes([...this.#failed.keys()])])
  }

  /** Starts the next retry at once, because the fleet is back, or because a call has come after new tags. */
  resume(isBack: boolean): void {
    if (isBack || this.#hasNewTags) this.#backoff.notify()
    this.#hasNewTags = false
  }

  /** Drops all pending deletes and invalidations, and reports them as lost. */
  giveUp(): void {
    this.#hasGivenUp = true
    this.invalidations.giveUp()
    for (const failed of [...this.#failed.values()].flat()) this.#end(failed, 'lost')
  }

  /** Retries a key's delete, or joins the retry in flight. Resolves with false if it must be retried again. */
  #sendOnce(id: string): Promise<boolean> {
    let sending = this.#sending.get(id)
    if (sending === undefined) {
      sending = this.#send(this.#firstOf(id)).finally(() => this.#sending.delete(id))
      this.#sending.set(id, sending)
    }
    return sending
  }

  async #send(failed: FailedDelete | undefined): Promise<boolean> {
    if (failed === undefined) return true
    if (this.#options.isBlocked(failed)) return false
    const error = await this.#options.send(failed.command)
    if (error instanceof RingholdError && error.retryable) return false
    this.#end(failed, error === undefined ? 'done' : 'lost')
    return true
  }

  /** Sends one delete as a probe, and the others only if it gets through. Resolves with whether all did. */
  async #sendDeletes(ids: readonly string[]): Promise<boolean> {
    const first = ids.find((id) => {
      const failed = this.#firstOf(id)
      return failed !== undefined && !this.#options.isBlocked(failed)
    })
    if (first !== undefined && (await this.#sendOnce(first))) {
      for (let at = 0; at < ids.length; at += retryConcurrency)
        await Promise.all(ids.slice(at, at + retryConcurrency).map((id) => this.#sendOnce(id)))
    }
    return !ids.some((id) => this.#failed.has(id))
  }

  async #retry(): Promise<void> {
    this.#isRetrying = true
    while (this.size > 0) {
      await this.#backoff.wait(retryMs)
      if (!this.#options.isPaused()) await this.sendAll()
    }
    this.#isRetrying = false
  }

  #firstOf(id: string): FailedDelete | undefined {
    return this.#failed.get(id)?.[0]
  }

  #end(failed: FailedDelete, state: 'done' | 'lost'): void {
    const id = keyIdOf(failed.command)
    const [first, ...later] = this.#failed.get(id) ?? []
    if (first !== failed) return
    if (later.length > 0) {
      this.#failed.set(id, later)
      return
    }
    this.#failed.delete(id)
    this.#report(failed.command, state, ofListener)
  }

  #report({ cache, key }: DeleteCommand, state: LateDelete['state'], context: EventContext): void {
    this.#options.onChange({ cache, key, state }, context)
  }
}
