/**
 * Applies the events that change which node coordinates a ring token, such as a new view or the end of a pause, to the
 * parts of the engine in the right order. It then resumes the commands that waited for the change.
 */
import type { View } from '@ringhold/sdk/internal/membership'
import type { Ring } from '@ringhold/sdk/ring'
import type { ReplicationContext } from './context.ts'
import type { EngineParts } from './engine-parts.ts'
import { TokenSet } from './token-set.ts'

/** A new membership view and the ring computed from it. */
export interface ViewChange {
  readonly view: View
  readonly ring: Ring
  /** This node's incarnation number. */
  readonly incarnation: number
}

/** How often the store is told which share of its entries this node should coordinate, while that share changes. */
const ownShareEveryMs = 200

export class Roles {
  readonly #parts: EngineParts
  readonly #context: ReplicationContext
  #areStale = false
  /** This node's coordinated ring tokens, as last reported to the store. */
  #reported: TokenSet | undefined
  /** Whether to retry all waiting commands after the current event, for example because the membership has changed. */
  #resumesAll = false
  #ownShareDueAt = 0

  constructor(parts: EngineParts) {
    this.#parts = parts
    this.#context = parts.context
  }

  /** Whether the store has yet to be told about a change. */
  get areStale(): boolean {
    return this.#areStale
  }

