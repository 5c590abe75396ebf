/** Samples the resident memory (RSS) and the CPU time of the nodes. Takes no samples on systems without /proc. */
import { readFile } from 'node:fs/promises'
import type { NodeProcess } from '#support/node-process.js'
import { tickMs, ticksOf } from '../cpu-sampler.ts'

export interface Sample {
  readonly atMs: number
  readonly rssMiB: number
  /** The kernel's high-water mark, which includes peaks between samples. */
  readonly peakMiB: number
  readonly cpuMs: number
}

const sampleEveryMs = 1_000
/** In a shorter run, the nodes' heaps and buffer pools are still growing to their working size. */
const growthFromMs = 10 * 60_000
/** A restarted node grows by about 25 MiB in this time, while V8 compiles its code and its buffer pool fills. */
const restartWarmUpMs = 4 * 60_000

export interface GrowthOptions {
  readonly durationMs: number
  readonly isStrict: boolean
}

/** Returns whether growing RSS fails a run. */
export function judgesGrowth({ durationMs, isStrict }: GrowthOptions): boolean {
  return isStrict || durationMs >= growthFromMs
}

/**
 * Returns the period in which growth is measured, given the time at which the last restart ended. All times count from
 * the start of the load. A run that judges growth postpones the whole period until the restarted node is warm.
 */
export function steadyPeriodOf(options: GrowthOptions, restartedMs: number): { fromMs: number; toMs: number } {
  const halfMs = options.durationMs / 2
  const fromMs = judgesGrowth(options) ? Math.max(halfMs, restartedMs + restartWarmUpMs) : halfMs
  return { fromMs, toMs: fromMs + halfMs }
}

/**
 * Returns a node's maximum RSS under the soak test's load, which depends on the largest value size. It is lower than the
 * formula in docs/configuration.md, which covers every load.
 */
export function rssBoundMiB(memoryMiB: number, largestMiB: number): number {
  return memoryMiB * 1.15 + 100 + (largestMiB > 1 ? 100 : 30)
}

/** Returns the RSS growth in MiB: the median of the last third of the samples minus the median of the first third. */
export function growthMiB(samples: readonly Sample[]): number {
  const rss = samples.map(({ rssMiB }) => rssMiB)
  const third = Math.ceil(rss.length / 3)
  return median(rss.slice(-third)) - median(rss.slice(0, third))
}

/** Returns the mean number of cores that a process used between its first and its last sample. */
export function coresOf(samples: readonly Sample[]): number {
  const [first, last] = [samples[0], samples.at(-1)]
  return first && last && last !== first ? (last.cpuMs - first.cpuMs) / (last.atMs - first.atMs) : Number.NaN
}

export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b)
  const middle = (sorted.length - 1) / 2
  return ((sorted[Math.floor(middle)] ?? Number.NaN) + (sorted[Math.ceil(middle)] ?? Number.NaN)) / 2
}

export class Resources {
  /** The RSS and CPU samples of each node process, including processes that have exited. */
  readonly samples = new Map<NodeProcess, Sample[]>()
  readonly #timer: NodeJS.Timeout

  constructor(running: () => readonly NodeProcess[]) {
    this.#timer = setInterval(() => {
      for (const node of running()) void this.#sample(node)
    }, sampleEveryMs)
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  between(node: NodeProcess, fromMs: number, toMs = Infinity): Sample[] {
    return (this.samples.get(node) ?? []).filter(({ atMs }) => atMs >= fromMs && atMs <= toMs)
  }

  async #sample(node: NodeProcess): Promise<void> {
    const samples = this.samples.get(node) ?? []
    this.samples.set(node, samples)
    const pid = node.child.pid as number
    const [status, ticks] = await Promise.all([readFile(`/proc/${pid}/status`, 'utf8').catch(() => ''), ticksOf(pid)])
    const mebibytes = (field: string): number => Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024
    const [rssMiB, peakMiB] = [mebibytes('VmRSS'), mebibytes('VmHWM')]
    if (ticks === undefined || Number.isNaN(rssMiB)) return
    samples.push({ atMs: performance.now(), rssMiB, peakMiB, cpuMs: ticks * tickMs })
  }
}
