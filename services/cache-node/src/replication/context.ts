/**
 * What the parts of one node's copies share: its store, its clocks, its ring and view, the means to ask peers, and the
 * moment of the input at hand. The parts hold no clock and no sockets; they read `now`, and push effects.
 */
import { isGone, type View } from '@ringhold/sdk/membership'
import type { Version } from '@ringhold/sdk/protocol'
import { Ring } from '@ringhold/sdk/ring'
import type { HybridClock } from '../store/hybrid-clock.ts'
import type { KeyLocation, ReadTarget, ReplicatedStore } from '../store/store.ts'
import { rangeOf } from '../store/store.ts'
import { AbsentMembers } from './absences.ts'
import { Leases } from './commands/leases.ts'
import { Watches } from './commands/watches.ts'
import { DedupTable } from './dedup/dedup-table.ts'
import type { ReplicationEffect } from './effect.ts'
import { FloorExchange } from './floor-exchange.ts'
import { PeerRpc } from './rpc.ts'
import type { ReplicationSettings } from './settings.ts'
import type { PeerEnvelope, PeerReply, PeerRequest, RpcResult } from './wire/messages.ts'

export interface ReplicationContextOptions {
  readonly self: string
  readonly seed: number
  readonly store: ReplicatedStore
  readonly clock: HybridClock
  readonly settings: ReplicationSettings
  /** A number in [0, 1). */
  readonly random: () => number
}

/** A reading that takes no value: whether an entry is there, and its version. */
const versionOnly: ReadTarget = {
  target: new Uint8Array(0),
  at: 0,
  length: 0,
  contentType: '',
  version: 0,
  expiresAt: undefined,
  isWhole: false,
}

export class ReplicationContext {
  readonly self: string
  readonly store: ReplicatedStore
  readonly clock: HybridClock
  readonly settings: ReplicationSettings
  readonly random: () => number
  readonly effects: ReplicationEffect[] = []
  readonly rpc: PeerRpc
  readonly absences = new AbsentMembers(this)
  readonly floors = new FloorExchange(this)
  readonly leases = new Leases()
  readonly watches: Watches
  readonly dedup: DedupTable
  /** How often the ring has changed. One may come back, and what was asked under it before is worth nothing then. */
  ringChanges = 0
  #ring: Ring
  /** The one before; without members: this node was on none. */
  previousRing: Ring
  view: View = new Map()
  /** Present incarnation of this node. */
  incarnation = 0
  /** Of the input at hand: the monotonic clock, and the wall clock in milliseconds since 1970. */
  now = 0
  wallMs = 0
  #forwarder: { readonly client: number; sequence: number } | undefined

  constructor({ self, seed, store, clock, settings, random }: ReplicationContextOptions) {
    this.self = self
    this.store = store
    this.clock = clock
    this.settings = settings
    this.random = random
    this.#ring = new Ring({ members: [], seed })
    this.previousRing = this.#ring
    this.rpc = new PeerRpc(this)
    this.dedup = new DedupTable(settings)
    this.watches = new Watches(seed)
  }

  /** Of this node, as membership last told. */
  get ring(): Ring {
    return this.#ring
  }

  set ring(ring: Ring) {
    if (ring === this.#ring) return
    this.ringChanges++
    this.previousRing = this.#ring
    this.#ring = ring
  }

  /** takeEffects hands over what the parts have asked for: from here on it counts as sent. */
  takeEffects(): ReplicationEffect[] {
    this.rpc.markSent()
    return this.effects.splice(0)
  }

  get envelope(): PeerEnvelope {
    return { from: this.self, incarnation: this.incarnation, clock: this.clock.last }
  }

  /**
   * peers are the members that may hold entries or coordinate tokens, without this node: all that are not dead and have not
   * left. Joining ones do not yet; but of nodes that start together each sees the others join, and whom it does not ask might
   * do the same alone.
   */
  get peers(): string[] {
    const names: string[] = []
    for (const { name, status } of this.view.values()) {
      if (name !== this.self && !isGone(status)) names.push(name)
    }
    return names
  }

  isAway(member: string): boolean {
    const status = this.view.get(member)?.status
    return status === undefined || status === 'dead' || status === 'left' || status === 'joining'
  }

  /** hear takes note of a version, or of a clock, that came from elsewhere. */
  observeVersion(version: Version): void {
    this.clock.accept(version)
  }

  /** identity is what this node gives to writes of its own clients that another node is to execute. No other has its number. */
  get forwarder(): { readonly client: number; sequence: number } {
    this.#forwarder ??= { client: this.clock.next(this.wallMs), sequence: 0 }
    return this.#forwarder
  }

  /** changed says that a key that this node coordinates was written to or deleted. */
  keyChanged(place: KeyLocation): void {
    this.leases.changed(place)
    this.watches.changed(place)
  }

  /** present is the version of the entry that a place has; undefined: none, or a tombstone. 'kept': also where only getOrSet sees it. */
  currentVersion(place: KeyLocation, which: 'fresh' | 'kept' = 'fresh'): Version | undefined {
    versionOnly.isWhole = which === 'kept'
    const found = this.store.readInto(place.token, rangeOf(place), this.now, versionOnly)
    return found === 'hit' ? versionOnly.version : undefined
  }

  /** lastVersion is the highest that the place had here, as far as that is remembered. */
  lastVersion(place: KeyLocation): Version {
    const { store, now } = this
    const gone = Math.max(store.expiredVersion(place) ?? 0, (store.evictionFloor(place) ?? 1) - 1)
    return Math.max(
      store.version(place, now) ?? 0,
      gone,
      store.lastInvalidatedVersion(place.cache),
      store.floors.dropped(place.token),
    )
  }

  /** ask sends a request; `settled` is called exactly once, at the deadline ('failed') at the latest. */
  sendRequest(to: string, request: PeerRequest, onResult: (outcome: RpcResult) => void, timeoutMs?: number): void {
    this.rpc.send({ to, request, onResult, timeoutMs: timeoutMs ?? this.settings.requestTimeoutMs })
  }

  sendReply(requestId: number, reply: PeerReply): void {
    this.effects.push({ type: 'answer', requestId, envelope: this.envelope, reply })
  }

  log(level: 'debug' | 'info' | 'warn', text: string, fields: Record<string, unknown> = {}): void {
    this.effects.push({ type: 'log', level, text, fields })
  }
}
