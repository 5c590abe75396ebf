/** How often the warning that this node has no peers is repeated. */
import type { Core } from './core.ts'

const repeatMs = 60_000

/** Logs a periodic warning while a node that has seeds knows no other live member, and logs again when it finds one. */
export class Alone {
  readonly #core: Core
  #isAlone = false
  #sayAt = 0

  constructor(core: Core) {
    this.#core = core
  }

  /** `seeds` lists the configured seed URLs, without this node's own. */
  tick(seeds: readonly string[]): void {
    const { liveCount, awake } = this.#core
    if (liveCount > 1 || seeds.length === 0) {
      if (this.#isAlone) this.#core.log('info', 'this node has found other members and is no longer alone')
      this.#isAlone = false
      return
    }
    if (this.#isAlone && awake < this.#sayAt) return
    this.#isAlone = true
    this.#sayAt = awake + repeatMs
    const text = 'no other node is reachable through the seeds; this node serves requests alone and keeps retrying them'
    this.#core.log('warn', text, { seeds, code: 'RINGHOLD_SEEDS_UNREACHABLE' })
  }
}
