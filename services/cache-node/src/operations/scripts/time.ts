/**
 * The clock of `TIME`. Rate limiters name each request by its microsecond, so two readings must never be equal or out of
 * order. Each script reads the clock when it runs at its key's coordinator, which runs the scripts of a key in turn.
 */
import { performance } from 'node:perf_hooks'

/** While the clock is ahead of the wall clock, it advances at this fraction of real time, so that the two meet again. */
const aheadRate = 0.9

/** Unix time in microseconds, which increases with every reading even if the wall clock steps back. */
export class MicrosecondClock {
  /** Unix time minus monotonic time. The wall clock has only milliseconds, so the monotonic clock adds the fraction. */
  #offsetUs: number
  #lastUs = 0
  #lastMonotonicUs = 0

  /** `originMs` is the Unix time at which the monotonic clock was 0. */
  constructor(originMs: number) {
    this.#offsetUs = Math.floor(originMs * 1_000)
  }

  next(wallMs: number, monotonicMs: number): number {
    const monotonicUs = Math.floor(monotonicMs * 1_000)
    const wallUs = Math.min(Math.max(monotonicUs + this.#offsetUs, wallMs * 1_000), wallMs * 1_000 + 999)
    const stepUs = Math.max(1, Math.floor((monotonicUs - this.#lastMonotonicUs) * aheadRate))
    this.#offsetUs = wallUs - monotonicUs
    this.#lastUs = Math.max(wallUs, this.#lastUs + stepUs)
    this.#lastMonotonicUs = monotonicUs
    return this.#lastUs
  }
}

const clock = new MicrosecondClock(performance.timeOrigin)

/** Reads the clock, and returns the reply of `TIME`: seconds and microseconds. */
export function readTime(): string[] {
  const us = clock.next(Date.now(), performance.now())
  return [String(Math.floor(us / 1e6)), String(us % 1e6)]
}

/** Returns the `TIME` of one run of a script. It reads the clock on first use, and then repeats that reading. */
export function frozenTime(): () => string[] {
  let reply: string[] | undefined
  return () => {
    reply ??= readTime()
    return reply
  }
}
