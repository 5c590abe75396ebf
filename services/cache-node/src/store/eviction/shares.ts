/**
 * Shares decides how much memory each cache has reserved: its configured `memoryShare`, or else a small default share,
 * so that a large cache does not evict a small one. reservations.ts enforces the result.
 *
 * The default shares divide equally what the configured ones leave of a quarter of the memory. No configured share
 * shrinks for them, and they leave space for the largest value, which takes half of the smallest store.
 */
import type { CacheState } from '../cache-names.ts'
import type { EntryTable } from '../entry-table.ts'

/** The largest fraction of the memory that one cache gets by default. */
const largestDefaultShare = 0.1
/** The fraction of the memory up to which default shares are added to the configured ones. */
const defaultSharesBudget = 0.25
/** If more caches qualify for a default share, none gets one, because every eviction visits each reservation. */
export const defaultShareSlots = 16
/** A cache loses its default share this long after its last write, so that abandoned entries can be evicted. */
export const abandonedAfterMs = 86_400_000
/** How often writes check whether a cache has been abandoned or forgotten. */
const reviewEveryMs = 1_000

export class Shares {
  readonly #entryTable: EntryTable
  readonly #bytesMax: number
  #configured: ReadonlyMap<string, number> = new Map()
  /** The names of the caches that have a default share. */
  #defaults: readonly string[] = []
  #hasTooManyCaches = false
  #reviewAt = Number.NEGATIVE_INFINITY

  constructor(entryTable: EntryTable, bytesMax: number) {
    this.#entryTable = entryTable
    this.#bytesMax = bytesMax
  }

  /** Whether the number of caches has ended the default shares. It has not if the configured ones leave nothing for them. */
  get hasEndedDefaults(): boolean {
    return this.#hasTooManyCaches && this.#leftForDefaults() > 0
  }

  /** Replaces the configured fractions of the memory. A fraction of 0 counts as not configured. */
  configure(shares: ReadonlyMap<string, number>, now: number): void {
    this.#configured = new Map([...shares].filter(([, share]) => share > 0))
    this.#review(now)
    this.#reserve()
  }

  /** Records that an entry of this cache is being stored, and adapts the default shares before anything is evicted. */
  noteWrite(cache: CacheState, now: number): void {
    // A further cache changes nothing while there are too many, so a flood of new caches causes no flood of reviews.
    const isDue = now >= this.#reviewAt || (!this.#hasTooManyCaches && isAbandoned(cache, now))
    cache.writtenAt = now
    if (isDue && this.#review(now)) this.#reserve()
  }

  /** Selects the caches that get a default share, and returns whether the selection has changed. */
  #review(now: number): boolean {
    const { names } = this.#entryTable
    const written: string[] = []
    for (const cache of names.values()) {
      if (!isAbandoned(cache, now) && !this.#configured.has(cache.name)) written.push(cache.name)
      if (written.length > defaultShareSlots) break
    }
    const before = this.#defaults
    this.#hasTooManyCaches = written.length > defaultShareSlots
    this.#defaults = this.#hasTooManyCaches || names.count < 2 ? [] : written
    this.#reviewAt = now + reviewEveryMs
    return before.length !== this.#defaults.length || before.some((name, at) => name !== this.#defaults[at])
  }

  #leftForDefaults(): number {
    return Math.max(0, defaultSharesBudget - this.#configured.values().reduce((sum, share) => sum + share, 0))
  }

  #reserve(): void {
    const shares = new Map(this.#configured)
    const left = this.#leftForDefaults()
    for (const name of this.#defaults) shares.set(name, Math.min(largestDefaultShare, left / this.#defaults.length))
    this.#entryTable.reserve(new Map([...shares].map(([name, share]) => [name, share * this.#bytesMax])))
  }
}

function isAbandoned({ writtenAt }: CacheState, now: number): boolean {
  return now - writtenAt > abandonedAfterMs
}