  viewChanged({ view, ring, incarnation }: ViewChange): void {
    const { peers, completeness, invalidator, urgency, background, data } = this.#parts
    const { replicas, failovers, replicaReads, permits, claims } = this.#parts
    const context = this.#context
    const before = context.ring
    const hasRingChanged = ring.checksum !== before.checksum
    const isRefuted = context.incarnation > 0 && incarnation > context.incarnation
    const viewBefore = context.view
    context.view = view
    context.ring = ring
    context.incarnation = incarnation
    this.#resumesAll = true
    if (hasRingChanged) this.#ownShareDueAt = 0
    // Update the peers' states first, because the components below need to know which peers have crashed or returned.
    const { hasReturned, wasMutual } = peers.viewChanged(viewBefore, isRefuted)
    completeness.viewChanged(before, hasReturned)
    this.#parts.emptyTakeovers.viewChanged(before)
    if (hasRingChanged) this.#parts.coverage.ringChanged(before)
    invalidator.viewChanged()
    urgency.viewChanged()
    if (before.members.some(({ name }) => view.get(name)?.status === 'leaving')) background.leaveBegan()
    data.incompleteHandovers.viewChanged(before, viewBefore)
    data.followers.viewChanged()
    data.fill.viewChanged()
    replicas.ringChanged()
    failovers.ringChanged()
    replicaReads.viewChanged()
    // The order matters: first stop replicas from answering hedged reads, then give up ring tokens, and only then take
    // over new ones.
    if (hasRingChanged) permits.ringChanged()
    // A higher incarnation means that peers may have declared this node dead and taken over its tokens. If it has
    // claimed them since without asking those peers, because it had declared them dead too, it does so again as they return.
    const mayBeTakenOver = isRefuted || wasMutual
    if (isRefuted) peers.wasAway()
    if (isRefuted) claims.awaitPeers()
    if (mayBeTakenOver) claims.announceUntilClaimed(this.#holding())
    if (mayBeTakenOver) this.#releaseAll()
    if (hasRingChanged) this.#releaseProvisional(before)
    if (hasRingChanged || mayBeTakenOver) claims.restart()
    else claims.peersChanged()
    // Rebalancing and repair come last, because they work on the tokens that this node holds now.
    data.sync.ringChanged()
    if (hasRingChanged) data.repair.ringChanged()
  }

  unresponsive(member: string, since: number): void {
    if (this.#parts.peers.probesFailed(member, since)) {
      this.#parts.rpc.abandonCommands(member)
      this.#resumesAll = true
    }
  }

  crashed(member: string, since: number): void {
    if (this.#parts.peers.refusalConfirmed(member, since)) this.#resumesAll = true
  }

  inboundSilence(): void {
    const { peers } = this.#parts
    for (const member of peers.live) peers.inboundFailed(member)
  }

  cutOff(): void {
    this.inboundSilence()
    this.woke()
  }

  endDeadSearch(): void {
    this.#parts.deadSearch.end()
    this.#resumesAll = true
  }

  woke(): void {
    const { ownership, claims, peers } = this.#parts
    ownership.epoch++
    peers.wasAway()
    claims.restart()
    claims.claimAgain(this.#holding(), 'owners')
  }

  dropEverything(): void {
    const { ownership, hints, replicaReads, data, claims } = this.#parts
    ownership.epoch++
    hints.clear()
    replicaReads.suspend()
    data.sync.dropped()
    data.repair.dropped()
    this.#releaseAll()
    this.#context.store.clear()
    claims.restart()
  }

  /**
   * Resumes commands once a replica has reported which ring tokens it took over while this node was stalled, and takes
   * those tokens back.
   */
  fenceLifted(takenOver: TokenSet | undefined): void {
    this.#resumesAll = true
    if (takenOver === undefined || takenOver.size === 0) return
    this.#parts.ownership.epoch++
    this.#parts.claims.claimAgain(takenOver, 'owners')
  }

  /** Resumes the commands that the current event has unblocked. */
  resumeCommands(): void {
    const { ownership, waiting, routing } = this.#parts
    for (;;) {
      const hasChanged = this.#resumesAll || ownership.changed.size > 0
      if (hasChanged) this.#ownershipChanged()
      const resumable = waiting.take(this.#resumesAll ? 'everything' : ownership.changed)
      this.#resumesAll = false
      if (hasChanged) ownership.changed.clear()
      if (resumable.length === 0) break
      for (const pending of resumable) routing.resume(pending)
    }
  }

  #ownershipChanged(): void {
    const { ownership, data, leases, watches } = this.#parts
    this.#areStale = true
    data.followers.ownershipChanged(ownership.changed)
    data.fill.unverified.ownershipChanged()
    leases.retainTokens((token) => ownership.holds(token))
    if (ownership.changed.without(ownership.holding).size > 0) watches.lost()
  }

  #holding(): TokenSet {
    return this.#parts.ownership.tokensInState('held', 'provisional')
  }

  /**
   * After a ring change, stops coordinating the tokens that this node took over in a failover and no longer owns.
   * Otherwise a remaining replica could fail over too, and the token would have two coordinators. A token whose
   * replicas are all new is kept, because they cannot fail over.
   */
  #releaseProvisional(before: Ring): void {
    const { ring, self } = this.#context
    for (const token of this.#parts.ownership.tokensInState('provisional')) {
      const [, ...others] = ring.owners(token)
      const ownersBefore = before.owners(token)
      if (!ring.owners(token).includes(self) && others.some((other) => ownersBefore.includes(other))) {
        this.#parts.ownership.set(token, 'none')
      }
    }
  }

  #releaseAll(): void {
    for (const token of this.#holding()) this.#parts.ownership.set(token, 'none')
  }

  /** Tells the store which share of its entries this node should coordinate. Strays lower it until they are dropped. */
  #updateOwnShare(): void {
    const { store, now, ring, isJoining } = this.#context
    if (now < this.#ownShareDueAt) return
    // A joining node owns no ring tokens yet. A second node adds a copy, unless it gets no replicas at all.
    if (isJoining) return void store.setOwnShare(1 / Math.max(2, ring.ownersPerToken))
    const { coordinated, owned } = this.#parts.ownership
    let foreignEntries = 0
    for (const token of new TokenSet(store.occupiedTokens).without(owned))
      foreignEntries += store.count(token) - store.tombstones(token)
    const ownedShare = 1 - foreignEntries / Math.max(1, store.entries)
    store.setOwnShare((ownedShare * coordinated.size) / Math.max(1, owned.size))
    this.#ownShareDueAt = foreignEntries > 0 ? now + ownShareEveryMs : Number.POSITIVE_INFINITY
  }

  tick(): void {
    if (this.#parts.deadSearch.isOverdue) this.endDeadSearch()
    this.#reportToStore()
  }

  /** Tells the store which tokens this node coordinates, because the coordinator decides what to evict. */
  #reportToStore(): void {
    this.#updateOwnShare()
    if (!this.#areStale) return
    this.#areStale = false
    if (this.#context.isJoining) return
    const tokens = this.#holding()
    tokens.addAll(this.#parts.ownership.coordinated)
    if (this.#reported?.size === tokens.size && tokens.without(this.#reported).size === 0) return
    this.#reported = tokens
    this.#context.store.setCoordinatedTokens((token) => tokens.has(token))
  }
}
