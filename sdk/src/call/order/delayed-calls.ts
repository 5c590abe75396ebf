/**
 * Keeps a client's calls on a key in order while a write waits for an asynchronous schema. Otherwise a later write or
 * delete would be sent first, and the delayed write would undo it.
 */

import type { CallSettings } from '../../call-options.ts'
import { type Command, RingholdError } from '../../protocol/index.ts'
import { type TimedClient, untilAborted, untilDeadline } from '../../time/aborts.ts'
import { errorOfCommand } from '../failed-calls.ts'
import type { WholeCalls } from '../whole-calls.ts'
import { isWrite, keyIdOf } from './key-order.ts'

export interface DelayingClient extends TimedClient {
  readonly wholeCalls: WholeCalls
  readonly near: { wrote(command: Command): void }
}

/**
 * Begins a call's commands synchronously. If the wait has timed out or the client was destroyed, it must begin them with
 * the aborted signal `givenUp`. They then fail like any others, so that `failOpen` and `ack: 'none'` apply.
 */
type Start<R> = (givenUp: AbortSignal | undefined) => Promise<R>

export class DelayedCalls {
  readonly #client: DelayingClient
  /** For each key with delayed calls, a promise that resolves when all of them have started or given up. */
  readonly #last = new Map<string, Promise<unknown>>()
  #isStarting = false

  constructor(client: DelayingClient) {
    this.#client = client
  }

  /** Returns whether a command must wait for a delayed call on its key. */
  holdsBack(command: Command): boolean {
    return this.#last.size > 0 && !this.#isStarting && this.#last.has(keyIdOf(command))
  }

  /** Calls `start` after the delayed calls on the commands' keys and after `validation`, unless a value is invalid. */
  inOrder<R>(
    commands: readonly Command[],
    call: CallSettings,
    start: Start<R>,
    validation?: Promise<void>,
  ): Promise<R> {
    if (validation === undefined && !commands.some((command) => this.holdsBack(command))) return start(undefined)
    const ids = commands.map(keyIdOf)
    const earlier = Promise.all(new Set(ids.map((id) => this.#last.get(id))))
    const ready = Promise.all([earlier, validation])
    // A delete waits as long as the schema may take. If it failed open, its retry would overtake the delayed write.
    const waited = commands[0]?.type === 'delete' ? untilAborted(ready, call.signal) : this.#wait(ready, call)
    const started = waited.then(
      () => this.#start(start, this.#client.isDestroyed ? new RingholdError('RINGHOLD_CLOSED') : undefined),
      (error) => {
        if (call.signal?.aborted || error.code === 'RINGHOLD_BAD_VALUE') throw error
        return this.#start(start, error)
      },
    )
    const last = Promise.allSettled([earlier, started]).then(() => {
      for (const id of ids) if (this.#last.get(id) === last) this.#last.delete(id)
    })
    for (const id of ids) this.#last.set(id, last)
    // A later read must not get the old value from a near cache.
    for (const command of commands) if (isWrite(command)) this.#client.near.wrote(command)
    return this.#client.wholeCalls.run(async () => {
      try {
        return await (await started).result
      } catch (error) {
        throw errorOfCommand(error, commands[0] as Command, call)
      }
    })
  }

  /** Calls `start` after all delayed calls on a cache. `settingsOf` is called only if there are any. */
  afterAll<R>(cache: string, settingsOf: () => CallSettings, start: () => Promise<R>): Promise<R> {
    const prefix = keyIdOf({ cache, key: '' })
    const earlier = [...this.#last].flatMap(([id, last]) => (id.startsWith(prefix) ? [last] : []))
    return earlier.length === 0 ? start() : this.#wait(Promise.all(earlier), settingsOf()).then(start)
  }

  #wait(ready: Promise<unknown>, { timeoutMs, signal }: CallSettings): Promise<unknown> {
    const detail = `the call waited ${timeoutMs} ms for a write that a schema is validating`
    return untilDeadline(this.#client, ready, { timeoutMs, signal, detail, executed: 'no' })
  }

  #start<R>(start: Start<R>, failure: RingholdError | undefined): { readonly result: Promise<R> } {
    const givenUp = failure && AbortSignal.abort(new RingholdError(failure.code, { ...failure.facts, executed: 'no' }))
    this.#isStarting = true
    try {
      return { result: start(givenUp) }
    } finally {
      this.#isStarting = false
    }
  }
}

/** Returns the settings with which a `Start` function begins its commands. */
export function settingsAfterWait(call: CallSettings, givenUp: AbortSignal | undefined): CallSettings {
  return givenUp === undefined ? call : { ...call, signal: givenUp }
}
