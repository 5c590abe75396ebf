/** Applies records pulled from peers to the local store, keeping the higher version of each key (last-write-wins). */
import type { KeyLocation } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import { changeOf, recordBytes } from '../record.ts'
import type { KeyReference, ReplicatedRecord } from '../wire/messages.ts'

/**
 * Anti-entropy repair skips entries that expire within this time. They would be of little use, and could reappear on a
 * node whose clock has already expired them.
 */
export const expiryMarginMs = 1_000

/** Returns whether a received record may be applied if it is newer than the local one. */
export type Acceptance = (place: KeyLocation, copy: ReplicatedRecord) => boolean

export class CopyApplier {
  readonly #core: ReplicationContext
  readonly #rate = new Rate()
  /** The number of records received, including those that the store already had. */
  entries = 0
  /** Called with the token of each received record that was newer than the local one. */
  onHigher: (token: number) => void = () => {}

  constructor(core: ReplicationContext) {
    this.#core = core
  }

  /** The bytes received during the last second. */
  get bytesPerSecond(): number {
    return this.#rate.perSecond(this.#core.now)
  }

  placeOf({ cache, key }: KeyReference): KeyLocation {
    return { token: this.#core.ring.tokenOfBytes(key), cache, key }
  }

  /**
   * Applies the records, except those that expired in transit or that `accepts` rejects. Returns their approximate size
   * on the wire in bytes.
   */
  take(copies: readonly ReplicatedRecord[], accepts: Acceptance): number {
    const { store, now } = this.#core
    let bytes = 0
    let highest = 0
    for (const copy of copies) {
      bytes += recordBytes(copy)
      if (copy.version > highest) highest = copy.version
      if (copy.ttlMs !== undefined && copy.ttlMs <= 0) continue
      const place = this.placeOf(copy)
      if (!accepts(place, copy)) continue
      if (store.apply(place, changeOf(copy, now), now) !== 'applied') continue
      this.#core.watches.changed(place)
      this.onHigher(place.token)
    }
    this.#core.observeVersion(highest)
    this.#rate.add(bytes, now)
    this.entries += copies.length
    return bytes
  }
}

const windowMs = 1_000

/** Measures an amount per second for status reports. */
class Rate {
  #from = 0
  #sum = 0
  #last = 0

  add(amount: number, now: number): void {
    this.#turn(now)
    this.#sum += amount
  }

  /** Returns the total of the last complete one-second window. */
  perSecond(now: number): number {
    this.#turn(now)
    return this.#last
  }

  #turn(now: number): void {
    if (now - this.#from < windowMs) return
    this.#last = now - this.#from < 2 * windowMs ? this.#sum : 0
    this.#from = now
    this.#sum = 0
  }
}
