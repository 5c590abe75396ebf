/**
 * Tells the timeouts that the machine has caused from those that the product has caused. A node that gets no CPU rightly
 * times out, or makes its peers time out. Linux counts how long each thread was runnable but not running. On other
 * systems, nothing is excused.
 */
import { readFileSync } from 'node:fs'
import { defaultReplicationSettings } from '#node/replication/settings.js'

interface Period {
  readonly beganMs: number
  readonly endedMs: number
}

/** How long the main thread of each node has waited for a CPU since it started, by process ID. */
export interface WaitSample {
  readonly atMs: number
  readonly waitedMs: ReadonlyMap<number, number>
}

const sampleEveryMs = 100
/** A shorter wait cannot make a write time out at a replica, so it never excuses an immediate refusal. */
const waitMsMin = defaultReplicationSettings.replicaTimeoutMs
/** The nodes share their cores with the clients, so they always wait for some of the time. */
const waitShareMin = 1 / 2

/** Returns whether one node waited for a CPU during most of a period, and for long enough to cause a timeout. */
export function isStarved(period: Period, samples: readonly WaitSample[]): boolean {
  const share = waitShareOf(period, samples)
  return share >= waitShareMin && share * (period.endedMs - period.beganMs) >= waitMsMin
}

/** Returns the largest share of a period for which one node waited for a CPU. */
export function waitShareOf({ beganMs, endedMs }: Period, samples: readonly WaitSample[]): number {
  // The kernel counts a wait when it ends, so the period extends to the samples around it.
  const before = samples.findLast(({ atMs }) => atMs <= beganMs)
  const after = samples.find(({ atMs }) => atMs >= endedMs)
  if (before === undefined || after === undefined || after === before) return 0
  const waitsMs = [...after.waitedMs].map(([pid, waitedMs]) => waitedMs - (before.waitedMs.get(pid) ?? 0))
  return Math.max(0, ...waitsMs) / (after.atMs - before.atMs)
}

export class WaitSampler {
  readonly samples: WaitSample[] = []
  readonly #pids: () => readonly number[]
  readonly #timer = setInterval(() => this.#sample(), sampleEveryMs)

  constructor(pids: () => readonly number[]) {
    this.#pids = pids
  }

  isStarvedSince(beganMs: number): boolean {
    return isStarved({ beganMs, endedMs: this.samples.at(-1)?.atMs ?? beganMs }, this.samples)
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#sample()
  }

  #sample(): void {
    const waitedMs = new Map<number, number>()
    for (const pid of this.#pids()) {
      try {
        waitedMs.set(pid, Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[1]) / 1e6)
      } catch {
        // The process has just exited, or the system has no /proc.
      }
    }
    this.samples.push({ atMs: performance.now(), waitedMs })
  }
}
