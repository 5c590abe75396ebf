import type { EvictedEntry, EvictionBatch } from '../store.ts'

const listedMax = 16_384

/** A bounded list of the evictions that replication has not collected yet. Those that do not fit are only counted. */
export class EvictionList {
  #evicted: EvictedEntry[] = []
  #unlisted = 0

  /** Whether the list is full, so that further evictions can only be counted. */
  get isFull(): boolean {
    return this.#evicted.length >= listedMax
  }

  add(evicted: EvictedEntry): void {
    this.#evicted.push(evicted)
  }

  skip(): void {
    this.#unlisted++
  }

  take(max: number): EvictionBatch {
    const evicted = this.#evicted.length <= max ? this.#evicted : this.#evicted.slice(0, max)
    const unlisted = this.#unlisted
    this.#evicted = this.#evicted.slice(evicted.length)
    this.#unlisted = 0
    return { evicted, unlisted }
  }
}
