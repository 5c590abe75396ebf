/**
 * Decides which of a peer's records this node fetches and applies, so that deleted, evicted and overwritten values do
 * not come back.
 */

import { hash32, hash32Bytes, tokenCount } from '@ringhold/sdk/ring'
import type { KeyLocation } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { keyReferenceText } from '../record.ts'
import type { KeyVersion, ReplicatedRecord } from '../wire/messages.ts'
import { expiryMarginMs } from './copy-applier.ts'
import type { Differences } from './differences.ts'
import type { EvictionNotices } from './evictions.ts'
import type { Pull, TokenPull } from './pull-queue.ts'

export interface PullFilterOptions {
  readonly core: ReplicationContext
  readonly ownership: Ownership
  readonly differences: Differences
  readonly evictions: EvictionNotices
  readonly fetched: FetchedKeys
}

export class PullFilter {
  readonly #core: ReplicationContext
  readonly #ownership: Ownership
  readonly #differences: Differences
  readonly #evictions: EvictionNotices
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
  lacks(place: KeyLocation, keyVersion: KeyVersion, { source, purpose }: Pull): boolean {
    if (keyVersion.version <= this.#core.store.clearedVersion(place.cache)) return false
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
    if (!this.#ownership.holds(place.token)) return !this.#evictions.wasEvictedAsReplica(place, keyVersion.version)
    const isGone = this.#evictions.wasEvictedAtOrAbove(place, keyVersion.version)
    if (isGone) this.#tell(source, place, keyVersion)
    return !isGone
  }

  /**
   * Returns whether a pulled record may be applied. The check is repeated on arrival because the key may have been
   * written and removed in the meantime. Repair rejects records that expire soon, since they may already have expired
   * here.
   */
  accepts(place: KeyLocation, copy: ReplicatedRecord, { source, purpose }: Pull): boolean {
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
    return store.version(place, now) !== undefined || !this.#evictions.wasEvictedAtOrAbove(place, copy.version)
  }

  /** Returns whether a record that arrived during a sync may be applied. */
  acceptsFetched(place: KeyLocation, copy: ReplicatedRecord): boolean {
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
  #tellOfDelete(source: string, place: KeyLocation, keyVersion: KeyVersion): void {
    const { floors, store, now } = this.#core
    if (!this.#ownership.holds(place.token) || !floors.isInUse(place.token)) return
    if (store.missReason(place, now) === 'deleted') this.#tell(source, place, keyVersion)
  }

  /** Returns whether the version floor covers a peer's entry. A coordinator then has the peer drop it. */
  #isDeleted(source: string, place: KeyLocation, keyVersion: KeyVersion): boolean {
    if (!this.#core.floors.isBelowFloor(place, keyVersion.version)) return false
    if (this.#ownership.holds(place.token)) this.#tell(source, place, keyVersion)
    return true
  }

  /** Tells a peer to evict an entry that no longer exists on this node. */
  #tell(source: string, { token }: KeyLocation, keyVersion: KeyVersion): void {
    this.#evictions.tell(source, keyVersion)
    this.#differences.evictionRequested(source, token)
  }

  /** Returns whether the record was overwritten by a value that has since expired or been evicted here. */
  #isOverwritten(place: KeyLocation, { type, version }: ReplicatedRecord): boolean {
    const { store } = this.#core
    return (
      type === 'entry' && version < Math.max(store.expiredVersion(place) ?? 0, (store.evictionFloor(place) ?? 0) - 1)
    )
  }

  /**
   * Returns how repair should pull a token: in whole pages if this replica has none of its entries and has never
   * evicted on its own, otherwise by listing keys first.
   */
  by(token: number): TokenPull['by'] {
    const { store } = this.#core
    const isBlank = !this.#ownership.holds(token) && !this.#evictions.hasEvictedAlone
    // Pages would repeat the tombstones that are here, unless a version floor leaves them out.
    const { entries } = this.#core.floors.isInUse(token) ? store.entriesDigest(token) : store.digest(token)
    return isBlank && entries === 0 ? 'pages' : 'keys'
  }
}

/**
 * The keys of syncing tokens that were fetched from all their sources. The local state of such a key is authoritative
 * even when the key is absent: an older copy that arrives later must not replace a value that was written here in the
 * meantime and has since expired or been evicted.
 *
 * Keys are stored exactly up to `fetchedBytesMax`. Further keys go into a Bloom filter for each token and are fetched
 * again for every command. A false positive of the filter causes a miss, but never returns an old value.
 */
/** The heap memory that a key takes in a Set, in addition to its characters. */
const overheadBytes = 64
/** A sync takes time in proportion to the store's memory, so the filters of all tokens together get a share of it. */
const filterShare = 1 / 128
const filterBytesMin = 256
const bitsPerKey = 4

interface TokenKeys {
  readonly exact: Set<string>
  bytes: number
  filter: Uint8Array | undefined
}

export interface FetchedKeysOptions {
  readonly fetchedBytesMax: number
  /** The memory of the store. */
  readonly storeBytes: number
}

export class FetchedKeys {
  readonly #ofTokens = new Map<number, TokenKeys>()
  readonly #bytesMax: number
  readonly #filterBytes: number
  #bytes = 0

  constructor({ fetchedBytesMax, storeBytes }: FetchedKeysOptions) {
    this.#bytesMax = fetchedBytesMax
    this.#filterBytes = Math.max(filterBytesMin, Math.ceil((storeBytes * filterShare) / tokenCount))
  }

  /** Returns whether the key is known to have been fetched. */
  has(place: KeyLocation): boolean {
    return this.#ofTokens.get(place.token)?.exact.has(keyReferenceText(place)) ?? false
  }

  /** Returns whether the key may be one of those that were fetched while the exact table was full. */
  mayHaveOverflowed(place: KeyLocation): boolean {
    const filter = this.#ofTokens.get(place.token)?.filter
    if (filter === undefined) return false
    return bitsOf(place, filter).every((bit) => ((filter[bit >>> 3] as number) & (1 << (bit & 7))) !== 0)
  }

  add(place: KeyLocation): void {
    let keys = this.#ofTokens.get(place.token)
    if (keys === undefined) {
      keys = { exact: new Set(), bytes: 0, filter: undefined }
      this.#ofTokens.set(place.token, keys)
    }
    const text = keyReferenceText(place)
    if (keys.exact.has(text)) return
    const bytes = text.length + overheadBytes
    if (this.#bytes + bytes <= this.#bytesMax) {
      keys.exact.add(text)
      keys.bytes += bytes
      this.#bytes += bytes
      return
    }
    keys.filter ??= new Uint8Array(this.#filterBytes)
    const { filter } = keys
    for (const bit of bitsOf(place, filter)) filter[bit >>> 3] = (filter[bit >>> 3] as number) | (1 << (bit & 7))
  }

  /** Forgets the keys of a token that has finished syncing, or whose sources have changed. */
  forget(token: number): void {
    this.#bytes -= this.#ofTokens.get(token)?.bytes ?? 0
    this.#ofTokens.delete(token)
  }

  clear(): void {
    this.#ofTokens.clear()
    this.#bytes = 0
  }
}

function bitsOf({ cache, key }: KeyLocation, filter: Uint8Array): number[] {
  return Array.from({ length: bitsPerKey }, (_, seed) => hash32Bytes(key, hash32(cache, seed)) % (filter.length * 8))
}
