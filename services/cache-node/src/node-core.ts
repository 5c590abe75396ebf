/**
 * The protocol of one node, without I/O. It joins membership, the ring and replication, and decides on readiness,
 * write-offs and the steps of a leave. `CacheNode` drives it with sockets and timers, and the simulator in virtual time.
 *
 *      ┌────────────┐ ── toReplication: view, found-fleet, woke, … ──► ┌───────────────────┐
 *      │ Membership │                                                  │ ReplicationEngine │
 *      └────────────┘ ◄── toMembership: filled, probe, suspect-ring ── └───────────────────┘
 *
 * A driver performs the I/O effects of both state machines in order. It passes every other effect to this class, and
 * performs the effects that it gets back.
 */
import type { View } from '@ringhold/sdk/internal/membership'
import type { Ring, RingInput } from '@ringhold/sdk/ring'
import type { OtherTraffic } from './membership/contacts.ts'
import { Membership, type MembershipEffect, type MembershipOptions } from './membership/membership.ts'
import { RingOfView } from './membership/ring-of-view.ts'
import type { ReplicationEffect } from './replication/context.ts'
import type { PartsFactory } from './replication/data-parts.ts'
import { type Moment, ReplicationEngine } from './replication/engine.ts'
import type { ReplicationEngineOptions } from './replication/engine-parts.ts'
import type { Readiness } from './replication/ownership/decide.ts'
import { entriesOf, Handover, type HandoverEnd, type LeaveSettings } from './replication/rebalance/handover.ts'

export type EffectOnReplication = Extract<
  MembershipEffect,
  | { type: 'view' | 'found-fleet' | 'woke' | 'drop-entries' | 'sought-dead' }
  | { type: 'cut-off' | 'unresponsive' | 'crashed' | 'inbound-silence' | 'missed-writes-notice' }
>

export type EffectOnMembership =
  | Extract<ReplicationEffect, { type: 'suspect-ring' | 'probe' | 'probe-refusing' | 'filled' | 'prepare-ring' }>
  | Extract<ReplicationEffect, { type: 'misses-writes' | 'seek-dead' }>
  /** The driver reports that a replication request to this member has failed. */
  | { readonly type: 'request-failed'; readonly member: string }
  /** The driver reports that the last replication connection from this process has closed. */
  | { readonly type: 'connections-closed'; readonly instance: string }

/** One step of a graceful leave. The driver completes it before it takes the next one. */
export type LeaveStep =
  /** Call the engine's `prepareLeave()`, and wait for its callback or the timeout. */
  | { readonly type: 'prepare'; readonly timeoutMs: number }
  /** Call the membership's `leave()`, and wait for its exchanges, but at most for `announceMsMax`. */
  | { readonly type: 'announce' }
  /** The handover begins. Drain the clients when it ends, or after this time at the latest. */
  | { readonly type: 'hand-over'; readonly drainAfterMs: number }
  /** Call the membership's `seekSuccessor()`. */
  | { readonly type: 'seek-successor' }
  | { readonly type: 'wait'; readonly ms: number }
  /** This is the last step. Call the membership's `departed()` once the clients are drained. */
  | { readonly type: 'end'; readonly end: HandoverEnd; readonly ms: number }

export interface NodeCoreOptions {
  readonly engine: Omit<ReplicationEngineOptions, 'readiness' | 'mayBeCutOffSince' | 'mayAnswerUnawares'>
  /** Reports for how long the machine may have been suspended, until the membership has been notified. */
  readonly clock: { readonly suspectedPauseMs: number }
  readonly parts?: PartsFactory
  readonly ringOf?: (input: RingInput) => Ring
  /** Called with the former ring, before the engine receives the new one. */
  readonly onRingChanged?: (before: Ring) => void
}

/** How often the driver calls `tick()`. */
export const coreTickMs = 500
/** How often a leaving node checks whether the other nodes have taken over its data. */
const handoverPollMs = 50
/** How often a leaving node checks whether its search for a successor has ended. */
const searchPollMs = 10
/** A leaving node first waits until its peers have computed the next ring, for this share of the leave timeout. */
const preparation = { share: 1 / 20, longestMs: 2_000 }

const emptyView: View = new Map()

export class NodeCore {
  readonly rings: RingOfView
  readonly engine: ReplicationEngine
  readonly #options: NodeCoreOptions
  readonly #name: string
  #membership: Membership | undefined
  #hasClaimed = false

  constructor(options: NodeCoreOptions) {
    const { engine, parts, ringOf } = options
    this.#options = options
    this.#name = engine.self
    this.rings = new RingOfView(engine.fleet, ringOf)
    const readiness = (now: number): Readiness => this.readiness(now)
    const mayBeCutOffSince = (since: number): boolean => this.#membership?.mayBeCutOffSince(since) === true
    const mayAnswerUnawares = (replica: string, since: number, now: number): boolean =>
      this.#membership?.mayAnswerUnawares(replica, since, now) === true
    this.engine = new ReplicationEngine({ ...engine, readiness, mayBeCutOffSince, mayAnswerUnawares }, parts)
  }

  /** Creates the membership. This is a step of its own, because a node knows its URLs only when it listens. */
  createMembership({
    isConnected = () => false,
    ...options
  }: Omit<MembershipOptions, 'otherTraffic'> & Partial<Pick<OtherTraffic, 'isConnected'>>): Membership {
    const { peers } = this.engine
    const otherTraffic: OtherTraffic = {
      hasContactSince: (member, since) => peers.hasContactSince(member, since),
      hasRoundTripSince: (member, since) => peers.hasRoundTripSince(member, since),
      isMissingWrites: (member) => peers.isMissingWrites(member),
      isConnected,
    }
    this.#membership = new Membership({ ...options, otherTraffic })
    return this.#membership
  }

