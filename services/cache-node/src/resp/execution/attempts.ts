/**
 * Executes one of Ringhold's commands, and retries it while the fleet is changing, because Redis clients do not retry.
 *
 * A command that was certainly not executed is simply started again. A forwarded write whose reply was lost is sent
 * again with the idempotency key and the reserved version of its first attempt, so it takes effect at most once. Any
 * other write with an unknown outcome fails.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { type CommandView, type Outcome, RingholdError, withUnknownOutcome } from '@ringhold/sdk/protocol'
import type { Sender } from '../../observability/slow-log.ts'
import { type CommandCallback, type CommandResult, DeferredResult } from '../../replication/commands/command-result.ts'
import type { HitSink } from '../../replication/hit-sink.ts'
import type { Backend, Caller } from './backend.ts'

/**
 * How long the node keeps retrying a command. This is longer than a failover takes, and no longer than nodes remember a
 * write's idempotency key.
 */
export const retryMsMax = 10_000
/** The most times that a write is resent after its reply was lost. */
export const resendsMax = 4
/** The delay before the first retry, and the value at which it stops doubling. */
const firstBackoffMs = 10
const lastBackoffMs = 200

/** Receives the result of a command. */
export interface Receiver extends Sender {
  readonly caller: Caller
  /** The monotonic time at which the Redis command was accepted. */
  readonly acceptedAt: number
  /**
   * Delivers the outcome. Exactly one of `resolve` and `reject` is called, possibly before `submit` returns. If the
   * call comes later, it comes from inside the replication engine, and must not submit another command synchronously.
   */
  resolve(outcome: Outcome): void
  reject(error: unknown): void
}

/**
 * Starts a command, and reports its result to `receiver`. A hit in the local store is written to `sink` instead, and
 * only then does the function return true. Passing the current time as `now` avoids a clock call.
 */
export function submit(
  backend: Backend,
  command: CommandView,
  receiver: Receiver,
  sink?: HitSink,
  now?: number,
): boolean {
  let result: ReturnType<Backend['begin']>
  command.caller = receiver.caller
  try {
    result = backend.begin(command, sink, now, receiver)
  } catch (error) {
    new Attempts(backend, command, receiver).fail(error)
    return false
  }
  if (result instanceof DeferredResult) result.deliverTo(new Attempts(backend, command, receiver))
  else if (result !== undefined) receiver.resolve(result.outcome)
  return result === undefined
}

/** Runs an operation that is safe to repeat, such as a scan, and retries it like a command. */
export async function withRetries<Result>(
  backend: Backend,
  { caller, acceptedAt }: Pick<Receiver, 'caller' | 'acceptedAt'>,
  operation: () => Promise<Result>,
): Promise<Result> {
  for (let retries = 0; ; retries++) {
    try {
      return await operation()
    } catch (error) {
      if (!mayRetry(error, caller, backend.now() - acceptedAt)) throw error
      await pause(backoffMs(retries))
      caller.checkHangUp()
    }
  }
}

/** Returns whether a conditional write found the key in another state than it expected, and changed nothing. */
export function isConflict({ type }: Outcome): boolean {
  return type === 'condition-failed' || type === 'miss' || type === 'absent'
}

/** Awaits the result of a command that did not succeed synchronously, and retries the command when that is safe. */
class Attempts implements CommandCallback {
  readonly #backend: Backend
  readonly #command: CommandView
  readonly #receiver: Receiver
  #retries = 0
  /** The number of attempts that may have taken effect. */
  #uncertainAttempts = 0

  constructor(backend: Backend, command: CommandView, receiver: Receiver) {
    this.#backend = backend
    this.#command = command
    this.#receiver = receiver
  }

  succeed({ outcome }: CommandResult): void {
    if (this.#uncertainAttempts > 0 && this.#command.condition !== undefined && isConflict(outcome)) {
      // The conflict may have been caused by this command's own earlier attempt, so its outcome is unknown.
      const detail = 'the reply to a conditional write was lost, and the key has changed since'
      this.#receiver.reject(new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail }))
    } else this.#receiver.resolve(outcome)
  }

  fail(error: unknown): void {
    const command = this.#command
    const { caller, acceptedAt } = this.#receiver
    const isCoded = error instanceof RingholdError
    if (isCoded && command.isWrite && error.executed === 'unknown') this.#uncertainAttempts++
    // A write that may have taken effect can be repeated only with the version of its first attempt. Routing leaves
    // that version in `command.reserved` if it forwarded the write and got no reply.
    const isSafe = this.#uncertainAttempts === 0 || (command.reserved !== 0 && this.#uncertainAttempts <= resendsMax)
    if (isSafe && mayRetry(error, caller, this.#backend.now() - acceptedAt))
      setTimeout(() => this.#retry(), backoffMs(this.#retries++))
    else if (!isCoded) this.#receiver.reject(error)
    else if (this.#uncertainAttempts > 0) this.#receiver.reject(withUnknownOutcome(error))
    else this.#receiver.reject(new RingholdError(error.code, { ...error.facts, executed: 'no' }))
  }

  #retry(): void {
    const command = this.#command
    if (this.#uncertainAttempts === 0) {
      // No attempt has taken effect, so reset the idempotency key. Nodes might refuse the old one as too old.
      command.client = 0
      command.sequence = 0
    }
    let result: CommandResult | DeferredResult
    try {
      result = this.#backend.begin(command, undefined, undefined, this.#receiver) as CommandResult | DeferredResult
    } catch (error) {
      this.fail(error)
      return
    }
    if (result instanceof DeferredResult) result.deliverTo(this)
    else this.succeed(result)
  }
}

function mayRetry(error: unknown, caller: Caller, elapsedMs: number): boolean {
  return error instanceof RingholdError && error.retryable && !caller.destroyed && elapsedMs < retryMsMax
}

/** Returns an exponential backoff with jitter. */
function backoffMs(retries: number): number {
  return Math.min(lastBackoffMs, firstBackoffMs * 2 ** retries) * (0.5 + Math.random() / 2)
}
