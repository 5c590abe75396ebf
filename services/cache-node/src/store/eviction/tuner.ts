/**
 * Tuner chooses the store's eviction settings by simulating all candidates side by side on a sample of the keys.
 *
 *       reads, writes ──► sample by hash (1 in 1, 2, 4, …) ──► five simulated caches of up to 1,024 keys each
 *                                                               │ hit counts, decaying
 *                                               every window ──► switch to the best, if it is clearly better
 *
 * The sampling rate falls as the store fills, which bounds the cost: with a million entries, one operation in a
 * thousand is simulated. Sampling starts only at `wake`, because a store that is far from full evicts nothing under any
 * setting. Keys written before that enter the simulations when they are read.
 */

import { type Shares, sharesTable } from './shares.ts'
import { SimulatedCache } from './simulated-cache.ts'

const sampledEntriesMax = 1_024
/** Hits are simulated once the sample fills this fraction of its capacity. Before that, all settings perform alike. */
const watchedShare = 0.5
/** The number of sampled reads between two decisions, as a fraction of the sampled entries, and its minimum. */
const windowShare = 0.25
const windowMin = 200
/** The factor by which hit counts decay at each decision, so that roughly the last ten windows count. */
const fading = 0.9
/** The gain in hit ratio that another setting must show before the tuner switches, because switching has a cost. */
const lead = 0.005

export class Tuner {
  readonly #simulations = sharesTable.map((shares) => new SimulatedCache(shares))
  #present = 0
  #rate = 1
  /** A key is sampled if these bits of its hash are 0. Before `wake`, the mask covers all bits. */
  #mask = -1
  #reads = 0
  #window = 0

  get shares(): Shares {
    return sharesTable[this.#present] as Shares
  }

  /** Returns whether the key with this hash is in the sample. For most operations, this check is the only cost. */
  isSampled(hash: number): boolean {
    return (hash & this.#mask) === 0
  }

  /** Starts sampling. The store calls it once it is full enough that it may soon have to evict. */
  wake(): void {
    this.#mask = this.#rate - 1
  }

  /** Records a read that hit in the store. `bytesMax` is the store's capacity for coordinated entries. */
  hit(hash: number, bytes: number, bytesMax: number): void {
    const sampleBytesMax = bytesMax / this.#rate
    if ((this.#simulations[0] as SimulatedCache).bytes < sampleBytesMax * watchedShare) return
    for (const simulated of this.#simulations) if (!simulated.read(hash)) simulated.write(hash, bytes, sampleBytesMax)
    this.#count()
  }

  /** Records a read that missed in the store. The entry's size becomes known only when it is written. */
  miss(hash: number): void {
    for (const simulated of this.#simulations) simulated.read(hash)
    this.#count()
  }

  write(hash: number, bytes: number, bytesMax: number): void {
    for (const simulated of this.#simulations) simulated.write(hash, bytes, bytesMax / this.#rate)
    while ((this.#simulations[0] as SimulatedCache).entries > sampledEntriesMax) this.#thin()
  }

  remove(hash: number): void {
    for (const simulated of this.#simulations) simulated.remove(hash)
  }

  #thin(): void {
    this.#rate *= 2
    this.#mask = this.#rate - 1
    for (const simulated of this.#simulations) simulated.keep((hash) => this.isSampled(hash))
  }

  #count(): void {
    this.#reads++
    const size = (this.#simulations[0] as SimulatedCache).entries
    if (++this.#window < Math.max(windowMin, size * windowShare)) return
    this.#window = 0
    let best = this.#present
    for (const [index, simulated] of this.#simulations.entries()) {
      if (simulated.hits > (this.#simulations[best] as SimulatedCache).hits) best = index
    }
    const gain =
      (this.#simulations[best] as SimulatedCache).hits - (this.#simulations[this.#present] as SimulatedCache).hits
    if (gain > lead * this.#reads) this.#present = best
    for (const simulated of this.#simulations) simulated.hits *= fading
    this.#reads *= fading
  }
}
