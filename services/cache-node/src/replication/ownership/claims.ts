/**
 * A claim is a node's request that its peers release ring tokens to it. Claims transfer the ownership of tokens so that
 * each token has one coordinator at a time. This file implements the side of the claiming node (the claimant), the side
 * of the previous coordinator (the holder), and failback.
 *
 *      the ring assigns token t here ──► claim {ring, tokens} to all peers ──► released {held, digests} ──► held
 *                                        rings differ: exchange views and retry ◄──┘
 *
 * Tokens are claimed in independent batches. Each batch waits for only a few in-flight writes, and is served as soon as
 * its replies arrive. If another node still serves the tokens, the batches are background work (background-work.ts),
 * and commands for unclaimed tokens are forwarded to the holder.
 *
 * The claimant acquires a token as soon as the token's single holder replies. Otherwise all peers must reply, with the
 * same ring as the claimant's. Members that are dead or have left need not reply, nor does one that has just returned
 * from the dead behind a broken link.
 *
 * To see why this is safe, suppose that node A holds token t, and node B acquires t under ring r. Unless B considers A
 * dead, B needs A's reply under r. That reply proves that A has moved to r, in which B coordinates t. It also proves
 * that A has aborted its own claim on t, finished its in-flight writes and released t.
 *
 * Replies count only for the claim's ring and only until the claimant's ring changes, so outdated requests have no
 * effect on the claimant. Membership views only grow, so no peer that received a claim is forgotten. Joining members
 * receive claims too, so they know the claimant before they can claim anything.
 *
 * The guarantee fails if a live node is wrongly declared dead, or if a link is broken (see commands/routing.ts). A
 * token then has two coordinators for a while, and the last write wins.
 *
 * A holder does not report a token as held if other nodes may have entries that the holder lacks. This applies while it
 * is still pulling the token's entries, after a failover, and after a pause. All peers must then reply.
 *
 * A node that was suspected or paused claims its tokens again. Only the other owners can have taken the tokens over in
 * the meantime, so only those owners must reply. If the node may have been declared dead, all peers must reply.
 */
import { isGone } from '@ringhold/sdk/internal/membership'
import { tokenCount } from '@ringhold/sdk/ring'
import type { BackgroundWork } from '../background-work.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import type { Coverage } from '../dedup/coverage.ts'
import type { DedupTable } from '../dedup/dedup-table.ts'
import type { FloorExchange } from '../floor-exchange.ts'
import type { Invalidator } from '../invalidation/invalidations.ts'
import type { PeerStates } from '../peer-states.ts'
import type { IncompleteHandovers } from '../rebalance/incomplete-handovers.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import { tokensOf } from '../ring-tokens.ts'
import type { PeerRpc } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerReply, PeerRequest, RpcResult, TokenDigest } from '../wire/messages.ts'
import type { Readiness } from './decide.ts'
import type { Ownership } from './ownership.ts'

/**
 * The longest backoff before a request to take over ring tokens is resent to a peer that reported a different ring. It
 * is short because views converge within milliseconds, and commands are waiting for those tokens.
 */
const otherRingBackoffMsMax = 80
/**
 * The timeout for asking a peer to release ring tokens to this node, as a multiple of the normal request timeout. It is
 * long because a node that has just started replies slowly.
 */
const claimTimeoutFactor = 5
/** If taking ownership of ring tokens takes longer than this, the node logs which peers have not replied. */
const slowClaimMs = 500
/** How long an isolated node waits for the peer that has reported its death, before it serves alone again. */
const awaitPeersMs = 3_000
/** Each claim for a waiting command is this much larger than the one before. */
const demandGrowth = 1.3

/**
 * The peers that must reply before this node takes ownership of ring tokens: all of them, or only the owners of each
 * token.
 */
export type RequiredReplies = 'all-peers' | 'owners'

/** The state of the request that asks one peer to release a batch of ring tokens to this node. */
interface PeerProgress {
  hasReplied: boolean
  /** When to resend the claim to the peer. Replies to the earlier requests are still accepted. */
  retryAt: number
  backoffMs: number
  /** The number of times that the claim has been sent to the peer. */
  requests: number
  /** The result of the last request to the peer, for the log. It is 'nothing' before the first result. */
  lastResult: string
  digests: readonly TokenDigest[]
  /** The peer's incarnation when the claim was first sent. The peer's replies are discarded if it restarts. */
  incarnation: number | undefined
}

