/**
 * Holds the commands that cannot proceed yet, because they are waiting for a claim, a peer, a backoff or an earlier
 * command from the same client. All of them count against one limit, and each has a deadline.
 */
import { RingholdError } from '@ringhold/sdk/protocol'
import type { ReplicationContext } from '../context.ts'
import type { TokenSet } from '../token-set.ts'
import { ClientOrder } from './client-order.ts'
import type { PendingCommand } from './pending-command.ts'

const retryAfterMs = 1_000
/**
 * The longest backoff between routing attempts. It is short because differing rings converge within milliseconds, and a
 * retry costs only one message.
 */
const backoffMsMax = 100

interface ParkedCommand {
  readonly pending: PendingCommand
  /** When the backoff ends, or undefined to wait until the token's ownership or the membership changes. */
  readonly until: number | undefined
}

export class WaitingCommands {
  readonly order = new ClientOrder()
  readonly #context: ReplicationContext
  #parked: ParkedCommand[] = []
  #admitted = 0
  #bytes = 0
  /** How many of the admitted commands are unconditional deletes. */
  #deletes = 0

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /** The number of pending commands. */
  get size(): number {
    return this.#admitted
  }

  /** Counts a command against the limit on waiting commands. Throws RINGHOLD_OVERLOADED if the limit is reached. */
  admit(pending: PendingCommand): void {
    if (pending.isAdmitted) return
    if (!this.#hasCapacityFor(pending)) {
      const detail = `too many commands (${this.#admitted}) are waiting for other nodes; retry later`
      throw new RingholdError('RINGHOLD_OVERLOADED', { detail, node: this.#context.self, retryAfterMs })
    }
    pending.isAdmitted = true
    this.#admitted++
    this.#bytes += bytesOf(pending)
    if (isPlainDelete(pending)) this.#deletes++
    this.order.enter(pending)
  }

  /**
   * Returns whether one more command may wait. Deletes have a separate allowance, so that deletes and other commands
   * cannot crowd each other out.
   */
  #hasCapacityFor(pending: PendingCommand): boolean {
    const { waitingMax, waitingBytesMax, extraDeletesMax } = this.#context.settings
    if (isPlainDelete(pending) && this.#deletes < extraDeletesMax) return true
    const counted = this.#admitted - Math.min(this.#deletes, extraDeletesMax)
    return counted < waitingMax && this.#bytes + bytesOf(pending) <= waitingBytesMax
  }

  dismiss(pending: PendingCommand): void {
    if (!pending.isAdmitted) return
    pending.isAdmitted = false
    this.#admitted--
    this.#bytes -= bytesOf(pending)
    if (isPlainDelete(pending)) this.#deletes--
    for (const next of this.order.leave(pending)) this.#parked.push({ pending: next, until: this.#context.now })
  }

  /**
   * Fails the commands queued behind a write that the client will retry, because they would otherwise run before that
   * retry.
   */
  failQueuedBehind({ queue }: PendingCommand): void {
    if (queue?.isWriting) for (const next of queue.behind) next.dueAt = this.#context.now
  }

  /** Holds a command until its token's ownership or the membership changes, or its deadline passes. */
  park(pending: PendingCommand): void {
    this.admit(pending)
    this.#parked.push({ pending, until: undefined })
  }

  /** Holds a command for an exponentially growing backoff. */
  backOff(pending: PendingCommand): void {
    this.admit(pending)
    const { now } = this.#context
    this.#parked.push({ pending, until: Math.min(now + pending.backoffMs, pending.dueAt) })
    pending.backoffMs = Math.min(pending.backoffMs * 2, backoffMsMax)
  }

  /**
   * Removes and returns the parked commands that should be routed again: those whose token is in `changed`, and those
   * whose backoff or deadline has passed.
   */
  take(changed: TokenSet | 'everything'): readonly PendingCommand[] {
    if (this.#parked.length === 0) return []
    const { now } = this.#context
    const taken: PendingCommand[] = []
    const kept: ParkedCommand[] = []
    for (const park of this.#parked) {
      const { pending, until } = park
      const hasChanged = changed === 'everything' || changed.has(pending.token)
      if (hasChanged || pending.dueAt <= now || (until !== undefined && until <= now)) taken.push(pending)
      else kept.push(park)
    }
    if (taken.length > 0) this.#parked = kept
    return taken
  }

  /** Returns the error for a pending command whose deadline has passed. */
  timeoutError({ timeoutCode, mayBeExecuted, waitReason }: PendingCommand): RingholdError {
    const { self, ring } = this.#context
    const detail = `${self} timed out while routing the command: ${waitReason}`
    const fields = { detail, node: self, ring: ring.checksum, retryAfterMs }
    return new RingholdError(timeoutCode, { ...fields, executed: mayBeExecuted ? 'unknown' : 'no' })
  }
}

/**
 * Returns whether a command is an unconditional delete. Such commands are small, so they are exempt from the byte
 * limit.
 */
function isPlainDelete({ command }: PendingCommand): boolean {
  return command.type === 'delete' && command.condition === undefined
}

function bytesOf({ command }: PendingCommand): number {
  return command.key.length + command.value.length
}
