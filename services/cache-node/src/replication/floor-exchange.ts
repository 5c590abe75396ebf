/**
 * How nodes use and exchange version floors (see store/version-floors.ts).
 *
 * Nodes drop tombstones independently, so two equal copies may hold different tombstones. A node that has dropped a
 * deletion record of a token therefore leaves all tombstones out of that token's digest, and sends its floor instead.
 *
 * - A node refuses an entry below its floor that it does not hold.
 * - A node that is asked for a key it does not hold answers with a tombstone at its floor. A node that pulls asks for the
 *   entries that only it holds, which is how a returning node learns what was deleted while it was away.
 * - A node adopts a peer's floor only when it has everything that the peer has: after a pull, or when digests match.
 */
import type { View } from '@ringhold/sdk/membership'
import type { Version } from '@ringhold/sdk/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Digest, KeyLocation } from '../store/store.ts'
import type { ReplicationContext } from './context.ts'
import { TokenSet } from './token-set.ts'
import type { ReplicatedRecord, TokenDigest, TokenFloor } from './wire/messages.ts'

/** A floor below every entry. It deletes nothing, and only leaves the tombstones out of a token's digest. */
const lowestFloor = 1

export class FloorExchange {
  readonly #context: ReplicationContext
  /** Tokens that this node has yet to claim, and whose coordinator crashed before the local copy was complete. */
  readonly #orphans = new TokenSet()

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /** Returns whether deletion records of a token are missing here, so that its digest has no tombstones. */
  isInUse(token: number): boolean {
    return this.#context.store.floors.dropped(token) > 0
  }

  /**
   * Returns the digest of a token for a peer. With `coversTombstones`, a peer that adopts the floor can also do without
   * the tombstones that are still here. That is for a peer that may lack them, since the digest does not show it.
   */
  digest(token: number, coversTombstones = false): TokenDigest {
    const { store } = this.#context
    const floor = this.#floorOf(token, coversTombstones ? store.floors.lastDelete(token) : 0)
    return floor === undefined ? { token, ...store.digest(token) } : { token, ...store.entriesDigest(token), floor }
  }

  /**
   * Returns whether pages leave out the tombstones of a token. Under heavy deletes they outnumber the entries, and the
   * peer would drop them within seconds. After a partition they are sent, since a floor would hide more than they do.
   */
  readonly omitsTombstones = (token: number): boolean => this.isInUse(token) && !this.#context.absences.isMerging

  /** Returns the floors of these tokens for the last page of a pull. They cover the tombstones that were left out. */
  floorsOf(tokens: TokenSet): TokenFloor[] {
    const { floors } = this.#context.store
    if (!floors.isActive) return []
    return [...tokens].flatMap(
      (token) => this.#floorOf(token, this.omitsTombstones(token) ? floors.lastDelete(token) : 0) ?? [],
    )
  }

  /** Returns the local digest that a peer's digest can be compared with. */
  counterpart({ token, floor }: TokenDigest): Digest {
    const { store } = this.#context
    return floor === undefined ? store.digest(token) : store.entriesDigest(token)
  }

  /** Returns whether a peer's digest of a token matches this node's current entries. */
  matches(theirs: TokenDigest): boolean {
    const { entries, low, high } = this.counterpart(theirs)
    return entries === theirs.entries && low === theirs.low && high === theirs.high
  }

  /** Leaves tombstones out of a token's digest from now on if a peer does. */
  follow({ floor }: TokenDigest): void {
    if (floor !== undefined) this.adopt({ ...floor, dropped: lowestFloor })
  }

  /**
   * Adopts a peer's version floor, which stands for deletion records that were dropped. This node must already hold
   * every entry that the peer holds.
   */
  adopt({ token, dropped, ttlMs }: TokenFloor): void {
    if (ttlMs > 0) this.#context.store.floors.adopt(token, dropped, this.#context.now + ttlMs)
  }

  /**
   * Adopts a peer's version floor and marks the local copy as complete up to it. Used by a coordinator that has also
   * deleted the entries that the floor covers.
   */
  merge(floor: TokenFloor): void {
    this.adopt(floor)
    this.#context.store.floors.raiseCeiling(floor.token, floor.version)
  }

