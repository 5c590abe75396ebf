/**
 * Keeps a client's calls on a key in order while a write waits for an asynchronous schema. Otherwise a later write or
 * delete would be sent first, and the delayed write would undo it.
 */
import { isWrite, keyIdOf } from '../call/key-order.ts'
import type { WholeCalls } from '../call/whole-calls.ts'
import type { Command } from '../protocol/index.ts'
import { untilAborted } from '../time/aborts.ts'

export interface DelayedCallsOptions {
  readonly wholeCalls: WholeCalls
  /** Called for each delayed write, so that a later read does not get the old value from a near cache. */
  readonly onWrite: (command: Command) => void
  /** Throws if the client has been destroyed. */
  readonly beginStep: () => void
}

export class DelayedCalls {
  readonly #options: DelayedCallsOptions
  /** For each key with delayed calls, a promise that resolves when all of them have started or given up. */
  readonly #last = new Map<string, Promise<unknown>>()
  #isStarting = false

  constructor(options: DelayedCallsOptions) {
    this.#options = options
  }

  /** Returns whether a command must wait for a delayed call on its key. */
  holdsBack(command: Command): boolean {
    return this.#last.size > 0 && !this.#isStarting && this.#last.has(keyIdOf(command))
  }

  /**
   * Calls `start`, which must begin the commands synchronously, after the delayed calls on their keys and after
   * `validation`. If that rejects, so does the call. Every validation has a timeout, so the wait needs none.
   */
  inOrder<R>(
    commands: readonly Command[],
    start: () => Promise<R>,
    {
      signal,
      validation,
    }: { readonly signal: AbortSignal | undefined; readonly validation?: Promise<void> | undefined },
  ): Promise<R> {
    if (validation === undefined && !commands.some((command) => this.holdsBack(command))) return start()
    const ids = commands.map(keyIdOf)
    const earlier = Promise.all(new Set(ids.map((id) => this.#last.get(id))))
    const started = untilAborted(Promise.all([earlier, validation]), signal).then(() => ({
      result: this.#start(start),
    }))
    const last = Promise.allSettled([earlier, started]).then(() => {
      for (const id of ids) if (this.#last.get(id) === last) this.#last.delete(id)
    })
    for (const id of ids) this.#last.set(id, last)
    for (const command of commands) if (isWrite(command)) this.#options.onWrite(command)
    return this.#options.wholeCalls.run(async () => await (await started).result)
  }

  #start<R>(start: () => Promise<R>): Promise<R> {
    this.#options.beginStep()
    this.#isStarting = true
    try {
      return start()
    } finally {
      this.#isStarting = false
    }
  }
}
