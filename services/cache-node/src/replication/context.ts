/**
 * The data that all components of the replication engine share: the store, the clocks, the ring and the membership
 * view. The components do no I/O. They read the current time from `now`, and append their output to `effects`.
 */

import type { View } from '@ringhold/sdk/internal/membership'
import type { Version } from '@ringhold/sdk/internal/protocol'
import { Ring, tokenCount } from '@ringhold/sdk/ring'
import { SlowLog } from '../observability/slow-log.ts'
import type { ByteStore } from '../store/byte-store.ts'
import type { HybridClock } from '../store/hybrid-clock.ts'
import type { KeyHash } from '../store/key-hash.ts'
import { type Change, type KeyLocation, ReadTarget, rangeOf } from '../store/store.ts'
import type { ReplicationSettings } from './settings.ts'
import type { PeerEnvelope, PeerReply, PeerRequest, ReplicatedRecord } from './wire/messages.ts'

export interface ReplicationContextOptions {
  readonly self: string
  readonly seed: number
  readonly store: ByteStore
  readonly clock: HybridClock
  readonly settings: ReplicationSettings
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  readonly slowLog?: SlowLog | undefined
}

/** A read target without a buffer, used to look up an entry's version without copying its value. */
const versionOnly = new ReadTarget()
/** Copies of smaller values are left to the garbage collector. */
const freedValueBytesMin = 262_144

export class ReplicationContext {
  readonly self: string
  readonly store: ByteStore
  readonly clock: HybridClock
  readonly settings: ReplicationSettings
  readonly random: () => number
  readonly slowLog: SlowLog
  readonly effects: ReplicationEffect[] = []
  /**
   * The number of ring changes so far. A checksum is not enough to detect outdated replies, because an earlier ring can
   * recur.
   */
  ringChanges = 0
  #ring: Ring
  /** The ring before the last change. It has no members if this is the node's first ring. */
  previousRing: Ring
  view: View = new Map()
  /** This node's current incarnation number. */
  incarnation = 0
  /** The time of the input being processed. `now` is monotonic, and `wallMs` is Unix time in milliseconds. */
  now = 0
  wallMs = 0
  /** Whether clients are sending this node more than a few commands per second (see background-work.ts). */
  isBusy = false
  /** Ticks before this time have nothing to do. Every event resets it, so the tick after an event always runs. */
  tickDueAt = 0
  #forwardingClient = 0
  #forwardedSequence = 0

  constructor({ self, seed, store, clock, settings, random, slowLog = new SlowLog() }: ReplicationContextOptions) {
    this.self = self
    this.store = store
    this.clock = clock
    this.settings = settings
    this.random = random
    this.slowLog = slowLog
    this.#ring = new Ring({ members: [], seed })
    this.previousRing = this.#ring
  }

  /** This node's ring, as of the last membership change. */
  get ring(): Ring {
    return this.#ring
  }

