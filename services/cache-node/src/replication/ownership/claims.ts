/**
 * Claims transfer the ownership of ring tokens between nodes, so that each token has one coordinator at a time. This
 * file holds the claimant's side, the previous holder's side, and failback.
 *
 *      the ring assigns token t here ──► claim {ring, tokens} to all peers ──► released {held, digests} ──► held
 *                                        rings differ: exchange views and retry ◄──┘
 *
 * Tokens are claimed in independent batches, so an answered batch is served at once and waits for few writes in flight.
 * Tokens that another node still serves are claimed a few batches at a time, each after the entries of the earlier ones
 * have arrived. Until then their commands are forwarded to that node, because a node that has just started is busy and
 * would delay all of them.
 *
 * A token is held as soon as one peer replies that it was the holder (there is only one), or all peers have replied
 * under the same ring. Members that are dead or have left need not reply.
 *
 * This is safe for the following reason. Suppose that A holds t and B acquires it under ring r. Unless B considers A
 * dead, B needs A's reply under r. So A has moved to r, in which B coordinates t, has aborted any claim of its own on
 * t, and has released t after its writes in flight. Replies count only for the claim's ring and only until the
 * claimant's ring changes, so a claimant gains nothing from outdated requests. Views only grow, so no peer that
 * received a claim is forgotten. Joining members receive claims too, which puts the claimant in their view before they
 * can claim anything. The exceptions are a false death and a broken link (see commands/routing.ts). A token then has
 * two coordinators for a while, and the last write wins.
 *
 * A holder that is still syncing a token, coordinates it provisionally, or was paused does not report it as held,
 * because it may not be the only source of entries. All peers must reply in that case.
 *
 * A node that was suspected or paused claims its tokens again. Only the other owners can have taken them over in the
 * meantime, so only they must reply, unless the node may have been declared dead.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import type { Invalidator } from '../invalidation/invalidations.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerReply, PeerRequest, RpcResult, TokenDigest } from '../wire/messages.ts'
import type { Readiness } from './decide.ts'
import type { Ownership } from './ownership.ts'

/**
 * The longest backoff after a peer reports a different ring. It is short because views converge within milliseconds and
 * commands are waiting for the claim.
 */
const otherRingPauseMsMax = 80
/**
 * A reply to a claim is accepted for this many request timeouts, because a node that has just started replies slowly.
 */
const claimTimeoutFactor = 5
/** A claim that takes longer than this is logged, with the peers that have not replied. */
const slowClaimMs = 500

/**
 * Tokens that another node still serves are claimed this many batches at a time. After `nextBatchAfterMs` the next
 * batch starts even if the earlier ones have not finished.
 */
const concurrentBatches = 2
const nextBatchAfterMs = 500

/** The peers that must reply to a claim: all of them, or only the owners of each token. */
export type RequiredReplies = 'all-peers' | 'owners'

/** The progress of one claim with one peer. */
interface PeerProgress {
  hasAnswered: boolean
  /** When to resend the claim. Replies to the earlier requests are still accepted. */
  retryAt: number
  pauseMs: number
  /** The number of requests sent to the peer for this claim. */
  requests: number
  /** The result of the peer's last request, for the log. It is 'nothing' before the first result. */
  last: string
  digests: readonly TokenDigest[]
  /** The peer's incarnation when the claim was first sent. Its replies are discarded if the incarnation changes. */
  incarnation: number | undefined
}

/** A batch of tokens that are claimed together. */
interface Claim {
  /** The tokens of the batch that this node does not hold yet. */
  readonly tokens: TokenSet
  readonly needed: RequiredReplies
  readonly asked: Map<string, PeerProgress>
  readonly begunAt: number
}

export interface ClaimsOptions {
  readonly core: ReplicationContext
  readonly ownership: Ownership
  readonly sync: Pick<TokenSync, 'claimed' | 'alsoHeld' | 'released' | 'isSettled' | 'syncingTokens'>
  readonly cuts: Pick<Invalidator, 'fromClaim' | 'forClaim'>
  readonly answers: (now: number) => Readiness
}

