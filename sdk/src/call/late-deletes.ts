/**
 * Retries failed deletes in the background when `failOpen` or `ack: 'none'` has hidden the failure from the caller. A
 * failed delete leaves a stale entry in the cache. The client resends the delete as soon as a node is available. Other
 * commands for the same key wait for the delete, so this client never reads the stale value.
 */

import { type DeleteCommand, RingholdError } from '../protocol/index.ts'
import { setTimeout } from '../time/timers.ts'
import { keyIdOf } from './key-order.ts'

/**
 * Maximum number of failed deletes that the client keeps for retrying in the background. When the limit is reached, the
 * oldest one is dropped.
 */
export const lateDeletesMax = 10_000
const retryMs = 250
/** Number of failed deletes that are retried concurrently, once a first retry has got through to a node. */
const retryConcurrency = 256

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

export interface LateDeletesOptions {
  /** Sends one delete. Resolves with the error if it failed, and with undefined otherwise. */
  readonly send: (command: DeleteCommand) => Promise<unknown>
  readonly onChange: (change: LateDelete) => void
}

export class LateDeletes {
  readonly #options: LateDeletesOptions
  readonly #commands = new Map<string, DeleteCommand>()
  readonly #sending = new Map<DeleteCommand, Promise<boolean>>()
  #isRetrying = false
  /** Number of failed deletes that are waiting to be retried. */
  size = 0

  constructor(options: LateDeletesOptions) {
    this.#options = options
  }

  /**
   * Returns an earlier delete of the command's key that has failed and must be retried first, or undefined if there is
   * none.
   */
  before(command: { readonly cache: string; readonly key: string }): DeleteCommand | undefined {
    if (this.#commands.size === 0) return undefined
    const late = this.#commands.get(keyIdOf(command))
    return late === command ? undefined : late
  }

  add(command: DeleteCommand): void {
    const id = keyIdOf(command)
    if (this.#commands.has(id)) return
    const [oldest] = this.#commands.values()
    if (this.size >= lateDeletesMax && oldest !== undefined) this.#end(oldest, 'lost')
    this.#commands.set(id, command)
    this.size = this.#commands.size
    this.#report(command, 'waiting')
    if (!this.#isRetrying) void this.#retry()
  }

  /**
   * Retries a failed delete. Resolves with true if it succeeded or failed permanently, and with false if it must be
   * retried again.
   */
  send(command: DeleteCommand): Promise<boolean> {
    let sending = this.#sending.get(command)
    if (sending === undefined) {
      sending = this.#send(command).finally(() => this.#sending.delete(command))
      this.#sending.set(command, sending)
    }
    return sending
  }

  /** Drops all pending deletes and reports them as lost. */
  giveUp(): void {
    for (const command of [...this.#commands.values()]) this.#end(command, 'lost')
  }

  async #send(command: DeleteCommand): Promise<boolean> {
    const error = await this.#options.send(command)
    if (error instanceof RingholdError && error.retryable) return false
    this.#end(command, error === undefined ? 'done' : 'lost')
    return true
  }

  /** Retries periodically. One delete is sent first as a probe, and the others follow only if it gets through. */
  async #retry(): Promise<void> {
    this.#isRetrying = true
    while (this.size > 0) {
      await new Promise((resolve) => setTimeout(resolve, retryMs).unref())
      const [first, ...others] = this.#commands.values()
      if (first === undefined || !(await this.send(first))) continue
      for (let at = 0; at < others.length; at += retryConcurrency)
        await Promise.all(others.slice(at, at + retryConcurrency).map((command) => this.send(command)))
    }
    this.#isRetrying = false
  }

  #end(command: DeleteCommand, state: 'done' | 'lost'): void {
    if (this.#commands.get(keyIdOf(command)) !== command) return
    this.#commands.delete(keyIdOf(command))
    this.size = this.#commands.size
    this.#report(command, state)
  }

  #report({ cache, key }: DeleteCommand, state: LateDelete['state']): void {
    this.#options.onChange({ cache, key, state })
  }
}
