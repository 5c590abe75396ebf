/**
 * Tells whether a stream's replies are late because this process is too busy to read them. A pong waits behind unread
 * replies, so the send window alone cannot tell a slow application from a slow node.
 *
 * The process lags if its event loop hardly waited between two of the stream's checks, and it either stalled or kept
 * receiving replies. A busy process that gets few replies is still waiting for the node. This is a pure state machine.
 */
import { calmChecks } from './send-window.ts'

/** The utilization from which the event loop counts as saturated. */
const saturatedShare = 0.9
/** Fewer bytes than this fit into one read, so no reply can have been left waiting behind them. */
const backlogBytes = 65_536
/** Checks that are this far apart, which is twice their interval, show that the event loop has stalled. */
const stalledMs = 400

export const readLagAdvice =
  'The event loop of this process is saturated. Do less work per call, or run more processes of the application.'

export class ReadLag {
  /** The bytes that the stream has received since the last check. */
  bytes = 0
  #checkedMs: number
  #activeMs: number
  #checksSinceLag = Number.POSITIVE_INFINITY

  /** `activeMs` is the total time for which the event loop has been busy. */
  constructor(nowMs: number, activeMs: number) {
    this.#checkedMs = nowMs
    this.#activeMs = activeMs
  }

  /** Whether the process has lagged within the last second, in which the calls that it delayed still fail. */
  get isLagging(): boolean {
    return this.#checksSinceLag <= calmChecks
  }

  check(nowMs: number, activeMs: number): void {
    const elapsedMs = nowMs - this.#checkedMs
    const isSaturated = activeMs - this.#activeMs >= saturatedShare * elapsedMs
    const lags = isSaturated && (this.bytes >= backlogBytes || elapsedMs >= stalledMs)
    this.#checksSinceLag = lags ? 0 : this.#checksSinceLag + 1
    this.#checkedMs = nowMs
    this.#activeMs = activeMs
    this.bytes = 0
  }
}
