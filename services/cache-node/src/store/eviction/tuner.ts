/**
 * Tuner chooses the store's eviction settings by simulating all candidates side by side on a sample of the keys.
 *
 *       reads, writes ──► sample by hash (1 in 1, 2, 4, …) ──► five simulated caches of up to 1,024 keys each
 *                                                               │ hit counts, decaying
 *                                               every window ──► switch to the best, if it is clearly better
 *
 * The sampling rate falls as the store fills, which bounds the cost: with a million entries, one operation in a
 * thousand is simulated. Sampling starts only at `startSampling`, because a store that is far from full evicts nothing
 * under any setting. Keys written before that enter the simulations when they are read.
 */

import {
  candidateSettings,
  type EvictionSettings,
  fullUntilShare,
  isSmall,
  maySkipProbation,
  passesMax,
  readsToSurvive,
} from './settings.ts'

const sampledEntriesMax = 1_024
/**
 * The tuner simulates cache hits only once the sampled keys fill this fraction of a simulated cache. Before that, all
 * eviction settings perform alike.
 */
const watchedShare = 0.5
/**
 * The tuner compares the hit counts of the candidate eviction settings once per window of sampled reads. A window has
 * `windowShare` reads for each sampled key, but at least `windowMin` reads.
 */
const windowShare = 0.25
const windowMin = 200
/**
 * The decay factor for the tuner's simulated hit counts. It is applied after each period in which the eviction settings
 * are compared. The counts therefore reflect roughly the last ten periods.
 */
const decay = 0.9
/** The gain in hit ratio that another setting must show before the tuner switches, because switching has a cost. */
const lead = 0.005

export class Tuner {
  readonly #simulations = candidateSettings.map((settings) => new SimulatedCache(settings))
  #current = 0
  #rate = 1
  /**
   * The bit mask that selects the sampled keys. A key is sampled if the masked bits of its hash are all 0. Before
   * `startSampling`, the mask covers all bits.
   */
  #mask = -1
  #reads = 0
  #window = 0

