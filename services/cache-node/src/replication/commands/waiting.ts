/**
 * Waiting: the pending commands that cannot go on now, for a claim to be answered or for a pause to be over. All that are under
 * way count against one bound, wherever they wait; each has a deadline.
 */
import { RingholdError } from '@ringhold/sdk/protocol'
import type { ReplicationContext } from '../context.ts'
import type { TokenSet } from '../token-set.ts'
import { ClientOrder } from './client-order.ts'
import type { PendingCommand } from './pending-command.ts'

const retryAfterMs = 1_000
/** Rings that differ meet within milliseconds; asking once more costs one message. */
const backoffMsMax = 100

interface ParkedCommand {
  readonly pending: PendingCommand
  /** undefined: until something changes. */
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

  /** How many pending commands are under way. */
  get size(): number {
    return this.#admitted
  }

  /** admit makes room for a pending command. Throws RINGHOLD_OVERLOADED when there is none. */
  admit(pending: PendingCommand): void {
    if (pending.isAdmitted) return
    if (!this.#hasCapacityFor(pending)) {
      const detail = `${this.#admitted} commands wait for other nodes already`
      throw new RingholdError('RINGHOLD_OVERLOADED', { detail, node: this.#context.self, retryAfterMs })
    }
    pending.isAdmitted = true
    this.#admitted++
    this.#bytes += bytesOf(pending)
    if (isPlainDelete(pending)) this.#deletes++
    this.order.enter(pending)
  }

  /** Deletes have an allowance of their own, so that other commands cannot crowd them out, nor they the others. */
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

  /** sendBack has all fail that stands behind a write which its client will send again: they would overtake it. */
  failQueuedBehind({ queue }: PendingCommand): void {
    if (queue?.isWriting) for (const next of queue.behind) next.dueAt = this.#context.now
  }

  /** stay keeps a pending command until something changes. */
  park(pending: PendingCommand): void {
    this.admit(pending)
    this.#parked.push({ pending, until: undefined })
  }

  /** pause keeps a pending command for a while, longer each time. */
  backOff(pending: PendingCommand): void {
    this.admit(pending)
    const { now } = this.#context
    this.#parked.push({ pending, until: Math.min(now + pending.backoffMs, pending.dueAt) })
    pending.backoffMs = Math.min(pending.backoffMs * 2, backoffMsMax)
  }

  /**
   * take hands over the pending commands that are to be decided anew: those whose token changed, or all where `changed` is
   * 'everything', and those whose pause is over.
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

  /** overdue is what the caller of a pending command is told whose time is up. */
  timeoutError({ timeoutCode, mayBeExecuted, waitReason }: PendingCommand): RingholdError {
    const { self, ring } = this.#context
    const detail = `${self} could not settle in time which node executes this: ${waitReason}`
    const fields = { detail, node: self, ring: ring.checksum, retryAfterMs }
    return new RingholdError(timeoutCode, { ...fields, executed: mayBeExecuted ? 'unknown' : 'no' })
  }
}

/** A delete without a condition is small, so it needs no limit in bytes. */
function isPlainDelete({ command }: PendingCommand): boolean {
  return command.type === 'delete' && command.condition === undefined
}

function bytesOf({ command }: PendingCommand): number {
  return command.key.length + command.value.length
}