export class Claims {
  readonly #core: ReplicationContext
  readonly #ownership: Ownership
  readonly #sync: ClaimsOptions['sync']
  readonly #cuts: ClaimsOptions['cuts']
  readonly #answers: ClaimsOptions['answers']
  readonly #open = new Set<Claim>()
  /** The tokens for which no claim has been sent yet. */
  readonly #queued = new TokenSet()
  #begunAt = 0
  /** Whether the warning about the current slow claims has been logged. */
  #isSlowLogged = false
  #failbackAt = 0
  /**
   * The ring and the ownership change count at the last scan that found nothing to fail back. The scan is skipped until
   * either changes.
   */
  #idleScan: { readonly ring: Ring; readonly changes: number } | undefined

  constructor({ core, ownership, sync, cuts, answers }: ClaimsOptions) {
    this.#answers = answers
    this.#cuts = cuts
    this.#core = core
    this.#ownership = ownership
    this.#sync = sync
  }

  /**
   * Discards the open claims, then claims every token that the current ring assigns to this node and that it does not
   * hold.
   */
  restart(): void {
    this.#open.clear()
    const tokens = new TokenSet()
    const later: number[] = []
    for (let token = 0; token < tokenCount; token++) {
      const state = this.#ownership.state(token)
      if (state === 'held') continue
      if (!this.#ownership.isMine(token)) {
        if (state === 'claiming') this.#ownership.set(token, 'none')
      } else if (state === 'none' && this.#previousCoordinator(token) !== undefined) later.push(token)
      else tokens.add(token)
    }
    this.#queued.clear()
    for (const token of later) {
      this.#ownership.set(token, 'claiming')
      this.#queued.add(token)
    }
    this.#claim(tokens, 'all-peers')
    this.#next()
  }

  /**
   * Returns the node that serves a token while its claim is queued, or undefined if the claim has been sent or no node
   * serves it.
   */
  holderOf(token: number): string | undefined {
    return this.#queued.has(token) ? this.#previousCoordinator(token) : undefined
  }

  /** Sends the claim for a queued token immediately, in a batch with the queued tokens that follow it. */
  hurry(token: number): void {
    if (this.#queued.has(token)) this.#beginQueued(token)
  }

  /** Updates the open claims after a membership change that left the ring unchanged. */
  peersChanged(): void {
    const peers = new Set(this.#core.peers)
    for (const claim of this.#open) {
      for (const [name, asked] of claim.asked) {
        if (asked.incarnation !== this.#incarnation(name) || !peers.has(name)) claim.asked.delete(name)
      }
      for (const name of peers) if (!claim.asked.has(name)) this.#send(claim, name)
      this.#completeIfAnswered(claim)
    }
  }

  /** Gives up the given tokens that this node coordinates, and claims again those that the ring assigns to it. */
  claimAgain(tokens: TokenSet, needed: RequiredReplies): void {
    const mine = new TokenSet()
    for (const token of tokens) {
      if (!this.#ownership.holds(token)) continue
      if (this.#ownership.isMine(token)) mine.add(token)
      else this.#ownership.set(token, 'none')
    }
    this.#claim(mine, needed)
  }

  /** Stops claiming the given tokens, because another node has claimed them. */
  #abort(tokens: TokenSet): void {
    if (this.#ownership.count('claiming') === 0) return
    for (const token of tokens) this.#queued.delete(token)
    for (const claim of this.#open) {
      for (const token of tokens) claim.tokens.delete(token)
      if (claim.tokens.size === 0) this.#open.delete(claim)
    }
  }

  tick(): void {
    const { now } = this.#core
    let isSlow = false
    for (const claim of this.#open) {
      for (const [name, { hasAnswered, retryAt }] of claim.asked) {
        if (!hasAnswered && retryAt <= now) this.#send(claim, name)
      }
      isSlow ||= now - claim.begunAt > slowClaimMs
    }
    if (isSlow && !this.#isSlowLogged) this.#logSlowClaim()
    this.#isSlowLogged = isSlow
    this.#next()
    this.#failBack()
  }

  /**
   * Claims tokens again because peer `by` has been coordinating them too, even if this node held them all along and was
   * only unreachable. Tokens acquired a moment ago are skipped: the peer's message may predate its release, and another
   * claim would delay commands again. The peer repeats its message if it still applies.
   */
  handleReclaim(tokens: TokenSet, by: string): void {
    const { ring, now, settings } = this.#core
    const [asOwner, asNonOwner] = [new TokenSet(), new TokenSet()]
    for (const token of tokens) {
      const isNew =
        this.#ownership.state(token) === 'held' && now - this.#ownership.heldSince(token) < settings.failbackIntervalMs
      if (!isNew && this.#ownership.isMine(token)) (ring.owners(token).includes(by) ? asOwner : asNonOwner).add(token)
    }
    this.claimAgain(asOwner, 'owners')
    this.claimAgain(asNonOwner, 'all-peers')
  }

  /**
   * Asks the ring's coordinator to claim the tokens that this node coordinates in its place, and repeats that until it
   * does. This also resolves two fleets that started separately and then merged, in which both sides held every token.
   */
  #failBack(): void {
    const { now, settings } = this.#core
    if (now < this.#failbackAt) return
    this.#failbackAt = now + settings.failbackIntervalMs
    const { ring } = this.#core
    const { changes } = this.#ownership
    if (this.#idleScan?.ring === ring && this.#idleScan.changes === changes) return
    const tokensOf = new Map<string, TokenSet>()
    for (let token = 0; token < tokenCount; token++) {
      if (!this.#ownership.holds(token) || this.#ownership.isMine(token)) continue
      const coordinator = ring.coordinator(token)
      if (coordinator === undefined) continue
      const tokens = tokensOf.get(coordinator) ?? new TokenSet()
      tokens.add(token)
      tokensOf.set(coordinator, tokens)
    }
    this.#idleScan = tokensOf.size === 0 ? { ring, changes } : undefined
    for (const [coordinator, tokens] of tokensOf)
      this.#core.sendRequest(coordinator, { type: 'reclaim', tokens }, () => {})
  }

  /** Releases the tokens that a peer claims, and replies once the writes in flight on them have completed. */
  handleClaim(claim: PeerRequest & { type: 'claim' }, from: string, reply: (reply: PeerReply) => void): void {
    if (claim.ring !== this.#core.ring.checksum) {
      this.#core.effects.push({ type: 'suspect-ring', member: from })
      reply({ type: 'other-ring', ring: this.#core.ring.checksum })
      return
    }
    this.#abort(claim.tokens)
    const held = this.#exclusivelyHeld(claim.tokens)
    this.#sync.released(claim.tokens)
    this.#ownership.release(claim.tokens, () => {
      // Deletes that were in flight have been applied since the tokens were released.
      for (const token of held) if (!this.#ownership.holds(token)) this.#core.store.floors.fixCeiling(token)
      const outcomes = this.#core.dedup.exportFor(claim.tokens)
      reply({
        type: 'released',
        held,
        digests: this.#digests(claim.tokens),
        outcomes,
        ...this.#cuts.forClaim(claim),
      })
    })
  }

  /** Returns the given tokens that only this node coordinates and that it has fully synced. */
  #exclusivelyHeld(tokens: TokenSet): TokenSet {
    const held = new TokenSet()
    if (this.#answers(this.#core.now) === 'fenced') return held
    for (const token of tokens)
      if (this.#ownership.state(token) === 'held' && this.#sync.isSettled(token)) held.add(token)
    return held
  }

  #digests(tokens: TokenSet): TokenDigest[] {
    const digests: TokenDigest[] = []
    for (const token of tokens) {
      const digest = this.#core.floors.digest(token, true)
      if (digest.entries > 0 || digest.floor !== undefined) digests.push(digest)
    }
    return digests
  }

  /**
   * Returns the token's previous coordinator if it is another live node. For a node that has just restarted, that is
   * the token's first replica.
   */
  #previousCoordinator(token: number): string | undefined {
    const { ring, previousRing: ringBefore, self, view } = this.#core
    const former = ringBefore.members.length > 0 ? ringBefore.coordinator(token) : ring.owners(token)[1]
    const status = view.get(former ?? self)?.status
    return former !== self && (status === 'alive' || status === 'leaving') ? former : undefined
  }

  #next(): void {
    const { now, settings } = this.#core
    const hasTime = () => this.#open.size < concurrentBatches && this.#sync.syncingTokens < settings.claimTokensMax
    while (this.#queued.size > 0 && (hasTime() || now - this.#begunAt >= nextBatchAfterMs)) this.#beginQueued(0)
  }

  #beginQueued(from: number): void {
    const tokens = new TokenSet()
    for (let token = from; token < tokenCount && tokens.size < this.#core.settings.claimTokensMax; token++) {
      if (this.#queued.delete(token)) tokens.add(token)
    }
    this.#begunAt = this.#core.now
    this.#begin(tokens, 'all-peers')
  }

  #logSlowClaim(): void {
    const waitsFor = new Set<string>()
    for (const { asked } of this.#open) {
      for (const [name, { hasAnswered, last }] of asked) if (!hasAnswered) waitsFor.add(`${name}: ${last}`)
    }
    const tokens = this.#ownership.count('claiming')
    this.#core.log('warn', 'token claim is slow: some peers have not replied', { tokens, waitsFor: [...waitsFor] })
  }

  #claim(tokens: TokenSet, needed: RequiredReplies): void {
    const all = [...tokens]
    for (const token of all) this.#ownership.set(token, 'claiming')
    // A node without peers has no replies to wait for, so it claims all tokens in one batch.
    const batchSize = this.#core.peers.length === 0 ? tokenCount : this.#core.settings.claimTokensMax
    for (let at = 0; at < all.length; at += batchSize) {
      this.#begin(TokenSet.of(all.slice(at, at + batchSize)), needed)
    }
  }

  #begin(tokens: TokenSet, needed: RequiredReplies): void {
    const claim: Claim = { tokens, needed, asked: new Map(), begunAt: this.#core.now }
    this.#open.add(claim)
    for (const name of this.#core.peers) this.#send(claim, name)
    this.#completeIfAnswered(claim)
  }

  #send(claim: Claim, name: string): void {
    const { now, settings, ring, ringChanges } = this.#core
    const asked = claim.asked.get(name) ?? newPeerProgress(this.#incarnation(name), settings.claimRetryMs)
    claim.asked.set(name, asked)
    const request = ++asked.requests
    asked.retryAt = now + settings.requestTimeoutMs
    // The request gets a copy, because the claim's token set shrinks while the request is in flight.
    const tokens = new TokenSet(claim.tokens.bits.slice())
    const isOpen = () => claim.asked.get(name) === asked && !asked.hasAnswered
    const released = (reply: PeerReply & { type: 'released' }) => {
      if (!isOpen()) return
      const isStill = ringChanges === this.#core.ringChanges && asked.incarnation === this.#incarnation(name)
      if (isStill) this.#sync.alsoHeld(name, reply.digests)
      if (this.#open.has(claim)) this.#released(claim, name, reply)
    }
    const settled = (outcome: RpcResult) => {
      if (!isOpen()) return
      const reply = outcome.type === 'reply' ? outcome.reply : undefined
      if (reply?.type === 'released') {
        this.#core.dedup.importEntries(reply.outcomes ?? [])
        // The peer's invalidations must apply here before any of the tokens is coordinated.
        this.#cuts.fromClaim(name, reply, () => released(reply))
      } else if (this.#open.has(claim) && request === asked.requests) this.#refused(asked, name, outcome)
    }
    // The timeout is long because only a peer's first reply says which tokens it held, even if the claim was resent.
    this.#core.sendRequest(
      name,
      { type: 'claim', ring: ring.checksum, tokens, fetchesMissedCuts: true },
      settled,
      settings.requestTimeoutMs * claimTimeoutFactor,
    )
  }

  #refused(asked: PeerProgress, name: string, outcome: RpcResult): void {
    const { now, settings, effects } = this.#core
    const isOtherRing = outcome.type === 'reply' && outcome.reply.type === 'other-ring'
    if (isOtherRing) effects.push({ type: 'suspect-ring', member: name })
    asked.last = outcome.type === 'reply' ? outcome.reply.type : outcome.type
    asked.retryAt = now + asked.pauseMs
    asked.pauseMs = Math.min(asked.pauseMs * 2, isOtherRing ? otherRingPauseMsMax : settings.requestTimeoutMs)
  }

  #released(claim: Claim, name: string, reply: PeerReply & { type: 'released' }): void {
    const asked = claim.asked.get(name) as PeerProgress
    asked.hasAnswered = true
    asked.digests = reply.digests
    const held = intersection(claim.tokens, reply.held)
    if (held.size > 0) {
      this.#hold(claim, held, name)
      // Peers that replied earlier also have the holder's writes. They are fallback sources if it dies during the sync.
      for (const [other, { digests }] of claim.asked) if (other !== name) this.#sync.alsoHeld(other, digests)
    }
    this.#completeIfAnswered(claim)
    this.#next()
  }

  #completeIfAnswered(claim: Claim): void {
    if (claim.tokens.size === 0) this.#open.delete(claim)
    if (!this.#open.has(claim)) return
    const silent = new Set<string>()
    for (const [name, { hasAnswered }] of claim.asked) if (!hasAnswered) silent.add(name)
    if (silent.size > 0 && claim.needed === 'all-peers') return
    const { ring } = this.#core
    const answered = new TokenSet()
    for (const token of claim.tokens) {
      if (silent.size === 0 || !ring.owners(token).some((owner) => silent.has(owner))) answered.add(token)
    }
    if (answered.size > 0) this.#hold(claim, answered)
    if (claim.tokens.size === 0) this.#open.delete(claim)
  }

  #hold(claim: Claim, tokens: TokenSet, holder?: string): void {
    for (const token of tokens) {
      claim.tokens.delete(token)
      this.#ownership.set(token, 'held')
    }
    const digests = new Map<string, readonly TokenDigest[]>()
    for (const [name, asked] of claim.asked) {
      if (holder !== undefined && name !== holder) continue
      const known = asked.digests.filter(({ token }) => tokens.has(token))
      if (known.length > 0) digests.set(name, known)
    }
    this.#announce(tokens)
    this.#sync.claimed(tokens, digests, holder)
    this.#core.log('debug', 'tokens claimed', { tokens: tokens.size, left: claim.tokens.size })
  }

  /** Notifies the other owners that this node holds the tokens, which allows them to fail over from it. */
  #announce(tokens: TokenSet): void {
    const { ring, self } = this.#core
    const tokensOf = new Map<string, TokenSet>()
    for (const token of tokens) {
      for (const owner of ring.owners(token)) {
        if (owner === self || this.#core.isAway(owner)) continue
        const told = tokensOf.get(owner) ?? new TokenSet()
        told.add(token)
        tokensOf.set(owner, told)
      }
    }
    for (const [owner, told] of tokensOf) this.#core.sendRequest(owner, { type: 'reclaim', tokens: told }, () => {})
  }

  #incarnation(name: string): number | undefined {
    return this.#core.view.get(name)?.incarnation
  }
}

function newPeerProgress(incarnation: number | undefined, pauseMs: number): PeerProgress {
  return { hasAnswered: false, retryAt: 0, pauseMs, requests: 0, last: 'nothing', digests: [], incarnation }
}

function intersection(a: TokenSet, b: TokenSet): TokenSet {
  const both = new TokenSet()
  for (const token of b) if (a.has(token)) both.add(token)
  return both
}
