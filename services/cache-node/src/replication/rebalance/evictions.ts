/**
 * Evictions: the coordinator decides what goes, the replicas follow. What gets lost on the way is found by comparison,
 * and told again: nothing that a coordinator evicted is sent back to it.
 *
 * A node that leaves is told too, and of writes besides: it keeps its entries until all owners have them, and what is
 * out of date among them must not outlive those who know that it is. When a value that was written since has expired or
 * was evicted, and its coordinator is gone or another one, nobody would know.
 */
import type { View } from '@ringhold/sdk/membership'
import type { Version } from '@ringhold/sdk/protocol'
import type { Place } from '../../store/store.ts'
import type { Core } from '../context.ts'
import { keyReferenceBytes } from '../key-reference.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { changeOf } from '../record.ts'
import type { Copy, KeyVersion } from '../wire/messages.ts'

/** What waits for one peer at most, and requests to it under way. More is left to comparison. */
const waitingMax = 16_384
const underWayMax = 4

interface Outbox {
  keyVersions: KeyVersion[]
  underWay: number
  /** What was not answered waits until then. */
  retryAt: number
}

export class Evictions {
  /**
   * The highest version of what this node had to evict as a replica, and of what it evicted at all: the bound for keys of
   * which the store has forgotten what version was evicted.
   */
  #highestAlone: Version = 0
  #highest: Version = 0
  readonly #core: Core
  readonly #ownership: Ownership
  readonly #outboxes = new Map<string, Outbox>()
  #isQuiet = true
  #leaving: readonly string[] = []
  /** What they were found in. */
  #view: View | undefined

  constructor(core: Core, ownership: Ownership) {
    this.#core = core
    this.#ownership = ownership
  }

  /** tell has a peer evict a key at a version, with the next tick. */
  tell(peer: string, { cache, key, version }: KeyVersion): void {
    let outbox = this.#outboxes.get(peer)
    if (outbox === undefined) {
      outbox = { keyVersions: [], underWay: 0, retryAt: 0 }
      this.#outboxes.set(peer, outbox)
    }
    // The key may be part of what was received, whose memory is used again.
    if (outbox.keyVersions.length < waitingMax) outbox.keyVersions.push({ cache, key: new Uint8Array(key), version })
  }

  overwrote(place: Place, version: Version): void {
    // Not that version itself: a replica that leaves has it too.
    for (const name of this.#leavers()) this.tell(name, { cache: place.cache, key: place.key, version: version - 1 })
  }

  /** Whether this node ever had to evict something as a replica. */
  get hasEvictedAlone(): boolean {
    return this.#highestAlone > 0
  }

  /** hasOutlived tells whether a version of a key that is not here is no newer than what was evicted of it here. */
  hasOutlived(place: Place, version: Version): boolean {
    return this.#wasEvicted(place) && version < (this.#core.store.welcomeFrom(place) ?? this.#highest + 1)
  }

  /** hasLetGo tells whether this node, as a replica, had to evict such a version of a key by itself: it is not pulled again. */
  hasLetGo(place: Place, version: Version): boolean {
    return this.#wasEvicted(place) && version < (this.#core.store.welcomeFrom(place) ?? this.#highestAlone + 1)
  }

  get isQuiet(): boolean {
    return this.#isQuiet && this.#outboxes.size === 0
  }

  tick(): void {
    this.#isQuiet = true
    this.#collect()
    for (const [peer, outbox] of this.#outboxes) this.#send(peer, outbox)
  }

  #wasEvicted(place: Place): boolean {
    const { store, now } = this.#core
    if (store.missReason(place, now) !== 'evicted') return false
    this.#collect()
    return true
  }

  #collect(): void {
    const { store, self, ring, clock, watches } = this.#core
    const { evicted, unlisted } = store.takeEvicted()
    this.#isQuiet &&= evicted.length === 0 && unlisted === 0
    // No more can be said of those than that they were written by now.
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
    while (!isPaused && outbox.keyVersions.length > 0 && outbox.underWay < underWayMax) {
      const keyVersions = outbox.keyVersions.splice(0, this.#countOf(outbox.keyVersions))
      outbox.underWay++
      this.#core.ask(peer, { type: 'evict', keyVersions }, (outcome) => {
        outbox.underWay--
        if (outcome.type !== 'reply') this.#again(outbox, keyVersions)
        else if (outcome.reply.type === 'copies') this.#bury(outcome.reply.copies)
      })
    }
    if (outbox.keyVersions.length === 0 && outbox.underWay === 0) this.#outboxes.delete(peer)
  }

  /** Takes over the deletes that a peer holds of what it was told to evict. */
  #bury(copies: readonly Copy[]): void {
    const { store, watches, now, ring } = this.#core
    for (const copy of copies) {
      if (copy.type !== 'tombstone') continue
      const { cache, key, version } = copy
      this.#core.hear(version)
      const place = { token: ring.tokenOfBytes(key), cache, key }
      store.apply(place, changeOf(copy, now), now)
      watches.changed(place)
    }
  }

  #again(outbox: Outbox, keyVersions: readonly KeyVersion[]): void {
    const { now, settings } = this.#core
    outbox.retryAt = now + settings.askTimeoutMs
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
