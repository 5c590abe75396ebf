/**
 * Anti-entropy repair keeps the copies of each ring token equal. The coordinator compares token digests with each
 * replica. Changed tokens are compared every `compareIntervalMs`, and all tokens occasionally. Tokens that may be
 * under-replicated are compared promptly and repeatedly.
 *
 *      coordinator                                         replica
 *      token digests             ── compare ──►            pulls tokens that are empty or differ twice
 *      lists tokens that differ twice ◄── differing ──
 *
 * A token counts as under-replicated until every replica is confirmed to be in sync. An equal digest normally confirms
 * a replica, but constant writes can keep digests unequal. A replica is therefore also confirmed once it has pulled all
 * of the token's entries. Such a pull counts only if, since it began, the replica has missed no write and the
 * coordinator has pulled no newer records.
 *
 * A brief digest mismatch causes no data transfer. A permanent mismatch does not cause the token's keys to be listed
 * repeatedly.
 */
import type { View } from '@ringhold/sdk/membership'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import { isWorthPulling } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { Pull } from '../rebalance/pull-queue.ts'
import type { PullListener, Pulls } from '../rebalance/pulls.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import { TokenSet } from '../token-set.ts'
import type { RpcResult, TokenDigest } from '../wire/messages.ts'
import { Comparison } from './comparison.ts'
import { Confirmations } from './confirmations.ts'
import type { Differences } from './differences.ts'

/**
 * The number of ring token digests in one anti-entropy request. It starts at the minimum and doubles while replies are
 * fast.
 */
const digestsMin = 256
const digestsMax = 1_024
/** Wire sizes for the repair traffic metric: one digest, and a request's overhead. */
const digestBytes = 14
const requestBytes = 32
/**
 * The delay between a ring change and the next digest comparison with replicas. Ring changes come in bursts, and
 * transferring the ownership of tokens is more urgent than repair.
 */
const ringChangeDelayMs = 100
/**
 * The interval between anti-entropy digest comparisons varies randomly by this fraction, so that nodes do not all
 * compare at once.
 */
const jitter = 0.1

export interface RepairOptions {
  readonly context: ReplicationContext
  readonly ownership: Ownership
  readonly sync: Pick<TokenSync, 'isSynced'>
  readonly pulls: Pulls
  readonly differences: Differences
}

interface RepairRound {
  readonly peer: string
  readonly comparison: Comparison
  /** The ring tokens whose digests are compared with the replica in this round. */
  readonly tokens: number[]
  readonly ring: string
  /**
   * The number of ring tokens for which the replica was not known to be in sync when this round of digest comparisons
   * started.
   */
  readonly unconfirmed: number
}

export class Repair implements PullListener {
  bytesSent = 0
  readonly #options: RepairOptions
  readonly #context: ReplicationContext
  readonly #confirmations: Confirmations
  /**
   * The replicas whose digest was once equal to this node's, and that have missed no write since. Only they may answer
   * hedged reads. Unlike `#confirmations`, this ignores digests that differ later, because under constant writes they
   * differ all the time. It is not enough that a replica was sent all pages, because it may not have applied them yet.
   */
  readonly #current: Confirmations
  readonly #comparisons = new Map<string, Comparison>()
  readonly #incarnations = new Map<string, number>()
  /** Tokens that have received newer records from a pull that is still running. */
  readonly #updatedByPull = new TokenSet()
  #view: View
  #ring: Ring

  constructor(options: RepairOptions) {
    this.#options = options
    this.#context = options.context
    this.#view = options.context.view
    this.#ring = options.context.ring
    this.#confirmations = new Confirmations(options.context.ring)
    this.#current = new Confirmations(options.context.ring)
    options.pulls.addListener(this)
  }

