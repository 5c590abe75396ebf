/**
 * Lowers the priority of the process's helper threads, which mostly compile code. A ring change runs code that has not
 * run before, on all nodes at once, and compiling it would otherwise take most of a small machine from the event loops.
 */
import { readdirSync } from 'node:fs'
import { constants, getPriority, setPriority } from 'node:os'
import { isMainThread } from 'node:worker_threads'

/**
 * With this much added to their nice value, V8's four threads together weigh little more than the event loop. They also
 * collect garbage, and with 10 a saturated node exceeds its memory bound.
 */
const niceIncrement = 5

/** Does nothing in a test fleet's worker thread, or on systems other than Linux, where threads have no nice value. */
export function lowerHelperThreadPriority(): void {
  if (!isMainThread || process.platform !== 'linux') return
  try {
    const priority = Math.min(constants.priority.PRIORITY_LOW, getPriority() + niceIncrement)
    for (const thread of readdirSync('/proc/self/task').map(Number))
      if (thread !== process.pid) setPriority(thread, priority)
  } catch {
    // A sandbox may hide /proc or refuse the call. The node then runs with equal priorities.
  }
}
