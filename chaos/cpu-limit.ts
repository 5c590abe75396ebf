/**
 * Limits a group of processes to a fraction of one CPU core, like a container's CPU quota. All of them are paused when
 * the quota is used up. Requires /proc.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { NodeProcess } from '#support/node-process.js'
import { tickMs, ticksOf } from './cpu-sampler.ts'

const pollMs = 10
/** Unused CPU quota accumulates for at most this long. */
const periodMs = 100

export class CpuLimit {
  /** Total CPU time of all the processes since they started. */
  usedMs = 0
  readonly #nodes: readonly NodeProcess[]
  readonly #enforcing: Promise<void>
  #isLifted = false

  constructor(nodes: readonly NodeProcess[], share: number) {
    this.#nodes = nodes
    this.#enforcing = this.#enforce(share)
  }

  lift(): Promise<void> {
    this.#isLifted = true
    return this.#enforcing
  }

  async #enforce(share: number): Promise<void> {
    let [creditMs, polledAt, isStopped] = [0, performance.now(), false]
    this.usedMs = await this.#used()
    while (!this.#isLifted) {
      await pause(pollMs)
      const [usedMs, now] = [await this.#used(), performance.now()]
      creditMs = Math.min(creditMs + share * (now - polledAt) - (usedMs - this.usedMs), share * periodMs)
      this.usedMs = usedMs
      polledAt = now
      const isInDebt = creditMs < 0
      if (isInDebt !== isStopped) this.#signal(isInDebt ? 'SIGSTOP' : 'SIGCONT')
      isStopped = isInDebt
    }
    this.#signal('SIGCONT')
  }

  async #used(): Promise<number> {
    const ticks = await Promise.all(this.#nodes.map(({ child }) => ticksOf(child.pid as number)))
    return tickMs * ticks.reduce<number>((sum, each) => sum + (each ?? 0), 0)
  }

  #signal(signal: NodeJS.Signals): void {
    for (const node of this.#nodes) node.signal(signal)
  }
}
