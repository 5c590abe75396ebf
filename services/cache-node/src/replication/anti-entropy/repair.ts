/**
 * Anti-entropy repair keeps the copies of each ring token equal. The coordinator compares token digests with each
 * replica. Changed tokens are compared every `compareIntervalMs`. The others are compared occasionally, by one digest
 * for all of them, and one by one only if that differs. Tokens that may be under-replicated are compared promptly and
 * repeatedly.
 *
 *      coordinator                                         replica
 *      token digests             ── compare ──►            pulls tokens that are empty or differ twice
 *      lists tokens that differ twice ◄── differing ──
 *
 * Repair reports what it learns about each replica to `ReplicaProgress`. Only a replica knows whether the entries that
 * it has requested have arrived, so its reply also lists the differing tokens of which it has not yet applied a pull.
 *
 * A brief digest mismatch causes no data transfer. A permanent mismatch does not cause the token's keys to be listed
 * repeatedly.
 */
import type { View } from '@ringhold/sdk/internal/membership'
import type { Ring } from '@ringhold/sdk/ring'
import type { BackgroundWork } from '../background-work.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import { type FloorExchange, isWorthPulling } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { type PeerStates, RestartWatcher } from '../peer-states.ts'
import type { Pull } from '../rebalance/pull-queue.ts'
import type { PullListener, Pulls } from '../rebalance/pulls.ts'
import type { PagePosition, ReplicaProgress } from '../replica-progress.ts'
import { tokensOf } from '../ring-tokens.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerRequest, RpcResult, TokenDigest } from '../wire/messages.ts'
import { Comparison } from './comparison.ts'
import type { DifferenceStatus, Differences } from './differences.ts'

/** The number of ring token digests in one paced anti-entropy request. */
const digestsPerStep = 256
/** How long a comparison waits after a replica's last pull. During a pull, it would find the same differences. */
const afterPullMs = 150
/** The approximate bytes that one digest and a request's header take on the wire, for the metric of repair traffic. */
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
  readonly background: BackgroundWork
  readonly peers: PeerStates
  readonly completeness: Completeness
  readonly progress: ReplicaProgress
  readonly floorExchange: FloorExchange
  readonly ownership: Ownership
  readonly pulls: Pulls
  readonly differences: Differences
}

interface RepairRound {
  readonly peer: string
  readonly comparison: Comparison
  /** The ring tokens whose digests are compared with the replica in this round. */
  readonly tokens: readonly number[]
  readonly ring: string
  /**
   * The number of ring tokens for which the replica was not known to hold all entries when this repair round started.
   */
  readonly lacking: number
}

export class Repair implements PullListener {
  bytesSent = 0
  readonly #options: RepairOptions
  readonly #context: ReplicationContext
  readonly #progress: ReplicaProgress
  readonly #comparisons = new Map<string, Comparison>()
  readonly #restarts: RestartWatcher
  /** Tokens that have received newer records from a pull that is still running. */
  readonly #updatedByPull = new TokenSet()
  #view: View
  #ring: Ring

  constructor(options: RepairOptions) {
    this.#options = options
    this.#context = options.context
    this.#progress = options.progress
    this.#view = options.context.view
    this.#ring = options.context.ring
    this.#restarts = new RestartWatcher(options.peers)
    options.pulls.addListener(this)
  }

