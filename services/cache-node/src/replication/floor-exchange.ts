/**
 * How nodes use and exchange version floors, which store/version-floors.ts explains.
 *
 * Nodes drop tombstones independently, so two copies with equal entries may hold different tombstones. A node that has
 * dropped a tombstone or another deletion record of a token therefore leaves all tombstones out of that token's digest
 * (checksum), and sends its floor instead.
 *
 * A node refuses an incoming entry below its floor unless it already holds the key. When a peer requests a key that the
 * node does not hold, the node answers with a tombstone at its floor. A node that pulls data from a peer also requests
 * the keys that the peer did not list, which is how a returning node learns what was deleted while it was away.
 *
 * A node adopts a peer's floor only when it has every entry that the peer has: after a pull, or when their digests
 * match.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { Digest, KeyLocation } from '../store/store.ts'
import type { Completeness } from './completeness.ts'
import type { ReplicationContext } from './context.ts'
import type { EmptyTakeovers } from './empty-takeovers.ts'
import type { PeerStates } from './peer-states.ts'
import { TokenSet } from './token-set.ts'
import type { ReplicatedRecord, TokenDigest, TokenFloor } from './wire/messages.ts'
import type { RecordView } from './wire/records.ts'

/**
 * The lowest possible version floor (the version below which absent keys count as deleted). No entry is that old, so
 * its only effect is that a ring token's digest leaves out tombstones.
 */
export const lowestFloor = 1

export interface FloorExchangeOptions {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly completeness: Completeness
  readonly emptyTakeovers: EmptyTakeovers
}

export class FloorExchange {
  readonly #options: FloorExchangeOptions
  readonly #context: ReplicationContext
  /** The number of entries that this node has removed or refused because they were below a version floor. */
  removedEntries = 0

