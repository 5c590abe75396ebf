/** Samples the resident memory (RSS) and the CPU time of the nodes. Takes no samples on systems without /proc. */
import { readFile } from 'node:fs/promises'
import type { NodeProcess } from '#support/node-process.ts'
import { tickMs, ticksOf } from '../cpu-sampler.ts'

export interface Sample {
  readonly atMs: number
  readonly rssMiB: number
  /** The kernel's high-water mark, which includes peaks between samples. */
  readonly peakMiB: number
  readonly cpuMs: number
}

const sampleEveryMs = 1_000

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
