/**
 * Virtual time for code that uses promises. After each event that reaches such code, its promises settle before the next
 * event runs, as they do in a real event loop.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Runtime, Timer } from '#sdk/time/timers.js'
import { LocalClock } from '../replication/local-clock.ts'
import { Schedule } from '../schedule.ts'

/** The virtual time after which a promise counts as hung. */
const patienceMs = 300_000
const exactClock = new LocalClock({ startMs: 0, rate: 1, wallOffsetMs: 0 })

class VirtualTimer implements Timer {
  isCleared = false

  unref(): this {
    return this
  }
}

export class VirtualTime {
  readonly #schedule: Schedule
  #mayHaveSettled = false

  constructor(schedule = new Schedule()) {
    this.#schedule = schedule
  }

  get nowMs(): number {
    return this.#schedule.now
  }

  /** Runs a task that may settle promises. It must be part of a scheduled event. */
  enter(task: () => void): void {
    this.#mayHaveSettled = true
    task()
  }

  after(ms: number, task: () => void): void {
    this.#schedule.after(ms, () => this.enter(task))
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve))
  }

  /** Lets time pass until the promise has settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    const giveUpAt = this.nowMs + patienceMs
    let isSettled = false
    const settled = promise.finally(() => {
      isSettled = true
    })
    settled.catch(() => {})
    for (await nextTurn(); !isSettled; await nextTurn()) {
      this.#mayHaveSettled = false
      if (!this.#schedule.runUntil(giveUpAt, () => this.#mayHaveSettled))
        throw new Error(`a promise has not settled within ${patienceMs} ms of virtual time`)
    }
    return settled
  }

  /** Returns the clock, the timers and the randomness for a client's engine. */
  runtimeOf(random: () => number, clock = exactClock): Runtime {
    const start = (task: () => void, localMs: number, repeats: boolean): Timer => {
      const timer = new VirtualTimer()
      // Node.js lets every timer wait for at least a millisecond.
      const ms = clock.trueMs(Math.max(1, localMs))
      const fire = (): void => {
        if (timer.isCleared) return
        if (repeats) this.#schedule.after(ms, fire)
        this.enter(task)
      }
      this.#schedule.after(ms, fire)
      return timer
    }
    const clear = (timer: Timer | undefined): void => {
      if (timer instanceof VirtualTimer) timer.isCleared = true
    }
    return {
      now: () => clock.now(this.nowMs),
      activeMs: () => 0,
      random,
      setTimeout: (task, ms) => start(task, ms, false),
      setInterval: (task, ms) => start(task, ms, true),
      setImmediate: (task) => this.after(0, task),
      clearTimeout: clear,
      clearInterval: clear,
    }
  }
}