  /** Returns whether an entry that a peer holds has been deleted, although no tombstone is left of it here. */
  isBelowFloor(place: KeyLocation, version: Version): boolean {
    const { store, now } = this.#context
    return version < store.floors.floor(place.token, place.cache) && store.version(place, now) === undefined
  }

  /** Returns whether a replicated write has been delayed for so long that a deletion of it may have been dropped. */
  isTooLate(place: KeyLocation, record: ReplicatedRecord): boolean {
    const { store, now } = this.#context
    if (!store.floors.isActive || record.type === 'tombstone') return false
    if (record.tags !== undefined && store.floors.mayBeInvalidated(place.cache, record.version)) return true
    return record.version < store.floors.dropped(place.token, place.cache) && store.version(place, now) === undefined
  }

  /**
   * Returns a tombstone for a key that this node does not hold, if older versions of it are known to be obsolete: they
   * are below the floor, or were overwritten by a value that has since expired or been evicted.
   */
  tombstoneFor(place: KeyLocation): ReplicatedRecord | undefined {
    const { store, settings } = this.#context
    const { token, cache, key } = place
    const lastGone = Math.max(store.expiredVersion(place) ?? 0, (store.evictionFloor(place) ?? 0) - 1)
    const version = Math.max(store.floors.floor(token, cache), lastGone - 1)
    return version > lowestFloor
      ? { type: 'tombstone', cache, key, version, ttlMs: settings.tombstoneGraceMs }
      : undefined
  }

  /**
   * A replica normally leaves it to its coordinator to enforce recent deletions, because it may have missed a write. It
   * has to enforce them itself if the coordinator has crashed, or if another one may come from a healed partition.
   */
  viewChanged(before: { readonly view: View; readonly ring: Ring }, hasMemberReturned: boolean): void {
    const { view, ring, self, store } = this.#context
    const { members, table, ownersPerToken } = before.ring
    const own = members.findIndex(({ name }) => name === self)
    const isLost = members.map(({ name }) => {
      const member = view.get(name)
      return member?.status === 'dead' || member?.instance !== before.view.get(name)?.instance
    })
    if (own < 0 || (!hasMemberReturned && !isLost.includes(true))) return
    for (let token = 0, at = 0; token < tokenCount; token++, at += ownersPerToken) {
      let isReplica = false
      for (let rank = 1; rank < ownersPerToken; rank++) isReplica ||= table[at + rank] === own
      if (!isReplica || store.floors.isOpen(token)) continue
      const isOrphaned = isLost[table[at] as number] === true
      if (store.floors.wasComplete(token)) {
        if (isOrphaned || hasMemberReturned) store.floors.fixCeiling(token)
      } else if (isOrphaned && ring.coordinator(token) === self) {
        store.floors.startEmpty(token)
        store.floors.fixCeiling(token)
        this.#orphans.add(token)
      }
    }
  }

  /**
   * Takes the digests that peers hold of a claimed token. If no complete copy of it survived, a peer that was being filled
   * may be the only one that saw some deletes. This node enforces that peer's floor, so former owners cannot undo them.
   */
  claimed(token: number, digests: readonly TokenDigest[]): void {
    if (!this.#orphans.has(token)) return
    this.#orphans.delete(token)
    for (const { floor } of digests) if (floor?.version === 0) this.merge({ ...floor, version: floor.dropped })
  }

  #floorOf(token: number, atLeast: Version): TokenFloor | undefined {
    const { store, now } = this.#context
    const dropped = store.floors.dropped(token)
    if (dropped === 0) return undefined
    const ttlMs = Math.max(0, Math.ceil(store.floors.expiresAt - now))
    // The peer does not get the tombstones up to `atLeast`, so the floor must cover them. After a partition, that would
    // hide entries that only the other side holds.
    const version = store.floors.floorCovering(token, this.#context.absences.isMerging ? 0 : atLeast)
    return { token, version, dropped: Math.max(dropped, atLeast), ttlMs }
  }
}

/** Returns whether a peer with this digest has entries to pull, or a floor that may cover entries here. */
export function isWorthPulling({ entries, floor }: TokenDigest): boolean {
  return entries > 0 || (floor !== undefined && floor.version > lowestFloor)
}