  /** The number of entries coordinated here that a replica has no memory for, as of the latest comparisons. */
  get underReplicatedEntries(): number {
    const highest = new Map<number, number>()
    for (const { shortfalls } of this.#comparisons.values())
      for (const [token, entries] of shortfalls) highest.set(token, Math.max(entries, highest.get(token) ?? 0))
    let sum = 0
    for (const [token, entries] of highest) sum += Math.min(entries, this.#context.store.count(token))
    return sum
  }

  /** Marks the replicas of newly acquired tokens as behind, and schedules digest comparisons with all replicas. */
  claimed(tokens: TokenSet): void {
    for (const token of tokens) {
      this.#progress.claimed(token)
      this.receivedRecords(token)
    }
    this.#scheduleAll()
  }

  /** Reports a changed ring and restarted or departed peers to `ReplicaProgress`, and schedules digest comparisons. */
  ringChanged(): void {
    const { view, ring } = this.#context
    if (view === this.#view && ring === this.#ring) return
    if (ring !== this.#ring) {
      this.#progress.ringChanged()
      for (const comparison of this.#comparisons.values()) comparison.forgetShortfalls()
      this.#scheduleAll()
      // Recheck the digest mismatches that repair had given up on. This node may have dropped a token's entries under
      // the previous ring, and may own that token again under the new ring.
      this.dropped()
    }
    this.#view = view
    this.#ring = ring
    const peers = this.#options.peers.live
    for (const peer of this.#restarts.takeRestarted(peers)) {
      this.#progress.lost(peer)
      this.#options.differences.forget(peer)
      this.#comparisonWith(peer).forgetShortfalls()
      this.#comparisonWith(peer).scheduleBy(this.#context.now + ringChangeDelayMs)
    }
    for (const peer of this.#comparisons.keys()) {
      if (peers.includes(peer)) continue
      this.#comparisons.delete(peer)
      this.#progress.lost(peer)
    }
    this.#options.differences.retain(peers)
  }

  /** Schedules anti-entropy repair for a replica that missed a write which hinted handoff will not deliver. */
  ownerMissed(token: number, member: string): void {
    this.#progress.missedWrite(token, member)
    const comparison = this.#comparisonWith(member)
    comparison.miss(token)
    comparison.scheduleBy(this.#context.now + this.#recheckMs)
  }

  dropped(): void {
    this.#options.differences.reopenAll()
    this.#options.differences.forgetApplied()
  }

  /**
   * Records the progress of a peer's pull of these ring tokens: whether this node has just sent the first page or the
   * last page.
   */
  served(peer: string, tokens: TokenSet, page: PagePosition): void {
    const comparison = this.#comparisons.get(peer)
    if (comparison === undefined || this.#options.peers.isAway(peer)) return
    this.#progress.pageSent(peer, tokens, page)
    comparison.pulledAt = this.#context.now
  }

  /** Records that a peer has fetched an entry. If it was short of memory, the next comparison counts again what it lacks. */
  fetched(peer: string, token: number): void {
    const comparison = this.#comparisons.get(peer)
    if (comparison === undefined) return
    comparison.shortTokens.delete(token)
    comparison.pulledAt = this.#context.now
  }

  pulled({ source, purpose, startedAt }: Pull & { readonly startedAt: number }, token: number): void {
    this.#options.differences.listed(source, { token, startedAt })
    const wasUpdated = this.#updatedByPull.delete(token)
    if (purpose !== 'repair' || !this.#isMine(token)) return
    // The other replicas may lack the entries that this coordinator has just pulled from one peer.
    for (const owner of this.#context.ring.owners(token)) {
      if (owner === source || owner === this.#context.self) continue
      if (wasUpdated) this.#progress.fellBehind(token, owner)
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
  receivedRecords(token: number): void {
    this.#updatedByPull.add(token)
    this.#options.differences.reopenToken(token)
    this.#progress.receivedRecords(token)
  }

  tick(): void {
    this.ringChanged()
    const { now, ring, self } = this.#context
    for (const { name } of ring.members) {
      if (name === self || this.#options.peers.isAway(name)) continue
      const comparison = this.#comparisonWith(name)
      this.#context.tickBy(comparison.dueAt)
      if (comparison.isInFlight || comparison.dueAt > now) continue
      if (now - comparison.pulledAt < afterPullMs && now < comparison.periodicAt) continue
      // Start at most one digest comparison per tick, to leave time for client commands. After a ring change,
      // one is due for every replica, and covers all ring tokens.
      this.#begin(name, comparison)
      return
    }
  }

  /** The time after which a write in flight has either completed or failed. */
  get #recheckMs(): number {
    return this.#context.settings.replicaTimeoutMs + 2 * this.#context.settings.tickIntervalMs
  }

  #isMine(token: number): boolean {
    return this.#options.ownership.isMine(token) && this.#options.ownership.holds(token)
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
    const { now, ring } = this.#context
    // The peer rejects the whole request if it includes a token that the peer does not own.
    const shared = this.#options.ownership.coordinated.within(tokensOf(ring, peer).owned)
    // Between periodic comparisons, a replica is asked only about the tokens that it may lack or that differed last time.
    const candidates = this.#progress.lackingTokens(peer)
    candidates.addAll(comparison.toRecheck)
    let unchanged: TokenSet | undefined
    if (comparison.periodicAt <= now) {
      candidates.addAll(this.#options.floorExchange.inUseAmong(shared.without(comparison.shortTokens)))
      unchanged = this.#beginPeriodic(comparison)?.within(this.#progress.inSyncTokens(peer)).without(candidates)
      candidates.addAll(shared.without(unchanged ?? comparison.agreed))
    }
    const isComparable = (token: number): boolean => this.#isMine(token) && !this.#options.completeness.isSyncing(token)
    const tokens = candidates.within(shared).toArray().filter(isComparable)
    const lacking = tokens.filter((token) => this.#progress.isLacking(token, peer)).length
    comparison.toRecheck.clear()
    comparison.missed.clear()
    this.#progress.comparisonBegan(peer)
    // The ring tokens with the fewest replicas known to be in sync are compared first.
    const lackingOf = (token: number): number => this.#progress.lackingReplicas(token)
    if (ring.ownersPerToken > 2) tokens.sort((a, b) => lackingOf(b) - lackingOf(a))
    const round = { peer, comparison, tokens, ring: ring.checksum, lacking }
    if (unchanged === undefined || unchanged.size === 0) this.#compare(round, 0)
    else this.#verify(round, unchanged)
  }

  /** Begins a periodic comparison. If it is a full one, returns the ring tokens that have not changed since they matched. */
  #beginPeriodic(comparison: Comparison): TokenSet | undefined {
    const { now, settings, random, store } = this.#context
    const changed = new TokenSet(store.takeChangedTokens())
    for (const each of this.#comparisons.values()) each.changed.addAll(changed)
    return comparison.beginPeriodic(now + settings.compareIntervalMs * (1 + jitter * (2 * random() - 1)))
  }

  /**
   * Compares one digest of many unchanged ring tokens, and then continues the round. If the replica's digest differs,
   * or its version lacks this request, the round also compares those tokens one by one.
   */
  #verify(round: RepairRound, unchanged: TokenSet): void {
    const { peer, comparison, ring } = round
    const { ownership, differences } = this.#options
    comparison.isInFlight = true
    let tokens = unchanged
    const create = (): PeerRequest => {
      tokens = unchanged.within(ownership.coordinated).within(ownership.holding)
      this.bytesSent += requestBytes + digestBytes + tokens.bits.length
      return { type: 'verify', digest: this.#context.store.combinedDigest(tokens.bits), tokens }
    }
    this.#options.background.request(peer, create, (result) => {
      comparison.isInFlight = false
      if (result.type !== 'reply' || ring !== this.#context.ring.checksum) this.#retry(comparison)
      else if (result.reply.type !== 'noted') this.#compare({ ...round, tokens: [...round.tokens, ...tokens] }, 0)
      else {
        comparison.agreed.addAll(tokens.without(comparison.missed))
        differences.equal(peer, tokens)
        this.#compare(round, 0)
      }
    })
  }

  /**
   * Compares the digests of the ring tokens in `round.tokens` with the replica, from index `at` onward and one request
   * at a time.
   */
  #compare(round: RepairRound, at: number): void {
    const { peer, comparison, tokens, ring } = round
    comparison.isInFlight = at < tokens.length
    if (!comparison.isInFlight) return void this.#end(round)
    const end = at + digestsPerStep * this.#options.background.stepFactor
    let digests: TokenDigest[] = []
    const create = (): PeerRequest => {
      const batch = tokens.slice(at, end).filter((token) => this.#isMine(token))
      digests = batch.map((token) => this.#options.floorExchange.digest(token, this.#progress.isLacking(token, peer)))
      this.bytesSent += requestBytes + digestBytes * digests.length
      return { type: 'compare', digests, wantsUnapplied: true }
    }
    this.#options.background.request(peer, create, (result) => {
      comparison.isInFlight = false
      const isCompared = result.type === 'reply' && result.reply.type === 'compared'
      if (isCompared && ring === this.#context.ring.checksum) {
        this.#handleCompared(round, digests, result)
        this.#compare(round, end)
      } else this.#retry(comparison)
    })
  }

  #handleCompared(round: RepairRound, sent: readonly TokenDigest[], result: RpcResult): void {
    const { peer, comparison } = round
    if (result.type !== 'reply' || result.reply.type !== 'compared') return
    const differing = new Map(result.reply.differing.map((digest) => [digest.token, digest]))
    const known = new Map(result.reply.known.map((digest) => [digest.token, digest]))
    const unapplied = new Set(result.reply.unapplied)
    for (const digest of sent) {
      const { token } = digest
      if (!this.#isMine(token) || comparison.missed.has(token)) continue
      const theirs = differing.get(token)
      if (theirs !== undefined) {
        this.#handleDifference(round, theirs, {
          shortfall: this.#shortfall(digest, theirs),
          isUnapplied: unapplied.has(token),
        })
        continue
      }
      const rest = known.get(token)
      comparison.setShortfall(token, rest === undefined ? 0 : this.#shortfall(digest, rest))
      if (rest === undefined) {
        this.#progress.digestsMatched(token, peer)
        this.#options.differences.equal(peer, [token])
      } else this.#progress.filled(token, peer)
      if (rest === undefined || this.#isKnown(peer, rest)) comparison.agreed.add(token)
      else comparison.toRecheck.add(token)
    }
    this.#options.pulls.pump()
  }

  /**
   * Handles a token whose digest differs on a replica. The first mismatch only schedules a recheck. After a repeated
   * mismatch, the coordinator may pull entries from the replica.
   */
  #handleDifference(
    { peer, comparison }: RepairRound,
    theirs: TokenDigest,
    { shortfall, isUnapplied }: { readonly shortfall: number; readonly isUnapplied: boolean },
  ): void {
    const { token } = theirs
    const wasShort = comparison.shortfalls.has(token)
    if (wasShort) comparison.setShortfall(token, shortfall)
    const status = this.#options.differences.classify(peer, theirs)
    // Under constant writes, the digest in the request is soon outdated. The digest in the reply may still match this
    // node's current one.
    if (status === 'equal') {
      this.#progress.digestsMatched(token, peer)
      return
    }
    // A replica that is short of memory, and has missed no write, is expected to differ. Its keys are still listed once,
    // because it may have missed an eviction.
    if (comparison.shortfalls.has(token) && !this.#progress.isLacking(token, peer)) {
      this.#pullIfNew(peer, theirs, status)
      return
    }
    comparison.toRecheck.add(token)
    if (status === 'new') return
    const wasAwaitingPull = this.#isAwaitingPull(peer, theirs)
    const hasPulled = this.#progress.digestsDiffered(token, peer, { isUnapplied })
    if (hasPulled || !wasAwaitingPull) this.#pullIfNew(peer, theirs, status)
    if (!hasPulled) return
    comparison.toRecheck.delete(token)
    if (!wasShort) comparison.setShortfall(token, shortfall)
  }

  /** Queues a pull from a replica whose digest has differed repeatedly, unless that difference has been listed before. */
  #pullIfNew(peer: string, theirs: TokenDigest, status: DifferenceStatus): void {
    if (status === 'again' && isWorthPulling(theirs))
      this.#options.pulls.enqueue({ source: peer, digest: theirs, purpose: 'repair', by: 'keys' })
  }

  /** Returns how many entries a replica lacks, leaving out those that were added or removed during the comparison. */
  #shortfall(sent: TokenDigest, theirs: TokenDigest): number {
    return Math.min(sent.entries, this.#options.floorExchange.counterpart(theirs).entries) - theirs.entries
  }

  /**
   * Returns whether a replica has yet to pull a token's entries from this coordinator. Meanwhile the coordinator does
   * not pull from that replica, because the two transfers would compete.
   */
  #isAwaitingPull(peer: string, theirs: TokenDigest): boolean {
    const isBehind = theirs.entries < this.#options.floorExchange.counterpart(theirs).entries
    return isBehind && this.#progress.isLacking(theirs.token, peer) && !this.#options.peers.isMerging
  }

  /**
   * Returns whether a replica whose digest differs has no more entries to offer this coordinator. If it may have some
   * and the digests have differed before, queues a pull from it. This covers mismatches that remain after the replica
   * has pulled from the coordinator.
   */
  #isKnown(peer: string, theirs: TokenDigest): boolean {
    if (!isWorthPulling(theirs)) return true
    const status = this.#options.differences.classify(peer, theirs)
    this.#pullIfNew(peer, theirs, status)
    return status === 'equal' || status === 'known'
  }

  #end({ peer, comparison, lacking }: RepairRound): void {
    const left = comparison.toRecheck.size + this.#progress.lackingTokens(peer).size
    if (left < lacking || left === 0) comparison.backoffMs = 0
    if (left === 0) comparison.dueAt = comparison.periodicAt
    else this.#retry(comparison)
  }

  #retry(comparison: Comparison): void {
    const { now, settings } = this.#context
    comparison.backoffMs = Math.min(settings.compareIntervalMs, Math.max(this.#recheckMs, comparison.backoffMs * 2))
    comparison.dueAt = Math.min(now + comparison.backoffMs, Math.max(now, comparison.periodicAt))
  }
}