/** This node's attempt to become the coordinator of a batch of ring tokens. */
interface Claim {
  /** The ring tokens of the batch that this node has not acquired yet. */
  readonly tokens: TokenSet
  /** The number of ring tokens with which the batch began. */
  readonly size: number
  /**
   * The processes whose deduplication entries for the batch have not arrived. It includes the members that are listed as
   * dead or left, because they may only be cut off.
   */
  readonly missingMembers: Set<string>
  readonly requiredReplies: RequiredReplies
  readonly progressByPeer: Map<string, PeerProgress>
  readonly startedAt: number
  /** Called when the claim has completed or was abandoned. */
  readonly onEnd: (() => void) | undefined
}

export interface ClaimsOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly background: BackgroundWork
  readonly peers: PeerStates
  readonly completeness: Completeness
  readonly floorExchange: FloorExchange
  readonly dedup: DedupTable
  readonly coverage: Coverage
  readonly ownership: Ownership
  readonly sync: Pick<TokenSync, 'claimed' | 'addFallbackSource' | 'released'>
  readonly incompleteHandovers: IncompleteHandovers
  readonly invalidator: Pick<Invalidator, 'fromClaim' | 'forClaim'>
  readonly readiness: (now: number) => Readiness
}

export class Claims {
  readonly #options: ClaimsOptions
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #ownership: Ownership
  readonly #open = new Set<Claim>()
  /** The ring tokens that this node is to take over, but has not yet asked its peers to release. */
  #queued = new TokenSet()
  /** Whether the next batch of queued tokens is waiting to run as background work. */
  #isScheduled = false
  /** The size of the last claim for a waiting command. */
  #demandTokens = 1
  /** Whether the warning that taking ownership of ring tokens is slow has been logged. */
  #isSlowLogged = false
  #failbackAt = 0
  /** Until this time, a claim does not complete while this node is isolated. */
  #aloneAt = 0
  /** The ring tokens that this node has served and given up, and whose coordinators have yet to fetch its writes. */
  #unclaimed = new TokenSet()

  constructor(options: ClaimsOptions) {
    this.#options = options
    this.#context = options.context
    this.#peers = options.peers
    this.#ownership = options.ownership
  }

