/**
 * Decides which of a peer's records this node fetches and applies, so that deleted, evicted and overwritten values do
 * not come back.
 */
import type { Place } from '../../store/store.ts'
import type { Core } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { Copy, KeyVersion } from '../wire/messages.ts'
import { expiryMarginMs } from './copy-applier.ts'
import type { Differences } from './differences.ts'
import type { Evictions } from './evictions.ts'
import type { FetchedKeys } from './fetched-keys.ts'
import type { Pull, Want } from './pull-queue.ts'

export interface PullFilterOptions {
  readonly core: Core
  readonly ownership: Ownership
  readonly differences: Differences
  readonly evictions: Evictions
  readonly fetched: FetchedKeys
}

export class PullFilter {
  readonly #core: Core
  readonly #ownership: Ownership
  readonly #differences: Differences
  readonly #evictions: Evictions
  readonly #fetched: FetchedKeys

  constructor({ core, ownership, differences, evictions, fetched }: PullFilterOptions) {
    this.#core = core
    this.#ownership = ownership
    this.#differences = differences
    this.#evictions = evictions
    this.#fetched = fetched
  }

  /**
   * Returns whether to fetch a key version that a peer listed. Repair skips versions no newer than one evicted here,
   * and a coordinator tells the peer to evict them too. Newer versions are fetched, because they may have been written
   * across a network partition. A sync ignores evictions.
   */
  lacks(place: Place, keyVersion: KeyVersion, { source, purpose }: Pull): boolean {
    if (keyVersion.version <= this.#core.store.cutOf(place.cache)) return false
    const here = this.#core.store.version(place, this.#core.now)
    if (here !== undefined) {
      if (here > keyVersion.version && !keyVersion.isTombstone) this.#tellOfDelete(source, place, keyVersion)
      return here < keyVersion.version
    }
    const isTombstone = keyVersion.isTombstone === true
    // A tombstone that was dropped here is not fetched again.
    if (isTombstone && keyVersion.version <= this.#core.store.floors.floor(place.token, place.cache)) return false
    if (!isTombstone && this.#isDeleted(source, place, keyVersion)) return false
    if (purpose === 'sync') return true
    if (!this.#ownership.holds(place.token)) return !this.#evictions.hasLetGo(place, keyVersion.version)
    const isGone = this.#evictions.hasOutlived(place, keyVersion.version)
    if (isGone) this.#tell(source, place, keyVersion)
    return !isGone
  }

  /**
   * Returns whether a pulled record may be applied. The check is repeated on arrival because the key may have been
   * written and removed in the meantime. Repair rejects records that expire soon, since they may already have expired
   * here.
   */
  accepts(place: Place, copy: Copy, { source, purpose }: Pull): boolean {
    if (copy.type === 'entry' && this.#isDeleted(source, place, copy)) return false
    // The source has missed an invalidation. The store takes the entry only to remove its older versions.
    if (
      copy.type === 'entry' &&
      this.#ownership.holds(place.token) &&
      this.#core.store.isInvalidated(place.cache, copy)
    ) {
      this.#tell(source, place, copy)
    }
    if (purpose === 'sync') {
      if (this.acceptsFetched(place, copy)) return true
      if (this.#ownership.holds(place.token) && this.#isOverwritten(place, copy)) this.#tell(source, place, copy)
      return false
    }
    if (copy.ttlMs !== undefined && copy.ttlMs <= expiryMarginMs) return false
    const { ring } = this.#core
    const holds = this.#ownership.holds(place.token)
    // Tombstones are always accepted, and a replica accepts everything from its coordinator.
    if (copy.type === 'tombstone' || (!holds && ring.coordinator(place.token) === source)) return true
    if (this.#isOverwritten(place, copy)) {
      if (holds) this.#tell(source, place, copy)
      return false
    }
    if (!holds) return true
    const { store, now } = this.#core
    return store.version(place, now) !== undefined || !this.#evictions.hasOutlived(place, copy.version)
  }

  /** Returns whether a record that arrived during a sync may be applied. */
  acceptsFetched(place: Place, copy: Copy): boolean {
    if (copy.type === 'entry' && this.#core.floors.isBelowFloor(place, copy.version)) return false
    if (this.#fetched.has(place) || this.#isOverwritten(place, copy)) return false
    if (copy.type === 'tombstone' || !this.#fetched.mayHaveOverflowed(place)) return true
    // The filter can be wrong, so it never keeps a newer copy from replacing what the store holds.
    return this.#core.store.version(place, this.#core.now) !== undefined
  }

  /**
   * Tells a peer to drop an entry that this coordinator has deleted. This is needed when a version floor keeps
   * tombstones out of the pulled pages.
   */
  #tellOfDelete(source: string, place: Place, keyVersion: KeyVersion): void {
    const { floors, store, now } = this.#core
    if (!this.#ownership.holds(place.token) || !floors.isInUse(place.token)) return
    if (store.missReason(place, now) === 'deleted') this.#tell(source, place, keyVersion)
  }

  /** Returns whether the version floor covers a peer's entry. A coordinator then has the peer drop it. */
  #isDeleted(source: string, place: Place, keyVersion: KeyVersion): boolean {
    if (!this.#core.floors.isBelowFloor(place, keyVersion.version)) return false
    if (this.#ownership.holds(place.token)) this.#tell(source, place, keyVersion)
    return true
  }

  /** Tells a peer to evict an entry that no longer exists on this node. */
  #tell(source: string, { token }: Place, keyVersion: KeyVersion): void {
    this.#evictions.tell(source, keyVersion)
    this.#differences.toldToLetGo(source, token)
  }

  /** Returns whether the record was overwritten by a value that has since expired or been evicted here. */
  #isOverwritten(place: Place, { type, version }: Copy): boolean {
    const { store } = this.#core
    return type === 'entry' && version < Math.max(store.expiredVersion(place) ?? 0, (store.welcomeFrom(place) ?? 0) - 1)
  }

  /**
   * Returns how repair should pull a token: in whole pages if this replica has none of its entries and has never
   * evicted on its own, otherwise by listing keys first.
   */
  by(token: number): Want['by'] {
    const { store } = this.#core
    const isBlank = !this.#ownership.holds(token) && !this.#evictions.hasEvictedAlone
    // Pages would repeat the tombstones that are here, unless a version floor leaves them out.
    const { entries } = this.#core.floors.isInUse(token) ? store.entriesDigest(token) : store.digest(token)
    return isBlank && entries === 0 ? 'pages' : 'keys'
  }
}
