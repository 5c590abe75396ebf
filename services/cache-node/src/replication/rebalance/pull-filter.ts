/**
 * Decides which of a peer's records this node fetches and applies, so that deleted, evicted and overwritten values do
 * not come back.
 */

import { hash32, tokenCount } from '@ringhold/sdk/ring'
import type { KeyLocation } from '../../store/store.ts'
import type { KeyFilter } from '../../store/version-floors.ts'
import type { Differences } from '../anti-entropy/differences.ts'
import type { ReplicationContext } from '../context.ts'
import type { FloorExchange } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { keyReferenceText } from '../record.ts'
import type { RetainedAccount } from '../retained-account.ts'
import type { KeyVersion } from '../wire/messages.ts'
import type { RecordView } from '../wire/records.ts'
import type { EvictionNotices } from './evictions.ts'
import type { Pull, TokenPull } from './pull-queue.ts'
import { expiryMarginMs } from './record-applier.ts'

export interface PullFilterOptions {
  readonly context: ReplicationContext
  readonly floorExchange: FloorExchange
  readonly ownership: Ownership
  readonly differences: Differences
  readonly evictions: EvictionNotices
  readonly fetched: FetchedKeys
}

export class PullFilter {
  readonly #options: PullFilterOptions
  readonly #context: ReplicationContext
  readonly #ownership: Ownership
  readonly #evictions: EvictionNotices

  constructor(options: PullFilterOptions) {
    this.#options = options
    this.#context = options.context
    this.#ownership = options.ownership
    this.#evictions = options.evictions
  }

