import type { SlowLog } from '../observability/slow-log.ts'
import type { NodeClock } from './node-clock.ts'
import { type SharedTimer, tickMs } from './shared-timer.ts'

/** Drives the slow log's rate limit and its detection of event-loop stalls. Returns a function that stops it. */
export function tickSlowLog(
  log: SlowLog,
  timer: Pick<SharedTimer, 'every'>,
  clock: Pick<NodeClock, 'now'>,
): () => void {
  const polled = (): void => log.polled()
  return timer.every(tickMs, () => {
    const now = clock.now()
    log.tick()
    log.stalls.ticked(now, now + tickMs, log.thresholdMs)
    // After a stall, the timer fires before the commands that arrived meanwhile are read.
    if (now >= log.lateAt) setImmediate(polled)
    else polled()
  })
}
