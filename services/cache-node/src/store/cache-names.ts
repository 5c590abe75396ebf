/** CacheNames gives every cache that holds something a number of 16 bits, and keeps its tally. */
import { cachesMax, type Version } from '@ringhold/sdk/protocol'
import { cacheMarkOf } from './digests.ts'

/** noCut is below every version. */
export const noCut = -1

export interface CacheTally {
  readonly id: number
  readonly name: string
  /** Where the marks of its keys start, see digests.ts. */
  readonly mark: number
  /** Bytes that other caches cannot take from it. */
  readonly reservedBytes: number
  entries: number
  /** How many of the entries lie in the log of replicas. */
  replicas: number
  bytes: number
  tombstones: number
  /** Entries and tombstones up to this version count as deleted. */
  cut: Version
  /** How many of its tags have a record in the tag log. */
  tagRecords: number
  /** No cut of the cache or of a tag is higher. */
  lastCut: Version
}

export class CacheNames {
  readonly #byName = new Map<string, CacheTally>()
  readonly #byId: (CacheTally | undefined)[] = [undefined]
  readonly #free: number[] = []
  readonly #reserves: ReadonlyMap<string, number>
  /** The one found last: most commands in a row are for the same cache. */
  #last: CacheTally | undefined

  /** `reserves` are the bytes that are reserved for some caches. */
  constructor(reserves: ReadonlyMap<string, number> = new Map()) {
    this.#reserves = reserves
  }

  find(name: string): CacheTally | undefined {
    if (name !== this.#last?.name) this.#last = this.#byName.get(name)
    return this.#last
  }

  of(id: number): CacheTally {
    return this.#byId[id] as CacheTally
  }

  /** claim finds or adds a cache; undefined when there are as many that hold something as may be. */
  claim(name: string): CacheTally | undefined {
    const present = this.find(name)
    if (present !== undefined) return present
    if (this.#free.length === 0 && this.#byId.length > cachesMax) this.prune()
    const id = this.#free.pop() ?? this.#byId.length
    if (id > cachesMax) return undefined
    const reservedBytes = this.#reserves.get(name) ?? 0
    const counts = { entries: 0, replicas: 0, bytes: 0, tombstones: 0 }
    const cuts = { cut: noCut, tagRecords: 0, lastCut: noCut }
    const tally = { id, name, mark: cacheMarkOf(name), reservedBytes, ...counts, ...cuts }
    this.#byId[id] = tally
    this.#byName.set(name, tally)
    return tally
  }

  /** prune forgets the caches that hold nothing and have no cut. Not in the middle of a write: its cache may still be empty. */
  prune(): void {
    this.#last = undefined
    for (const { id, name, entries, tombstones, lastCut } of this.#byName.values()) {
      if (entries > 0 || tombstones > 0 || lastCut > noCut) continue
      this.#byName.delete(name)
      this.#byId[id] = undefined
      this.#free.push(id)
    }
  }

  clear(): void {
    for (const tally of this.#byName.values()) {
      tally.entries = 0
      tally.replicas = 0
      tally.bytes = 0
      tally.tombstones = 0
    }
    this.prune()
  }

  values(): IterableIterator<CacheTally> {
    return this.#byName.values()
  }
}
