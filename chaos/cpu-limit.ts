/**
 * Limits a group of processes to a fraction of one CPU core, like a container's CPU quota. All of them are paused when
 * the quota is used up. Requires /proc.
 *
 * Only their main threads count. V8's compiler works whenever the load takes a new path through the code, and would
 * take a part of the quota that differs from run to run.
 *
 * A worker thread enforces the limit. On the thread that generates the load, it would react late and then pause the
 * nodes for so long that they fence themselves, which a real quota does not do.
 */
import { once } from 'node:events'
import { accessSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
import type { NodeProcess } from '#support/node-process.ts'
import type { CpuQuota } from './cpu-limit-worker.ts'

/** A clock that stops while a busy machine keeps the processes from using their quota. Any thread can read it. */
export type QuotaClock = Pick<CpuQuota, 'starvedMs'>

/** Returns a function that tells how many milliseconds have passed on the clock since this call. */
export function stopwatch({ starvedMs }: QuotaClock): () => number {
  const now = () => performance.now() - Atomics.load(starvedMs, 0)
  const begunMs = now()
  return () => Math.round(now() - begunMs)
}

export class CpuLimit {
  readonly #quota: CpuQuota
  readonly #enforcing: Promise<unknown>

  constructor(nodes: readonly NodeProcess[], share: number) {
    // The worker would take a missing file for a process that has exited, and limit nothing.
    accessSync('/proc/self/schedstat')
    const pids = nodes.map(({ child }) => child.pid as number)
    this.#quota = {
      pids,
      msPerSecond: sharedInteger(),
      usedMs: sharedInteger(),
      starvedMs: sharedInteger(),
      isLifted: sharedInteger(),
    }
    this.share = share
    const worker = new Worker(new URL('./cpu-limit-worker.ts', import.meta.url), { workerData: this.#quota })
    this.#enforcing = once(worker, 'exit')
  }

  /** The fraction of one core that the processes may use together. */
  get share(): number {
    return Atomics.load(this.#quota.msPerSecond, 0) / 1_000
  }

  set share(share: number) {
    Atomics.store(this.#quota.msPerSecond, 0, Math.ceil(share * 1_000))
  }

  get clock(): QuotaClock {
    return { starvedMs: this.#quota.starvedMs }
  }

  /** Total CPU time of all the processes since the limit took effect. */
  get usedMs(): number {
    return Atomics.load(this.#quota.usedMs, 0)
  }

  /** For how long the clock has stopped in total. */
  get starvedMs(): number {
    return Atomics.load(this.#quota.starvedMs, 0)
  }

  async lift(): Promise<void> {
    Atomics.store(this.#quota.isLifted, 0, 1)
    await this.#enforcing
  }
}

function sharedInteger(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
}
