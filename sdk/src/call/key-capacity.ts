/**
 * Measures how fast a key's queue (key-queue.ts) moves, and decides which calls exceed the key's capacity. Without
 * that, every call of an overloaded key would leave the queue just before its deadline, and none would succeed.
 *
 *       open ──a call runs out of time while the node answers──► shedding ──the queue drains──► open
 *
 * An open queue refuses nothing, so a burst succeeds if it fits its timeouts. A shedding queue refuses the calls that it
 * does not expect to finish in time. This is a pure state machine that takes the time as an argument.
 */
import { type Command, RingholdError } from '../protocol/index.ts'

/** The number of recent round trips that the estimate uses. It needs a few, because one may contain a pause. */
const roundsKept = 9
const roundsNeeded = 3
/** The share of its remaining time in which a call must be expected to finish. The rest allows for jitter. */
const plannedShare = 3 / 4
/** Deletes may wait longer, because a refused delete leaves a stale value in the cache. */
const plannedShareOfDeletes = 9 / 10

/** The fields of a call that decide whether it can finish in time. */
export interface PacedCall {
  readonly command: Command
  readonly settings: { readonly timeoutMs: number }
  /** The call had `leftMs` of its timeout left at the time `sentMs`. */
  readonly sentMs: number
  readonly leftMs: number
}

export class KeyCapacity {
  /** The recent round trips, oldest first, each with the number of calls that shared it. */
  readonly #rounds: { readonly ms: number; calls: number }[] = []
  #roundEndedMs = Number.NEGATIVE_INFINITY
  #answeredMs = Number.NEGATIVE_INFINITY
  /** The longest timeout that has passed since shedding began, or 0 if the queue is open. */
  #timeoutMs = 0

  /** The median of the recent round trips, or 0 if too few are known. */
  get roundTripMs(): number {
    const rounds = this.#rounds
    if (rounds.length < roundsNeeded) return 0
    return rounds.map(({ ms }) => ms).sort((one, other) => one - other)[(rounds.length - 1) >> 1] as number
  }

  /** Records a node's answer to a call on the key. */
  answered(sentMs: number, nowMs: number): void {
    this.#answeredMs = nowMs
    const latest = this.#rounds.at(-1)
    if (latest !== undefined && sentMs < this.#roundEndedMs) {
      latest.calls++
      return
    }
    this.#roundEndedMs = nowMs
    if (this.#rounds.push({ ms: nowMs - sentMs, calls: 1 }) > roundsKept) this.#rounds.shift()
  }

  /** Returns whether a node is answering the key's calls, so that a wait in the queue is not the result of an outage. */
  isAnswered({ settings }: PacedCall, nowMs: number): boolean {
    return nowMs - this.#answeredMs < responseMsOf(settings.timeoutMs, this)
  }

  /** Starts to shed the calls with this timeout or a shorter one. Returns false if they are being shed already. */
  shedUpTo(timeoutMs: number): boolean {
    if (timeoutMs <= this.#timeoutMs) return false
    this.#timeoutMs = timeoutMs
    return true
  }

  stopShedding(): void {
    this.#timeoutMs = 0
  }

  /** Returns whether to refuse a call that has `ahead` waiting calls before it. */
  sheds(call: PacedCall, ahead: number, nowMs: number): boolean {
    // The timeout of an impatient call says nothing about calls that have more time.
    if (call.settings.timeoutMs > this.#timeoutMs || !this.isAnswered(call, nowMs)) return false
    const callsPerRound = this.#rounds.reduce((sum, { calls }) => sum + calls, 0) / this.#rounds.length
    // The two further round trips are those of the calls in flight, and of this call.
    const neededMs = (ahead / callsPerRound + 2) * this.roundTripMs
    const share = call.command.type === 'delete' ? plannedShareOfDeletes : plannedShare
    return neededMs > share * remainingMsOf(call, nowMs)
  }
}

/** Returns how long a node must have been silent before that counts against it. */
export function responseMsOf(timeoutMs: number, capacity: KeyCapacity | undefined): number {
  return Math.min(timeoutMs, Math.max(timeoutMs / 2, 2 * (capacity?.roundTripMs ?? 0)))
}

/** Returns the time until a call's deadline, or 0 if that has passed. */
export function remainingMsOf({ sentMs, leftMs }: PacedCall, nowMs: number): number {
  return Math.max(0, leftMs - (nowMs - sentMs))
}

/** Returns the error for a call beyond its key's capacity, which was refused or has timed out. */
export function busyKeyError(
  code: 'RINGHOLD_QUEUE_FULL' | 'RINGHOLD_TIMEOUT',
  { command: { cache, key }, settings }: PacedCall,
  executed: 'no' | 'unknown',
): RingholdError {
  const queue = `the client's queue for the key ${JSON.stringify(key.slice(0, 80))} of the cache "${cache}"`
  const problem =
    code === 'RINGHOLD_TIMEOUT'
      ? `the call timed out after ${settings.timeoutMs} ms, because it waited in ${queue}`
      : `${queue} is full`
  return new RingholdError(code, {
    detail: `${problem}; the node answers, but calls on this key arrive faster than they complete`,
    advice: 'Send fewer concurrent writes to this key, or spread them over several keys.',
    executed,
    keyBusy: true,
  })
}
