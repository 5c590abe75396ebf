/**
 * Limits a group of processes to a fraction of one CPU core, like a container's CPU quota. All of them are paused when
 * the quota is used up. Requires /proc.
 *
 * A worker thread enforces the limit. On the thread that generates the load, it would react late and then pause the
 * nodes for so long that they fence themselves, which a real quota does not do.
 */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { NodeProcess } from '#support/node-process.js'
import type { CpuQuota } from './cpu-limit-worker.ts'

export class CpuLimit {
  readonly #quota: CpuQuota
  readonly #enforcing: Promise<unknown>

  constructor(nodes: readonly NodeProcess[], share: number) {
    const pids = nodes.map(({ child }) => child.pid as number)
    this.#quota = { pids, share, usedMs: sharedInteger(), isLifted: sharedInteger() }
    const worker = new Worker(new URL('./cpu-limit-worker.js', import.meta.url), { workerData: this.#quota })
    this.#enforcing = once(worker, 'exit')
  }

  /** Total CPU time of all the processes since the limit took effect. */
  get usedMs(): number {
    return Atomics.load(this.#quota.usedMs, 0)
  }

  async lift(): Promise<void> {
    Atomics.store(this.#quota.isLifted, 0, 1)
    await this.#enforcing
  }
}

function sharedInteger(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
}