  constructor(options: FloorExchangeOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** Returns whether this node may have dropped some of a ring token's tombstones before their grace period ended. */
  isInUse(token: number): boolean {
    return this.#context.store.floors.dropped(token) > 0
  }

  /** Returns those of the given ring tokens for which `isInUse` is true. */
  inUseAmong(tokens: TokenSet): TokenSet {
    return TokenSet.of(
      this.#context.store.floors.isActive ? tokens.toArray().filter((token) => this.isInUse(token)) : [],
    )
  }

  /**
   * Returns a ring token's digest (checksum) to send to a peer. If tombstones were dropped early, it covers only live
   * entries, and includes a version floor below which absent keys count as deleted. Set `coversTombstones` if the peer
   * may lack this node's remaining tombstones, to raise the floor above them.
   */
  digest(token: number, coversTombstones = false): TokenDigest {
    const { store } = this.#context
    const floor = this.#floorOf(token, coversTombstones ? store.floors.lastDelete(token) : 0)
    const { entries, low, high } = floor === undefined ? store.digest(token) : store.entriesDigest(token)
    return floor === undefined ? { token, entries, low, high } : { token, entries, low, high, floor }
  }

  /**
   * Returns whether to leave out a ring token's tombstones when sending its entries to peers, which saves traffic.
   * Peers then get one version below which absent keys count as deleted. Just after a partition, tombstones are always
   * sent, because that rule would also delete entries that only the other side holds.
   */
  readonly omitsTombstones = (token: number): boolean => this.isInUse(token) && !this.#options.peers.isMerging

  /**
   * Returns, for each of these ring tokens that has one, the version below which absent keys count as deleted. A peer
   * gets the list with the last page of entries that it pulls.
   */
  floorsOf(tokens: TokenSet): TokenFloor[] {
    const { floors } = this.#context.store
    if (!floors.isActive) return []
    return [...tokens].flatMap(
      (token) => this.#floorOf(token, this.omitsTombstones(token) ? floors.lastDelete(token) : 0) ?? [],
    )
  }

  /**
   * Returns this node's digest of a ring token in the same form as a peer's digest, with or without tombstones, so that
   * the two can be compared.
   */
  counterpart({ token, floor }: TokenDigest): Digest {
    const { store } = this.#context
    return floor === undefined ? store.digest(token) : store.entriesDigest(token)
  }

  /** Returns whether a peer's digest of a token matches this node's current entries. */
  matches(theirs: TokenDigest): boolean {
    const { entries, low, high } = this.counterpart(theirs)
    return entries === theirs.entries && low === theirs.low && high === theirs.high
  }

  /** Makes this node's future digests of a ring token leave out tombstones, if the peer's digest leaves them out. */
  follow({ floor }: TokenDigest): void {
    if (floor !== undefined) this.adopt({ ...floor, dropped: lowestFloor }, undefined)
  }

  /**
   * Copies a peer's version floor for a ring token: the version below which absent keys count as deleted. Call it only
   * once this node has all of the peer's entries in that token, or the missing ones could be rejected as deleted.
   */
  adopt({ token, dropped, ttlMs }: TokenFloor, peer: string | undefined): void {
    const hasReceived = peer !== undefined && this.#options.emptyTakeovers.sharesDeletes(peer, token)
    if (ttlMs > 0) this.#context.store.floors.adopt(token, dropped, this.#context.now + ttlMs, hasReceived)
  }

  /**
   * Records that this coordinator has pulled all of a peer's entries and deletes in a ring token. Absent keys below
   * `floor.version` then count as deleted here, as they do on the peer.
   */
  merge(floor: TokenFloor, peer: string | undefined): void {
    this.adopt(floor, peer)
    this.#options.completeness.markCompleteUpTo(floor.token, floor.version)
  }

  /**
   * Returns whether a peer's entry counts as deleted: this node lacks the key, and the entry is so old that a tombstone
   * for it may already have been dropped here.
   */
  isBelowFloor(location: KeyLocation, version: Version): boolean {
    const { store, now } = this.#context
    return version < store.floors.floorOfKey(location) && store.version(location, now) === undefined
  }

  /**
   * Returns whether a replicated write arrived too late to be applied safely. The key may have been deleted or
   * invalidated since the write, and this node may already have dropped the record of that deletion.
   */
  isTooLate(location: KeyLocation, record: RecordView): boolean {
    const { store, now } = this.#context
    if (!store.floors.isActive || record.type === 'tombstone') return false
    if (record.tags !== undefined && store.floors.mayBeInvalidated(location.cache, record.version)) return true
    return (
      record.version < store.floors.dropped(location.token, location.cache) &&
      store.version(location, now) === undefined
    )
  }

  /**
   * Makes up a tombstone for a key that this node does not hold, so that a peer drops its obsolete copy. It covers the
   * versions whose real tombstone may have been dropped, and those overwritten by a value that has since expired or
   * been evicted. Returns undefined if there are no such versions.
   */
  tombstoneFor(location: KeyLocation): ReplicatedRecord | undefined {
    const { store, settings, now } = this.#context
    const { cache, key } = location
    const version = Math.max(store.floors.floorOfKey(location), store.removedVersion(location, now) - 1)
    return version > lowestFloor
      ? { type: 'tombstone', cache, key, version, ttlMs: settings.tombstoneGraceMs }
      : undefined
  }

  /** Counts an entry that a peer's record is about to remove, if that is a made-up tombstone. Only those are never aged. */
  countRemoval(location: KeyLocation, { type, version, ttlMs }: RecordView): void {
    if (type !== 'tombstone' || ttlMs !== this.#context.settings.tombstoneGraceMs) return
    if ((this.#context.currentVersion(location) ?? version) < version) this.removedEntries++
  }

  /**
   * Handles the takeover of a ring token from its `holder`, if it has one. If a crash has left no complete copy, peers
   * with partial copies may be the only nodes that saw some deletes, so this node adopts the versions up to which they
   * have dropped tombstones. Former owners could otherwise bring the deleted entries back.
   */
  claimed(token: number, digests: readonly TokenDigest[], holder: string | undefined): void {
    if (holder !== undefined && digests.some(({ floor }) => floor !== undefined))
      this.#options.emptyTakeovers.servedBy(holder, token)
    if (!this.#options.completeness.takeOrphan(token)) return
    for (const { floor } of digests)
      if (floor?.version === 0) this.merge({ ...floor, version: floor.dropped }, undefined)
  }

  #floorOf(token: number, atLeast: Version): TokenFloor | undefined {
    const { store, now } = this.#context
    const dropped = store.floors.dropped(token)
    if (dropped === 0) return undefined
    const ttlMs = Math.max(0, Math.ceil(store.floors.expiresAt - now))
    // The peer will not receive the tombstones up to version `atLeast`, so tell it that absent keys up to there are
    // deleted. Skip that just after a partition, because it would delete entries that only the other side holds.
    const version = store.floors.floorCovering(token, this.#options.peers.isMerging ? 0 : atLeast)
    return { token, version, dropped: Math.max(dropped, atLeast), ttlMs }
  }
}

/**
 * Returns whether a pull from the peer that sent this digest could change anything here: the peer has entries in the
 * ring token, or has dropped tombstones of keys that this node may still hold.
 */
export function isWorthPulling({ entries, floor }: TokenDigest): boolean {
  return entries > 0 || (floor !== undefined && floor.version > lowestFloor)
}
