/**
 * Invalidates a whole cache, or all entries with a tag, on every node. An invalidation says that these entries count as
 * deleted up to a version. Stores check it on every lookup and free the memory later.
 *
 *     phase 1   every node deletes the matching entries that it holds now, and replies with its clock
 *     phase 2   every node gets the final version, which is above all of those clocks
 *
 * Writes that were acknowledged before the call began are gone from every node when it returns, and never reappear.
 * Later writes are kept, because a node that has the invalidation issues higher versions.
 *
 * If every member acknowledged the invalidation, it can be dropped once each store has swept its entries. Otherwise it
 * is marked as missed, and a node that was unreachable fetches it before coordinating any ring token (catch-up.ts).
 *
 * A full tag log may drop a missed invalidation early. A version floor then replaces it (store/version-floors.ts).
 */
import { RingholdError, type Version } from '@ringhold/sdk/internal/protocol'
import type { Leases } from '../../leases/leases.ts'
import { nodeIdsMax } from '../../store/hybrid-clock.ts'
import type { Watches } from '../../watches/watches.ts'
import type { ReplicationContext } from '../context.ts'
import type { NodeCommand } from '../node-command.ts'
import type { PeerStates } from '../peer-states.ts'
import type { PeerRpc } from '../rpc.ts'
import type { PeerReply, PeerRequest, ReplicatedInvalidation } from '../wire/messages.ts'
import { Broadcasts, broadcastMsMax } from './broadcasts.ts'
import { CatchUp } from './catch-up.ts'
import type { OpenRounds } from './open-rounds.ts'

/** A request to delete all entries in a cache, or those that have any of the given tags. */
export interface InvalidationRequest {
  readonly cache: string
  /** The hashes of the tags to invalidate (see `tagHash`). If omitted, the whole cache is cleared. */
  readonly tags?: readonly number[]
  /**
   * The caller's connection. If the connection closes while the invalidation request is still queued, the request is
   * not executed.
   */
  readonly caller?: NodeCommand['caller']
}

type InvalidationCallback = (error?: RingholdError) => void

interface QueuedRequest extends InvalidationRequest {
  readonly dueAt: number
  readonly done: InvalidationCallback
}

/** The record of an invalidation that cleared a whole cache, which this node keeps to pass on to its peers. */
interface Clear {
  readonly version: Version
  readonly keptUntil: number
  readonly receivedAt: number
}

/**
 * The maximum number of two-phase invalidation broadcasts (rounds) in flight. Further invalidation requests wait and
 * are batched into one round.
 */
export const invalidationRoundsMax = 8
/** Queued requests are combined into one broadcast until it has this many invalidations. */
const invalidationsPerRound = 4_096
/** How long a node keeps gossiping a cache clear after receiving it. */
const gossipedMs = 60_000

export interface InvalidatorOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly openRounds: OpenRounds
  readonly leases: Leases
  readonly watches: Watches
}

export class Invalidator {
  readonly #options: InvalidatorOptions
  readonly #context: ReplicationContext
  readonly #clears = new Map<string, Clear>()
  /**
   * By cache, the version of a clear that has not been reported, because peers pass on a first phase like a finished
   * clear. It is reported after all if the second phase never comes.
   */
  readonly #unreported = new Map<string, Version>()
  readonly #broadcasts: Broadcasts
  readonly #catchUp: CatchUp
  #queue: QueuedRequest[] = []
  #rounds = 0
  #nextGossipAt = 0