  /**
   * Discards the unfinished takeovers, and starts taking over every token that the ring assigns to this node and that
   * it does not coordinate yet.
   */
  restart(): void {
    for (const claim of this.#open) this.#close(claim)
    const ownership = this.#ownership
    const mine = ownership.coordinated
    for (const token of ownership.tokensInState('claiming').without(mine)) ownership.set(token, 'none')
    const wanted = mine.without(ownership.tokensInState('held'))
    // Tokens that were queued under the previous ring are still being served, unless a node has crashed.
    const hasCrash = [...this.#context.view.keys()].some((name) => this.#peers.hasCrashed(name))
    const stillQueued = hasCrash ? new TokenSet() : this.#queued.within(wanted)
    this.#queued = this.#servedByPeers(wanted.without(ownership.tokensInState('claiming', 'provisional')))
    ownership.beginClaiming(this.#queued)
    this.#queued.addAll(stillQueued)
    this.#demandTokens = 1
    this.#claim(wanted.without(this.#queued), 'all-peers')
    this.#scheduleQueued()
  }

  /**
   * Returns the node that still serves a ring token whose takeover by this node is queued. Returns undefined once the
   * takeover has started.
   */
  holderOf(token: number): string | undefined {
    return this.#queued.has(token) ? this.#previousCoordinator(token) : undefined
  }

  /**
   * Starts a queued takeover of a ring token immediately, because a command waits for it. The first such claims are
   * small, so that a light load does not undo the pacing. Later ones grow, so that a heavy load causes only a few.
   */
  sendQueuedNow(token: number): void {
    if (!this.#queued.has(token)) return
    this.#demandTokens *= demandGrowth
    this.#beginQueued(token, this.#demandTokens)
  }

  /**
   * Updates which peers must agree to the unfinished takeovers of ring tokens, after a membership change that left the
   * ring unchanged.
   */
  peersChanged(): void {
    const peers = new Set(this.#peers.live)
    for (const claim of this.#open) {
      for (const [name, progress] of claim.progressByPeer) {
        if (this.#peers.hasRestarted(name, progress.incarnation) || !peers.has(name)) claim.progressByPeer.delete(name)
      }
      for (const name of peers) if (!claim.progressByPeer.has(name)) this.#send(claim, name)
      this.#completeIfReplied(claim)
    }
  }

  /** Stops coordinating the given tokens, and asks the peers again for those that the ring assigns to this node. */
  claimAgain(tokens: TokenSet, requiredReplies: RequiredReplies): void {
    const mine = new TokenSet()
    for (const token of tokens) {
      if (!this.#ownership.holds(token)) continue
      if (this.#ownership.isMine(token)) mine.add(token)
      else this.#ownership.set(token, 'none')
    }
    this.#claim(mine, requiredReplies)
  }

  /** Asks the coordinators of these ring tokens to claim them from this node, even after it has stopped serving them. */
  announceUntilClaimed(tokens: TokenSet): void {
    this.#unclaimed.addAll(tokens)
  }

  /**
   * Keeps an isolated node from completing its claims for a while. The peer that has reported its death is running, and
   * can send clients here before it has returned in this node's view.
   */
  awaitPeers(): void {
    if (this.#peers.isIsolated) this.#aloneAt = this.#context.now + awaitPeersMs
  }

  /** Stops trying to acquire the given ring tokens, because another node has claimed ownership of them. */
  #abort(tokens: TokenSet): void {
    if (this.#ownership.count('claiming') === 0) return
    for (const token of tokens) this.#queued.delete(token)
    for (const claim of this.#open) {
      for (const token of tokens) claim.tokens.delete(token)
      if (claim.tokens.size === 0) this.#close(claim)
    }
  }

  tick(): void {
    const { now } = this.#context
    let isSlow = false
    for (const claim of this.#open) {
      let mayComplete = true
      for (const [name, { hasReplied, retryAt }] of claim.progressByPeer) {
        if (!hasReplied && retryAt <= now) this.#send(claim, name)
        mayComplete &&= hasReplied || this.#peers.cannotReachSinceReturn(name)
      }
      if (mayComplete) this.#completeIfReplied(claim)
      isSlow ||= now - claim.startedAt > slowClaimMs
    }
    if (isSlow && !this.#isSlowLogged) this.#logSlowClaim()
    this.#isSlowLogged = isSlow
    this.#scheduleQueued()
    this.#failBack()
  }

  /**
   * Takes back ring tokens that the peer `by` reports having taken over in a failover. Tokens that this node acquired a
   * moment ago are skipped, because the report may be outdated. The peer repeats it if it still has them.
   */
  handleAnnouncement(tokens: TokenSet, by: string): void {
    const { ring, now, settings } = this.#context
    const [asOwner, asNonOwner] = [new TokenSet(), new TokenSet()]
    for (const token of tokens.without(this.#ownership.tokensInState('claiming'))) {
      const isNew =
        this.#ownership.state(token) === 'held' && now - this.#ownership.heldSince(token) < settings.failbackIntervalMs
      if (!isNew && this.#ownership.isMine(token)) (ring.owners(token).includes(by) ? asOwner : asNonOwner).add(token)
    }
    this.claimAgain(asOwner, 'owners')
    this.claimAgain(asNonOwner, 'all-peers')
  }

  /**
   * Asks the regular coordinators to take back the tokens that this node has taken over from them. This also merges two
   * fleets that started separately, in which both sides held every token.
   */
  #failBack(): void {
    const { now, settings, ring } = this.#context
    if (now < this.#failbackAt) return void this.#context.tickBy(this.#failbackAt)
    this.#failbackAt = now + settings.failbackIntervalMs
    const { holding, coordinated } = this.#ownership
    const borrowed = holding.without(coordinated)
    if (this.#unclaimed.size > 0) borrowed.addAll(this.#unclaimed.without(coordinated))
    if (borrowed.size === 0) return
    this.#context.tickBy(this.#failbackAt)
    for (const { name } of ring.members) this.#announceTo(name, borrowed.within(tokensOf(ring, name).coordinated))
  }

  /**
   * Handles a peer's request to take over ring tokens. Stops coordinating the tokens, and replies once their writes in
   * flight have completed.
   */
  handleClaim(claim: PeerRequest & { type: 'claim' }, from: string, reply: (reply: PeerReply) => void): void {
    if (claim.ring !== this.#context.ring.checksum) {
      this.#context.effects.push({ type: 'suspect-ring', member: from })
      reply({ type: 'other-ring', ring: this.#context.ring.checksum })
      return
    }
    this.#abort(claim.tokens)
    if (this.#unclaimed.size > 0) this.#unclaimed = this.#unclaimed.without(claim.tokens)
    const held = this.#exclusivelyHeld(claim.tokens)
    this.#options.sync.released(claim.tokens)
    this.#ownership.release(claim.tokens, () => {
      // The writes that were in flight have now been applied, so the local copy is complete up to this point.
      for (const token of held) if (!this.#ownership.holds(token)) this.#options.completeness.markCompleteNow(token)
      const dedupEntries = this.#options.dedup.exportFor(claim.tokens)
      reply({
        type: 'released',
        held,
        digests: this.#context.isJoining ? [] : this.#digests(claim.tokens),
        dedupEntries,
        coveredMs: this.#options.coverage.handOver(claim.tokens),
        ...this.#options.invalidator.forClaim(),
      })
    })
  }

  /**
   * Returns the subset of `tokens` for which this node is the only coordinator and has finished pulling all entries.
   */
  #exclusivelyHeld(tokens: TokenSet): TokenSet {
    const held = new TokenSet()
    if (this.#options.readiness(this.#context.now) === 'fenced') return held
    for (const token of tokens)
      if (this.#ownership.state(token) === 'held' && !this.#options.completeness.isSyncing(token)) held.add(token)
    return held
  }

  #digests(tokens: TokenSet): TokenDigest[] {
    const digests: TokenDigest[] = []
    for (const token of tokens) {
      const digest = this.#options.floorExchange.digest(token, true)
      if (digest.entries > 0 || digest.floor !== undefined) digests.push(digest)
    }
    return digests
  }

  /**
   * Returns the token's previous coordinator if it is another live node. For a node that has just restarted, that is
   * the token's first replica.
   */
  #previousCoordinator(token: number): string | undefined {
    const { ring, previousRing: ringBefore } = this.#context
    const former = ringBefore.members.length > 0 ? ringBefore.coordinator(token) : ring.owners(token)[1]
    return former !== undefined && this.#isServingPeer(former) ? former : undefined
  }

  /** Returns those of the tokens whose previous coordinator is another live node. */
  #servedByPeers(tokens: TokenSet): TokenSet {
    const { members } = this.#context.previousRing
    if (members.length === 0) return TokenSet.of([...tokens].filter((token) => this.#previousCoordinator(token)))
    const served = new TokenSet()
    for (const { name } of members)
      if (this.#isServingPeer(name)) served.addAll(tokensOf(this.#context.previousRing, name).coordinated)
    return tokens.within(served)
  }

  #isServingPeer(name: string): boolean {
    const status = this.#context.view.get(name)?.status
    return name !== this.#context.self && (status === 'alive' || status === 'leaving')
  }

  #scheduleQueued(): void {
    if (this.#isScheduled || this.#queued.size === 0) return
    this.#isScheduled = true
    this.#options.background.scheduleFirst((done) => {
      this.#isScheduled = false
      if (this.#queued.size === 0) done()
      else this.#beginQueued(0, tokenCount, done)
    })
  }

  #close(claim: Claim): void {
    if (this.#open.delete(claim)) claim.onEnd?.()
  }

  #beginQueued(from: number, count: number, onEnd?: () => void): void {
    const tokens = new TokenSet()
    for (const token of this.#queued) {
      if (tokens.size >= Math.min(count, this.#context.settings.claimTokensMax)) break
      if (token >= from && this.#queued.delete(token)) tokens.add(token)
    }
    this.#begin(tokens, 'all-peers', onEnd)
  }

  #logSlowClaim(): void {
    const waitsFor = new Set<string>()
    for (const { progressByPeer } of this.#open) {
      for (const [name, { hasReplied, lastResult }] of progressByPeer)
        if (!hasReplied) waitsFor.add(`${name}: ${lastResult}`)
    }
    const tokens = this.#ownership.count('claiming')
    this.#context.log('warn', 'ring token claim is slow: some peers have not replied', {
      tokens,
      waitsFor: [...waitsFor],
    })
  }

  #claim(tokens: TokenSet, requiredReplies: RequiredReplies): void {
    const all = [...tokens]
    for (const token of all) this.#ownership.set(token, 'claiming')
    // A node without peers has no replies to wait for, so it takes ownership of all ring tokens in one batch.
    const batchSize = this.#peers.live.length === 0 ? tokenCount : this.#context.settings.claimTokensMax
    for (let at = 0; at < all.length; at += batchSize) {
      this.#begin(TokenSet.of(all.slice(at, at + batchSize)), requiredReplies)
    }
  }

  #begin(tokens: TokenSet, requiredReplies: RequiredReplies, onEnd?: () => void): void {
    const { view, now: startedAt } = this.#context
    const { size } = tokens
    const missingMembers = new Set<string>()
    for (const { instance, status } of view.values()) if (isGone(status)) missingMembers.add(instance)
    const claim: Claim = { tokens, size, missingMembers, requiredReplies, progressByPeer: new Map(), startedAt, onEnd }
    this.#open.add(claim)
    for (const name of this.#peers.live) this.#send(claim, name)
    this.#completeIfReplied(claim)
  }

  #send(claim: Claim, name: string): void {
    const { now, settings, ring, ringChanges } = this.#context
    const progress =
      claim.progressByPeer.get(name) ?? newPeerProgress(this.#peers.incarnationOf(name), settings.claimRetryMs)
    claim.progressByPeer.set(name, progress)
    this.#peers.claimSent(name)
    const request = ++progress.requests
    const instance = this.#peers.processOf(name) ?? name
    if (request === 1) claim.missingMembers.add(instance)
    progress.retryAt = now + settings.requestTimeoutMs
    // The request gets a copy of the token set, because acquired tokens are removed from the original while the request
    // is in flight.
    const tokens = claim.tokens.copy()
    const isOpen = () => claim.progressByPeer.get(name) === progress && !progress.hasReplied
    const onReleased = (reply: PeerReply & { type: 'released' }) => {
      if (!isOpen()) return
      const isUnchanged =
        ringChanges === this.#context.ringChanges && !this.#peers.hasRestarted(name, progress.incarnation)
      if (isUnchanged) this.#options.sync.addFallbackSource(name, reply.digests)
      if (this.#open.has(claim)) this.#onReleased(claim, name, reply)
    }
    const onResult = (result: RpcResult) => {
      if (!isOpen()) return
      if (result.type === 'reply' && result.reply.type === 'released') {
        const { reply, envelope } = result
        this.#options.dedup.importEntries(reply.dedupEntries ?? [])
        this.#options.coverage.takeOver(tokens, reply.coveredMs ?? [], name, envelope?.clock ?? 0)
        if (tokens.size === claim.size) claim.missingMembers.delete(instance)
        // Apply the peer's cache and tag invalidations before serving any of the claimed tokens.
        this.#options.invalidator.fromClaim(name, reply, () => onReleased(reply))
      } else if (this.#open.has(claim) && request === progress.requests) this.#scheduleRetry(progress, name, result)
    }
    // The timeout is long so that the peer's first reply is not lost. The peer releases the tokens on the first
    // request, so its replies to retries no longer say which tokens it held.
    this.#options.rpc.request(
      name,
      { type: 'claim', ring: ring.checksum, tokens },
      onResult,
      settings.requestTimeoutMs * claimTimeoutFactor,
    )
  }

  #scheduleRetry(progress: PeerProgress, name: string, result: RpcResult): void {
    const { now, settings, effects } = this.#context
    const isOtherRing = result.type === 'reply' && result.reply.type === 'other-ring'
    if (isOtherRing) effects.push({ type: 'suspect-ring', member: name })
    progress.lastResult = result.type === 'reply' ? result.reply.type : result.type
    progress.retryAt = now + progress.backoffMs
    progress.backoffMs = Math.min(
      progress.backoffMs * 2,
      isOtherRing ? otherRingBackoffMsMax : settings.requestTimeoutMs,
    )
  }

  #onReleased(claim: Claim, name: string, reply: PeerReply & { type: 'released' }): void {
    const progress = claim.progressByPeer.get(name) as PeerProgress
    progress.hasReplied = true
    progress.digests = reply.digests
    const held = claim.tokens.within(reply.held)
    if (held.size > 0) {
      this.#acquire(claim, held, name)
      // Peers that replied earlier also have the previous coordinator's writes. This node pulls the entries from those
      // peers if the previous coordinator dies during the transfer.
      for (const [other, { digests }] of claim.progressByPeer)
        if (other !== name) this.#options.sync.addFallbackSource(other, digests)
    }
    this.#completeIfReplied(claim)
    if (!this.#open.has(claim)) this.#scheduleQueued()
  }

  #completeIfReplied(claim: Claim): void {
    if (claim.tokens.size === 0) this.#close(claim)
    if (!this.#open.has(claim) || (this.#context.now < this.#aloneAt && this.#peers.isIsolated)) return
    const pendingPeers = new Set<string>()
    for (const [name, { hasReplied }] of claim.progressByPeer)
      if (!hasReplied && !this.#peers.cannotReachSinceReturn(name)) pendingPeers.add(name)
    if (pendingPeers.size > 0 && claim.requiredReplies === 'all-peers') return
    const { ring } = this.#context
    const granted = new TokenSet()
    for (const token of claim.tokens) {
      if (pendingPeers.size === 0 || !ring.owners(token).some((owner) => pendingPeers.has(owner))) granted.add(token)
    }
    if (granted.size > 0) this.#acquire(claim, granted)
    if (claim.tokens.size === 0) this.#close(claim)
  }

  #acquire(claim: Claim, tokens: TokenSet, holder?: string): void {
    for (const token of tokens) {
      claim.tokens.delete(token)
      this.#unclaimed.delete(token)
      this.#ownership.set(token, 'held')
      this.#options.coverage.acquired(token, claim.missingMembers)
    }
    const digests = new Map<string, readonly TokenDigest[]>()
    for (const [name, progress] of claim.progressByPeer) {
      if (holder !== undefined && name !== holder) continue
      const known = progress.digests.filter(({ token }) => tokens.has(token))
      if (known.length > 0) digests.set(name, known)
    }
    this.#announce(tokens)
    this.#options.incompleteHandovers.claimed(tokens, digests, holder)
    this.#options.sync.claimed(tokens, digests, holder)
    this.#context.log('debug', 'ring tokens claimed', { tokens: tokens.size, left: claim.tokens.size })
  }

  /**
   * Notifies the replicas of the given ring tokens that this node now coordinates them. Only then may a replica take
   * over if this node becomes unreachable.
   */
  #announce(tokens: TokenSet): void {
    const { ring, self } = this.#context
    for (const { name } of ring.members)
      if (name !== self && !this.#peers.isAway(name)) this.#announceTo(name, tokens.within(tokensOf(ring, name).owned))
  }

  /**
   * Tells the peers that this node is about to leave, and calls `done` when all have computed the next ring. They do so
   * one after another, instead of all stalling at the moment when their rings differ. Without clients, no call can be
   * delayed, so `done` is called at once.
   */
  announceLeave(done: () => void): void {
    const peers = this.#options.background.isPaced ? this.#peers.live : []
    let left = peers.length
    if (left === 0) done()
    const { ring } = this.#context
    const ended = (): undefined => void (--left === 0 && done())
    const create = (): PeerRequest | undefined =>
      ring === this.#context.ring ? { type: 'announce', tokens: new TokenSet() } : ended()
    for (const peer of peers) this.#options.background.request(peer, create, ended)
  }

  #announceTo(member: string, tokens: TokenSet): void {
    if (tokens.size > 0) this.#options.rpc.request(member, { type: 'announce', tokens }, () => {})
  }
}

function newPeerProgress(incarnation: number | undefined, backoffMs: number): PeerProgress {
  return { hasReplied: false, retryAt: 0, backoffMs, requests: 0, lastResult: 'nothing', digests: [], incarnation }
}
