/** Holds processes together to a share of one core, as the limit of a container does: when they have used it, all stand still. It needs /proc. */
import { setTimeout as pause } from 'node:timers/promises'
import type { NodeProcess } from '#support/node-process.js'
import { tickMs, ticksOf } from './core-shares.ts'

const lookEveryMs = 10
/** What they have not used of so long a time they may use later. */
const periodMs = 100

export class CoreLimit {
  /** Processor time of all of them since they started. */
  usedMs = 0
  readonly #nodes: readonly NodeProcess[]
  readonly #held: Promise<void>
  #isLifted = false

  constructor(nodes: readonly NodeProcess[], share: number) {
    this.#nodes = nodes
    this.#held = this.#hold(share)
  }

  lift(): Promise<void> {
    this.#isLifted = true
    return this.#held
  }

  async #hold(share: number): Promise<void> {
    let [creditMs, lookedAt, isStopped] = [0, performance.now(), false]
    this.usedMs = await this.#used()
    while (!this.#isLifted) {
      await pause(lookEveryMs)
      const [usedMs, now] = [await this.#used(), performance.now()]
      creditMs = Math.min(creditMs + share * (now - lookedAt) - (usedMs - this.usedMs), share * periodMs)
      this.usedMs = usedMs
      lookedAt = now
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
