/**
 * Anti-entropy repair keeps the copies of each token equal. The coordinator compares digests with each replica: changed
 * tokens every `compareIntervalMs`, all tokens occasionally, and tokens that may lack a copy promptly and repeatedly.
 *
 *      coordinator                                         replica
 *      sums of token buckets     ── compare-buckets ──►    (digest-buckets.ts)
 *                                ◄── differing ──
 *      token digests             ── compare ──►            pulls tokens that are empty or differ twice
 *      lists tokens that differ twice ◄── differing ──
 *
 * A token is under-replicated until every replica has confirmed it with an equal digest. Constant writes can keep
 * digests unequal, so a replica also confirms a token by pulling all of it after its last missed write and after the
 * coordinator's last pull. Brief differences cause no transfer, and permanent ones are not listed again.
 */
import type { View } from '@ringhold/sdk/membership'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import { isWorthPulling } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { Differences } from '../rebalance/differences.ts'
import type { Pull } from '../rebalance/pull-queue.ts'
import type { PullListener, Pulls } from '../rebalance/pulls.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import { TokenSet } from '../token-set.ts'
import type { RpcResult, TokenDigest } from '../wire/messages.ts'
import { Comparison } from './comparison.ts'
import { Confirmations } from './confirmations.ts'
import { DigestBuckets } from './digest-buckets.ts'

/** The number of digests per request. It starts at the minimum and doubles while replies are fast. */
const digestsMin = 256
const digestsMax = 1_024
/** Wire sizes for the repair traffic metric: one digest, one bucket sum, and a request's overhead. */
const digestBytes = 14
const bucketSumBytes = 10
const requestBytes = 32
/**
 * The delay before comparing after a ring change. Changes come in bursts, and the claims that follow are more urgent.
 */
const settleMs = 100
/** The comparison interval varies randomly by this fraction, so that nodes do not all compare at once. */
const jitter = 0.1

export interface RepairOptions {
  readonly core: ReplicationContext
  readonly ownership: Ownership
  readonly sync: Pick<TokenSync, 'isSettled'>
  readonly pulls: Pulls
  readonly differences: Differences
}

interface RepairRound {
  readonly peer: string
  readonly comparison: Comparison
  /** The tokens whose digests are compared individually. */
  readonly tokens: number[]
  readonly ring: string
  /** The number of tokens that were unconfirmed when the round started. */
  readonly due: number
}

export class Repair implements PullListener {
  bytesSent = 0
  readonly #options: RepairOptions
  readonly #core: ReplicationContext
  readonly #confirmations: Confirmations
  readonly #comparisons = new Map<string, Comparison>()
  readonly #incarnations = new Map<string, number>()
  /** Tokens that have received newer records from a pull that is still running. */
  readonly #grown = new TokenSet()
  #view: View
  #ring: Ring

  constructor(options: RepairOptions) {
    this.#options = options
    this.#core = options.core
    this.#view = options.core.view
    this.#ring = options.core.ring
    this.#confirmations = new Confirmations(options.core.ring)
    options.pulls.addListener(this)
  }

