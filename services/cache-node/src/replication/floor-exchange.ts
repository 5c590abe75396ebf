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
import type { Version } from '@ringhold/sdk/protocol'
import type { Digest, KeyLocation } from '../store/store.ts'
import type { Completeness } from './completeness.ts'
import type { ReplicationContext } from './context.ts'
import type { PeerStates } from './peer-states.ts'
import type { TokenSet } from './token-set.ts'
import type { ReplicatedRecord, TokenDigest, TokenFloor } from './wire/messages.ts'
import type { RecordView } from './wire/records.ts'

/**
 * The lowest possible version floor. It is below every entry's version, so it deletes nothing. Its only effect is that
 * a token's digest leaves out tombstones.
 */
export const lowestFloor = 1

export interface FloorExchangeOptions {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly completeness: Completeness
}

export class FloorExchange {
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #completeness: Completeness

  constructor({ context, peers, completeness }: FloorExchangeOptions) {
    this.#context = context
    this.#peers = peers
    this.#completeness = completeness
  }

  /**
   * Returns whether this node may have dropped some of a token's tombstones early, and so relies on a version floor.
   */
  isInUse(token: number): boolean {
    return this.#context.store.floors.dropped(token) > 0
  }

  /**
   * Returns a token's digest to send to a peer. If tombstones were dropped early, the digest covers only live entries
   * and includes the version floor. Set `coversTombstones` if the peer may lack tombstones that this node still holds.
   * The floor is then raised above those tombstones.
   */
  digest(token: number, coversTombstones = false): TokenDigest {
    const { store } = this.#context
    const floor = this.#floorOf(token, coversTombstones ? store.floors.lastDelete(token) : 0)
    return floor === undefined ? { token, ...store.digest(token) } : { token, ...store.entriesDigest(token), floor }
  }

  /**
   * Returns whether the pages sent to peers leave out a token's tombstones and rely on the version floor instead. That
   * saves traffic under heavy deletes. Just after a partition, tombstones are always sent, because a floor would also
   * delete entries that only the other side holds.
   */
  readonly omitsTombstones = (token: number): boolean => this.isInUse(token) && !this.#peers.isMerging

  /** Returns the version floors of these tokens, which are sent with the last page that a peer pulls. */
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
    if (floor !== undefined) this.adopt({ ...floor, dropped: lowestFloor })
  }

  /** Adopts a peer's version floor. This node must already hold every entry that the peer holds in that token. */
  adopt({ token, dropped, ttlMs }: TokenFloor): void {
    if (ttlMs > 0) this.#context.store.floors.adopt(token, dropped, this.#context.now + ttlMs)
  }

  /**
   * Adopts a peer's version floor, and marks the local copy as complete up to that version. A coordinator calls this
   * method after it has pulled the peer's entries and deletes.
   */
  merge(floor: TokenFloor): void {
    this.adopt(floor)
    this.#completeness.markCompleteUpTo(floor.token, floor.version)
  }

  /**
   * Returns whether a peer's entry counts as deleted, because this node lacks the key and the entry is older than the
   * version floor.
   */
  isBelowFloor(location: KeyLocation, version: Version): boolean {
    const { store, now } = this.#context
    return version < store.floors.floor(location.token, location.cache) && store.version(location, now) === undefined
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
   * Returns a tombstone for a key that this node does not hold, so that a peer drops its obsolete copy. The tombstone
   * covers the versions below the version floor, and those overwritten by a value that has since expired or been
   * evicted. Returns undefined if there are no such versions.
   */
  tombstoneFor(location: KeyLocation): ReplicatedRecord | undefined {
    const { store, settings } = this.#context
    const { token, cache, key } = location
    const lastGone = Math.max(store.expiredVersion(location) ?? 0, (store.evictionFloor(location) ?? 0) - 1)
    const version = Math.max(store.floors.floor(token, cache), lastGone - 1)
    return version > lowestFloor
      ? { type: 'tombstone', cache, key, version, ttlMs: settings.tombstoneGraceMs }
      : undefined
  }

  /**
   * Adopts the version floors of peers with partial copies, if a crash has left no complete copy of a token that this
   * node has just claimed. Those peers may be the only nodes that saw some deletes, and former owners could otherwise
   * bring the deleted entries back.
   */
  claimed(token: number, digests: readonly TokenDigest[]): void {
    if (!this.#completeness.takeOrphan(token)) return
    for (const { floor } of digests) if (floor?.version === 0) this.merge({ ...floor, version: floor.dropped })
  }

  #floorOf(token: number, atLeast: Version): TokenFloor | undefined {
    const { store, now } = this.#context
    const dropped = store.floors.dropped(token)
    if (dropped === 0) return undefined
    const ttlMs = Math.max(0, Math.ceil(store.floors.expiresAt - now))
    // The peer will not receive the tombstones up to `atLeast`, so the floor must cover them. Just after a partition,
    // the floor is not raised, because it would delete entries that only the other side holds.
    const version = store.floors.floorCovering(token, this.#peers.isMerging ? 0 : atLeast)
    return { token, version, dropped: Math.max(dropped, atLeast), ttlMs }
  }
}

/**
 * Returns whether a peer has anything to pull for a token: entries, or a version floor that may delete local entries.
 */
export function isWorthPulling({ entries, floor }: TokenDigest): boolean {
  return entries > 0 || (floor !== undefined && floor.version > lowestFloor)
}
