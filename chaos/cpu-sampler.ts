/**
 * Samples how much CPU unrelated processes use each second, because a result measured on a busy machine understates the
 * fleet's performance. The numbers come from /proc. Nothing is sampled on systems without it.
 */
import { readFile } from 'node:fs/promises'
import { availableParallelism } from 'node:os'

interface CpuSample {
  /** Time of the sample, in milliseconds on the monotonic clock. */
  readonly atMs: number
  /** CPU cores used since the previous sample by processes other than the nodes and the harness. */
  readonly others: number
}

const everyMs = 1_000
/** Linux reports CPU times in hundredths of a second. */
export const tickMs = 10
/**
 * Index of the user-mode CPU time among the fields that follow the program name in /proc/PID/stat. The system time
 * comes next.
 */
const userField = 11

export class CpuSampler {
  readonly #samples: CpuSample[] = []
  readonly #pids: () => readonly number[]
  readonly #ticks = new Map<number, number>()
  #busyMs: number | undefined
  #atMs = performance.now()
  #timer: NodeJS.Timeout

  /** `pids` returns the process IDs of the fleet's nodes. */
  constructor(pids: () => readonly number[]) {
    this.#pids = pids
    this.#timer = setInterval(() => void this.#sample(), everyMs)
    this.#timer.unref()
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  /** Average number of cores used by unrelated processes, or undefined if there are no samples. */
  get othersMean(): number | undefined {
    const { length } = this.#samples
    return length === 0 ? undefined : rounded(this.#samples.reduce((sum, { others }) => sum + others, 0) / length)
  }

  /**
   * Returns the peak number of cores used by unrelated processes in the interval, or undefined if there are no samples.
   */
  othersBetween(fromMs: number, toMs: number): number | undefined {
    const within = this.#samples.filter(({ atMs }) => atMs > fromMs && atMs <= toMs + everyMs)
    return within.length === 0 ? undefined : Math.max(...within.map(({ others }) => others))
  }

  async #sample(): Promise<void> {
    const [busyMs, ownMs] = await Promise.all([busyTime(), this.#ownTime()])
    const now = performance.now()
    const [passedMs, before] = [now - this.#atMs, this.#busyMs]
    this.#atMs = now
    this.#busyMs = busyMs
    if (busyMs === undefined || before === undefined || passedMs < everyMs / 2) return
    const all = Math.min((busyMs - before) / passedMs, availableParallelism())
    const own = Math.min(ownMs / passedMs, all)
    this.#samples.push({ atMs: now, others: rounded(all - own) })
  }

  /** Returns the CPU time in milliseconds that the nodes and the harness have used since the previous call. */
  async #ownTime(): Promise<number> {
    const spent = await Promise.all(
      [process.pid, ...this.#pids()].map(async (pid) => {
        const ticks = await ticksOf(pid)
        const before = this.#ticks.get(pid) ?? 0
        this.#ticks.set(pid, ticks ?? before)
        return ((ticks ?? before) - before) * tickMs
      }),
    )
    return spent.reduce((sum, ms) => sum + ms, 0)
  }
}

async function busyTime(): Promise<number | undefined> {
  const text = await readFile('/proc/stat', 'utf8').catch(() => undefined)
  const [, user, nice, system, , , hard, soft] = text?.split('\n', 1)[0]?.split(/\s+/).map(Number) ?? []
  if (user === undefined) return undefined
  return (user + (nice ?? 0) + (system ?? 0) + (hard ?? 0) + (soft ?? 0)) * tickMs
}

/** Returns the CPU time that a process has used, in clock ticks, or undefined if it is not available. */
export async function ticksOf(pid: number): Promise<number | undefined> {
  const text = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => undefined)
  return text === undefined ? undefined : ticksIn(text)
}

/** Returns the CPU time in the text of /proc/PID/stat, in clock ticks. */
export function ticksIn(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return Number(fields[userField]) + Number(fields[userField + 1])
}

function rounded(cores: number): number {
  return Math.round(cores * 100) / 100
}
