/**
 * Invalidates a whole cache, or all entries with a tag, on every node. An invalidation (a `Cut`) says that these entries
 * count as deleted up to a version. Stores check it on every lookup and free the memory later.
 *
 *     phase 1   every node deletes what it holds now, and replies with its clock
 *     phase 2   every node gets the final version, which is above all of those clocks
 *
 * What was acknowledged before the call began is gone on every node when it returns, and does not come back. What is
 * written afterwards stays, because a node that has the invalidation issues higher versions.
 *
 * If every member confirmed, nothing needs the invalidation once each store has swept its entries. Otherwise it is marked
 * as missed. A node that was away then fetches it before it coordinates anything (catch-up.ts), and a version floor
 * replaces it if it has to be dropped before its grace period ends.
 */
import { type CommandView, capabilities, defaultLimits, RingholdError, type Version } from '@ringhold/sdk/protocol'
import { nodeIdsMax } from '../../store/hybrid-clock.ts'
import type { Core } from '../context.ts'
import type { Cut, PeerReply, PeerRequest } from '../wire/messages.ts'
import { Broadcasts, broadcastMsMax } from './broadcasts.ts'
import { Keepers } from './capability-check.ts'
import { CatchUp, missedCuts } from './catch-up.ts'

/** Cutting is a request to delete everything in a cache, or the entries that have one of some tags. */
export interface Cutting {
  readonly cache: string
  /** See tag-hash.ts. */
  readonly tags?: readonly number[]
  /** The caller's connection. A request that has not begun when it closes is not executed. */
  readonly caller?: CommandView['caller']
}

type Done = (error?: RingholdError) => void

interface Queued extends Cutting {
  readonly dueAt: number
  readonly done: Done
}

/** Clear is an invalidation of a whole cache that this node remembers. */
interface Clear {
  readonly version: Version
  readonly keptUntil: number
  readonly receivedAt: number
}

/** Rounds of the two phases in flight. Further requests wait, and then share a round. */
export const invalidationRoundsMax = 8
/** A round takes no further requests once it has this many invalidations. */
const cutsPerRound = 4_096
/** Invalidations in the answer to a claim: what a node of version 0.1.0 can hold of tags, and what the frame can count. */
const legacyTagCuts = 32_768
const cutsPerAnswer = 65_535
/** For how long a clear is gossiped after it was received. */
const gossipedMs = 60_000

export class Cuts {
  readonly #core: Core
  readonly #clears = new Map<string, Clear>()
  readonly #broadcasts: Broadcasts
  readonly #catchUp: CatchUp
  readonly #cutKeepers: Keepers
  readonly #largeKeepers: Keepers
  #queue: Queued[] = []
  #rounds = 0
  #nextGossipAt = 0