  /**
   * Counts the ring tokens coordinated here that may have fewer copies than the replication factor. `hinted` are the
   * tokens with writes that are still waiting for hinted handoff.
   */
  countUnderReplicated(hinted?: TokenSet): number {
    const { ownership } = this.#options
    let count = 0
    for (let token = 0; token < tokenCount; token++) {
      if (!ownership.holds(token)) continue
      // After a failover, the token's regular coordinator is unreachable and receives none of the token's writes, so
      // one copy is missing.
      const isLacking = ownership.state(token) === 'provisional' || hinted?.has(token)
      if (isLacking || (ownership.rank(token) === 0 && this.#confirmations.unconfirmedReplicas(token) > 0)) count++
    }
    return count
  }

  /** A counter that increases whenever the result of `currentTokens` may have changed. */
  get currentChanges(): number {
    return this.#current.gains + this.#current.revocations
  }

  /** Returns the ring tokens coordinated here of which a replica has missed no write, except for pending hints. */
  currentTokens(replica: string): TokenSet {
    const { ownership } = this.#options
    const tokens = this.#current.confirmedAmong(ownership.coordinated, replica)
    // A token's bits are cleared when it is acquired. Until then, they may be left over from an earlier ring.
    return tokens.without(ownership.tokensInState('claiming'))
  }

  /**
   * Marks the replicas of ring tokens that this node has just acquired as not known to be in sync, and schedules digest
   * comparisons with all replicas.
   */
  claimed(tokens: TokenSet): void {
    for (const token of tokens) {
      this.#confirmations.clear(token)
      this.#current.clear(token)
      this.markServedPagesOutdated(token)
    }
    this.#scheduleAll()
  }

  /**
   * Updates which replicas count as in sync, and schedules digest comparisons with them, if the ring or the membership
   * view has changed.
   */
  ringChanged(): void {
    const { view, ring, peers } = this.#context
    if (view === this.#view && ring === this.#ring) return
    const hasRingChanged = ring !== this.#ring
    if (hasRingChanged) {
      this.#scheduleAll()
      // Recheck the digest mismatches that repair had given up on. This node may have dropped a token's entries under
      // the previous ring, and may own that token again under the new ring.
      this.#options.differences.reopenAll()
    }
    this.#view = view
    this.#ring = ring
    this.#confirmations.setRing(ring)
    this.#current.setRing(ring)
    // A peer receives no writes of a token that it does not own, so the pages that it has pulled become outdated.
    for (const [peer, comparison] of hasRingChanged ? this.#comparisons : []) {
      comparison.retainServed((token) => this.#confirmations.isOwner(token, peer))
    }
    for (const peer of peers) {
      const incarnation = view.get(peer)?.incarnation as number
      const before = this.#incarnations.get(peer)
      this.#incarnations.set(peer, incarnation)
      if (before === undefined || before === incarnation) continue
      // A peer with a new incarnation may have restarted and lost entries.
      this.#revokeAll(peer)
      this.#options.differences.forget(peer)
      this.#comparisonWith(peer).retainServed(() => false)
      this.#comparisonWith(peer).scheduleBy(this.#context.now + ringChangeDelayMs)
    }
    for (const peer of this.#comparisons.keys()) {
      if (peers.includes(peer)) continue
      this.#comparisons.delete(peer)
      this.#revokeAll(peer)
    }
    this.#options.differences.retain(peers)
  }

  /** Schedules anti-entropy repair for a replica that missed a write which hinted handoff will not deliver. */
  ownerMissed(token: number, member: string): void {
    this.#revoke(token, member)
    const comparison = this.#comparisonWith(member)
    comparison.miss(token)
    comparison.scheduleBy(this.#context.now + this.#recheckMs)
  }

  dropped(): void {
    this.#options.differences.reopenAll()
  }

  /**
   * Records the progress of a peer's pull of these ring tokens: whether this node has just sent the first page or the
   * last page.
   */
  served(peer: string, tokens: TokenSet, page: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    this.#comparisons.get(peer)?.serve(tokens, page)
  }

  pulled({ source, purpose, startedAt }: Pull & { readonly startedAt: number }, token: number): void {
    this.#options.differences.listed(source, { token, startedAt })
    const wasUpdated = this.#updatedByPull.delete(token)
    if (purpose === 'sync' || !this.#isMine(token)) return
    // The other replicas may lack the entries that this coordinator has just pulled from one peer.
    for (const owner of this.#context.ring.owners(token)) {
      if (owner === source || owner === this.#context.self) continue
      if (wasUpdated) this.#revoke(token, owner)
      const comparison = this.#comparisonWith(owner)
      comparison.toRecheck.add(token)
      comparison.scheduleBy(this.#context.now + this.#recheckMs)
    }
  }

  lost(): void {}

  /**
   * Records that a ring token has received newer records, so the entries that replicas pulled from this node earlier
   * are incomplete.
   */
  markServedPagesOutdated(token: number): void {
    this.#updatedByPull.add(token)
    this.#options.differences.reopenToken(token)
    for (const comparison of this.#comparisons.values()) comparison.markServedPagesOutdated(token)
  }

  tick(): void {
    this.ringChanged()
    const { now, ring, self } = this.#context
    for (const { name } of ring.members) {
      if (name === self || this.#context.isAway(name)) continue
      const comparison = this.#comparisonWith(name)
      if (comparison.isInFlight || comparison.dueAt > now) continue
      // Start at most one digest comparison per tick, to leave time for client commands. Each one scans all ring
      // tokens, and after a ring change one is due for every replica.
      this.#begin(name, comparison)
      return
    }
  }

  /** The time after which a write in flight has either completed or failed. */
  get #recheckMs(): number {
    return this.#context.settings.replicaTimeoutMs + 2 * this.#context.settings.tickIntervalMs
  }

  /** Records that a replica's digest of a ring token equals this node's. */
  #confirmEqual(token: number, replica: string): void {
    this.#confirmations.confirm(token, replica)
    this.#current.confirm(token, replica)
  }

  /** Records that a replica lacks some of a ring token's records. */
  #revoke(token: number, replica: string): void {
    this.#confirmations.revoke(token, replica)
    this.#current.revoke(token, replica)
  }

  #revokeAll(replica: string): void {
    this.#confirmations.revokeAll(replica)
    this.#current.revokeAll(replica)
  }

  #isMine(token: number): boolean {
    return this.#options.ownership.rank(token) === 0 && this.#options.ownership.holds(token)
  }

  #comparisonWith(peer: string): Comparison {
    let comparison = this.#comparisons.get(peer)
    if (comparison === undefined) {
      comparison = new Comparison(this.#context.now + ringChangeDelayMs)
      this.#comparisons.set(peer, comparison)
    }
    return comparison
  }

  #scheduleAll(): void {
    for (const comparison of this.#comparisons.values()) comparison.scheduleBy(this.#context.now + ringChangeDelayMs)
  }

  #begin(peer: string, comparison: Comparison): void {
    const { now, settings, random, ring, store, floors } = this.#context
    const { ownership, sync } = this.#options
    const isPeriodic = comparison.periodicAt <= now
    if (isPeriodic) comparison.beginPeriodic(now + settings.compareIntervalMs * (1 + jitter * (2 * random() - 1)))
    const tokens: number[] = []
    let unconfirmed = 0
    // Between periodic comparisons, a replica that is known to be in sync for all ring tokens is asked only about the
    // tokens whose digests differed last time.
    const candidates = isPeriodic || !this.#isConfirmed(comparison) ? ownership.coordinated : [...comparison.toRecheck]
    for (const token of candidates) {
      // The peer rejects the whole request if it includes a token that the peer does not own.
      if (!this.#confirmations.isOwner(token, peer) || !this.#isMine(token) || !sync.isSynced(token)) continue
      const isUnconfirmed = this.#confirmations.isUnconfirmed(token, peer)
      if (isUnconfirmed) unconfirmed++
      const needsDigest = isUnconfirmed || comparison.toRecheck.has(token)
      const isChanged = isPeriodic && (floors.isInUse(token) || !comparison.hasAgreed(token, store.digest(token).low))
      if (needsDigest || isChanged) tokens.push(token)
    }
    comparison.toRecheck.clear()
    comparison.missed.clear()
    // The ring tokens with the fewest replicas known to be in sync are compared first.
    const lacking = (token: number): number => this.#confirmations.unconfirmedReplicas(token)
    if (ring.ownersPerToken > 2) tokens.sort((a, b) => lacking(b) - lacking(a))
    this.#compare({ peer, comparison, tokens, ring: ring.checksum, unconfirmed }, 0)
  }

  /**
   * Compares the digests of the ring tokens in `round.tokens` with the replica, from index `at` onward and one request
   * at a time.
   */
  #compare(round: RepairRound, at: number, size = digestsMin): void {
    const { peer, comparison, tokens, ring } = round
    const batch = tokens.slice(at, at + size)
    const requestedAt = this.#context.now
    comparison.isInFlight = batch.length > 0
    if (batch.length === 0) {
      this.#end(round)
      return
    }
    const digests = batch.map((token) =>
      this.#context.floors.digest(token, this.#confirmations.isUnconfirmed(token, peer)),
    )
    this.bytesSent += requestBytes + digestBytes * digests.length
    this.#context.sendRequest(peer, { type: 'compare', digests }, (result) => {
      comparison.isInFlight = false
      const isCompared = result.type === 'reply' && result.reply.type === 'compared'
      if (isCompared && ring === this.#context.ring.checksum) {
        const isQuick = this.#context.rpc.roundTrips.isQuick(this.#context.now - requestedAt)
        this.#handleCompared(round, digests, result)
        this.#compare(round, at + batch.length, isQuick ? Math.min(digestsMax, 2 * size) : digestsMin)
      } else this.#retry(comparison)
    })
  }

  #handleCompared({ peer, comparison }: RepairRound, sent: readonly TokenDigest[], result: RpcResult): void {
    if (result.type !== 'reply' || result.reply.type !== 'compared') return
    const differing = new Map(result.reply.differing.map((digest) => [digest.token, digest]))
    const known = new Map(result.reply.known.map((digest) => [digest.token, digest]))
    for (const digest of sent) {
      const { token } = digest
      if (!this.#isMine(token) || comparison.missed.has(token)) continue
      const theirs = differing.get(token)
      if (theirs !== undefined) {
        this.#handleDifference(peer, comparison, theirs)
        continue
      }
      const rest = known.get(token)
      if (rest === undefined) {
        this.#confirmEqual(token, peer)
        this.#options.differences.equal(peer, [token])
      } else this.#confirmations.confirm(token, peer)
      if (rest === undefined || this.#isKnown(peer, rest)) comparison.agree(token, digest.low)
      else comparison.toRecheck.add(token)
    }
    this.#options.pulls.pump()
  }

  /**
   * Handles a ring token whose digest differs on a replica. The first mismatch only schedules a recheck. After a
   * repeated mismatch, the coordinator may pull entries from the replica. The replica is then also marked out of sync,
   * unless the replica has just pulled the whole token.
   */
  #handleDifference(peer: string, comparison: Comparison, theirs: TokenDigest): void {
    const { token } = theirs
    const status = this.#options.differences.classify(peer, theirs)
    // A replica applies a write before the coordinator does. Under constant writes the digest in the request is
    // therefore outdated, but the digest in the replica's reply can match the coordinator's current one.
    if (status === 'equal') {
      this.#confirmEqual(token, peer)
      return
    }
    comparison.toRecheck.add(token)
    if (status === 'new') return
    const isServed = comparison.takeServed(token)
    if (status === 'again' && isWorthPulling(theirs) && (isServed || !this.#isAwaitingPull(peer, theirs))) {
      this.#options.pulls.enqueue({ source: peer, digest: theirs, purpose: 'repair', by: 'keys' })
    }
    if (isServed) {
      this.#confirmations.confirm(token, peer)
      comparison.toRecheck.delete(token)
    } else this.#confirmations.revoke(token, peer)
  }

  /**
   * Returns whether a replica is still waiting to pull a ring token's entries from this coordinator. If so, the
   * coordinator does not list the few keys that the replica already has, because that would compete with the replica's
   * pull.
   */
  #isAwaitingPull(peer: string, theirs: TokenDigest): boolean {
    const { floors, absences } = this.#context
    const isBehind = theirs.entries < floors.counterpart(theirs).entries
    return isBehind && this.#confirmations.isUnconfirmed(theirs.token, peer) && !absences.isMerging
  }

  /**
   * Handles a digest mismatch that the replica has stopped trying to repair. The replica may have given up before this
   * coordinator listed the replica's keys, so the coordinator starts its own pull if needed. Returns true if the
   * coordinator has nothing left to pull.
   */
  #isKnown(peer: string, theirs: TokenDigest): boolean {
    if (!isWorthPulling(theirs)) return true
    const status = this.#options.differences.classify(peer, theirs)
    if (status === 'again') {
      this.#options.pulls.enqueue({ source: peer, digest: theirs, purpose: 'repair', by: 'keys' })
    }
    return status === 'equal' || status === 'known'
  }

  #end({ peer, comparison, unconfirmed }: RepairRound): void {
    const left = comparison.toRecheck.size + this.#countUnconfirmed(peer, comparison)
    if (left < unconfirmed || left === 0) comparison.backoffMs = 0
    if (left === 0) comparison.dueAt = comparison.periodicAt
    else this.#retry(comparison)
  }

  /** Returns the number of ring tokens coordinated here for which the replica is not yet known to be in sync. */
  #countUnconfirmed(peer: string, comparison: Comparison): number {
    if (this.#isConfirmed(comparison)) return 0
    let unconfirmed = 0
    for (const token of this.#options.ownership.coordinated) {
      if (this.#options.ownership.holds(token) && this.#confirmations.isUnconfirmed(token, peer)) unconfirmed++
    }
    comparison.confirmedAt = unconfirmed === 0 ? this.#confirmations.revocations : undefined
    return unconfirmed
  }

  /**
   * Returns whether the replica is still known to be in sync for all ring tokens. The cached result expires as soon as
   * any replica loses its in-sync status for any token.
   */
  #isConfirmed({ confirmedAt }: Comparison): boolean {
    return confirmedAt === this.#confirmations.revocations
  }

  #retry(comparison: Comparison): void {
    const { now, settings } = this.#context
    comparison.backoffMs = Math.min(settings.compareIntervalMs, Math.max(this.#recheckMs, comparison.backoffMs * 2))
    comparison.dueAt = Math.min(now + comparison.backoffMs, Math.max(now, comparison.periodicAt))
  }
}
