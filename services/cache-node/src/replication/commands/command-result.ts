/**
 * The ways in which a command's result reaches its caller: as a return value, copied straight into the caller's output
 * buffer (a HitSink), or later through a callback.
 */

import {
  type CommandView,
  isAssertionFailure,
  type Outcome,
  type RingholdError,
  violated,
} from '@ringhold/sdk/internal/protocol'
import { CommandTimer } from '../../observability/command-timer.ts'

/** A command's outcome, and the name of the node that executed it. */
export interface CommandResult {
  readonly outcome: Outcome
  readonly by: string
  /** Set if a replica answered a hedged read from its own copy. */
  readonly isHedged?: true
}

/**
 * Returned instead of a result when the value of a cache hit was copied straight into the caller's output buffer (its
 * HitSink).
 */
export const HIT_IN_SINK = 'hit-in-sink'

/**
 * The outcome of a batched or hedged command that a node has not executed, so that its sender must route it elsewhere.
 * Between nodes it shares its frame with the reply to a lease that another client has, which is never batched or hedged.
 */
export const declined: Outcome = { type: 'held' }

export function isDeclined({ type }: Outcome): boolean {
  return type === declined.type
}

/** Receives the result of a command that could not complete synchronously. It succeeds or fails exactly once. */
export interface CommandCallback {
  succeed(executed: CommandResult): void
  fail(error: RingholdError): void
  /** Notes for the slow log what the command waits for. */
  readonly waitsFor?: CommandTimer['waitsFor']
  /** Notes for the slow log how long the command itself has run. */
  readonly executed?: CommandTimer['executed']
}

/** Receives the results of any number of commands, and tells them apart by the second argument. */
export interface ResultReceiver {
  succeed(executed: CommandResult, deferred: DeferredResult): void
  fail(error: RingholdError, deferred: DeferredResult): void
}

/**
 * A lightweight alternative to a promise, for a command that completes later. One stream can have thousands of commands
 * in flight, and a promise would allocate about ten objects for each.
 */
export class DeferredResult extends CommandTimer implements CommandCallback {
  /** The request id and the type of the command, and a hash of its key, for a receiver that has set them. */
  id = 0
  type: CommandView['type'] = 'get'
  bucket = 0
  #done: ResultReceiver | undefined = undefined
  #onEnd: (() => void)[] | undefined = undefined
  #isCompleted = false

  /** Sets the callback that receives the result. Call it synchronously, because an earlier result is not stored. */
  deliverTo(done: ResultReceiver): void {
    this.#done = done
  }

  /** Registers a function to call when the command completes, whether it succeeds or fails. */
  onEnd(ended: () => void): void {
    this.#onEnd = [...(this.#onEnd ?? []), ended]
  }

  succeed(result: CommandResult): void {
    this.#complete(result, undefined)
  }

  fail(error: RingholdError): void {
    this.#complete(undefined, error)
  }

  /** The engine completes many commands in one loop, so a failed assertion in one receiver must not reach it. */
  #complete(result: CommandResult | undefined, error: RingholdError | undefined): void {
    if (this.#isCompleted) return void violated('a command completes once')
    this.#isCompleted = true
    try {
      this.stopTimer(result?.outcome, error?.code)
      if (result !== undefined) this.#done?.succeed(result, this)
      else this.#done?.fail(error as RingholdError, this)
    } catch (thrown) {
      if (!isAssertionFailure(thrown)) throw thrown
    }
    if (this.#onEnd !== undefined) for (const ended of this.#onEnd) ended()
  }
}