  get membership(): Membership | undefined {
    return this.#membership
  }

  get view(): View {
    return this.#membership?.view ?? emptyView
  }

  /** Whether the node owns the ring tokens that it was assigned when it joined. Later claims do not change it. */
  get hasClaimed(): boolean {
    if (this.#hasClaimed) return true
    return this.rings.ring.members.some(({ name }) => name === this.#name) && this.engine.status.tokens.claiming === 0
  }

  /** Whether the node answers commands without delay. While it is being filled or unreachable, it forwards them. */
  get isServing(): boolean {
    return this.engine.hasFollowed || this.hasClaimed || this.#membership?.isReadyOffRing === true
  }

  /** Whether the node has stopped waiting for its first copies, so that another node may restart. */
  get isReplicated(): boolean {
    return (this.hasClaimed && this.engine.hasFirstCopies) || this.#membership?.isReadyOffRing === true
  }

  /** Returns whether the node may execute commands at the given time, or else why not. */
  readiness(now: number): Readiness {
    return this.#membership?.readiness(now + this.#options.clock.suspectedPauseMs) ?? 'joining'
  }

  /** Records the end of the first claims, and writes off the dead members that this node has replaced, once all copies are back. */
  tick(): void {
    const { engine, rings } = this
    this.#hasClaimed = this.hasClaimed
    this.#membership?.writeOffs.addReplaced(() => {
      const hasEnoughNodes = rings.ring.members.length >= this.#options.engine.fleet.copies
      return hasEnoughNodes && this.isReplicated && !engine.isSyncing && engine.status.underReplicatedTokens === 0
    })
  }

  toReplication(effect: EffectOnReplication, moment: Moment): ReplicationEffect[] {
    const { engine, rings, view } = this
    // The effect may start further claims.
    this.#hasClaimed = this.hasClaimed
    switch (effect.type) {
      case 'view': {
        const before = rings.ring
        if (rings.update(view)) this.#options.onRingChanged?.(before)
        const incarnation = this.#membership?.self.incarnation ?? 0
        return engine.viewChanged({ view, ring: rings.ring, incarnation }, moment)
      }
      case 'found-fleet':
        return engine.fill(() => rings.including(this.view, this.#name), moment)
      case 'woke':
        return engine.woke(moment)
      case 'unresponsive':
        return engine.unresponsive(effect.member, effect.since, moment)
      case 'cut-off':
        return engine.cutOff(moment)
      case 'crashed':
        return engine.crashed(effect.member, effect.since, moment)
      case 'missed-writes-notice':
        return engine.missedWritesNotice(effect.member, moment)
      case 'inbound-silence':
        return engine.inboundSilence(moment)
      case 'sought-dead':
        return engine.soughtDead(moment)
      case 'drop-entries':
        return engine.dropEverything(moment)
    }
  }

  /** `now` is a function, because a driver may report a suspend of the machine whenever it reads its clock. */
  toMembership(effect: EffectOnMembership, now: () => number): MembershipEffect[] {
    const membership = this.#membership
    if (membership === undefined) return []
    switch (effect.type) {
      case 'suspect-ring': {
        const peerUrl = this.view.get(effect.member)?.urls.peer
        return peerUrl === undefined ? [] : membership.suspectRing(peerUrl, now())
      }
      case 'probe':
        return membership.probeSilent(effect.member, now(), effect.isReported)
      case 'probe-refusing':
        return membership.probeRefusing(effect.member, now())
      case 'misses-writes':
        return membership.missesWrites(effect.member, now())
      case 'seek-dead':
        return membership.seekDead(now())
      case 'filled':
        return membership.enterRing(now())
      case 'prepare-ring':
        this.rings.prepareWithout(this.view, effect.without)
        return []
      case 'connections-closed':
        return membership.connectionsClosed(effect.instance, now())
      case 'request-failed':
        membership.suspectLink(effect.member)
        return []
    }
  }

  /** Yields the steps of a graceful leave. Meanwhile the node keeps answering and forwarding commands. */
  *leave(settings: LeaveSettings, now: () => number): Generator<LeaveStep, undefined> {
    const { leaveTimeoutMs } = settings
    this.rings.prepareWithout(this.view, this.#name)
    const preparingSince = now()
    // A joining node is not in the ring, and must not enter it while it waits here.
    if (this.#membership?.self.status !== 'joining')
      yield { type: 'prepare', timeoutMs: Math.min(preparation.longestMs, preparation.share * leaveTimeoutMs) }
    const preparationMs = now() - preparingSince
    yield { type: 'announce' }

    // The preparation counts towards the timeout, but the announcement does not.
    const startedAt = now() - preparationMs
    yield { type: 'hand-over', drainAfterMs: Math.max(0, leaveTimeoutMs - preparationMs) }
    const handover = new Handover(this.#name, settings, startedAt)
    let end: HandoverEnd | undefined
    while (end === undefined) {
      end = handover.poll(this.view, this.engine, now())
      if (end === 'no-successor' && entriesOf(this.engine.status) > 0) {
        yield { type: 'seek-successor' }
        while (this.#membership?.isSeekingSuccessor) yield { type: 'wait', ms: searchPollMs }
        end = handover.poll(this.view, this.engine, now())
      }
      if (end === undefined) yield { type: 'wait', ms: handoverPollMs }
    }
    yield { type: 'end', end, ms: Math.round(now() - startedAt) }
  }
}
