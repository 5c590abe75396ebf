/**
 * Answers "Is this peer down, or has it restarted?" for all of replication.
 *
 * Gossip has the last word: a member that it reports as dead, left or joining is away, and gets no writes. Gossip takes
 * seconds to decide, so this node also judges each peer by the replies to its own requests:
 *
 *      responding ──a request waits for hedgeAfterMs──► silent ──no probe gets a reply──► unresponsive
 *          ▲                                              │                                    │
 *          └─────────────────── any request or reply from the peer ────────────────────────────┘
 *
 * Reads for a silent coordinator go to a replica first. An unresponsive coordinator's writes fail over, and an
 * unresponsive replica gets hints. In any state, a failed request also makes this node skip the peer for a moment.
 * That alone never lets this node take over, because the peer may be serving behind a broken link (see `hasStopped`).
 *
 * Two fields of a member record reveal a restart. The `instance` changes only with a new process. The `incarnation`
 * also changes when a process refutes a suspicion. Such a process may have dropped its entries, so `hasRestarted` and
 * `RestartWatcher` treat every new incarnation as a restart.
 */
import { isGone, type View } from '@ringhold/sdk/internal/membership'
import { isInOtherZone } from '../membership/reachability/zones.ts'
import type { ReplicationContext } from './context.ts'

export type PeerState = 'responding' | 'silent' | 'unresponsive'

/** How long a peer must be silent before it is probed, and the shortest time between two probes of one peer. */
const probeAfterMs = 250
/** The shortest time between two probes if the peer has responded in between, which shows that it is only busy. */
const busyProbeGapMs = 1_000
/** How long a peer counts as unresponsive after failed probes. Meanwhile, commands for its keys trigger new probes. */
const unresponsiveMs = 3_000
/** How long routing skips a peer after a forwarded command found that peer unreachable. */
const unreachableMs = 250
/** How long a coordinator gets to withdraw its permit after its requests have begun to arrive again. */
const withdrawalMs = 1_000
/** For this long after a dead member returns, this node assumes that the two sides of a partition are still merging. */
const mergeWindowMs = 60_000
/** How long a claim waits for a member that has just returned from the dead. A silent one is declared dead sooner. */
export const returnedClaimMsMax = 10_000
const never = Number.NEGATIVE_INFINITY

/**
 * What this node has observed of one peer. Only `PeerStates` uses the fields, except for `missed`. In the table, a
 * message is a request or a reply from the peer, which `received` records.
 *
 *      field                  set by                  cleared by                         read by
 *
 *      Is the peer running?
 *      lastContactAt          a message               nothing                            hasContactSince, probe
 *      isSilent               requestIsSlow           a message, clearSilent             stateOf
 *      probedAt, reportedAt   probe                   nothing                            probe
 *      unresponsiveUntil      probesFailed            a message, its time                stateOf, hasStopped,
 *                                                                                        admitsWrite
 *      crashedUntil           refusalConfirmed        a message, its time                hasStopped
 *
 *      Do this node's requests reach the peer?
 *      roundTripAt            a prompt reply          nothing                            hasRoundTripSince
 *      isMissingWrites        missedWrite             a reply                            isMissingWrites
 *      forwardFailedAt        forwardFailed           a message, its age                 cannotReach
 *      writeRetryAt           writeFailed,            a reply                            admitsWrite
 *                             admitsWrite
 *      returnedAt             viewChanged             a reply, its age                   cannotReachSinceReturn
 *      claimedAt              claimSent               viewChanged, wasAway               cannotReachSinceReturn
 *
 *      Do the peer's requests reach this node?
 *      cannotBeReachedUntil   inboundFailed           a request, after `withdrawalMs`    cannotBeReachedBy
 */
export class Peer {
  readonly missed = new MissedWrites()
  lastContactAt = never
  isSilent = false
  probedAt = never
  /** When this node last probed the peer only because a client had reported it as silent. */
  reportedAt = never
  unresponsiveUntil = never
  crashedUntil = never
  roundTripAt = never
  isMissingWrites = false
  forwardFailedAt = never
  /** When to try replicating to the peer again after a failure. */
  writeRetryAt: number | undefined = undefined
  /** When the peer returned after this node had declared it dead. */
  returnedAt = never
  /** When this node first sent the peer a claim, since the peer's return and since its own last pause. */
  claimedAt: number | undefined = undefined
  /** Until when this node may be missing the peer's writes unawares. It is infinite while its requests do not arrive. */
  cannotBeReachedUntil = never
}

