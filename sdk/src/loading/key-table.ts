/**
 * A table of the keys that calls are working on. A key takes the slot that its hash names, which costs far less than
 * adding it to a Map and removing it again. Only a key whose slot is taken goes into a Map.
 */
import { InFlightMap } from '../protocol/index.ts'
import { hash32 } from '../ring/hash.ts'

export const slotCount = 4_096
/** A cache keeps its Map while that is empty, unless the table has more Maps than this. */
export const idleCachesMax = 64

export interface KeyRecord {
  readonly cache: string
  readonly key: string
  /** The result of `slotOf` for the key. */
  readonly slot: number
}

export function slotOf(key: string): number {
  return hash32(key, 0) & (slotCount - 1)
}

export class KeyTable<R extends KeyRecord> {
  size = 0
  readonly #slots = new Array<R | undefined>(slotCount).fill(undefined)
  /** For each slot, the number of its records that are in a Map. */
  readonly #spilled = new Uint32Array(slotCount)
  /** One Map for all caches would need a joined string for each lookup, which V8 has to intern. */
  readonly #byCache = new Map<string, InFlightMap<string, R>>()

  get(cache: string, key: string, slot = slotOf(key)): R | undefined {
    const record = this.#slots[slot]
    if (record !== undefined && record.key === key && record.cache === cache) return record
    return this.#spilled[slot] === 0 ? undefined : this.#byCache.get(cache)?.get(key)
  }

  /** Adds the record of a key that has none. */
  add(record: R): void {
    const { cache, key, slot } = record
    this.size++
    if (this.#slots[slot] === undefined) this.#slots[slot] = record
    else {
      this.#spilled[slot] = (this.#spilled[slot] as number) + 1
      const keys = this.#byCache.get(cache) ?? new InFlightMap<string, R>()
      this.#byCache.set(cache, keys)
      keys.set(key, record)
    }
  }

  delete(record: R): void {
    const { cache, key, slot } = record
    this.size--
    if (this.#slots[slot] === record) this.#slots[slot] = undefined
    else {
      this.#spilled[slot] = (this.#spilled[slot] as number) - 1
      const keys = this.#byCache.get(cache) as InFlightMap<string, R>
      keys.delete(key)
      if (keys.size === 0 && this.#byCache.size > idleCachesMax) this.#byCache.delete(cache)
    }
  }

  /** Returns the records of one cache, or else of all. */
  records(cache?: string): R[] {
    if (this.size === 0) return []
    const records = this.#slots.filter(
      (record): record is R => record !== undefined && (cache ?? record.cache) === record.cache,
    )
    for (const [name, keys] of this.#byCache)
      if ((cache ?? name) === name) for (const record of keys.values()) records.push(record)
    return records
  }
}
