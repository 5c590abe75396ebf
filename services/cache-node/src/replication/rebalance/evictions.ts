/**
 * Propagates evictions from a ring token's coordinator to its replicas. Anti-entropy repair detects lost eviction
 * notices and resends them, so an evicted entry is never copied back to the coordinator.
 *
 * Nodes that are leaving the fleet are notified of evictions and also of overwrites. A leaving node keeps its entries
 * until all new owners have them. Without the notices, a new coordinator could pull an overwritten value from the
 * leaving node after the newer value has expired or been evicted. For the same reason, a coordinator that is still
 * syncing a token reports overwrites and deletes to the token's former owners.
 *
 * After the sync, former owners are still notified of writes with a TTL or tags, until they have no strays.
 * Expiry and invalidation leave no tombstone, so a later owner could not tell that the stray was overwritten.
 */
import type { View } from '@ringhold/sdk/internal/membership'
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { Ring } from '@ringhold/sdk/ring'
import type { Change, KeyLocation } from '../../store/store.ts'
import type { Watches } from '../../watches/watches.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { changeOf, keyReferenceBytes } from '../record.ts'
import { tokensOf } from '../ring-tokens.ts'
import type { PeerRpc } from '../rpc.ts'
import type { TokenSet } from '../token-set.ts'
import type { KeyVersion, ReplicatedRecord } from '../wire/messages.ts'
import { decodeRecords } from '../wire/records.ts'

/**
 * The limits on queued eviction notices and on eviction requests in flight for one peer. Notices that do not fit in the
 * queue are dropped, and anti-entropy repair makes up for them.
 */
const queuedNoticesMax = 16_384
const inFlightMax = 4
/** Evictions are also reported to the owners under this many earlier rings, for as long as they may hold strays. */
const formerRingsKept = 4
const formerRingMs = 120_000

interface NoticeQueue {
  keyVersions: KeyVersion[]
  inFlight: number
  /** When to resend eviction notices to the peer after a failed request. */
  retryAt: number
}

export interface EvictionNoticesOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly watches: Watches
  readonly ownership: Ownership
  readonly completeness: Completeness
  /** The joining nodes that follow this node's ring tokens. They are notified of evictions like replicas. */
  readonly followers: { of(token: number): readonly string[]; has(member: string): boolean }
  /** Returns the former owners that still hold entries of a ring token that is being copied to this node. */
  readonly formerOwnersOf: (token: number) => readonly string[]
}

export class EvictionNotices {
  /**
   * `#highestAsReplica` is the highest version that this node has evicted as a replica. `#highest` is the highest
   * version that it has evicted in any role. Both serve as upper bounds when the store no longer remembers the evicted
   * version of a key.
   */
  #highestAsReplica: Version = 0
  #highest: Version = 0
  /** The number of ring changes when this node last evicted or declined a replica for lack of memory. */
  #shortAtRingChanges = -1
  #awaitsMemory = false
  readonly #options: EvictionNoticesOptions
  readonly #context: ReplicationContext
  readonly #queues = new Map<string, NoticeQueue>()
  #isQuiet = true
  #leaving: readonly string[] = []
  /** The membership view from which the list of leaving nodes was computed. */
  #view: View | undefined
  /** The current ring, followed by the recent ones. */
  #rings: { readonly ring: Ring; keptUntil: number }[] = []
  /** The members that may still have strays, with the ring tokens that each has owned and no longer owns. */
  #strayHolders: { readonly name: string; readonly tokens: TokenSet }[] = []