  /** Counts the tokens coordinated here that may lack a copy. `hinted` are the tokens with undelivered hints. */
  countUnderReplicated(hinted?: TokenSet): number {
    const { ownership } = this.#options
    let count = 0
    for (let token = 0; token < tokenCount; token++) {
      if (!ownership.holds(token)) continue
      // After a failover, the token's first owner is unreachable and receives none of its writes.
      const isLacking = ownership.state(token) === 'provisional' || hinted?.has(token)
      if (isLacking || (ownership.rank(token) === 0 && this.#confirmations.lacking(token) > 0)) count++
    }
    return count
  }

  /** Clears the confirmations of newly claimed tokens and schedules a comparison. */
  claimed(tokens: TokenSet): void {
    for (const token of tokens) {
      this.#confirmations.clear(token)
      this.outgrew(token)
    }
    this.#hasten()
  }

  /** Updates confirmations and schedules comparisons if the ring or the membership view has changed. */
  ringChanged(): void {
    const { view, ring, peers } = this.#core
    if (view === this.#view && ring === this.#ring) return
    if (ring !== this.#ring) {
      this.#hasten()
      // Tokens that were dropped as strays under one ring may be owned again under the next.
      this.#options.differences.reconsider()
    }
    this.#view = view
    this.#ring = ring
    this.#confirmations.turn(ring)
    for (const peer of peers) {
      const incarnation = view.get(peer)?.incarnation as number
      const before = this.#incarnations.get(peer)
      this.#incarnations.set(peer, incarnation)
      if (before === undefined || before === incarnation) continue
      // A peer with a new incarnation may have restarted and lost entries.
      this.#confirmations.revokeAll(peer)
      this.#options.differences.forget(peer)
      this.#comparisonWith(peer).hasten(this.#core.now + settleMs)
    }
    for (const peer of this.#comparisons.keys()) {
      if (peers.includes(peer)) continue
      this.#comparisons.delete(peer)
      this.#confirmations.revokeAll(peer)
    }
    this.#options.differences.retain(peers)
  }

  /** Schedules repair for a replica that missed a write for which no hint is kept. */
  ownerMissed(token: number, member: string): void {
    this.#confirmations.revoke(token, member)
    const comparison = this.#comparisonWith(member)
    comparison.miss(token)
    comparison.hasten(this.#core.now + this.#recheckMs)
  }

  dropped(): void {
    this.#options.differences.reconsider()
  }

  /** Records that a peer was sent the first or the last page of these tokens. */
  served(peer: string, tokens: TokenSet, page: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    this.#comparisons.get(peer)?.serve(tokens, page)
  }

  pulled({ source, purpose, startedAt }: Pull & { readonly startedAt: number }, token: number): void {
    this.#options.differences.listed(source, { token, startedAt })
    const hasGrown = this.#grown.delete(token)
    if (purpose === 'sync' || !this.#isMine(token)) return
    // The other replicas may lack the entries that were pulled from this one.
    for (const owner of this.#core.ring.owners(token)) {
      if (owner === source || owner === this.#core.self) continue
      if (hasGrown) this.#confirmations.revoke(token, owner)
      const comparison = this.#comparisonWith(owner)
      comparison.doubtful.add(token)
      comparison.hasten(this.#core.now + this.#recheckMs)
    }
  }

  lost(): void {}

  /** Records that a token has received newer records, so the pages sent to replicas earlier are incomplete. */
  outgrew(token: number): void {
    this.#grown.add(token)
    this.#options.differences.reconsiderToken(token)
    for (const comparison of this.#comparisons.values()) comparison.outgrew(token)
  }

  tick(): void {
    this.ringChanged()
    const { now, ring, self } = this.#core
    for (const { name } of ring.members) {
      if (name === self || this.#core.isAway(name)) continue
      const comparison = this.#comparisonWith(name)
      if (comparison.isInFlight || comparison.dueAt > now) continue
      // A comparison scans all tokens, and all are due after a ring change. Starting one per tick leaves time for
      // commands.
      this.#begin(name, comparison)
      return
    }
  }

  /** The time after which a write in flight has either completed or failed. */
  get #recheckMs(): number {
    return this.#core.settings.replicaTimeoutMs + 2 * this.#core.settings.tickIntervalMs
  }

  #isMine(token: number): boolean {
    return this.#options.ownership.rank(token) === 0 && this.#options.ownership.holds(token)
  }

  #comparisonWith(peer: string): Comparison {
    let comparison = this.#comparisons.get(peer)
    if (comparison === undefined) {
      comparison = new Comparison(this.#core.now + settleMs)
      this.#comparisons.set(peer, comparison)
    }
    return comparison
  }

  #hasten(): void {
    for (const comparison of this.#comparisons.values()) comparison.hasten(this.#core.now + settleMs)
  }

  #begin(peer: string, comparison: Comparison): void {
    const { now, settings, random, ring, store, floors } = this.#core
    const { ownership, sync } = this.#options
    const isWhole = comparison.wholeAt <= now
    if (isWhole) comparison.beginWhole(now + settings.compareIntervalMs * (1 + jitter * (2 * random() - 1)))
    const tokens: number[] = []
    const changed: number[] = []
    let due = 0
    // If the replica has confirmed all tokens, only those that differed last time need a recheck.
    const candidates = isWhole || !this.#isConfirmed(comparison) ? ownership.coordinated : [...comparison.doubtful]
    for (const token of candidates) {
      // The peer rejects the whole request if it includes a token that the peer does not own.
      if (!this.#confirmations.isOwner(token, peer) || !this.#isMine(token) || !sync.isSettled(token)) continue
      const isDue = this.#confirmations.isDue(token, peer)
      if (isDue) due++
      const isAsked = isDue || comparison.doubtful.has(token)
      const isChanged = isWhole && (floors.isInUse(token) || !comparison.hasAgreed(token, store.digest(token).low))
      if (isAsked) tokens.push(token)
      else if (isChanged) changed.push(token)
    }
    const buckets = this.#blocksOf(peer, comparison, changed)
    for (const token of changed) if (!buckets.covers(token)) tokens.push(token)
    comparison.doubtful.clear()
    comparison.missed.clear()
    // Tokens with the fewest confirmed copies are compared first.
    const lacking = (token: number): number => this.#confirmations.lacking(token)
    if (ring.ownersPerToken > 2) tokens.sort((a, b) => lacking(b) - lacking(a))
    const round = { peer, comparison, tokens, ring: ring.checksum, due }
    if (buckets.size === 0) this.#compare(round, 0)
    else this.#compareBlocks(round, buckets)
  }

  #blocksOf(peer: string, comparison: Comparison, changed: readonly number[]): DigestBuckets {
    const isWorthIt = (token: number): boolean =>
      this.#isMine(token) &&
      this.#options.sync.isSettled(token) &&
      !this.#core.floors.isInUse(token) &&
      !comparison.doubtful.has(token) &&
      !this.#confirmations.isDue(token, peer)
    const pair = { coordinator: this.#core.self, owner: peer }
    return DigestBuckets.of(this.#core.ring, pair, { changed, isWorthIt })
  }

  /**
   * Compares bucket sums with a replica. It then compares the digests of the tokens in buckets that differ, together
   * with the round's other tokens.
   */
  #compareBlocks(round: RepairRound, buckets: DigestBuckets): void {
    const { peer, comparison, ring, tokens } = round
    const { width } = buckets
    const { sums, digests } = buckets.held(this.#core.store)
    comparison.isInFlight = true
    this.bytesSent += requestBytes + bucketSumBytes * sums.length
    this.#core.sendRequest(peer, { type: 'compare-buckets', ring, width, sums }, (outcome) => {
      comparison.isInFlight = false
      const reply = outcome.type === 'reply' && outcome.reply.type === 'compared-buckets' ? outcome.reply : undefined
      if (reply === undefined || ring !== this.#core.ring.checksum) {
        this.#retry(comparison)
        return
      }
      for (const block of reply.differing) {
        for (const { token } of digests.get(block) ?? []) tokens.push(token)
        digests.delete(block)
      }
      for (const equal of digests.values()) this.#agree(round, equal)
      this.#compare(round, 0)
    })
  }

  /** Records that the replica's digests of these tokens equal the coordinator's digests at the time of the request. */
  #agree({ peer, comparison }: RepairRound, digests: readonly TokenDigest[]): void {
    this.#options.differences.equal(
      peer,
      digests.map(({ token }) => token),
    )
    for (const digest of digests) {
      if (!this.#isMine(digest.token) || comparison.missed.has(digest.token)) continue
      this.#confirmations.confirm(digest.token, peer)
      comparison.agree(digest.token, digest.low)
    }
  }

  /** Compares a round's tokens from index `at` onward, one request at a time. */
  #compare(round: RepairRound, at: number, size = digestsMin): void {
    const { peer, comparison, tokens, ring } = round
    const batch = tokens.slice(at, at + size)
    const askedAt = this.#core.now
    comparison.isInFlight = batch.length > 0
    if (batch.length === 0) {
      this.#end(round)
      return
    }
    const digests = batch.map((token) => this.#core.floors.digest(token, this.#confirmations.isDue(token, peer)))
    this.bytesSent += requestBytes + digestBytes * digests.length
    this.#core.sendRequest(peer, { type: 'compare', digests }, (outcome) => {
      comparison.isInFlight = false
      const isAnswer = outcome.type === 'reply' && outcome.reply.type === 'compared'
      if (isAnswer && ring === this.#core.ring.checksum) {
        const isQuick = this.#core.rpc.roundTrips.isQuick(this.#core.now - askedAt)
        this.#learn(round, digests, outcome)
        this.#compare(round, at + batch.length, isQuick ? Math.min(digestsMax, 2 * size) : digestsMin)
      } else this.#retry(comparison)
    })
  }

  #learn({ peer, comparison }: RepairRound, sent: readonly TokenDigest[], outcome: RpcResult): void {
    if (outcome.type !== 'reply' || outcome.reply.type !== 'compared') return
    const differing = new Map(outcome.reply.differing.map((digest) => [digest.token, digest]))
    const known = new Map(outcome.reply.known.map((digest) => [digest.token, digest]))
    for (const digest of sent) {
      const { token } = digest
      if (!this.#isMine(token) || comparison.missed.has(token)) continue
      const theirs = differing.get(token)
      if (theirs !== undefined) {
        this.#weigh(peer, comparison, theirs)
        continue
      }
      this.#confirmations.confirm(token, peer)
      const rest = known.get(token)
      if (rest === undefined) this.#options.differences.equal(peer, [token])
      if (rest === undefined || this.#isKnown(peer, rest)) comparison.agree(token, digest.low)
      else comparison.doubtful.add(token)
    }
    this.#options.pulls.pump()
  }

  /**
   * Handles a token that a replica reported as different: waits, pulls from the replica, or marks it as unconfirmed.
   */
  #weigh(peer: string, comparison: Comparison, theirs: TokenDigest): void {
    const { token } = theirs
    const verdict = this.#options.differences.judge(peer, theirs)
    // A replica applies a write before the coordinator does, so under constant writes only the digest in its reply can
    // match.
    if (verdict === 'equal') {
      this.#confirmations.confirm(token, peer)
      return
    }
    comparison.doubtful.add(token)
    if (verdict === 'new') return
    const isServed = comparison.takeServed(token)
    if (verdict === 'again' && isWorthPulling(theirs) && (isServed || !this.#isBeingFilled(peer, theirs))) {
      this.#options.pulls.want({ source: peer, digest: theirs, purpose: 'repair', by: 'keys' })
    }
    if (isServed) {
      this.#confirmations.confirm(token, peer)
      comparison.doubtful.delete(token)
    } else this.#confirmations.revoke(token, peer)
  }

  /**
   * Returns whether a replica is still waiting to pull a token's entries. Listing the few entries that it already has
   * would compete with that pull.
   */
  #isBeingFilled(peer: string, theirs: TokenDigest): boolean {
    const { floors, absences } = this.#core
    const isBehind = theirs.entries < floors.counterpart(theirs).entries
    return isBehind && this.#confirmations.isDue(theirs.token, peer) && !absences.isMerging
  }

  /**
   * Returns whether this node has also finished with a difference that the replica cannot resolve, and starts a pull if
   * needed. The replica may have listed this node's keys before this node listed the replica's.
   */
  #isKnown(peer: string, theirs: TokenDigest): boolean {
    if (!isWorthPulling(theirs)) return true
    const verdict = this.#options.differences.judge(peer, theirs)
    if (verdict === 'again') {
      this.#options.pulls.want({ source: peer, digest: theirs, purpose: 'repair', by: 'keys' })
    }
    return verdict === 'equal' || verdict === 'known'
  }

  #end({ peer, comparison, due }: RepairRound): void {
    const left = comparison.doubtful.size + this.#countDue(peer, comparison)
    if (left < due || left === 0) comparison.pauseMs = 0
    if (left === 0) comparison.dueAt = comparison.wholeAt
    else this.#retry(comparison)
  }

  /** Returns the number of tokens that the peer has yet to confirm. */
  #countDue(peer: string, comparison: Comparison): number {
    if (this.#isConfirmed(comparison)) return 0
    let due = 0
    for (const token of this.#options.ownership.coordinated) {
      if (this.#options.ownership.holds(token) && this.#confirmations.isDue(token, peer)) due++
    }
    comparison.confirmedAt = due === 0 ? this.#confirmations.revocations : undefined
    return due
  }

  /** Returns whether the peer has confirmed all tokens and no confirmation has been revoked since. */
  #isConfirmed({ confirmedAt }: Comparison): boolean {
    return confirmedAt === this.#confirmations.revocations
  }

  #retry(comparison: Comparison): void {
    const { now, settings } = this.#core
    comparison.pauseMs = Math.min(settings.compareIntervalMs, Math.max(this.#recheckMs, comparison.pauseMs * 2))
    comparison.dueAt = Math.min(now + comparison.pauseMs, Math.max(now, comparison.wholeAt))
  }
}
