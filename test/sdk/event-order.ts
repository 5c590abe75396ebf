/**
 * Checks when a promise settles by its order among the events of the event loop, and not by a clock. A slow or stalled
 * process delays those events together with the promise, so the order is the same on every machine.
 */
import { setImmediate as nextIteration, setTimeout as pause } from 'node:timers/promises'

const timerMs = 10

/** Resolves with whether a promise settles before the event loop goes on, and so without any timer or I/O. */
export function settlesAtOnce(promise: Promise<unknown>): Promise<boolean> {
  return Promise.race([Promise.allSettled([promise]).then(() => true), nextIteration(false)])
}

/**
 * Resolves with whether a promise settles before the last of a chain of timers whose delays add up to `ms`. The promise
 * must wait only for a timer of its own. A stall makes that timer due, but advances the chain by just one step.
 */
export async function settlesBeforeTimers(promise: Promise<unknown>, ms: number): Promise<boolean> {
  const settled = Promise.allSettled([promise]).then(() => true)
  for (let leftMs = ms; leftMs > 0; leftMs -= timerMs)
    if (await Promise.race([settled, pause(timerMs, false)])) return true
  return false
}