  set ring(ring: Ring) {
    if (ring === this.#ring) return
    this.ringChanges++
    this.previousRing = this.#ring
    this.#ring = ring
  }

  get keyHash(): KeyHash {
    return this.store.keyHash
  }

  get envelope(): PeerEnvelope {
    return { from: this.self, incarnation: this.incarnation, clock: this.clock.last, isBusy: this.isBusy }
  }

  /** Whether this node has yet to enter the ring. Its entries are then those of a fill, and no peer may rely on them. */
  get isJoining(): boolean {
    return this.view.get(this.self)?.status === 'joining'
  }

  get isStoreEmpty(): boolean {
    for (let token = 0; token < tokenCount; token++) if (this.store.count(token) > 0) return false
    return true
  }

  /** Asks for a tick at this time or soon after. A part calls it from each `tick` for as long as it has work planned. */
  tickBy(at: number): void {
    if (at < this.tickDueAt) this.tickDueAt = at
  }

  /** Advances the hybrid logical clock past a version or timestamp received from another node. */
  observeVersion(version: Version): void {
    this.clock.accept(version)
  }

  /** The client id in the idempotency keys of the writes that this node forwards. It is unique in the fleet. */
  get forwardingClient(): number {
    this.#forwardingClient ||= this.clock.next(this.wallMs)
    return this.#forwardingClient
  }

  /** Returns whether this node has given a write its idempotency key. */
  isForwardingClient(client: number): boolean {
    return client !== 0 && client === this.#forwardingClient
  }

  /** Returns the sequence number for the idempotency key of the next write that this node forwards. */
  nextForwardedSequence(): number {
    this.#forwardedSequence = (this.#forwardedSequence % 0xffff_ffff) + 1
    return this.#forwardedSequence
  }

  /**
   * Returns the version of a key's entry, or undefined if the key is missing or deleted. If `which` is 'kept', an entry
   * that is past its TTL but retained for stale-while-revalidate (`getOrSet`) also counts.
   */
  currentVersion(location: KeyLocation, which: 'fresh' | 'kept' = 'fresh'): Version | undefined {
    versionOnly.isWhole = which === 'kept'
    const found = this.store.readInto(location.token, rangeOf(location), this.now, versionOnly)
    return found === 'hit' ? versionOnly.version : undefined
  }

  /**
   * Returns the highest version that this node remembers for a key, including versions that expired or were evicted or
   * invalidated.
   */
  lastVersion(location: KeyLocation): Version {
    const { store, now } = this
    return Math.max(
      store.version(location, now) ?? 0,
      store.removedVersion(location, now),
      store.lastInvalidatedVersion(location.cache),
      store.floors.dropped(location.token),
    )
  }

  /** `missesWrites` tells the receiver that it has missed a write of this node. */
  sendReply(requestId: number, reply: PeerReply, missesWrites = false): void {
    // A forwarded write looks late if this node's wall clock is ahead. Advance the logical clock, which the reply
    // carries to the sender, so that the retry does not look late too.
    if (reply.type === 'refused' && reply.error.code === 'RINGHOLD_TIMEOUT')
      this.clock.accept(this.clock.readAt(this.wallMs))
    const envelope = missesWrites ? { ...this.envelope, missesWrites } : this.envelope
    this.effects.push({ type: 'reply', requestId, envelope, reply })
  }

  /** Frees a large value that was copied from the store. The caller must have encoded it already. */
  freeValueOf(copy: Change | ReplicatedRecord): void {
    if (copy.type === 'entry' && copy.value.length >= freedValueBytesMin)
      this.effects.push({ type: 'free', bytes: copy.value })
  }

  log(level: 'debug' | 'info' | 'warn' | 'error', text: string, fields: Record<string, unknown> = {}): void {
    this.effects.push({ type: 'log', level, text, fields })
  }
}

/** An action that the replication engine asks the I/O layer to perform. Effects must be performed in order. */
export type ReplicationEffect =
  /**
   * Send a request to the named member, and pass the result to `requestCompleted()`. The engine enforces the timeout.
   */
  | {
      readonly type: 'request'
      readonly id: number
      readonly to: string
      readonly envelope: PeerEnvelope
      readonly request: PeerRequest
    }
  /** Send the reply to a request that was passed to `receive()`. */
  | { readonly type: 'reply'; readonly requestId: number; readonly envelope: PeerEnvelope; readonly reply: PeerReply }
  /** Compute the ring without this member, which is about to leave. */
  | { readonly type: 'prepare-ring'; readonly without: string }
  /** Free a large buffer. Earlier effects in the list may still use it, but later ones do not. */
  | { readonly type: 'free'; readonly bytes: Uint8Array }
  /** Exchange membership views with this member, because its ring differs from the local one. */
  | { readonly type: 'suspect-ring'; readonly member: string }
  /** Probe this member, because it has left requests unanswered. Call `unresponsive()` if no probe gets a reply. */
  | { readonly type: 'probe'; readonly member: string; readonly isReported: boolean }
  /** Ask other nodes to probe this member, because it has refused a connection. Call `crashed()` if none reaches it. */
  | { readonly type: 'probe-refusing'; readonly member: string }
  /** Tell this replica over any path that it has begun to miss writes. */
  | { readonly type: 'misses-writes'; readonly member: string }
  /** Contact the members that are declared dead. Call `soughtDead()` if all of them answer or refuse. */
  | { readonly type: 'seek-dead' }
  /** Pass the peer requests that have already reached this machine to `receive()`, and then call `drained()`. */
  | { readonly type: 'drain' }
  /** Call `rested(step)` after this time, because the next tick could come much later. */
  | { readonly type: 'rest'; readonly ms: number; readonly step: number }
  /** Let this joining node enter the ring, because its fill has ended. */
  | { readonly type: 'filled' }
  /** Report that a whole cache, or all entries with a tag, were invalidated. */
  | { readonly type: 'invalidated'; readonly cache: string; readonly isOfTag: boolean; readonly version: Version }
  | {
      readonly type: 'log'
      readonly level: 'debug' | 'info' | 'warn' | 'error'
      readonly text: string
      readonly fields: Record<string, unknown>
    }
