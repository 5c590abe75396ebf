/** A ByteStore that tells of everything that happens to the keys of the traffic in it. */
import { ByteStore, type ByteStoreOptions, bytesMaxMin } from '#node/store/byte-store.js'
import type { ApplyResult, Change, Entry, KeyLocation, KeyRange, WriteResult } from '#node/store/store.js'

/** Cause is why an entry is not there any more, or another one. */
export type Cause = 'written' | 'removed' | 'evicted' | 'told' | 'dropped' | 'floored'

export interface StoreEvents {
  /** A key has another entry or tombstone than before; undefined: none. */
  readonly changed: (key: string, change: Change | undefined, cause: Cause) => void
  /** The keys that should be there. */
  readonly held: () => Iterable<
    { readonly name: string; readonly place: KeyLocation } & Pick<Change, 'type' | 'version'>
  >
  /** Whether entries may be evicted for want of room. */
  readonly isSmall: boolean
  /** Whether tombstones may be dropped early. */
  readonly isForgetful: boolean
}

export class WatchedStore extends ByteStore {
  readonly #events: StoreEvents
  #now: number

  constructor(events: StoreEvents, options: Omit<ByteStoreOptions, 'bytesMax'> & { readonly bytesMax?: number }) {
    super({ bytesMax: bytesMaxMin, ...options })
    this.#events = events
    this.#now = options.now
  }

  override write(place: KeyLocation, entry: Entry, now: number): WriteResult {
    const written = super.write(place, entry, now)
    if (written === 'created' || written === 'replaced') this.#note(place, { type: 'entry', ...entry }, now)
    return written
  }

  override writeIfNewer(token: number, key: KeyRange, entry: Entry, now: number): WriteResult | 'stale' {
    const written = super.writeIfNewer(token, key, entry, now)
    if (written === 'created' || written === 'replaced') {
      const place = { token, cache: key.cache, key: key.bytes.slice(key.from, key.to) }
      this.#note(place, { type: 'entry', ...entry }, now)
    }
    return written
  }

  override apply(place: KeyLocation, change: Change, now: number): ApplyResult {
    const applied = super.apply(place, change, now)
    if (applied === 'applied') this.#note(place, change, now)
    return applied
  }

  override remove(place: KeyLocation, now: number): boolean {
    const removed = super.remove(place, now)
    if (removed) this.#gone(place, 'removed')
    return removed
  }

  override evict(place: KeyLocation, version: number, now: number): boolean {
    const evicted = super.evict(place, version, now)
    if (evicted) this.#gone(place, 'told')
    return evicted
  }

  override discard(place: KeyLocation, version: number, now: number): boolean {
    const discarded = super.discard(place, version, now)
    if (discarded) this.#gone(place, 'dropped')
    return discarded
  }

  override drop(tokens: Iterable<number>): number {
    const dropped = super.drop(tokens)
    this.#look('dropped', this.#now)
    return dropped
  }

  override clear(): number {
    const dropped = super.clear()
    this.#look('dropped', this.#now)
    return dropped
  }

  #note(place: KeyLocation, change: Change, now: number): void {
    this.#now = now
    this.#events.changed(nameOf(place.key), change, 'written')
    if (change.type === 'tombstone' && this.#events.isForgetful) this.#look('floored', now)
    if (this.#events.isSmall) this.#look('evicted', now)
  }

  #gone(place: KeyLocation, cause: Cause): void {
    this.#events.changed(nameOf(place.key), undefined, cause)
  }

  /** Finds out what is not there any more. */
  #look(cause: Cause, now: number): void {
    for (const { name, place, type, version } of this.#events.held()) {
      if (cause === 'floored' && type !== 'tombstone') continue
      if (super.version(place, now) !== version) this.#events.changed(name, undefined, cause)
    }
  }
}

export function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
}
