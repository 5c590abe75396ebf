/**
 * Adaptive busy-waiting for the reply to a single call. An idle process sleeps until the reply arrives, and waking an
 * idle CPU adds to the latency of the round trip. So the client keeps the event loop spinning for about as long as
 * such a call takes:
 *
 *       begin ─► poll ─► poll ─┬─► the reply arrived, another call began, or the time is up: the loop may sleep
 *                  ▲           │
 *                  └───────────┘
 *
 * The benefit depends on the machine, the network and other load, because the OS scheduler favors a process that slept
 * over one that spins. So the client compares the two modes over whole rounds of single calls, slow calls included:
 *
 *       current mode, 1 round ─► trial of the other mode ─┬─► faster: it becomes the current mode
 *              ▲                                          └─► not faster: wait twice as many rounds for the next trial
 *              └── a round that is much slower than the last winning round triggers a trial at once
 *
 * A trial ends as soon as it can no longer win. If the round trip is longer than the spin limit, spinning gains nothing
 * and the process sleeps. The client never spins without a call in flight, or for longer than the limit per call.
 */

import type { Runtime } from '../time/timers.ts'

/** The number of calls over which latency is summed to compare busy-waiting with sleeping (one measurement round). */
export const roundCalls = 1_024
/**
 * The most measurement rounds that pass before the client again tries the wait mode (busy-waiting or sleeping) that was
 * slower. The interval starts at one round and doubles.
 */
export const trialIntervalMax = 32
/**
 * Busy-waiting is worth its CPU time only if it cuts call latency below this fraction of the latency without
 * busy-waiting.
 */
const worthwhile = 0.9
/**
 * The client compares busy-waiting and sleeping again when latency has grown by this factor since the last comparison.
 */
const slowdownFactor = 1.5
/**
 * The cap on each latency sample when busy-waiting is compared with sleeping, in milliseconds. It is roughly the
 * scheduling delay on a busy machine, and busy-waiting cannot shorten a longer delay.
 */
export const countedMsMax = 4

export interface BusyWaitOptions {
  /** The longest busy-wait for one call, in milliseconds. 0 disables busy-waiting. */
  readonly awakeMs: number
  /** The number of calls in flight. The client busy-waits only while there is exactly one. */
  readonly inFlight: { readonly calls: number }
  readonly runtime: Pick<Runtime, 'now' | 'setImmediate'>
}

export class BusyWait {
  readonly #options: BusyWaitOptions
  readonly #spin = () => {
    this.#isSpinning = this.#options.inFlight.calls === 1 && this.#options.runtime.now() < this.#endMs
    if (this.#isSpinning) this.#options.runtime.setImmediate(this.#spin)
  }
  #isSpinning = false
  #endMs = 0
  #prefersAwake = true
  /**
   * Whether this measurement round tries out the wait mode (busy-waiting or sleeping) that is not currently preferred.
   */
  #isTrial = false
  #calls = 0
  #tookMs = 0
  /** The summed call latency of the preferred mode (busy-waiting or sleeping) in its latest measurement round. */
  #preferredMs = Number.POSITIVE_INFINITY
  /** The summed call latency of the round in which the preferred wait mode last beat the other one. */
  #wonMs = Number.POSITIVE_INFINITY
  /** The number of measurement rounds until busy-waiting and sleeping are compared again. */
  #roundsLeft = 1
  /** The current number of measurement rounds between two comparisons of busy-waiting and sleeping. */
  #trialInterval = 1

  constructor(options: BusyWaitOptions) {
    this.#options = options
  }

  /** Whether the client will busy-wait for the reply the next time that exactly one call is in flight. */
  get isAwake(): boolean {
    return this.#prefersAwake !== this.#isTrial
  }

  /**
   * Starts busy-waiting for the reply to a single call that was just sent. Does nothing if the client currently sleeps
   * instead of busy-waiting.
   */
  begin(now: number): void {
    if (!this.isAwake || this.#options.awakeMs === 0) return
    this.#endMs = now + this.#options.awakeMs
    if (this.#isSpinning) return
    this.#isSpinning = true
    this.#options.runtime.setImmediate(this.#spin)
  }

  /** Records the latency of a call that was the only one in flight from start to end. */
  ended(tookMs: number): void {
    this.#tookMs += Math.min(tookMs, countedMsMax)
    const isComplete = ++this.#calls === roundCalls
    if (this.#isTrial) {
      const isLost = !this.#isTrialQuicker()
      if (isComplete || isLost) this.#compared(isLost)
    } else if (isComplete) this.#endPreferredRound()
  }

  #isTrialQuicker(): boolean {
    if (this.#prefersAwake) return this.#tookMs * worthwhile <= this.#preferredMs
    return this.#tookMs < this.#preferredMs * worthwhile
  }

  #compared(isLost: boolean): void {
    if (isLost) this.#trialInterval = Math.min(trialIntervalMax, this.#trialInterval * 2)
    else {
      this.#prefersAwake = !this.#prefersAwake
      this.#preferredMs = this.#tookMs
      this.#trialInterval = 1
    }
    this.#wonMs = this.#preferredMs
    this.#roundsLeft = this.#trialInterval
    this.#startRound(false)
  }

  #endPreferredRound(): void {
    this.#preferredMs = this.#tookMs
    const hasSlowed = this.#preferredMs > this.#wonMs * slowdownFactor
    this.#startRound(--this.#roundsLeft === 0 || hasSlowed)
  }

  #startRound(isTrial: boolean): void {
    this.#isTrial = isTrial
    this.#calls = 0
    this.#tookMs = 0
  }
}