  constructor(options: EvictionNoticesOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** Queues a notice that asks a peer to evict a version of a key. It is sent on the next tick. */
  queueNotice(peer: string, { cache, key, version }: KeyVersion): void {
    let queue = this.#queues.get(peer)
    if (queue === undefined) {
      queue = { keyVersions: [], inFlight: 0, retryAt: 0 }
      this.#queues.set(peer, queue)
    }
    // The key is copied because it may point into a receive buffer that is reused.
    if (queue.keyVersions.length < queuedNoticesMax)
      queue.keyVersions.push({ cache, key: new Uint8Array(key), version })
  }

  /**
   * Tells nodes that still hold an old copy of a key to evict it, after this node has overwritten the key. Those nodes
   * are the leaving members and the token's former owners. The key's bytes are valid only during the call.
   *
   * If no replica has stored the write (`lacksReplica`), the old copy is kept, unless the write has a TTL or tags.
   */
  notifyOverwrite(location: KeyLocation, change: Change, lacksReplica = false): void {
    const mayVanish = change.type === 'entry' && (change.expiresAt !== undefined || change.tags !== undefined)
    if (lacksReplica && !mayVanish) return
    this.#updateRings()
    const leaving = this.#leavingNodes()
    let formerOwners = this.#options.formerOwnersOf(location.token)
    if (mayVanish) {
      for (const { name, tokens } of this.#strayHolders)
        if (tokens.has(location.token)) formerOwners = [...formerOwners, name]
    }
    // The eviction notice names `version - 1`, so that it removes only older versions. A leaving replica may already
    // hold the new version, and must keep it.
    for (const name of formerOwners.length === 0 ? leaving : new Set([...leaving, ...formerOwners]))
      this.queueNotice(name, { cache: location.cache, key: location.key, version: change.version - 1 })
  }

  /**
   * Whether this node, as a replica, has ever evicted an entry on its own. Evictions that the coordinator requested do
   * not count.
   */
  get hasEvictedAsReplica(): boolean {
    return this.#highestAsReplica > 0
  }

  /** Whether this node has lacked the memory for some of its replicas under the current ring. */
  get isShortOfMemory(): boolean {
    return this.#shortAtRingChanges === this.#context.ringChanges
  }

  /** Returns true once when this node has memory again for replicas that it has evicted or declined. */
  takeRegainedMemory(): boolean {
    const isRegained = this.#awaitsMemory && this.#context.store.admitsReplica()
    if (isRegained) this.#awaitsMemory = false
    return isRegained
  }

  /** Returns whether this node has evicted the key at the given version or a newer one. */
  wasEvictedAtOrAbove(location: KeyLocation, version: Version): boolean {
    return (
      this.#wasEvicted(location) && version < (this.#context.store.evictionThreshold(location) ?? this.#highest + 1)
    )
  }

  /**
   * Returns whether this node, as a replica, has evicted the key at the given version or a newer one, and still has no
   * memory for it. Such an entry is not pulled, because it would only displace another replica.
   */
  staysEvictedAsReplica(location: KeyLocation, version: Version): boolean {
    const { store } = this.#context
    if (store.admitsReplica(location.cache)) return false
    this.#collect()
    // If the eviction is forgotten, use the lowest upper bound, so that repair still delivers a recent missed write.
    const upperBound = Math.min(this.#highestAsReplica + 1, store.highestForgottenEvictionThreshold())
    if (version >= (store.evictionThreshold(location) ?? upperBound)) return false
    this.#noteShortage()
    return true
  }

  /** Whether the last tick found no evicted entries and no eviction notices to peers are pending. */
  get isQuiet(): boolean {
    return this.#isQuiet && this.#queues.size === 0
  }

  tick(): void {
    this.#isQuiet = true
    this.#collect()
    for (const [peer, queue] of this.#queues) this.#send(peer, queue)
  }

  #noteShortage(): void {
    this.#shortAtRingChanges = this.#context.ringChanges
    this.#awaitsMemory = true
  }

  #wasEvicted(location: KeyLocation): boolean {
    const { store, now } = this.#context
    if (store.missReason(location, now) !== 'evicted') return false
    this.#collect()
    return true
  }

  #collect(): void {
    const { store, self, clock } = this.#context
    this.#updateRings()
    const { evicted, unlisted } = store.takeEvicted()
    this.#isQuiet &&= evicted.length === 0 && unlisted === 0
    // The store evicted more entries than it could report individually, so the current hybrid logical clock is the only
    // upper bound on their versions.
    if (unlisted > 0) {
      this.#highest = clock.last
      this.#options.watches.lost()
    }
    for (const { location, version, role } of evicted) {
      // Tell near caches to drop the evicted entry, because a later delete by prefix would no longer find the key here.
      // Include entries evicted as a replica, because the store may not know yet that this node now coordinates them.
      this.#options.watches.changed(location)
      this.#highest = Math.max(this.#highest, version)
      if (role === 'replica') {
        this.#highestAsReplica = Math.max(this.#highestAsReplica, version)
        this.#options.completeness.replicaEvicted(location.token, version)
        this.#noteShortage()
      } else if (this.#options.ownership.holds(location.token)) {
        for (const owner of this.#holdersOf(location.token)) {
          if (owner !== self && !this.#options.peers.isAway(owner)) this.queueNotice(owner, { ...location, version })
        }
        for (const follower of this.#options.followers.of(location.token))
          this.queueNotice(follower, { ...location, version })
      }
    }
  }

  #updateRings(): void {
    const { ring, now } = this.#context
    const latest = this.#rings[0]
    if (latest?.ring !== ring) {
      if (latest !== undefined) {
        latest.keptUntil = now + formerRingMs
        this.#strayHolders = this.#strayHoldersAfter(latest.ring)
      }
      this.#rings = [{ ring, keptUntil: Number.POSITIVE_INFINITY }, ...this.#rings.slice(0, formerRingsKept)]
    }
    if ((this.#rings.at(-1)?.keptUntil ?? now) < now) this.#rings.pop()
  }

  #strayHoldersAfter(previous: Ring): { name: string; tokens: TokenSet }[] {
    const { ring, self } = this.#context
    return ring.members.flatMap(({ name }) => {
      const formerlyOwned = tokensOf(previous, name).owned.copy()
      for (const holder of this.#strayHolders) if (holder.name === name) formerlyOwned.addAll(holder.tokens)
      const tokens = formerlyOwned.without(tokensOf(ring, name).owned)
      return name === self || tokens.size === 0 ? [] : { name, tokens }
    })
  }

  /**
   * Returns the nodes that may hold entries of a ring token. A former owner may have an older version of an evicted
   * entry, and the token's next coordinator, which has no record of the eviction, would pull it.
   */
  #holdersOf(token: number): string[] {
    const holders: string[] = []
    for (const { ring } of this.#rings)
      for (const owner of ring.owners(token)) if (!holders.includes(owner)) holders.push(owner)
    for (const name of this.#leavingNodes()) if (!holders.includes(name)) holders.push(name)
    return holders
  }

  #leavingNodes(): readonly string[] {
    const { view, self } = this.#context
    if (view !== this.#view) {
      this.#view = view
      this.#leaving = [...view.values()].flatMap(({ name, status }) =>
        status === 'leaving' && name !== self ? [name] : [],
      )
    }
    return this.#leaving
  }

  #send(peer: string, queue: NoticeQueue): void {
    if (this.#options.peers.isAway(peer) && !this.#options.followers.has(peer)) queue.keyVersions = []
    const isBackingOff = queue.retryAt > this.#context.now
    while (!isBackingOff && queue.keyVersions.length > 0 && queue.inFlight < inFlightMax) {
      const keyVersions = queue.keyVersions.splice(0, this.#countForOneRequest(queue.keyVersions))
      queue.inFlight++
      const { ringChanges } = this.#context
      this.#options.rpc.request(peer, { type: 'evict', keyVersions }, (result) => {
        queue.inFlight--
        if (result.type !== 'reply') this.#requeue(queue, keyVersions)
        else if (result.reply.type === 'records') {
          const { records } = result.reply
          this.#applyTombstones(decodeRecords(records) ?? [])
          // An empty list means that the peer has no strays.
          if (records.length === 0 && ringChanges === this.#context.ringChanges)
            this.#strayHolders = this.#strayHolders.filter(({ name }) => name !== peer)
        }
      })
    }
    if (queue.keyVersions.length === 0 && queue.inFlight === 0) this.#queues.delete(peer)
  }

  /** Applies the tombstones that a peer returned for keys that it was told to evict. */
  #applyTombstones(records: readonly ReplicatedRecord[]): void {
    const { store, now, ring } = this.#context
    for (const record of records) {
      if (record.type !== 'tombstone') continue
      const { cache, key, version } = record
      this.#context.observeVersion(version)
      const location = { token: ring.tokenOfBytes(key), cache, key }
      store.apply(location, changeOf(record, now), now)
      this.#options.watches.changed(location)
    }
  }

  #requeue(queue: NoticeQueue, keyVersions: readonly KeyVersion[]): void {
    const { now, settings } = this.#context
    queue.retryAt = now + settings.requestTimeoutMs
    if (queue.keyVersions.length + keyVersions.length <= queuedNoticesMax) queue.keyVersions.push(...keyVersions)
  }

  #countForOneRequest(keyVersions: readonly KeyVersion[]): number {
    let bytes = 0
    let count = 0
    for (; count < keyVersions.length && bytes < this.#context.settings.pageBytesMax; count++) {
      bytes += keyReferenceBytes(keyVersions[count] as KeyVersion)
    }
    return count
  }
}