  constructor(options: InvalidatorOptions) {
    this.#options = options
    this.#context = options.context
    this.#broadcasts = new Broadcasts(options)
    this.#catchUp = new CatchUp({
      ...options,
      apply: (invalidations) => this.#applyMissed(invalidations),
      clears: () => this.#clearsSince(Number.NEGATIVE_INFINITY),
    })
  }

  /** Whether no invalidation broadcast is in flight. */
  get isQuiet(): boolean {
    return this.#broadcasts.size === 0
  }

  /** Deletes everything in a cache, or all entries with a tag, on all nodes; `done` is called once. */
  invalidate(request: InvalidationRequest, done: InvalidationCallback): void {
    this.#queue.push({ ...request, dueAt: this.#context.now + broadcastMsMax, done })
    this.#beginRounds()
  }

  /** Handles a peer's request to apply invalidations, or to read those that it missed. */
  serve(request: Extract<PeerRequest, { type: 'invalidate' | 'missed-invalidations' }>): PeerReply {
    if (request.type === 'missed-invalidations') return this.#catchUp.serve(request)
    this.#applyPhase(request.invalidations)
    const { checksum } = this.#context.ring
    return (request.ring ?? checksum) === checksum ? { type: 'noted' } : { type: 'other-ring', ring: checksum }
  }

  /**
   * Returns what a peer must know before it takes over tokens from this node: the recent cache clears, and how far to
   * read this node's log of tag invalidations.
   */
  forClaim(): Pick<PeerReply & { type: 'released' }, 'invalidations' | 'invalidationLogEnd'> {
    const clears = this.#clearsSince(Number.NEGATIVE_INFINITY)
    const end = this.#context.store.missedInvalidationsEnd
    return end === 0 ? { invalidations: clears } : { invalidations: clears, invalidationLogEnd: end }
  }

  /**
   * Applies the invalidations that a peer sent when it released ring tokens to this node, reads any missed ones from
   * the peer's log, and then calls `done`, possibly synchronously.
   */
  fromClaim(
    peer: string,
    { invalidations = [], invalidationLogEnd = 0 }: PeerReply & { type: 'released' },
    done: () => void,
  ): void {
    this.#applyMissed(invalidations)
    this.#catchUp.until(peer, invalidationLogEnd, done)
  }

  viewChanged(): void {
    this.#catchUp.viewChanged()
  }

  tick(): void {
    const { now, settings, store } = this.#context
    this.#broadcasts.tick()
    this.#catchUp.tick()
    this.#options.openRounds.tick(now)
    for (const [cache, version] of this.#unreported)
      if (!this.#options.openRounds.mayBeFirstPhase(cache, version)) this.#report({ cache, version })
    if (this.#queue.length > 0) this.#dropAbandoned()
    if (!this.#options.peers.isAnyAbsent) store.floors.noteAllPresent()
    if (this.#clears.size === 0 || now < this.#nextGossipAt) return
    this.#nextGossipAt = now + settings.compareIntervalMs
    for (const [cache, { keptUntil, receivedAt }] of this.#clears) {
      if (keptUntil <= now && store.forgetClear(cache, receivedAt)) this.#clears.delete(cache)
    }
    const { random } = this.#context
    const peers = this.#options.peers.live
    const invalidations = this.#clearsSince(now - gossipedMs)
    const peer = peers[Math.floor(random() * peers.length)]
    if (peer !== undefined && invalidations.length > 0)
      this.#options.rpc.request(peer, { type: 'invalidate', invalidations }, () => {})
  }

  #beginRounds(): void {
    while (this.#rounds < invalidationRoundsMax && this.#queue.length > 0) {
      this.#dropAbandoned()
      let count = 0
      for (let invalidations = 0; count < this.#queue.length && invalidations < invalidationsPerRound; count++) {
        invalidations += this.#queue[count]?.tags?.length ?? 1
      }
      if (count > 0) this.#runRound(this.#queue.splice(0, count))
    }
  }

  /** Fails the queued invalidation requests that have waited for too long, or whose callers have disconnected. */
  #dropAbandoned(): void {
    const isAbandoned = ({ dueAt, caller }: QueuedRequest) => dueAt <= this.#context.now || caller?.destroyed === true
    const abandoned = this.#queue.filter(isAbandoned)
    if (abandoned.length === 0) return
    this.#queue = this.#queue.filter((request) => !isAbandoned(request))
    const detail = 'the invalidation was not started, because earlier ones are still waiting for a node'
    for (const { done } of abandoned) done(new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, executed: 'no' }))
  }

  #runRound(requests: readonly QueuedRequest[]): void {
    this.#rounds++
    const end: InvalidationCallback = (error) => {
      this.#rounds--
      for (const { done } of requests) done(error)
      this.#beginRounds()
    }
    this.#runPhase(requests, { isFirstPhase: true }, (error, isComplete) => {
      if (error !== undefined) return end(error)
      this.#runPhase(requests, { isDelivered: isComplete && !this.#options.peers.isAnyAbsent }, end)
    })
  }

  #runPhase(
    requests: readonly InvalidationRequest[],
    phase: Pick<ReplicatedInvalidation, 'isFirstPhase' | 'isDelivered'>,
    done: (error: RingholdError | undefined, isComplete: boolean) => void,
  ): void {
    const { clock, wallMs, settings } = this.#context
    const version = clock.next(wallMs)
    const ttlMs = settings.tombstoneGraceMs
    const { isFirstPhase = false, isDelivered = false } = phase
    const invalidations = requests.flatMap(({ cache, tags = [undefined] }) =>
      tags.map((tag): ReplicatedInvalidation => ({ cache, tag, version, ttlMs, isFirstPhase, isDelivered })),
    )
    this.#applyPhase(invalidations)
    this.#broadcasts.toAll(invalidations, done)
  }

  /** Applies one phase of a two-phase invalidation, and records whether the second phase is still to come. */
  #applyPhase(invalidations: readonly ReplicatedInvalidation[]): void {
    const { clock, now } = this.#context
    const isLateDuplicate = invalidations.every((each) => each.isFirstPhase && this.#isFinished(each))
    const endsRound = !isLateDuplicate && this.#options.openRounds.note(invalidations, clock.last, now)
    this.#apply(invalidations, endsRound)
  }

  /**
   * Applies invalidations that were made while this node was unreachable. Just after a partition, they are marked as
   * delivered to all members. Dropping an undelivered invalidation later makes this node reject older entries, which
   * would include valid writes that have yet to arrive from the other side.
   */
  #applyMissed(invalidations: readonly ReplicatedInvalidation[]): void {
    this.#apply(
      this.#options.peers.isMerging ? invalidations.map((each) => ({ ...each, isDelivered: true })) : invalidations,
    )
  }

  #apply(invalidations: readonly ReplicatedInvalidation[], endsRound = false): void {
    const { store, clock, now } = this.#context
    const clearedCaches = new Set<string>()
    const tagsByCache = new Map<string, number[]>()
    for (const invalidation of invalidations) {
      const { cache, tag, ttlMs, isFirstPhase = false } = invalidation
      if (ttlMs <= 0 || (isFirstPhase && this.#isFinished(invalidation))) continue
      const version = isFirstPhase ? firstPhaseVersion(invalidation, clock.last) : invalidation.version
      if (tag === undefined && version <= (this.#clears.get(cache)?.version ?? 0)) continue
      this.#context.observeVersion(version)
      const keptUntil = now + ttlMs
      if (
        !store.invalidate(
          { cache, tag, version, keptUntil, isFirstPhase, isMissed: !isFirstPhase && !invalidation.isDelivered },
          now,
        )
      )
        continue
      if (store.clearedVersion(cache) === version && tag === undefined) {
        this.#clears.set(cache, { version, keptUntil, receivedAt: now })
      }
      // Invalidate the loads that are in progress, because a client may have read its value from the backing
      // data source before the invalidation.
      this.#options.leases.invalidated(cache, tag)
      if (tag === undefined) clearedCaches.add(cache)
      else if (tagsByCache.has(cache)) tagsByCache.get(cache)?.push(tag)
      else tagsByCache.set(cache, [tag])
      if (isFirstPhase) continue
      const mayBeUnfinished =
        tag === undefined && !endsRound && this.#options.openRounds.mayBeFirstPhase(cache, version)
      if (mayBeUnfinished) this.#unreported.set(cache, version)
      else this.#report(invalidation)
    }
    for (const cache of clearedCaches) this.#options.watches.cleared(cache)
    for (const [cache, tags] of tagsByCache) this.#options.watches.cleared(cache, tags)
  }

  #report({ cache, tag, version }: Pick<ReplicatedInvalidation, 'cache' | 'tag' | 'version'>): void {
    if (tag === undefined) this.#unreported.delete(cache)
    this.#context.effects.push({ type: 'invalidated', cache, isOfTag: tag !== undefined, version })
  }

  /**
   * Returns whether the first-phase message of a two-phase invalidation has arrived after the second phase was applied,
   * as happens with a delayed duplicate.
   */
  #isFinished({ cache, tag, version }: ReplicatedInvalidation): boolean {
    const { store } = this.#context
    const known =
      tag === undefined
        ? { version: store.clearedVersion(cache), isFirstPhase: false }
        : store.tagInvalidationOf(cache, tag)
    if (known === undefined || known.isFirstPhase || known.version < version) return false
    // The lowest bits of a version identify the node that issued it.
    return known.version % nodeIdsMax === version % nodeIdsMax
  }

  #clearsSince(since: number): ReplicatedInvalidation[] {
    const invalidations: ReplicatedInvalidation[] = []
    for (const [cache, { version, keptUntil, receivedAt }] of this.#clears) {
      if (receivedAt >= since) invalidations.push({ cache, version, ttlMs: keptUntil - this.#context.now })
    }
    return invalidations
  }
}

/**
 * Returns the version up to which the first phase of an invalidation deletes entries. It is at least the local clock,
 * so that it covers every entry on this node. A version's low bits are a node id. For a clear, they must differ from
 * the initiator's id, or peers would mistake the version for that of the second phase.
 */
function firstPhaseVersion({ tag, version }: ReplicatedInvalidation, clock: Version): Version {
  const local = Math.max(version, clock)
  return tag === undefined && local % nodeIdsMax === version % nodeIdsMax ? local + 1 : local
}
