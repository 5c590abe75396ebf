/**
 * The real clock and timers, captured when this module loads. Application tests often fake timers (Jest, sinon,
 * node:test) while sockets stay real, and a call that used the fake timers would hang.
 */

import { performance } from 'node:perf_hooks'
import timers from 'node:timers'

// The explicit type keeps the default import of `node:timers` out of the generated .d.ts file, where it would require
// users to enable `esModuleInterop`.
export const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout }: typeof import('node:timers') =
  timers

/** Returns `performance.now()`, even if a test has replaced that function. */
export const now: () => number = performance.now.bind(performance)

/** Returns the total time for which the event loop has been busy. It stays 0 in runtimes that do not measure it. */
export function activeMs(): number {
  try {
    return performance.eventLoopUtilization().active
  } catch {
    return 0
  }
}

const resolved = Promise.resolve()

/** Runs a task in a separate microtask. */
export function soon(task: () => void): void {
  void resolved.then(task)
}

/**
 * A set of callers that wait for the same event. The wait timers do not keep the process alive, because the callers'
 * in-flight calls already do.
 */
export class Waiters {
  readonly #wakes = new Set<() => void>()

  /** Resolves at the next `notify()`, or after `ms` milliseconds at the latest. */
  wait(ms?: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer)
        this.#wakes.delete(wake)
        resolve()
      }
      const timer = ms === undefined ? undefined : setTimeout(wake, ms).unref()
      this.#wakes.add(wake)
    })
  }

  /** Wakes all current waiters. */
  notify(): void {
    if (this.#wakes.size === 0) return
    for (const wake of [...this.#wakes]) wake()
  }
}
