/**
 * Turns V8's optimizing compiler off for a moment after a ring change.
 *
 * A ring change runs hundreds of functions once for each of the 16,384 ring tokens. That is enough for V8 to optimize
 * them all, in every node at once, although they will hardly run again. The compiler threads would take half of the
 * nodes' CPU time just when commands are waiting for the handover. Code that is already optimized keeps its speed, and
 * functions that are still hot after the pause are optimized then.
 */
import { setFlagsFromString } from 'node:v8'
import { isMainThread } from 'node:worker_threads'

/**
 * How long V8's optimizing compiler stays off after a ring change. A slow machine needs about this long to hand over
 * its ring tokens.
 */
export const optimizerPauseMs = 2_000

let resumeTimer: NodeJS.Timeout | undefined

/** Turns V8's optimizing compiler off for `optimizerPauseMs`. Does nothing if it is already off. */
export function pauseOptimizer(): void {
  // V8 flags apply to the whole process, so a node in a worker thread must not change them (see small-heap.ts).
  if (!isMainThread || resumeTimer !== undefined) return
  setFlagsFromString('--no-opt')
  resumeTimer = setTimeout(() => {
    resumeTimer = undefined
    setFlagsFromString('--opt')
  }, optimizerPauseMs).unref()
}
