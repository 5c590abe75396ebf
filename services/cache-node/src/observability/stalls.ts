/**
 * Estimates from a periodic timer when the event loop was blocked. A node cannot know when a command reached its socket,
 * but while the timer is overdue, the command may have been there since the timer was due. The slow log uses this to
 * time commands, and the Redis port to backdate writes (resp/execution/presence.ts).
 */

/** If the timer has not fired and no Redis input was read for this long, the process has stalled as a whole. */
const stallMs = 150
/** For this long after such a stall, input counts as received before it, because it may have waited in the kernel. */
const afterStallMs = 100

export class Stalls {
  /** The earliest time since which input may have been unread. It lies in the future while the timer is on time. */
  unreadSince = Number.POSITIVE_INFINITY
  #dueAt = Number.POSITIVE_INFINITY
  #lastFrom = 0
  #lastTo = 0
  #activeAt = Number.POSITIVE_INFINITY
  #stallEndedAt = Number.NEGATIVE_INFINITY

  /** Notes that the timer has fired, and when it is due again. */
  ticked(now: number, dueAt: number, thresholdMs: number): void {
    if (now - this.#dueAt >= thresholdMs) {
      this.#lastFrom = this.#dueAt
      this.#lastTo = now
    }
    this.observe(now)
    this.#dueAt = dueAt
  }

  /** Notes that the sockets have been read since the last tick. */
  polled(): void {
    this.unreadSince = this.#dueAt
  }

  /**
   * Notes that the process is running. If it has just stalled, returns the time at which that stall ended. A late timer
   * alone does not count, because the writes of a node that is merely busy would then all be late.
   */
  observe(now: number): number | undefined {
    if (now - this.#activeAt > stallMs) this.#stallEndedAt = now
    this.#activeAt = now
    return now < this.#stallEndedAt + afterStallMs ? this.#stallEndedAt : undefined
  }

  /** Returns for how long the event loop is known to have been blocked between `from` and `now`. */
  blockedMs(from: number, now: number): number {
    return Math.max(0, this.#lastTo - Math.max(from, this.#lastFrom)) + Math.max(0, now - Math.max(from, this.#dueAt))
  }
}
