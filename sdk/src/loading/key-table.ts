/**
 * A hash table of the keys that calls are reading or loading. Each key takes one slot of a fixed array, which is cheaper
 * than adding it to a Map and removing it again. On a collision, the key goes into its cache's Map instead.
 */
import { InFlightMap } from '../protocol/index.ts'
import { hash32 } from '../ring/hash.ts'

export const slotCount = 4_096
/** A cache keeps its part of the table while that is empty, unless the table has more parts than this. */
export const idleCachesMax = 64

export interface KeyRecord {
  readonly cache: string
  readonly key: string
  /** The result of `slotOf` for the key. */
  readonly slot: number
  /** The neighbors in the list of the cache's records, which only the table changes. */
  previous: this | undefined
  next: this | undefined
}

/** The records of one cache. One Map for all caches would need a joined string for each lookup, which V8 has to intern. */
interface CachePart<R> {
  last: R | undefined
  /** The records that have no slot. */
  readonly spilled: InFlightMap<string, R>
}

export function slotOf(key: string): number {
  return hash32(key, 0) & (slotCount - 1)
}

export class KeyTable<R extends KeyRecord> {
  size = 0
  readonly #slots = new Array<R | undefined>(slotCount).fill(undefined)
  /** For each slot, the number of its records that are in a Map. */
  readonly #spilled = new Uint32Array(slotCount)
  readonly #byCache = new Map<string, CachePart<R>>()

  get(cache: string, key: string, slot = slotOf(key)): R | undefined {
    const record = this.#slots[slot]
    if (record !== undefined && record.key === key && record.cache === cache) return record
    return this.#spilled[slot] === 0 ? undefined : this.#byCache.get(cache)?.spilled.get(key)
  }

  /** Adds the record of a key that has none. */
  add(record: R): void {
    const { cache, key, slot } = record
    let part = this.#byCache.get(cache)
    if (part === undefined) {
      part = { last: undefined, spilled: new InFlightMap() }
      this.#byCache.set(cache, part)
    }
    this.size++
    record.previous = part.last
    if (part.last !== undefined) part.last.next = record
    part.last = record
    if (this.#slots[slot] === undefined) this.#slots[slot] = record
    else {
      this.#spilled[slot] = (this.#spilled[slot] as number) + 1
      part.spilled.set(key, record)
    }
  }

  delete(record: R): void {
    const { cache, key, slot, previous, next } = record
    const part = this.#byCache.get(cache) as CachePart<R>
    this.size--
    if (previous !== undefined) previous.next = next
    if (next === undefined) part.last = previous
    else next.previous = previous
    record.previous = record.next = undefined
    if (this.#slots[slot] === record) this.#slots[slot] = undefined
    else {
      this.#spilled[slot] = (this.#spilled[slot] as number) - 1
      part.spilled.delete(key)
    }
    if (part.last === undefined && this.#byCache.size > idleCachesMax) this.#byCache.delete(cache)
  }

  /** Returns the records of a cache, the oldest first. */
  recordsOf(cache: string): R[] {
    const records: R[] = []
    for (let record = this.#byCache.get(cache)?.last; record !== undefined; record = record.previous)
      records.push(record)
    return records.reverse()
  }

  all(): R[] {
    return [...this.#byCache.keys()].flatMap((cache) => this.recordsOf(cache))
  }
}
