/** Applies records pulled from peers to the local store, keeping the higher version of each key (last-write-wins). */
import type { KeyLocation } from '../../store/store.ts'
import type { Watches } from '../../watches/watches.ts'
import type { ReplicationContext } from '../context.ts'
import { changeOf } from '../record.ts'
import type { KeyReference } from '../wire/messages.ts'
import { type RecordView, visitRecords } from '../wire/records.ts'

/**
 * Anti-entropy repair skips entries that expire within this time. They would be of little use, and could reappear on a
 * node whose clock has already expired them.
 */
export const expiryMarginMs = 1_000

/** Returns whether a received record may be applied if it is newer than the local one. */
export type RecordFilter = (location: KeyLocation, record: RecordView) => boolean

export interface RecordApplierOptions {
  readonly context: ReplicationContext
  readonly watches: Watches
  /** Called with each token for which a peer has sent records that were newer than the local ones. */
  readonly onNewerRecord: (token: number, from: string) => void
}

export class RecordApplier {
  readonly #options: RecordApplierOptions
  readonly #context: ReplicationContext
  readonly #rate = new Rate()
  /** The number of records received, including those that the store already had. */
  entries = 0

  constructor(options: RecordApplierOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** The bytes received during the last second. */
  get bytesPerSecond(): number {
    return this.#rate.perSecond(this.#context.now)
  }

  locationOf({ cache, key }: KeyReference): KeyLocation {
    return { token: this.#context.ring.tokenOfBytes(key), cache, key }
  }

  /**
   * Applies encoded records, except those that expired in transit or that `accepts` rejects. Returns false if it had to
   * stop at a malformed record.
   */
  apply(records: Uint8Array, from: string, accepts: RecordFilter): boolean {
    const { store, ring, now } = this.#context
    let highest = 0
    const updated = new Set<number>()
    const isValid = visitRecords(records, (record) => {
      this.entries++
      if (record.version > highest) highest = record.version
      if (record.ttlMs !== undefined && record.ttlMs <= 0) return
      const { location } = record
      location.token = ring.tokenOfRange(location)
      if (!accepts(location, record) || this.#hidesFloor(location, record)) return
      if (store.apply(location, changeOf(record, now), now) !== 'applied') return
      this.#options.watches.changed(location)
      updated.add(location.token)
    })
    for (const token of updated) this.#options.onNewerRecord(token, from)
    this.#context.observeVersion(highest)
    this.#rate.add(records.length, now)
    if (!isValid) this.#context.log('warn', 'a peer sent a malformed record')
    return isValid
  }

  /**
   * Returns whether a record is an old tombstone for a key that the version floor already deletes. The floor covers only
   * absent keys, so storing the tombstone would let a deleted entry with a version between the two come back.
   */
  #hidesFloor(location: KeyLocation, { type, version }: RecordView): boolean {
    const { store, now } = this.#context
    if (type !== 'tombstone' || version >= store.floors.floorOfKey(location)) return false
    return store.version(location, now) === undefined
  }
}

const windowMs = 1_000

/** Measures an amount per second for status reports. */
class Rate {
  #from = 0
  #sum = 0
  #last = 0

  add(amount: number, now: number): void {
    this.#advanceWindow(now)
    this.#sum += amount
  }

  /** Returns the total of the last complete one-second window. */
  perSecond(now: number): number {
    this.#advanceWindow(now)
    return this.#last
  }

  #advanceWindow(now: number): void {
    if (now - this.#from < windowMs) return
    this.#last = now - this.#from < 2 * windowMs ? this.#sum : 0
    this.#from = now
    this.#sum = 0
  }
}