  /** Makes repair retry the differences that it had given up on, if they may have been due to a past lack of memory. */
  reconsiderDeclined(): void {
    if (this.#evictions.takeRegainedMemory()) this.#options.differences.reopenAll()
  }

  /** Whether this node may never store some entries of the ring tokens that it replicates. */
  get declinesReplicas(): boolean {
    return this.#evictions.isShortOfMemory
  }

  /**
   * Returns whether to fetch a key version that a peer listed.
   *
   * Anti-entropy repair skips a version if this node has evicted that version or a newer one. A coordinator also tells
   * the peer to evict it. Versions newer than the evicted one are fetched, because they may have been written across a
   * network partition. The initial sync of a newly acquired ring token ignores evictions, and so does a replica that
   * has the memory again.
   */
  shouldFetch(location: KeyLocation, keyVersion: KeyVersion, { source, purpose }: Pull): boolean {
    if (keyVersion.version <= this.#context.store.clearedVersion(location.cache)) return false
    const localVersion = this.#context.store.version(location, this.#context.now)
    if (localVersion !== undefined) {
      if (localVersion > keyVersion.version && !keyVersion.isTombstone)
        this.#requestEvictionIfDeleted(source, location, keyVersion)
      return localVersion < keyVersion.version
    }
    const isTombstone = keyVersion.isTombstone === true
    // Do not fetch a tombstone at or below the local version floor, because absent keys below that version already
    // count as deleted.
    if (isTombstone && keyVersion.version <= this.#context.store.floors.floorOfKey(location)) return false
    if (!isTombstone && this.#isDeleted(source, location, keyVersion)) return false
    if (purpose === 'sync') return true
    if (!this.#ownership.holds(location.token))
      return isTombstone || !this.#evictions.staysEvictedAsReplica(location, keyVersion.version)
    const wasEvicted = this.#evictions.wasEvictedAtOrAbove(location, keyVersion.version)
    if (wasEvicted) this.#requestEviction(source, location, keyVersion)
    return !wasEvicted
  }

  /**
   * Returns whether a record pulled from a peer may be applied. The record is checked again on arrival because its key
   * may have been written and removed since it was requested. Anti-entropy repair rejects records that expire soon,
   * since they may already have expired here.
   */
  accepts(location: KeyLocation, record: RecordView, { source, purpose }: Pull): boolean {
    if (record.type === 'entry' && this.#isDeleted(source, location, record)) return false
    // The peer that sent this entry has missed an invalidation, so it is told to evict the entry. The local store
    // processes the entry only to remove older versions of the key.
    if (
      record.type === 'entry' &&
      this.#ownership.holds(location.token) &&
      this.#context.store.isInvalidated(location.cache, record)
    ) {
      this.#requestEviction(source, location, record)
    }
    if (purpose === 'fill') return !this.#isOverwritten(location, record)
    if (purpose === 'sync') {
      if (this.acceptsFetched(location, record)) return true
      if (this.#ownership.holds(location.token) && this.#isOverwritten(location, record))
        this.#requestEviction(source, location, record)
      return false
    }
    if (record.ttlMs !== undefined && record.ttlMs <= expiryMarginMs) return false
    const { ring } = this.#context
    const holds = this.#ownership.holds(location.token)
    // Tombstones are always accepted, and a replica accepts everything from its coordinator.
    if (record.type === 'tombstone' || (!holds && ring.coordinator(location.token) === source)) return true
    if (this.#isOverwritten(location, record)) {
      if (holds) this.#requestEviction(source, location, record)
      return false
    }
    if (!holds) return true
    const { store, now } = this.#context
    return store.version(location, now) !== undefined || !this.#evictions.wasEvictedAtOrAbove(location, record.version)
  }

  /**
   * Returns whether a peer's record may be applied while this node is still pulling the entries of a newly acquired
   * ring token.
   */
  acceptsFetched(location: KeyLocation, record: RecordView): boolean {
    if (record.type === 'entry' && this.#options.floorExchange.isBelowFloor(location, record.version)) return false
    if (this.#options.fetched.has(location) || this.#isOverwritten(location, record)) return false
    if (record.type === 'tombstone' || !this.#options.fetched.mayHaveOverflowed(location)) return true
    // The Bloom filter of already fetched keys has false positives, so a match rejects the record only if the key is
    // absent here. A newer record can always replace a stored one.
    return this.#context.store.version(location, this.#context.now) !== undefined
  }

  /**
   * Tells a peer to drop an entry that this coordinator has deleted. The peer might not learn of the delete by pulling
   * from this node, because pages may omit tombstones.
   */
  #requestEvictionIfDeleted(source: string, location: KeyLocation, keyVersion: KeyVersion): void {
    const { store, now } = this.#context
    if (!this.#ownership.holds(location.token) || !this.#options.floorExchange.isInUse(location.token)) return
    if (store.missReason(location, now) === 'deleted') this.#requestEviction(source, location, keyVersion)
  }

  /**
   * Returns whether a peer's entry counts as deleted here, because it is below the version floor that replaces dropped
   * tombstones. If so, a coordinator tells the peer to drop the entry.
   */
  #isDeleted(source: string, location: KeyLocation, keyVersion: Pick<KeyVersion, 'version'>): boolean {
    if (!this.#options.floorExchange.isBelowFloor(location, keyVersion.version)) return false
    if (!this.#ownership.holds(location.token)) return true
    this.#requestEviction(source, location, keyVersion)
    this.#options.floorExchange.removedEntries++
    return true
  }

  /** Tells a peer to evict an entry that no longer exists on this node. */
  #requestEviction(source: string, { token, cache, key }: KeyLocation, { version }: Pick<KeyVersion, 'version'>): void {
    this.#evictions.queueNotice(source, { cache, key, version })
    this.#options.differences.evictionRequested(source, token)
  }

  /** Returns whether the record was overwritten by a value that has since expired, or was invalidated or evicted here. */
  #isOverwritten(location: KeyLocation, { type, version }: RecordView): boolean {
    const { store, now } = this.#context
    return type === 'entry' && version < store.removedVersion(location, now)
  }

  /**
   * Returns how anti-entropy repair should pull a ring token. It transfers all records ('pages') if this replica has no
   * entries for the token and has never evicted an entry on its own. Otherwise it lists the peer's keys first ('keys').
   */
  pullMethod(token: number): TokenPull['by'] {
    const { store } = this.#context
    const isBlank = !this.#ownership.holds(token) && !this.#evictions.hasEvictedAsReplica
    // Count local tombstones as entries, because a pull of all records would transfer them again. Leave them out if
    // some were dropped early, because the token's tombstones are then not transferred at all.
    const { entries } = this.#options.floorExchange.isInUse(token) ? store.entriesDigest(token) : store.digest(token)
    return isBlank && entries === 0 ? 'pages' : 'keys'
  }
}

/** The heap memory that a key takes in a Set, in addition to its characters. */
const overheadBytes = 64
/**
 * The total size of the Bloom filters of fetched keys, as a fraction of the store's memory. A larger store takes longer
 * to rebalance, so more keys are fetched on demand in the meantime.
 */
const filterShare = 1 / 128
const filterBytesMin = 256
const bitsPerKey = 4

interface TokenKeys {
  readonly exact: Set<string>
  bytes: number
  filter: Uint8Array | undefined
}

export interface FetchedKeysOptions {
  readonly retained: RetainedAccount
  /** The memory limit of the store, in bytes. */
  readonly storeBytes: number
}

/**
 * Tracks the keys that were fetched on demand while a newly acquired ring token is still syncing. Once a key has been
 * fetched from all relevant peers, its local state is authoritative, even if the key is absent. The key may have been
 * written here and then expired or been evicted, so an older copy that arrives later must be rejected.
 *
 * Keys are stored exactly up to their share of the retained account. Further keys go into a Bloom filter for each token
 * and are fetched again for every command. A false positive causes a cache miss, but never returns an old value.
 */
export class FetchedKeys {
  readonly #byToken = new Map<number, TokenKeys>()
  readonly #retained: RetainedAccount
  readonly #filterBytes: number

  constructor({ retained, storeBytes }: FetchedKeysOptions) {
    this.#retained = retained
    this.#filterBytes = Math.max(filterBytesMin, Math.ceil((storeBytes * filterShare) / tokenCount))
  }

  /** Returns whether the key is known for certain to have been fetched on demand from the peers. */
  has(location: KeyLocation): boolean {
    return this.#byToken.get(location.token)?.exact.has(keyReferenceText(location)) ?? false
  }

  /**
   * Returns whether the Bloom filter matches the key, which means that the key may have been fetched from the peers
   * while the exact set of fetched keys was full, or written although its fetch failed.
   */
  mayHaveOverflowed(location: KeyLocation): boolean {
    const filter = this.#byToken.get(location.token)?.filter
    return filter !== undefined && hasBits(filter, bitsOf(location, filter))
  }

  /** Returns a Bloom filter of all keys recorded for a ring token, which stays valid after `forget`. */
  snapshot(token: number): KeyFilter {
    const keys = this.#byToken.get(token)
    const filter = keys?.filter?.slice() ?? new Uint8Array(this.#filterBytes)
    for (const text of keys?.exact ?? []) setBits(filter, bitsOfText(text, filter))
    return (location) => hasBits(filter, bitsOf(location, filter))
  }

  /** Records a key. Unless `isFetched`, it goes into the Bloom filter, so that later commands still fetch it. */
  add(location: KeyLocation, isFetched = true): void {
    const keys = this.#byToken.get(location.token) ?? { exact: new Set(), bytes: 0, filter: undefined }
    this.#byToken.set(location.token, keys)
    const text = keyReferenceText(location)
    if (keys.exact.has(text)) return
    const bytes = text.length + overheadBytes
    if (isFetched && this.#retained.bytes.fetchedKeys + bytes <= this.#retained.shareBytes) {
      keys.exact.add(text)
      keys.bytes += bytes
      this.#retained.add('fetchedKeys', bytes)
      return
    }
    keys.filter ??= new Uint8Array(this.#filterBytes)
    setBits(keys.filter, bitsOfText(text, keys.filter))
  }

  /**
   * Forgets the fetched keys of a ring token whose entries have all been pulled, or that must now be pulled from
   * different peers.
   */
  forget(token: number): void {
    this.#retained.remove('fetchedKeys', this.#byToken.get(token)?.bytes ?? 0)
    this.#byToken.delete(token)
  }

  clear(): void {
    this.#byToken.clear()
    this.#retained.bytes.fetchedKeys = 0
  }
}

function bitsOf(location: KeyLocation, filter: Uint8Array): number[] {
  return bitsOfText(keyReferenceText(location), filter)
}

function bitsOfText(text: string, filter: Uint8Array): number[] {
  return Array.from({ length: bitsPerKey }, (_, seed) => hash32(text, seed) % (filter.length * 8))
}

function hasBits(filter: Uint8Array, bits: readonly number[]): boolean {
  return bits.every((bit) => ((filter[bit >>> 3] as number) & (1 << (bit & 7))) !== 0)
}

function setBits(filter: Uint8Array, bits: readonly number[]): void {
  for (const bit of bits) filter[bit >>> 3] = (filter[bit >>> 3] as number) | (1 << (bit & 7))
}