/** A dead member's process, with the time and this node's own incarnation when it first saw the member as dead. */
interface Death {
  readonly instance: string
  readonly since: number
  readonly ownIncarnation: number
}

export class PeerStates {
  readonly #context: ReplicationContext
  readonly #peers = new Map<string, Peer>()
  readonly #dead = new Map<string, Death>()
  #previousView: View = new Map()
  #returnedAt = never
  #refutedAt = never

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /**
   * The names of the other members that are not dead and have not left. Joining members are included, because nodes
   * that start together see each other as joining, and two of them could otherwise claim the same token.
   */
  get live(): string[] {
    const names: string[] = []
    for (const { name, status } of this.#context.view.values()) {
      if (name !== this.#context.self && !isGone(status)) names.push(name)
    }
    return names
  }

  /**
   * Whether this node has no live peer, or has lately lost all those outside its zone, as in an outage of its machine.
   * The second case ends with this node's second refutation, because that suspicion must come from its own zone.
   */
  get isIsolated(): boolean {
    const { view, self, now, settings, incarnation } = this.#context
    const isOutside = (name: string): boolean => isInOtherZone(view.get(self), view.get(name))
    const mayReturn = ([name, { since, ownIncarnation }]: [string, Death]): boolean =>
      isOutside(name) && now - since < settings.tombstoneGraceMs && incarnation <= ownIncarnation + 1
    const { live } = this
    return live.length === 0 || (!live.some(isOutside) && [...this.#dead].some(mayReturn))
  }

  /** Returns whether gossip reports a member as dead, left or joining, or does not know it. */
  isAway(member: string): boolean {
    const status = this.#context.view.get(member)?.status
    return status === undefined || status === 'dead' || status === 'left' || status === 'joining'
  }

  isSuspect(member: string): boolean {
    return this.#context.view.get(member)?.status === 'suspect'
  }

  stateOf(member: string): PeerState {
    const peer = this.#peers.get(member)
    if (peer === undefined) return 'responding'
    if (this.#context.now < peer.unresponsiveUntil) return 'unresponsive'
    return peer.isSilent ? 'silent' : 'responding'
  }

  /** Returns whether a member must have stopped serving, so that this node may take over its ring tokens. */
  hasStopped(member: string): boolean {
    const { unresponsiveUntil, crashedUntil } = this.get(member)
    return this.isAway(member) || this.#context.now < Math.max(unresponsiveUntil, crashedUntil)
  }

  /** Returns whether a member may have been unable to send this node its writes, and to withdraw its permit. */
  cannotBeReachedBy(member: string): boolean {
    return this.#context.now < (this.#peers.get(member)?.cannotBeReachedUntil ?? never)
  }

  /** Returns whether a forwarded command failed to reach the member a moment ago. */
  cannotReach(member: string): boolean {
    return this.#context.now - (this.#peers.get(member)?.forwardFailedAt ?? never) < unreachableMs
  }

  /** Returns whether a request or a reply has arrived from the member after the given time. */
  hasContactSince(member: string, since: number): boolean {
    return (this.#peers.get(member)?.lastContactAt ?? never) > since
  }

  /** Returns whether a member has replied after the given time, to a request that it cannot have held. */
  hasRoundTripSince(member: string, since: number): boolean {
    return (this.#peers.get(member)?.roundTripAt ?? never) > since
  }

  /** Returns whether a replica has missed a write of this node, and has not replied since. */
  isMissingWrites(member: string): boolean {
    return this.#peers.get(member)?.isMissingWrites === true
  }

  /** Returns a member's state object, and creates it if needed. Callers may keep it to avoid a lookup per write. */
  get(member: string): Peer {
    let peer = this.#peers.get(member)
    if (peer === undefined) {
      peer = new Peer()
      this.#peers.set(member, peer)
    }
    return peer
  }

  /**
   * Returns whether a write should be sent to a replica. After a failure, the result is true only once per
   * `replicaTimeoutMs` until the replica replies, so that the other writes do not each wait for a timeout.
   */
  admitsWrite(peer: Peer): boolean {
    const { now } = this.#context
    if (now < peer.unresponsiveUntil) return false
    if (peer.writeRetryAt === undefined) return true
    if (now < peer.writeRetryAt) return false
    peer.writeRetryAt = now + this.#context.settings.replicaTimeoutMs
    return true
  }

  /** Records that a message has arrived from a member. A 'held reply' may answer a request that arrived long ago. */
  received(member: string, message: 'request' | 'reply' | 'held reply'): void {
    const peer = this.get(member)
    peer.lastContactAt = this.#context.now
    peer.isSilent = false
    peer.unresponsiveUntil = never
    peer.crashedUntil = never
    peer.forwardFailedAt = never
    if (message === 'reply') peer.roundTripAt = this.#context.now
    if (message !== 'request') {
      peer.isMissingWrites = false
      peer.writeRetryAt = undefined
      peer.returnedAt = never
    } else if (peer.cannotBeReachedUntil === Number.POSITIVE_INFINITY)
      peer.cannotBeReachedUntil = this.#context.now + withdrawalMs
  }

  claimSent(member: string): void {
    this.get(member).claimedAt ??= this.#context.now
  }

  /** Restarts the wait for returned members, because they may have taken over while this node was away. */
  wasAway(): void {
    for (const peer of this.#peers.values()) peer.claimedAt = undefined
  }

  /**
   * Returns whether a member has just returned from the dead, but its link to this node is still broken. A claim need
   * not wait for it, because it has given up the ring tokens of other nodes when it refuted its death.
   */
  cannotReachSinceReturn(member: string): boolean {
    const { now } = this.#context
    const { returnedAt, claimedAt = now } = this.get(member)
    return now - returnedAt < mergeWindowMs && now - claimedAt >= returnedClaimMsMax
  }

  /** Records that a member's requests do not reach this node. */
  inboundFailed(member: string): void {
    if (this.#context.view.has(member)) this.get(member).cannotBeReachedUntil = Number.POSITIVE_INFINITY
  }

  /** Records that a write did not reach a replica, and has the replica told if it may be answering hedged reads. */
  missedWrite(member: string): void {
    const { settings, effects } = this.#context
    const peer = this.get(member)
    if (peer.isMissingWrites || settings.hedgeAfterMs === 0) return
    peer.isMissingWrites = true
    effects.push({ type: 'misses-writes', member })
  }

  writeFailed(peer: Peer): void {
    peer.writeRetryAt = this.#context.now + this.#context.settings.replicaTimeoutMs
  }

  forwardFailed(member: string): void {
    this.get(member).forwardFailedAt = this.#context.now
  }

  /** Resets every peer's `isSilent` flag. Each tick then sets it again for the peers whose replies are still late. */
  clearSilent(): void {
    for (const peer of this.#peers.values()) peer.isSilent = false
  }

  /** Marks a member as silent if nothing has arrived from it since `sentAt`, and probes it if it stays silent. */
  requestIsSlow(member: string, sentAt: number): void {
    if (this.hasContactSince(member, sentAt)) return
    this.get(member).isSilent = true
    if (this.#context.now - sentAt >= probeAfterMs) this.probe(member)
  }

  /**
   * Asks the membership protocol to probe a member, unless that was done a moment ago. `isReported` says that only a
   * client has found the member silent. Such a probe never delays the other kind, which reports a broken link to it.
   */
  probe(member: string, isReported = false): void {
    const { now, settings, view, self, effects } = this.#context
    if (settings.hedgeAfterMs === 0 || member === self || !view.has(member)) return
    const peer = this.get(member)
    const lastAt = isReported ? Math.max(peer.probedAt, peer.reportedAt) : peer.probedAt
    if (now - lastAt < (peer.lastContactAt > lastAt ? busyProbeGapMs : probeAfterMs)) return
    peer[isReported ? 'reportedAt' : 'probedAt'] = now
    effects.push({ type: 'probe', member, isReported })
  }

  /**
   * Records that the probes sent at the time `since` got no reply. Returns whether the member is now unresponsive,
   * which it is not if a message has arrived from it in the meantime.
   */
  probesFailed(member: string, since: number): boolean {
    if (this.hasContactSince(member, since)) return false
    this.get(member).unresponsiveUntil = this.#context.now + unresponsiveMs
    return true
  }

  /** Asks the membership protocol whether a member that has refused a connection has crashed. */
  probeRefusing(member: string): void {
    if (!this.hasStopped(member)) this.#context.effects.push({ type: 'probe-refusing', member })
  }

  /**
   * Records that no peer reaches a member that refused a connection at the time `since`. Returns whether the member now
   * counts as crashed, which it does not if a message has arrived from it in the meantime.
   */
  refusalConfirmed(member: string, since: number): boolean {
    if (this.hasContactSince(member, since)) return false
    this.get(member).crashedUntil = this.#context.now + unresponsiveMs
    return true
  }

  /** Returns a member's incarnation number. Pass it to `hasRestarted` later to detect a restart in between. */
  incarnationOf(member: string): number | undefined {
    return this.#context.view.get(member)?.incarnation
  }

  /** Returns whether a member may have lost its entries since it had the given incarnation. */
  hasRestarted(member: string, incarnation: number | undefined): boolean {
    return this.incarnationOf(member) !== incarnation
  }

  /** Returns the id of a member's process, which changes with every restart. */
  processOf(member: string): string | undefined {
    return this.#context.view.get(member)?.instance
  }

  /** Returns whether the last change of the view added the member, removed it, or replaced its process. */
  hasProcessChanged(member: string): boolean {
    return this.processOf(member) !== this.#previousView.get(member)?.instance
  }

  /** Returns whether a member is declared dead, or the last membership change added, removed or restarted it. */
  hasCrashed(member: string): boolean {
    return this.#context.view.get(member)?.status === 'dead' || this.hasProcessChanged(member)
  }

  /**
   * Whether any member is declared dead but could still return with its entries. A member that stays away for longer
   * than the tombstone grace period discards its entries.
   */
  get isAnyAbsent(): boolean {
    const { now, settings } = this.#context
    for (const { since } of this.#dead.values()) if (now - since < settings.tombstoneGraceMs) return true
    return false
  }

  /** Whether a process that this node had declared dead returned recently, as happens when a partition heals. */
  get isMerging(): boolean {
    return this.#context.now - this.#returnedAt < mergeWindowMs
  }

  /**
   * Handles a new view. Returns whether a member that was dead has returned without restarting, and whether this node
   * has had to refute its own death or suspicion while that member was dead, or shortly before.
   */
  viewChanged(previousView: View, isRefuted = false): { readonly hasReturned: boolean; readonly wasMutual: boolean } {
    const { view, now, incarnation } = this.#context
    this.#previousView = previousView
    if (isRefuted) this.#refutedAt = now
    for (const name of this.#peers.keys()) if (!view.has(name)) this.#peers.delete(name)
    let hasReturned = false
    let wasMutual = false
    for (const [name, { instance, since, ownIncarnation }] of this.#dead) {
      const member = view.get(name)
      if (member?.status === 'dead' && member.instance === instance) continue
      this.#dead.delete(name)
      if (member?.instance !== instance || member.status === 'left') continue
      hasReturned = true
      this.get(name).returnedAt = now
      this.get(name).claimedAt = undefined
      wasMutual ||= incarnation > ownIncarnation || since - this.#refutedAt < mergeWindowMs
    }
    for (const { name, status, instance } of view.values()) {
      if (status === 'dead' && !this.#dead.has(name))
        this.#dead.set(name, { instance, since: now, ownIncarnation: incarnation })
    }
    if (hasReturned) this.#returnedAt = now
    return { hasReturned, wasMutual }
  }
}

/**
 * Reports each restart of a member once. Rebalancing and repair each have a watcher, because they check at different
 * times.
 */
export class RestartWatcher {
  readonly #peers: PeerStates
  readonly #incarnations = new Map<string, number | undefined>()

  constructor(peers: PeerStates) {
    this.#peers = peers
  }

  /** Returns those of the given members that have restarted since the last call that included them. */
  takeRestarted(members: Iterable<string>): string[] {
    const restarted: string[] = []
    for (const member of members) {
      const before = this.#incarnations.get(member)
      if (before !== undefined && this.#peers.hasRestarted(member, before)) restarted.push(member)
      this.#incarnations.set(member, this.#peers.incarnationOf(member))
    }
    return restarted
  }
}

/** The ring tokens in which one replica may have missed a write, and does not know it yet (dedup/gaps.ts). */
export class MissedWrites {
  /** The number of missed writes so far. */
  count = 0
  /** The value of `count` after each ring token's last missed write. */
  readonly #tokens = new Map<number, number>()

  add(token: number): void {
    this.#tokens.set(token, ++this.count)
  }

  /** Returns whether the next record of a ring token must report a gap. */
  has(token: number): boolean {
    return this.#tokens.size > 0 && this.#tokens.has(token)
  }

  /** Records that the replica has stored a record of the ring token, which was encoded after `count` missed writes. */
  reported(token: number, count: number): void {
    if (this.has(token) && (this.#tokens.get(token) as number) <= count) this.#tokens.delete(token)
  }
}
