/** Tracks the caches in which evictions cause at least a third of the recent misses, for the console's headline. */
import { gatherMisses } from '../diagnosis/misses.ts'
import type { RequestOptions } from '../fleet/node-api.ts'
import type { Seed } from '../fleet/survey.ts'

/** The pause between two requests. The nodes count misses over minutes, so the result changes slowly. */
const pauseMs = 5_000
const timeoutMs = 5_000

export class EvictionWatch {
  /** The names of the caches, most misses first. */
  caches: readonly string[] = []
  #dueAt = 0

  /** Updates `caches` if the pause is over. It never rejects. */
  async poll(seeds: readonly Seed[], options: RequestOptions): Promise<void> {
    if (performance.now() < this.#dueAt) return
    this.#dueAt = Number.POSITIVE_INFINITY
    this.caches = await gatherMisses(seeds, { ...options, timeoutMs }).then(
      ({ caches }) => caches.filter(({ isShortOfMemory }) => isShortOfMemory).map(({ name }) => name),
      // The feed reports unreachable nodes, and the view of the misses explains a refusal.
      () => [],
    )
    this.#dueAt = performance.now() + pauseMs
  }
}
