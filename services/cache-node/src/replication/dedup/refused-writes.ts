/**
 * Decides the outcome of read-modify-writes that the coordinator's store has refused after their replication. Later
 * writes in flight may have built on such a write (commands/group-commit.ts). It has taken effect if the store accepts
 * one of them, and its retry may run only if the store refuses them all. Until then its entry stays in flight.
 */
import type { Write } from '../commands/in-flight-write.ts'
import type { DedupTable } from './dedup-table.ts'
import type { Gaps } from './gaps.ts'

export interface RefusedWritesOptions {
  readonly dedup: DedupTable
  readonly gaps: Gaps
}

export class RefusedWrites {
  readonly #options: RefusedWritesOptions
  /** The undecided entries of the deduplication table, by the 16-bit hash of their key. */
  readonly #undecided = new Map<number, number[]>()

  constructor(options: RefusedWritesOptions) {
    this.#options = options
  }

  /** Records the result of applying a write to the local store in the deduplication table. */
  record({ applied, usesGroupCommit, isTracked, dedupNumber, slot, location }: Write): void {
    const isRefused = applied === undefined && isTracked
    if (isRefused) this.#options.gaps.abandoned(location.token)
    if (isRefused && usesGroupCommit) {
      const numbers = this.#undecided.get(slot) ?? []
      numbers.push(dedupNumber)
      this.#undecided.set(slot, numbers)
      return
    }
    this.#options.dedup.complete(dedupNumber, applied)
    if (applied !== undefined && usesGroupCommit) this.#decide(slot, 'replaced')
  }

  /** Lets the refused writes of a key hash run again, because none of its writes is in flight any more. */
  drained(slot: number): void {
    this.#decide(slot, undefined)
  }

  #decide(slot: number, type: 'replaced' | undefined): void {
    if (this.#undecided.size === 0) return
    for (const number of this.#undecided.get(slot) ?? []) this.#options.dedup.complete(number, type)
    this.#undecided.delete(slot)
  }
}
