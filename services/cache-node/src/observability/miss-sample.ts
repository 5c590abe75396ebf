/**
 * A bounded sample of the keys that have missed, which all caches of a node share. It uses adaptive sampling (Wegman;
 * analysed by Flajolet, 1990), separately for each stratum, which is the misses of one cache in one period:
 *
 *      miss   ─► gets a random rank, which is at least n with the probability 1/2^n
 *             ─► is kept if its rank reaches the level of its stratum, and then stands for 2^level misses
 *      full   ─► the largest strata go up a level, and so lose half of their samples
 *
 * So every miss is kept until the sample is full, and a busy cache or a burst does not displace the misses of a quiet
 * one. A miss that is not kept costs one random number. Keeping one copies bytes, and creates no object.
 */
import type { ByteRange } from '@ringhold/sdk/ring'
import type { AbsenceReason } from '../store/store.ts'

/** The most misses in the sample. They take 1 MiB. */
export const sampledMissesMax = 8_192
/** The most bytes of a key that are kept. */
export const sampledKeyBytesMax = 125

/** The offsets within a slot. */
const rankAt = 0
const reasonAt = 1
const lengthAt = 2
const keyAt = 3
const slotBytes = keyAt + sampledKeyBytesMax
/** A level that no rank reaches. */
const droppedLevel = 33
const reasons: readonly AbsenceReason[] = ['never', 'evicted', 'expired', 'deleted']

/** The misses of one cache in one period. Only `MissSample` changes its fields. */
export class Stratum {
  readonly cache: string
  readonly period: number
  level = 0
  /** The number of its misses that are in the sample. */
  size = 0
  /** The latest sweep that has raised its level. */
  raisedIn = 0

  constructor(cache: string, period: number) {
    this.cache = cache
    this.period = period
  }
}

/** A sampled miss with the start of its key, which is valid until the sample changes. */
export interface SampledMiss extends ByteRange {
  readonly reason: AbsenceReason
  /** The number of misses that it stands for. */
  readonly weight: number
}

export class MissSample {
  /** The slots grow with the first misses, and never shrink. */
  #slots = new Uint8Array(0)
  /** The stratum of each slot. */
  readonly #strata: (Stratum | undefined)[] = []
  #size = 0
  #sweeps = 0
  /** The state of a linear congruential generator, whose high bits are random enough for a sample. */
  #random = 1

  add(stratum: Stratum, key: ByteRange, reason: AbsenceReason): void {
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) | 0
    const rank = Math.clz32(this.#random)
    if (rank >= stratum.level) this.#keep(stratum, key, reason, rank)
  }

  missesOf(cache: string): SampledMiss[] {
    const bytes = this.#slots
    return this.#strata.flatMap((stratum, slot) => {
      if (stratum?.cache !== cache) return []
      const at = slot * slotBytes
      const from = at + keyAt
      const reason = reasons[bytes[at + reasonAt] as number] as AbsenceReason
      return { bytes, from, to: from + (bytes[at + lengthAt] as number), reason, weight: 2 ** stratum.level }
    })
  }

  /** Removes the misses of the selected strata, which must get no further ones. */
  drop(isDropped: (stratum: Stratum) => boolean): void {
    for (const stratum of this.#strata) if (stratum !== undefined && isDropped(stratum)) stratum.level = droppedLevel
    this.#sweep(sampledMissesMax)
  }

  #keep(stratum: Stratum, { bytes, from, to }: ByteRange, reason: AbsenceReason, rank: number): void {
    const at = this.#size * slotBytes
    if (at === this.#slots.length) this.#grow()
    const slots = this.#slots
    const length = Math.min(to - from, sampledKeyBytesMax)
    slots[at + rankAt] = rank
    slots[at + reasonAt] = reasons.indexOf(reason)
    slots[at + lengthAt] = length
    for (let offset = 0; offset < length; offset++) slots[at + keyAt + offset] = bytes[from + offset] as number
    this.#strata[this.#size++] = stratum
    stratum.size++
    if (this.#size < sampledMissesMax) return
    // Freeing a quarter of the slots spreads the cost of the sweeps over the misses that fill them again.
    for (let largeSize = sampledMissesMax / 2; this.#size > 0.75 * sampledMissesMax; largeSize >>= 1)
      this.#sweep(largeSize)
  }

  #grow(): void {
    const slots = new Uint8Array(Math.max(8 * slotBytes, 4 * this.#slots.length))
    slots.set(this.#slots)
    this.#slots = slots
  }

  /** Raises the level of the strata that are larger than `largeSize`, and removes all misses below their level. */
  #sweep(largeSize: number): void {
    const sweep = ++this.#sweeps
    const slots = this.#slots
    for (let slot = this.#size - 1; slot >= 0; slot--) {
      const stratum = this.#strata[slot] as Stratum
      if (stratum.size > largeSize && stratum.raisedIn !== sweep) {
        stratum.raisedIn = sweep
        stratum.level++
      }
      if ((slots[slot * slotBytes + rankAt] as number) >= stratum.level) continue
      const last = --this.#size
      slots.copyWithin(slot * slotBytes, last * slotBytes, (last + 1) * slotBytes)
      this.#strata[slot] = this.#strata[last]
      this.#strata[last] = undefined
      stratum.size--
    }
  }
}
