/**
 * Fills a joining node with the entries of its future ring tokens, while the old owners keep serving them. The node
 * enters the ring afterwards, so its claims find equal digests and move no data.
 *
 *      every peer knows this node ─► follow ─► pull the entries ─► confirm the streams ─► enter the ring
 *                                      ▲── drop the token ◄── its stream broke ──┘
 *
 * To follow a token is to get its coordinator's writes (followers.ts). Every peer must know this node before it stores
 * anything, because the node would otherwise miss the invalidations that they broadcast.
 *
 * A fill is only a head start. The claims and anti-entropy repair still compare all digests, and copy what is missing.
 * The node therefore enters the ring at once if the fleet is empty, and gives up on tokens that it cannot follow.
 */
import type { Ring } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import type { Pull } from '../rebalance/pull-queue.ts'
import type { PullListener, Pulls } from '../rebalance/pulls.ts'
import type { RecordApplier } from '../rebalance/record-applier.ts'
import { tokensOf } from '../ring-tokens.ts'
import type { PeerRpc } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerReply } from '../wire/messages.ts'
import { followLeaseMs } from './followers.ts'
import { UnverifiedCopies, type UnverifiedCopiesOptions } from './unverified-copies.ts'

/** How many times a joining node copies a ring token whose stream keeps breaking. */
export const fillRoundsMax = 3
/** A joining node stops waiting for its copies once they have made no progress for this long. */
export const joinStallMsMax = 10_000
/** The interval between the requests that confirm a stream, and between those that are still trying to start one. */
const confirmEveryMs = 500
const retryAfterMs = 100
const never = Number.NEGATIVE_INFINITY

/** What the joining node knows of one peer. */
interface Source {
  readonly name: string
  readonly incarnation: number | undefined
  isInFlight: boolean
  dueAt: number
  /** When this node sent the last request that the peer has accepted. */
  confirmedAt: number
  isEmpty: boolean
  /** The future ring tokens of this node that the peer coordinates, and those of them that it streams. */
  wanted: TokenSet
  followed: TokenSet
}

export interface FillOptions extends UnverifiedCopiesOptions {
  readonly rpc: PeerRpc
  readonly pulls: Pulls
  readonly applier: RecordApplier
  /** Called at the end of the fill. */
  readonly onEnd: () => void
}

export class Fill implements PullListener {
  /** Whether this node has asked any coordinator to stream its writes. */
  hasRequestedWrites = false
  readonly unverified: UnverifiedCopies
  readonly #options: FillOptions
  readonly #context: ReplicationContext
  readonly #sources = new Map<string, Source>()
  /** Returns the ring that results when this node enters it. It is set only while the fill runs. */
  #futureRing: (() => Ring) | undefined
  /** The ring for which the wanted tokens were computed, or undefined if they must be computed again. */
  #plannedFor: Ring | undefined
  #hasFollowed = false
  #hasReplicas = true
  readonly #pulling = new TokenSet()
  readonly #filled = new TokenSet()
  /** The ring tokens whose streams broke in this round. */
  readonly #broken = new TokenSet()
  #round = 1
  #requests = 0
  #caughtUpAt: number | undefined
  #progress = { at: 0, count: 0 }

  constructor(options: FillOptions) {
    this.#options = options
    this.#context = options.context
    this.unverified = new UnverifiedCopies(options)
    options.pulls.addListener(this)
  }

  get isRunning(): boolean {
    return this.#futureRing !== undefined
  }

  /** Whether any coordinator has begun to stream to this node. */
  get hasFollowed(): boolean {
    return this.#hasFollowed
  }

  /** Starts the fill. `copies` is the fleet's replication factor. */
  start(futureRing: () => Ring, copies: number): void {
    this.#hasReplicas = copies > 1
    this.#futureRing = futureRing
    this.#progress.at = this.#context.now
    this.viewChanged()
    this.tick()
  }

