/**
 * Propagates evictions from a token's coordinator to its replicas. Anti-entropy repair detects lost notices and resends
 * them, so an evicted entry is never copied back to the coordinator.
 *
 * Leaving nodes are notified of evictions and also of overwrites. They keep their entries until all owners have them,
 * and a stale entry could otherwise come back once its newer value has expired or been evicted and the coordinator has
 * changed.
 */
import type { View } from '@ringhold/sdk/membership'
import type { Version } from '@ringhold/sdk/protocol'
import type { KeyLocation } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { changeOf, keyReferenceBytes } from '../record.ts'
import type { KeyVersion, ReplicatedRecord } from '../wire/messages.ts'

/**
 * The limits on queued notices and on requests in flight for one peer. Further notices are left to anti-entropy repair.
 */
const waitingMax = 16_384
const inFlightMax = 4

interface Outbox {
  keyVersions: KeyVersion[]
  inFlight: number
  /** When to resend notices after a failed request. */
  retryAt: number
}

export class EvictionNotices {
  /**
   * The highest version that this node evicted as a replica, and (`#highest`) in any role. They are upper bounds for
   * keys whose evicted version the store has forgotten.
   */
  #highestAlone: Version = 0
  #highest: Version = 0
  readonly #core: ReplicationContext
  readonly #ownership: Ownership
  readonly #outboxes = new Map<string, Outbox>()
  #isQuiet = true
  #leaving: readonly string[] = []
  /** The membership view from which the list of leaving nodes was computed. */
  #view: View | undefined

  constructor(core: ReplicationContext, ownership: Ownership) {
    this.#core = core
    this.#ownership = ownership
  }

  /** Queues a notice that asks a peer to evict a version of a key. It is sent on the next tick. */
  tell(peer: string, { cache, key, version }: KeyVersion): void {
    let outbox = this.#outboxes.get(peer)
    if (outbox === undefined) {
      outbox = { keyVersions: [], inFlight: 0, retryAt: 0 }
      this.#outboxes.set(peer, outbox)
    }
    // The key is copied because it may point into a receive buffer that is reused.
    if (outbox.keyVersions.length < waitingMax) outbox.keyVersions.push({ cache, key: new Uint8Array(key), version })
  }

  /**
   * Notifies leaving nodes of a write that this node coordinated and replicated. The key's bytes are valid only during
   * the call.
   */
  overwrote(place: KeyLocation, version: Version): void {
    // The notice covers only older versions, because a leaving replica may hold the new one too.
    for (const name of this.#leavers()) this.tell(name, { cache: place.cache, key: place.key, version: version - 1 })
  }

  /** Whether this node has ever evicted an entry on its own as a replica. */
  get hasEvictedAlone(): boolean {
    return this.#highestAlone > 0
  }

  /** Returns whether this node has evicted the key at the given version or a newer one. */
  wasEvictedAtOrAbove(place: KeyLocation, version: Version): boolean {
    return this.#wasEvicted(place) && version < (this.#core.store.evictionFloor(place) ?? this.#highest + 1)
  }

  /**
   * Returns whether this node, as a replica, evicted the key at the given version or a newer one. Such an entry is not
   * pulled again.
   */
  wasEvictedAsReplica(place: KeyLocation, version: Version): boolean {
    return this.#wasEvicted(place) && version < (this.#core.store.evictionFloor(place) ?? this.#highestAlone + 1)
  }

  /** Whether the last tick found no evictions and no notices are pending. */
  get isQuiet(): boolean {
    return this.#isQuiet && this.#outboxes.size === 0
  }

  tick(): void {
    this.#isQuiet = true
    this.#collect()
    for (const [peer, outbox] of this.#outboxes) this.#send(peer, outbox)
  }

  #wasEvicted(place: KeyLocation): boolean {
    const { store, now } = this.#core
    if (store.missReason(place, now) !== 'evicted') return false
    this.#collect()
    return true
  }

  #collect(): void {
    const { store, self, ring, clock, watches } = this.#core
    const { evicted, unlisted } = store.takeEvicted()
    this.#isQuiet &&= evicted.length === 0 && unlisted === 0
    // The store did not list all evicted entries, so the current clock is the only bound on their versions.
    if (unlisted > 0) {
      this.#highest = clock.last
      watches.lost()
    }
    for (const { place, version, role } of evicted) {
      this.#highest = Math.max(this.#highest, version)
      if (role === 'replica') this.#highestAlone = Math.max(this.#highestAlone, version)
      else if (this.#ownership.holds(place.token)) {
        // Near caches drop the entry too, because a later clear of a prefix would not find its key.
        watches.changed(place)
        for (const owner of [...ring.owners(place.token), ...this.#leavers()]) {
          if (owner !== self && !this.#core.isAway(owner)) this.tell(owner, { ...place, version })
        }
      }
    }
  }

  #leavers(): readonly string[] {
    const { view, self } = this.#core
    if (view !== this.#view) {
      this.#view = view
      this.#leaving = [...view.values()].flatMap(({ name, status }) =>
        status === 'leaving' && name !== self ? [name] : [],
      )
    }
    return this.#leaving
  }

  #send(peer: string, outbox: Outbox): void {
    if (this.#core.isAway(peer)) outbox.keyVersions = []
    const isPaused = outbox.retryAt > this.#core.now
    while (!isPaused && outbox.keyVersions.length > 0 && outbox.inFlight < inFlightMax) {
      const keyVersions = outbox.keyVersions.splice(0, this.#countOf(outbox.keyVersions))
      outbox.inFlight++
      this.#core.sendRequest(peer, { type: 'evict', keyVersions }, (outcome) => {
        outbox.inFlight--
        if (outcome.type !== 'reply') this.#requeue(outbox, keyVersions)
        else if (outcome.reply.type === 'copies') this.#applyTombstones(outcome.reply.copies)
      })
    }
    if (outbox.keyVersions.length === 0 && outbox.inFlight === 0) this.#outboxes.delete(peer)
  }

  /** Applies the tombstones that a peer returned for keys that it was told to evict. */
  #applyTombstones(copies: readonly ReplicatedRecord[]): void {
    const { store, watches, now, ring } = this.#core
    for (const copy of copies) {
      if (copy.type !== 'tombstone') continue
      const { cache, key, version } = copy
      this.#core.observeVersion(version)
      const place = { token: ring.tokenOfBytes(key), cache, key }
      store.apply(place, changeOf(copy, now), now)
      watches.changed(place)
    }
  }

  #requeue(outbox: Outbox, keyVersions: readonly KeyVersion[]): void {
    const { now, settings } = this.#core
    outbox.retryAt = now + settings.requestTimeoutMs
    if (outbox.keyVersions.length + keyVersions.length <= waitingMax) outbox.keyVersions.push(...keyVersions)
  }

  #countOf(keyVersions: readonly KeyVersion[]): number {
    let bytes = 0
    let count = 0
    for (; count < keyVersions.length && bytes < this.#core.settings.pageBytesMax; count++) {
      bytes += keyReferenceBytes(keyVersions[count] as KeyVersion)
    }
    return count
  }
}
