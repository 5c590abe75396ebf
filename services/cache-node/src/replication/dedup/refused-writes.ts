/**
 * Decides the outcome of read-modify-writes that the coordinator's store has refused after their replication. Later
 * writes in flight may have built on such a write (commands/group-commit.ts). It has taken effect if the store accepts
 * one of them, and its retry may run only if the store refuses them all. Until then its entry stays in flight.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { Applied, Write } from '../commands/in-flight-write.ts'
import type { DedupTable } from './dedup-table.ts'
import type { Gaps } from './gaps.ts'

export interface RefusedWritesOptions {
  readonly dedup: DedupTable
  readonly gaps: Gaps
}

/** A refused write's entry in the deduplication table, and its outcome if a later write is stored. */
interface UndecidedWrite {
  readonly dedupNumber: number
  readonly version: Version
  readonly type: Applied
}

export class RefusedWrites {
  readonly #options: RefusedWritesOptions
  /** The undecided entries of the deduplication table, by the 16-bit hash of their key. */
  readonly #undecided = new Map<number, UndecidedWrite[]>()

  constructor(options: RefusedWritesOptions) {
    this.#options = options
  }

  /** Records the result of applying a write to the local store in the deduplication table. */
  record({ applied, usesGroupCommit, isTracked, dedupNumber, slot, location, change }: Write): void {
    const isRefused = applied === undefined && isTracked
    if (isRefused) this.#options.gaps.abandoned(location.token)
    if (isRefused && usesGroupCommit) {
      const writes = this.#undecided.get(slot) ?? []
      writes.push({ dedupNumber, version: change.version, type: change.type === 'entry' ? 'replaced' : 'deleted' })
      this.#undecided.set(slot, writes)
      return
    }
    this.#options.dedup.complete(dedupNumber, applied)
    if (applied !== undefined && usesGroupCommit && this.#undecided.size > 0) this.#storedAfter(slot, change.version)
  }

  /** Lets the refused writes of a key hash run again, because none of its writes is in flight any more. */
  drained(slot: number): void {
    if (this.#undecided.size === 0) return
    for (const { dedupNumber } of this.#undecided.get(slot) ?? []) this.#options.dedup.complete(dedupNumber, undefined)
    this.#undecided.delete(slot)
  }

  /**
   * Marks the refused writes that are older than a stored write as executed. Newer ones stay undecided. They can exist
   * because a write that waits for no replica reaches the store ahead of earlier writes.
   */
  #storedAfter(slot: number, stored: Version): void {
    const writes = this.#undecided.get(slot) ?? []
    for (const write of writes.splice(0)) {
      if (write.version < stored) this.#options.dedup.complete(write.dedupNumber, write.type)
      else writes.push(write)
    }
  }
}