  viewChanged(): void {
    this.unverified.viewChanged()
    if (!this.isRunning) return
    const { peers } = this.#options
    // A node that is stopped during its fill has nothing to hand over, so it drops the tokens of all sources.
    const live = this.#context.isJoining ? peers.live : []
    for (const source of this.#sources.values()) {
      if (live.includes(source.name) && !peers.hasRestarted(source.name, source.incarnation)) continue
      this.#drop(source, source.followed)
      this.#sources.delete(source.name)
    }
    for (const name of live) {
      if (this.#sources.has(name)) continue
      this.#sources.set(name, newSource(name, peers.incarnationOf(name)))
      this.#plannedFor = undefined
    }
    if (live.length === 0) this.#end()
  }

  tick(): void {
    this.unverified.tick()
    if (this.#futureRing === undefined) return
    const { now, ring } = this.#context
    const sources = [...this.#sources.values()]
    for (const source of sources) if (now - source.confirmedAt > followLeaseMs) this.#drop(source, source.followed)
    if (sources.every(({ name, isEmpty }) => isEmpty || this.#options.peers.isAway(name))) return void this.#end()
    if (ring.members.length === 0 || this.#hasStalled()) return void this.#end()
    const isKnown = sources.every(({ confirmedAt }) => confirmedAt > never)
    if (isKnown && this.#plannedFor !== ring) this.#plan(this.#futureRing())
    if (isKnown && this.#isComplete(sources)) return void this.#end()
    for (const source of sources) {
      if (!source.isInFlight && source.dueAt <= now) this.#follow(source, isKnown ? this.#missingOf(source) : undefined)
    }
  }

  pulled({ purpose }: Pull, token: number): void {
    if (purpose === 'fill' && this.#pulling.delete(token)) this.#filled.add(token)
  }

  lost({ purpose, source }: Pull, token: number): void {
    if (purpose !== 'fill' || !this.#pulling.delete(token)) return
    this.#sources.get(source)?.followed.delete(token)
    this.#broken.add(token)
  }

  #hasStalled(): boolean {
    const { now } = this.#context
    const count = this.#options.applier.entries + this.#filled.size
    if (count !== this.#progress.count) this.#progress = { at: now, count }
    return now - this.#progress.at >= joinStallMsMax
  }

  /** Assigns each of this node's future ring tokens to its current coordinator. */
  #plan(future: Ring): void {
    const { ring, self, store } = this.#context
    const { owned, coordinated } = tokensOf(future, self)
    for (const source of this.#sources.values()) {
      source.wanted = owned.within(tokensOf(ring, source.name).coordinated)
      source.dueAt = 0
      this.#drop(source, source.followed.without(source.wanted))
    }
    // Store the entries in the eviction queues of their future roles, so that they need not move later.
    store.setCoordinatedTokens((token) => coordinated.has(token))
    this.#plannedFor = ring
  }

  #missingOf({ wanted, followed }: Source): TokenSet {
    return wanted.without(followed).without(this.#broken)
  }

  /** Returns whether all pulls have ended, and every coordinator has confirmed its stream since then. */
  #isComplete(sources: readonly Source[]): boolean {
    if (this.#pulling.size === 0 && this.#broken.size > 0 && this.#round < fillRoundsMax) {
      this.#round++
      this.#broken.clear()
    }
    if (this.#pulling.size > 0 || sources.some((source) => this.#missingOf(source).size > 0)) {
      this.#caughtUpAt = undefined
      return false
    }
    const since = this.#caughtUpAt ?? this.#context.now
    if (this.#caughtUpAt === undefined) for (const source of sources) source.dueAt = 0
    this.#caughtUpAt = since
    return sources.every(({ followed, confirmedAt }) => followed.size === 0 || confirmedAt >= since)
  }

  #follow(source: Source, tokens = new TokenSet()): void {
    const sentAt = this.#context.now
    source.isInFlight = true
    this.hasRequestedWrites ||= tokens.size > 0
    source.dueAt = sentAt + (tokens.size > 0 || source.confirmedAt === never ? retryAfterMs : confirmEveryMs)
    this.#options.rpc.request(source.name, { type: 'follow', number: ++this.#requests, tokens }, (result) => {
      source.isInFlight = false
      if (this.#sources.get(source.name) !== source || result.type !== 'reply') return
      const { reply } = result
      if (reply.type !== 'followed') return
      if (reply.isKnown) source.confirmedAt = sentAt
      source.isEmpty = reply.isEmpty
      this.#drop(source, source.followed.without(reply.tokens))
      this.#pull(source, tokens.within(reply.tokens).within(source.wanted), reply)
      this.tick()
    })
  }

  #pull(source: Source, tokens: TokenSet, reply: PeerReply & { type: 'followed' }): void {
    if (tokens.size === 0) return
    const { pulls } = this.#options
    // Late writes of an earlier stream may have arrived for these tokens.
    this.#empty(tokens)
    this.#hasFollowed = true
    source.followed.addAll(tokens)
    this.#pulling.addAll(tokens)
    const entries = Math.round(reply.entries / tokens.size)
    for (const token of tokens)
      pulls.enqueue({ source: source.name, digest: { token, entries, low: 0, high: 0 }, purpose: 'fill', by: 'pages' })
    pulls.pump()
  }

  /** Stops following ring tokens, and drops their entries, which may be outdated. */
  #drop(source: Source, tokens: TokenSet): void {
    if (tokens.size === 0) return
    source.followed = source.followed.without(tokens)
    this.#broken.addAll(tokens)
    for (const token of tokens) if (!this.#pulling.delete(token)) this.#filled.delete(token)
    this.#options.pulls.cancelExcept((token) => !tokens.has(token))
    this.#empty(tokens)
  }

  #empty(tokens: Iterable<number>): void {
    const { store } = this.#context
    const used = [...tokens].filter((token) => store.count(token) > 0 || store.floors.dropped(token) > 0)
    if (used.length > 0) store.drop(used)
  }

  #end(): void {
    if (this.#hasFollowed && !this.#hasReplicas)
      for (const { name, followed } of this.#sources.values()) this.unverified.add(name, followed)
    this.#futureRing = undefined
    this.#sources.clear()
    if (this.#hasFollowed) {
      this.#options.pulls.clear()
      this.#context.log('info', 'filled before entering the ring', { tokens: this.#filled.size, rounds: this.#round })
    }
    if (!this.#context.isStoreEmpty) this.#empty(TokenSet.all().without(this.#filled))
    this.#options.onEnd()
    this.#context.effects.push({ type: 'filled' })
  }
}

function newSource(name: string, incarnation: number | undefined): Source {
  const [wanted, followed] = [new TokenSet(), new TokenSet()]
  return { name, incarnation, isInFlight: false, dueAt: 0, confirmedAt: never, isEmpty: false, wanted, followed }
}