  get settings(): EvictionSettings {
    return candidateSettings[this.#current] as EvictionSettings
  }

  /** Returns whether the key with this hash is in the sample. For most operations, this check is the only cost. */
  isSampled(hash: number): boolean {
    return (hash & this.#mask) === 0
  }

  /**
   * Starts to sample keys for the eviction simulations. Called when the store is full enough that it may soon evict.
   */
  startSampling(): void {
    this.#mask = this.#rate - 1
  }

  /**
   * Replays a cache hit in the simulation of each eviction setting. `bytes` is the entry's size, and `bytesMax` is the
   * memory available to the entries that this node coordinates.
   */
  hit(hash: number, bytes: number, bytesMax: number): void {
    const sampleBytesMax = bytesMax / this.#rate
    if ((this.#simulations[0] as SimulatedCache).bytes < sampleBytesMax * watchedShare) return
    for (const simulated of this.#simulations) if (!simulated.read(hash)) simulated.write(hash, bytes, sampleBytesMax)
    this.#count()
  }

  /**
   * Replays a cache miss in the simulation of each eviction setting. The key is not added, because its entry's size is
   * unknown until it is written.
   */
  miss(hash: number): void {
    for (const simulated of this.#simulations) simulated.read(hash)
    this.#count()
  }

  write(hash: number, bytes: number, bytesMax: number): void {
    for (const simulated of this.#simulations) simulated.write(hash, bytes, bytesMax / this.#rate)
    while ((this.#simulations[0] as SimulatedCache).entries > sampledEntriesMax) this.#halveSample()
  }

  remove(hash: number): void {
    for (const simulated of this.#simulations) simulated.remove(hash)
  }

  #halveSample(): void {
    this.#rate *= 2
    this.#mask = this.#rate - 1
    for (const simulated of this.#simulations) simulated.keep((hash) => this.isSampled(hash))
  }

  #count(): void {
    this.#reads++
    const size = (this.#simulations[0] as SimulatedCache).entries
    if (++this.#window < Math.max(windowMin, size * windowShare)) return
    this.#window = 0
    let best = this.#current
    for (const [index, simulated] of this.#simulations.entries()) {
      if (simulated.hits > (this.#simulations[best] as SimulatedCache).hits) best = index
    }
    const gain =
      (this.#simulations[best] as SimulatedCache).hits - (this.#simulations[this.#current] as SimulatedCache).hits
    if (gain > lead * this.#reads) this.#current = best
    for (const simulated of this.#simulations) simulated.hits *= decay
    this.#reads *= decay
  }
}

const ghostShare = 0.9

interface Item {
  readonly hash: number
  bytes: number
  frequency: number
  log: Queue
  isRemoved: boolean
}

/** A FIFO queue that does not shift its array on every removal. */
class Queue {
  bytes = 0
  #items: Item[] = []
  #taken = 0

  push(item: Item): void {
    item.log = this
    this.#items.push(item)
    this.bytes += item.bytes
  }

  take(): Item | undefined {
    while (this.#taken < this.#items.length) {
      const item = this.#items[this.#taken++] as Item
      if (this.#taken > 1_024 && this.#taken * 2 > this.#items.length) {
        this.#items = this.#items.slice(this.#taken)
        this.#taken = 0
      }
      if (item.isRemoved) continue
      this.bytes -= item.bytes
      return item
    }
    return undefined
  }

  keep(shouldKeep: (item: Item) => boolean): void {
    this.#items = this.#items.slice(this.#taken).filter((item) => !item.isRemoved && shouldKeep(item))
    this.#taken = 0
    this.bytes = this.#items.reduce((sum, item) => sum + item.bytes, 0)
  }
}

/**
 * Simulates the store's eviction under one setting, on a sample of the keys and without values. It counts the sampled
 * reads that would have hit if the store had always used that setting. It must follow the rules in eviction.ts.
 *
 * Source: Waldspurger et al., Cache Modeling and Optimization using Miniature Simulations, 2017.
 */
export class SimulatedCache {
  /** The number of simulated hits. The tuner decays it over time. */
  hits = 0
  readonly #probationShare: number
  readonly #maySkip: boolean
  readonly #items = new Map<number, Item>()
  readonly #probation = new Queue()
  readonly #main = new Queue()
  /** The ghost queue: maps the hash of each recently evicted key to its eviction's sequence number, oldest first. */
  readonly #ghosts = new Map<number, number>()
  #evictions = 0
  #isFull = false

  constructor(settings: EvictionSettings) {
    this.#probationShare = settings.probation
    this.#maySkip = settings.maySkip
  }

  get entries(): number {
    return this.#items.size
  }

  get bytes(): number {
    return this.#probation.bytes + this.#main.bytes
  }

  /** Simulates a read, and returns whether it hit. */
  read(hash: number): boolean {
    const item = this.#items.get(hash)
    if (item === undefined) return false
    if (item.frequency < 3) item.frequency++
    this.hits++
    return true
  }

  write(hash: number, bytes: number, bytesMax: number): void {
    const present = this.#items.get(hash)
    if (present !== undefined) {
      present.log.bytes += bytes - present.bytes
      present.bytes = bytes
    }
    const wasFull = this.#evictToFit(present === undefined ? bytesMax - bytes : bytesMax)
    if (present !== undefined) return
    const evicted = this.#ghosts.get(hash)
    this.#ghosts.delete(hash)
    const isRecent = evicted !== undefined && this.#evictions - evicted <= this.#items.size * ghostShare
    const skipsProbation = isRecent && this.#maySkip && maySkipProbation(bytes, this.#meanBytes())
    const hasRoom = this.#maySkip ? !wasFull : !this.#isFull
    const fills = hasRoom && this.#main.bytes < bytesMax * (1 - this.#probationShare)
    const toMain = skipsProbation || this.#probationShare === 0 || fills
    const queue = toMain ? this.#main : this.#probation
    const item: Item = { hash, bytes, frequency: 0, log: queue, isRemoved: false }
    this.#items.set(hash, item)
    queue.push(item)
  }

  remove(hash: number): void {
    const item = this.#items.get(hash)
    if (item === undefined) return
    item.isRemoved = true
    item.log.bytes -= item.bytes
    this.#items.delete(hash)
  }

  /** Removes the keys that are no longer in the sample after the sampling rate was lowered. */
  keep(isSampled: (hash: number) => boolean): void {
    for (const hash of this.#items.keys()) if (!isSampled(hash)) this.#items.delete(hash)
    for (const hash of this.#ghosts.keys()) if (!isSampled(hash)) this.#ghosts.delete(hash)
    this.#probation.keep(({ hash }) => isSampled(hash))
    this.#main.keep(({ hash }) => isSampled(hash))
  }

  #meanBytes(): number {
    return this.bytes / this.#items.size
  }

  #evictToFit(capacity: number): boolean {
    let wasFull = false
    if (this.bytes < capacity * fullUntilShare) this.#isFull = false
    while (this.bytes > capacity && this.#items.size > 0) {
      wasFull = true
      this.#evict()
    }
    if (wasFull) this.#isFull = true
    return wasFull
  }

  #evict(): void {
    const meanBytes = this.#meanBytes()
    for (let passes = 0; ;) {
      const probation = this.#probation.bytes
      const wanted = (probation + this.#main.bytes) * this.#probationShare
      const fromProbation = this.#main.bytes === 0 || (probation > 0 && probation >= wanted)
      const item = (fromProbation ? this.#probation : this.#main).take()
      if (item === undefined) return
      // The sample has too few keys to reach `smallEntriesMax`.
      if (fromProbation && isSmall(item.bytes, meanBytes)) {
        item.frequency = 0
        this.#main.push(item)
        continue
      }
      if (passes++ < passesMax && item.frequency >= readsToSurvive(item.bytes, meanBytes)) {
        item.frequency = fromProbation || this.#probationShare === 0 ? 0 : item.frequency - 1
        this.#main.push(item)
        continue
      }
      this.#items.delete(item.hash)
      if (fromProbation) this.#remember(item.hash)
      return
    }
  }

  #remember(hash: number): void {
    this.#ghosts.set(hash, this.#evictions++)
    for (const [oldest, evicted] of this.#ghosts) {
      if (this.#evictions - evicted <= this.#items.size * ghostShare) break
      this.#ghosts.delete(oldest)
    }
  }
}