  constructor(core: Core) {
    this.#core = core
    this.#broadcasts = new Broadcasts(core)
    this.#catchUp = new CatchUp(core, (cuts) => this.#learn(cuts))
    const keepersOf = (what: string, needs: number) =>
      new Keepers(core, what, (names, done) => this.#broadcasts.checkCapabilities(names, needs, done))
    this.#cutKeepers = keepersOf('tags', capabilities.cuts)
    this.#largeKeepers = keepersOf(`values of more than ${defaultLimits.valueBytesMax} bytes`, capabilities.largeValues)
  }

  /** Whether nothing is in flight. */
  get isQuiet(): boolean {
    return this.#broadcasts.size === 0
  }

  /** Deletes everything in a cache, or all entries with a tag, on all nodes; `done` is called once. */
  cut(what: Cutting, done: Done): void {
    this.#queue.push({ ...what, dueAt: this.#core.now + broadcastMsMax, done })
    this.#beginRounds()
  }

  /** Answers a peer that sends invalidations, or asks for those that it missed. */
  serve(request: Extract<PeerRequest, { type: 'cut' | 'missed-cuts' }>): PeerReply {
    if (request.type === 'missed-cuts') return this.#catchUp.serve(request)
    this.#take(request.cuts)
    const { checksum } = this.#core.ring
    return (request.ring ?? checksum) === checksum ? { type: 'noted' } : { type: 'other-ring', ring: checksum }
  }

  /** Returns what the answer to a claim says about invalidations. */
  forClaim({ fetchesMissedCuts }: PeerRequest & { type: 'claim' }): { cuts: Cut[]; missedCutsEnd?: number } {
    const clears = this.#clearsSince(Number.NEGATIVE_INFINITY)
    const end = this.#core.store.missedInvalidationsEnd
    if (end === 0) return { cuts: clears }
    if (fetchesMissedCuts) return { cuts: clears, missedCutsEnd: end }
    const { cuts } = missedCuts(this.#core, end - 2 * legacyTagCuts, 2 * legacyTagCuts)
    return { cuts: clears.concat(cuts.slice(-legacyTagCuts)).slice(0, cutsPerAnswer) }
  }

  /** Applies the invalidations that a peer's answer to a claim names, and then calls `done`, perhaps at once. */
  fromClaim(peer: string, { cuts = [], missedCutsEnd = 0 }: PeerReply & { type: 'released' }, done: () => void): void {
    this.#learn(cuts)
    this.#catchUp.until(peer, missedCutsEnd, done)
  }

  /**
   * Returns whether all members can store what a command writes; false while they are being asked. Throws
   * RINGHOLD_UNSUPPORTED if one cannot.
   */
  isKept({ type, tags, value }: CommandView): boolean {
    if (type !== 'set') return true
    const areTagsKept = tags === undefined || this.#cutKeepers.areAll()
    return areTagsKept && (value.length <= defaultLimits.valueBytesMax || this.#largeKeepers.areAll())
  }

  viewChanged(): void {
    this.#catchUp.viewChanged()
  }

  tick(): void {
    const { now, settings, store, absences } = this.#core
    this.#broadcasts.tick()
    this.#catchUp.tick()
    if (this.#queue.length > 0) this.#dropAbandoned()
    if (!absences.isAnyAbsent) store.floors.noteAllPresent()
    if (this.#clears.size === 0 || now < this.#nextGossipAt) return
    this.#nextGossipAt = now + settings.compareIntervalMs
    for (const [cache, { keptUntil, receivedAt }] of this.#clears) {
      if (keptUntil <= now && store.forgetClear(cache, receivedAt)) this.#clears.delete(cache)
    }
    const { peers, random } = this.#core
    const cuts = this.#clearsSince(now - gossipedMs)
    const peer = peers[Math.floor(random() * peers.length)]
    if (peer !== undefined && cuts.length > 0) this.#core.ask(peer, { type: 'cut', cuts }, () => {})
  }

  #beginRounds(): void {
    while (this.#rounds < invalidationRoundsMax && this.#queue.length > 0) {
      this.#dropAbandoned()
      let count = 0
      for (let cuts = 0; count < this.#queue.length && cuts < cutsPerRound; count++) {
        cuts += this.#queue[count]?.tags?.length ?? 1
      }
      if (count > 0) this.#runRound(this.#queue.splice(0, count))
    }
  }

  /** Fails the requests that have waited for too long, or whose callers have disconnected. */
  #dropAbandoned(): void {
    const isAbandoned = ({ dueAt, caller }: Queued) => dueAt <= this.#core.now || caller?.destroyed === true
    const abandoned = this.#queue.filter(isAbandoned)
    if (abandoned.length === 0) return
    this.#queue = this.#queue.filter((request) => !isAbandoned(request))
    const detail = 'the invalidation was not begun, because earlier ones are still waiting for a node'
    for (const { done } of abandoned) done(new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, executed: 'no' }))
  }

  #runRound(requests: readonly Queued[]): void {
    this.#rounds++
    const end: Done = (error) => {
      this.#rounds--
      for (const { done } of requests) done(error)
      this.#beginRounds()
    }
    // An invalidation that one member refuses must not have deleted anything on the others.
    this.#cutKeepers.ensure((unsupported) => {
      if (unsupported !== undefined) return end(unsupported)
      this.#runPhase(requests, { isComing: true }, (error, isComplete) => {
        if (error !== undefined) return end(error)
        this.#runPhase(requests, { isDelivered: isComplete && !this.#core.absences.isAnyAbsent }, end)
      })
    })
  }

  #runPhase(
    requests: readonly Cutting[],
    phase: Pick<Cut, 'isComing' | 'isDelivered'>,
    done: (error: RingholdError | undefined, isComplete: boolean) => void,
  ): void {
    const { clock, wallMs, settings } = this.#core
    const version = clock.next(wallMs)
    const ttlMs = settings.tombstoneGraceMs
    const { isComing = false, isDelivered = false } = phase
    const cuts = requests.flatMap(({ cache, tags = [undefined] }) =>
      tags.map((tag): Cut => ({ cache, tag, version, ttlMs, isComing, isDelivered })),
    )
    this.#take(cuts)
    this.#broadcasts.toAll(cuts, done)
  }

  /**
   * Applies invalidations that were made without this node. After a partition, the side that made them answers for
   * them. They must not raise floors on this side, which does not have the other side's writes yet.
   */
  #learn(cuts: readonly Cut[]): void {
    this.#take(this.#core.absences.isMerging ? cuts.map((cut) => ({ ...cut, isDelivered: true })) : cuts)
  }

  #take(cuts: readonly Cut[]): void {
    const { store, leases, watches, clock, now, effects } = this.#core
    const changedCaches = new Set<string>()
    for (const cut of cuts) {
      const { cache, tag, ttlMs, isComing = false } = cut
      if (ttlMs <= 0 || (isComing && this.#isFinished(cut))) continue
      // Otherwise an entry that is touched between the two phases would get a version above the final one.
      const version = isComing ? Math.max(cut.version, clock.last) : cut.version
      if (tag === undefined && version <= (this.#clears.get(cache)?.version ?? 0)) continue
      this.#core.hear(version)
      const keptUntil = now + ttlMs
      if (!store.invalidate({ cache, tag, version, keptUntil, isComing, isMissed: !isComing && !cut.isDelivered }, now))
        continue
      if (store.clearedVersion(cache) === version && tag === undefined) {
        this.#clears.set(cache, { version, keptUntil, receivedAt: now })
      }
      // A value that is being loaded may have been read from its source before the invalidation.
      leases.cut(cache, tag)
      changedCaches.add(cache)
      if (!isComing) effects.push({ type: 'cut', cache, isOfTag: tag !== undefined })
    }
    for (const cache of changedCaches) watches.cleared(cache)
  }

  /** Returns whether the first phase of an invalidation arrives after its second one, as a delayed duplicate does. */
  #isFinished({ cache, tag, version }: Cut): boolean {
    const { store } = this.#core
    const known =
      tag === undefined
        ? { version: store.clearedVersion(cache), isComing: false }
        : store.tagInvalidationOf(cache, tag)
    if (known === undefined || known.isComing || known.version < version) return false
    // The lowest bits of a version name the node that issued it.
    return known.version % nodeIdsMax === version % nodeIdsMax
  }

  #clearsSince(since: number): Cut[] {
    const cuts: Cut[] = []
    for (const [cache, { version, keptUntil, receivedAt }] of this.#clears) {
      if (receivedAt >= since) cuts.push({ cache, version, ttlMs: keptUntil - this.#core.now })
    }
    return cuts
  }
}
