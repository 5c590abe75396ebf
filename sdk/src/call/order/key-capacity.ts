/**
 * Measures how fast a key's queue (key-queue.ts) moves, and decides which writes exceed the key's capacity. Without
 * that, every call of an overloaded key would leave the queue just before its deadline, and none would succeed.
 *
 *       open ──a call runs out of time while the node answers steadily──► shedding ──the queue drains──► open
 *
 * An open queue refuses nothing, so a load without timeouts is never affected. A shedding queue refuses a write only if
 * it would miss its deadline even at the fastest of the recent round trips. This is a pure state machine that takes the
 * time as an argument.
 */
import { type Command, keyBatchBytesMax, keyBatchCommandsMax, RingholdError } from '../../protocol/index.ts'
import { batchedBytesOf, canPipeline, isWrite, type WaitingCall } from './key-order.ts'

/** The number of recent round trips that the estimate uses. It needs a few, because one may contain a pause. */
const roundsKept = 9
const roundsNeeded = 3
/** A gap in the node's answers is an outage for a call if it lasts for this share of the call's timeout. */
const outageShare = 1 / 4
/** The pause between two searches for excess writes, for each waiting call. It bounds their share of the CPU time. */
const searchPauseMs = 0.001

/** The fields of a call that decide whether it can finish in time. */
export interface PacedCall extends WaitingCall {
  readonly settings: { readonly timeoutMs: number }
  /** The call had `leftMs` of its timeout left at the time `sentMs`. */
  readonly sentMs: number
  readonly leftMs: number
}

export class KeyCapacity {
  /** The durations of the recent round trips, oldest first. */
  readonly #roundsMs: number[] = []
  #roundEndedMs = Number.NEGATIVE_INFINITY
  #answeredMs: number | undefined
  /** The gaps between answers that are longer than all later ones, oldest first. A failure is an infinite gap. */
  readonly #gaps: { readonly ms: number; readonly endedMs: number }[] = []
  /** The first attempt that has timed out since the latest reply. */
  #unanswered: { readonly node: object; readonly sentMs: number } | undefined
  /** The longest timeout that has passed since shedding began, or 0 if the queue is open. */
  #timeoutMs = 0
  #searchedMs = Number.NEGATIVE_INFINITY
  /** The most calls that a batch is expected to run. */
  #batchLength = keyBatchCommandsMax

  /** The fastest of the recent round trips, or 0 if too few are known. */
  get roundTripMs(): number {
    return this.#roundsMs.length < roundsNeeded ? 0 : Math.min(...this.#roundsMs)
  }

