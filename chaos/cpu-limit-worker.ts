/** The worker thread that enforces a `CpuLimit` by pausing and resuming processes. */
import { readFileSync } from 'node:fs'
import { workerData } from 'node:worker_threads'

/** The fields other than `pids` are integers that both threads share. */
export interface CpuQuota {
  readonly pids: readonly number[]
  /** The CPU time that the processes may use together in each second. The main thread can change it. */
  readonly msPerSecond: Int32Array
  /** The worker reports the CPU time that the processes have used. */
  readonly usedMs: Int32Array
  /** The worker reports for how long the processes had quota left, but the machine did not run them. */
  readonly starvedMs: Int32Array
  /** The main thread sets this to 1 to end the limit. */
  readonly isLifted: Int32Array
}

const pollMs = 10
/** Unused CPU quota accumulates for at most this long. */
const periodMs = 100
/**
 * The processes repay at most the quota of this time. They overdraw more only if this thread has to wait for a CPU, and
 * a real quota would not pause them for that.
 */
const debtMsMax = 300

const { pids, msPerSecond, usedMs, starvedMs, isLifted } = workerData as CpuQuota
const times = new Map<number, { readonly ranMs: number; readonly waitedMs: number }>()
const total = { usedMs: 0, starvedMs: 0 }

let [creditMs, polledAt, isStopped] = [0, performance.now(), false]
while (Atomics.wait(isLifted, 0, 0, pollMs) === 'timed-out') {
  const [{ ranMs, waitedMs }, now] = [timesSinceLastPoll(), performance.now()]
  const share = Atomics.load(msPerSecond, 0) / 1_000
  creditMs += share * (now - polledAt) - ranMs
  const expiredMs = creditMs - share * periodMs
  // Quota also expires while the processes are idle, which is not the machine's doing.
  if (expiredMs > 0) total.starvedMs += isStopped ? expiredMs / share : waitedMs / pids.length
  total.usedMs += ranMs
  Atomics.store(usedMs, 0, total.usedMs)
  Atomics.store(starvedMs, 0, total.starvedMs)
  creditMs = Math.max(-share * debtMsMax, Math.min(creditMs, share * periodMs))
  polledAt = now
  const isInDebt = creditMs < 0
  if (isInDebt !== isStopped) forEachProcess((pid) => process.kill(pid, isInDebt ? 'SIGSTOP' : 'SIGCONT'))
  isStopped = isInDebt
}
forEachProcess((pid) => process.kill(pid, 'SIGCONT'))

/** Returns for how long the processes' main threads have run, and have waited for a CPU. */
function timesSinceLastPoll(): { ranMs: number; waitedMs: number } {
  const sum = { ranMs: 0, waitedMs: 0 }
  forEachProcess((pid) => {
    const [ranNs, waitedNs] = readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')
    const now = { ranMs: Number(ranNs) / 1e6, waitedMs: Number(waitedNs) / 1e6 }
    const before = times.get(pid) ?? now
    sum.ranMs += now.ranMs - before.ranMs
    sum.waitedMs += now.waitedMs - before.waitedMs
    times.set(pid, now)
  })
  return sum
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
