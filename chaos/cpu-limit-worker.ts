/** The worker thread that enforces a `CpuLimit` by pausing and resuming processes. */
import { readFileSync } from 'node:fs'
import { workerData } from 'node:worker_threads'
import { tickMs, ticksIn } from './cpu-sampler.ts'

export interface CpuQuota {
  readonly pids: readonly number[]
  /** The fraction of one core that the processes may use together. */
  readonly share: number
  /** A shared integer in which the worker reports the CPU time that the processes have used. */
  readonly usedMs: Int32Array
  /** A shared integer that the main thread sets to 1 to end the limit. */
  readonly isLifted: Int32Array
}

const pollMs = 10
/** Unused CPU quota accumulates for at most this long. */
const periodMs = 100

const { pids, share, usedMs, isLifted } = workerData as CpuQuota
const lastTicks = new Map<number, number>()

let [creditMs, polledAt, isStopped] = [0, performance.now(), false]
while (Atomics.wait(isLifted, 0, 0, pollMs) === 'timed-out') {
  const [spentMs, now] = [spentSinceLastPoll(), performance.now()]
  creditMs = Math.min(creditMs + share * (now - polledAt) - spentMs, share * periodMs)
  Atomics.add(usedMs, 0, spentMs)
  polledAt = now
  const isInDebt = creditMs < 0
  if (isInDebt !== isStopped) forEachProcess((pid) => process.kill(pid, isInDebt ? 'SIGSTOP' : 'SIGCONT'))
  isStopped = isInDebt
}
forEachProcess((pid) => process.kill(pid, 'SIGCONT'))

function spentSinceLastPoll(): number {
  let spentMs = 0
  forEachProcess((pid) => {
    const ticks = ticksIn(readFileSync(`/proc/${pid}/stat`, 'utf8'))
    spentMs += tickMs * (ticks - (lastTicks.get(pid) ?? ticks))
    lastTicks.set(pid, ticks)
  })
  return spentMs
}

/** Runs an action for each process, and ignores those that have exited. The scenario reports unexpected exits. */
function forEachProcess(action: (pid: number) => void): void {
  for (const pid of pids) {
    try {
      action(pid)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT' && code !== 'ESRCH') throw error
    }
  }
}