  /** Records a node's answer to a call on the key. Only writes are measured, because only they make calls wait. */
  answered({ command, settings, sentMs, leftMs }: PacedCall, nowMs: number): void {
    this.#unanswered = undefined
    if (!isWrite(command)) return
    const startedMs = sentMs - (settings.timeoutMs - leftMs)
    this.#addGap(nowMs - Math.min(sentMs, this.#answeredMs ?? startedMs), nowMs)
    this.#answeredMs = nowMs
    if (sentMs < this.#roundEndedMs) return
    this.#roundEndedMs = nowMs
    if (this.#roundsMs.push(nowMs - sentMs) > roundsKept) this.#roundsMs.shift()
  }

  /** Records how many calls the latest batch has run, or undefined if it has run all of its calls. */
  batchEnded(length: number | undefined): void {
    this.#batchLength = length ?? keyBatchCommandsMax
  }

  /** Records that an attempt on the key has failed in a way that needs a retry. */
  failed(nowMs: number): void {
    this.#unanswered = undefined
    this.#addGap(Number.POSITIVE_INFINITY, nowMs)
  }

  /** Records that an attempt has timed out, and returns for how long its node has left the key's calls unanswered. */
  timedOut({ sentMs }: PacedCall, node: object, nowMs: number): number {
    if (this.#unanswered?.node !== node) this.#unanswered = { node, sentMs }
    return nowMs - this.#unanswered.sentMs
  }

  /** Returns whether the key has had no outage within a call's timeout, so that its own calls explain the wait. */
  isSteady({ settings: { timeoutMs } }: PacedCall, nowMs: number): boolean {
    const outageMs = outageShare * timeoutMs
    if (this.#answeredMs === undefined || nowMs - this.#answeredMs >= outageMs) return false
    const outage = this.#gaps.findLast(({ ms }) => ms >= outageMs)
    return outage === undefined || nowMs - outage.endedMs > timeoutMs
  }

  /** Starts to shed the writes with this timeout or a shorter one. Calls with more time may still all succeed. */
  shedUpTo(timeoutMs: number): void {
    this.#timeoutMs = Math.max(this.#timeoutMs, timeoutMs)
  }

  stopShedding(): void {
    this.#timeoutMs = 0
  }

  /** Returns whether it is time to search a queue of this length for excess writes. */
  isSearchDue(length: number, nowMs: number): boolean {
    return this.#timeoutMs > 0 && nowMs - this.#searchedMs >= length * searchPauseMs
  }

  /**
   * Returns the waiting writes to refuse. It assumes the best case: the first run leaves now, each run takes the
   * fastest round trip, and a write that cannot finish takes no time. A call that joins a run or a batch is kept.
   */
  excessOf<C extends PacedCall>(waiting: readonly C[], nowMs: number): C[] {
    this.#searchedMs = nowMs
    const { roundTripMs } = this
    const excess: C[] = []
    let runs = 0
    let run: Command | undefined
    let [length, bytes] = [0, 0]
    for (const call of waiting) {
      const { command, settings } = call
      const callBytes = command.type === 'lease' ? 0 : batchedBytesOf(call)
      const isPipelined = !isWrite(command) || (run !== undefined && canPipeline(run, command))
      if (isPipelined || (runs > 0 && length < this.#batchLength && bytes + callBytes <= keyBatchBytesMax)) {
        if (!isPipelined) run = undefined
        length++
        bytes += callBytes
      } else if ((runs + 1) * roundTripMs <= remainingMsOf(call, nowMs)) {
        runs++
        run = command
        length = 1
        bytes = callBytes
      } else if (settings.timeoutMs <= this.#timeoutMs && this.isSteady(call, nowMs)) excess.push(call)
    }
    return excess
  }

  #addGap(exactMs: number, endedMs: number): void {
    // Whole milliseconds keep the list short, because its durations are all different.
    const ms = Math.floor(exactMs)
    const gaps = this.#gaps
    gaps.length = gaps.findLastIndex((gap) => gap.ms > ms) + 1
    gaps.push({ ms, endedMs })
  }
}

/** Returns the time until a call's deadline, or 0 if that has passed. */
function remainingMsOf({ sentMs, leftMs }: PacedCall, nowMs: number): number {
  return Math.max(0, leftMs - (nowMs - sentMs))
}

/**
 * Returns the error for a call that its key's queue has refused, or that has timed out in it. Only a queue with
 * conflicting writes marks the error as `keyBusy`, on which a limiter denies.
 */
export function busyKeyError(
  code: 'RINGHOLD_QUEUE_FULL' | 'RINGHOLD_TIMEOUT',
  { command: { cache, key }, settings }: PacedCall,
  { executed, hasConflicts }: { readonly executed: 'no' | 'unknown'; readonly hasConflicts: boolean },
): RingholdError {
  const queue = `the client's queue for the key ${JSON.stringify(key.slice(0, 80))} of the cache "${cache}"`
  const problem =
    code === 'RINGHOLD_TIMEOUT'
      ? `the call timed out after ${settings.timeoutMs} ms, because it waited in ${queue}`
      : `${queue} is full`
  if (!hasConflicts)
    return new RingholdError(code, { detail: `${problem}; the node answers again, but a backlog remains`, executed })
  return new RingholdError(code, {
    detail: `${problem}; the node answers, but calls on this key arrive faster than they complete`,
    advice: 'Send fewer concurrent writes to this key, or spread them over several keys.',
    executed,
    keyBusy: true,
  })
}
