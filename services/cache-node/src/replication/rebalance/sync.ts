/**
 * Syncs newly claimed tokens by pulling the entries that peers hold and this node lacks.
 *
 *      claimed ─► sources of each token ─► pulls ─► synced
 *                      └─ until then, a command first fetches its key from each source; the highest version wins
 *
 * A command on a synced token, or on a fetched key, sees everything that any source held at the time of the claim.
 * Writes during the sync win, because the claim merged the peers' clocks. A source that dies is replaced by a peer with
 * the same digest, or else by all other peers, including those that the claim did not wait for. The token counts as
 * synced once they have been pulled.
 */
import type { Version } from '@ringhold/sdk/protocol'
import type { KeyLocation } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { keyReferenceBytes } from '../record.ts'
import { TokenSet } from '../token-set.ts'
import type { KeyReference, RpcResult, TokenDigest } from '../wire/messages.ts'
import type { Acceptance, CopyApplier } from './copy-applier.ts'
import type { FetchedKeys } from './pull-filter.ts'
import type { Pull } from './pull-queue.ts'
import type { PullListener, Pulls } from './pulls.ts'

/** A placeholder for a peer that has not reported its digest. It equals no real digest. */
const unknown = { entries: 0, low: -1, high: -1 }

interface Syncing {
  /** The sources that remain to be pulled, starting with the current one. */
  readonly sources: SyncSource[]
  /**
   * Fallback sources that are pulled only if a source is lost, because they may be outdated or still hold evicted
   * entries.
   */
  readonly spares: SyncSource[]
  /**
   * Whether the token had no local entries when it was claimed, so that the first source can be pulled in whole pages.
   */
  wasEmpty: boolean
  /** The clock at the claim. Higher versions are of writes that this node executed during the sync. */
  readonly claimedAt: Version
}

/** A key that a command is waiting for. */
interface KeyWanted {
  readonly place: KeyLocation
  readonly done: (isFetched: boolean) => void
  readonly until: number
  /** The attempt number, which selects among peers that hold the same entries. */
  readonly attempt: number
}

export interface SyncOptions {
  readonly core: ReplicationContext
  readonly ownership: Ownership
  readonly pulls: Pulls
  readonly applier: CopyApplier
  readonly fetched: FetchedKeys
  /** Returns whether a record that was fetched for a command may be applied. */
  readonly acceptsFetched: Acceptance
}

export class TokenSync implements PullListener {
  readonly #core: ReplicationContext
  readonly #ownership: Ownership
  readonly #pulls: Pulls
  readonly #applier: CopyApplier
  readonly #fetched: FetchedKeys
  readonly #fetches: Fetches
  readonly #syncing = new Map<number, Syncing>()
  /** The tokens that are syncing, as a bitmap because every command checks it. */
  readonly #unsettled = new TokenSet()
  /** The incarnation of each member at the last view change. */
  readonly #incarnations = new Map<string, number>()
  /** Keys whose fetch failed and is retried on the next tick. */
  #unanswered: KeyWanted[] = []
  /** Called after the sync of newly claimed tokens has started. */
  onClaimed: (tokens: TokenSet) => void = () => {}

  constructor({ core, ownership, pulls, applier, fetched, acceptsFetched }: SyncOptions) {
    this.#core = core
    this.#ownership = ownership
    this.#pulls = pulls
    this.#applier = applier
    this.#fetched = fetched
    // A record that arrives after its token is synced is either present already, or was overwritten and then evicted.
    this.#fetches = new Fetches(
      core,
      applier,
      (place, copy) => !this.isSettled(place.token) && acceptsFetched(place, copy),
    )
    pulls.addListener(this)
  }

  get syncingTokens(): number {
    return this.#syncing.size
  }

  get entriesLeft(): number {
    return this.#pulls.entriesLeft
  }

  get pulledEntries(): number {
    return this.#applier.entries
  }

  get pulledBytesPerSecond(): number {
    return this.#applier.bytesPerSecond
  }

  /** Returns whether the token is fully synced. Every command calls this. */
  isSettled(token: number): boolean {
    return this.#unsettled.size === 0 || !this.#unsettled.has(token)
  }

  /**
   * Starts syncing tokens that this node now coordinates. `digests` maps each peer to its digests of them, and `holder`
   * is their previous, fully synced coordinator, if any. Claiming a token again adds to its sources.
   */
  claimed(tokens: TokenSet, digests: ReadonlyMap<string, readonly TokenDigest[]>, holder?: string): void {
    const claimed = [...tokens]
    // Running pulls of these tokens are cancelled, because they started before the sources reported their current
    // digests.
    if (claimed.some((token) => this.#syncing.has(token))) {
      this.#pulls.forget((token) => !tokens.has(token) || !this.#syncing.has(token))
    }
    const held = sourcesOf(digests)
    const { floors } = this.#core.store
    for (const token of claimed) {
      const mine = this.#core.store.digest(token)
      const before = this.#syncing.get(token)?.sources ?? []
      this.#abandon(token)
      const older = before.filter(({ peers }) => !peers.some((peer) => digests.has(peer)))
      const sources = [...(held.get(token) ?? []), ...older]
      if (sources.length === 0 && !floors.wasComplete(token)) floors.startEmpty(token)
      this.#core.floors.claimed(
        token,
        sources.map(({ digest }) => digest),
      )
      if (holder === undefined && mine.entries === 0) this.#putOwnersLast(token, sources)
      // The holder may know that the entries here are obsolete, although it has none itself.
      else if (holder !== undefined && mine.entries > 0 && !held.has(token)) {
        sources.unshift({ digest: { token, entries: 0, low: 0, high: 0 }, peers: [holder] })
      }
      this.#syncing.set(token, { sources, spares: [], wasEmpty: mine.entries === 0, claimedAt: this.#core.clock.last })
      this.#unsettled.add(token)
      this.#pull(token)
    }
    this.#pulls.pump()
    this.onClaimed(tokens)
  }

  /**
   * A former owner may hold values that were overwritten later. The owners know that even if the new values have expired
   * or been evicted, so they are pulled afterwards, which checks the entries that have arrived by then against them.
   */
  #putOwnersLast(token: number, sources: SyncSource[]): void {
    if (sources.length === 0) return
    const owners = this.#core.ring.owners(token).filter((owner) => owner !== this.#core.self)
    const hasOwner = ({ peers }: SyncSource) => peers.some((peer) => owners.includes(peer))
    if (sources.every(hasOwner)) return
    sources.sort((a, b) => Number(hasOwner(a)) - Number(hasOwner(b)))
    for (const owner of owners) {
      if (sources.some(({ peers }) => peers.includes(owner)) || this.#core.isAway(owner)) continue
      sources.push({ digest: { token, ...unknown }, peers: [owner] })
    }
  }

  /** Records another peer's digests of syncing tokens, so that it can replace a source that is lost. */
  alsoHeld(peer: string, digests: readonly TokenDigest[]): void {
    for (const digest of digests) {
      const syncing = this.#syncing.get(digest.token)
      if (syncing === undefined) continue
      const alike = [...syncing.sources, ...syncing.spares].find((source) => isEqual(source.digest, digest))
      if (alike === undefined) syncing.spares.push({ digest, peers: [peer] })
      else if (!alike.peers.includes(peer)) alike.peers.push(peer)
    }
  }

  released(tokens: TokenSet): void {
    for (const token of tokens) this.#abandon(token)
  }

  /**
   * Fetches the highest version of a key from all sources, then calls `done`, possibly synchronously. It passes false
   * if a source and its equivalents did not reply within the request timeout, in which case the local entry may be
   * stale.
   */
  fetchKey(place: KeyLocation, done: (isFetched: boolean) => void): void {
    const { requestTimeoutMs: askTimeoutMs, replicaTimeoutMs } = this.#core.settings
    const until = this.#core.now + Math.max(0, askTimeoutMs - replicaTimeoutMs)
    this.#fetch({ place, done, until, attempt: 0 })
  }

  dropped(): void {
    this.#syncing.clear()
    this.#unsettled.clear()
    this.#fetched.clear()
    this.#pulls.clear()
  }

  /** Cancels the pulls of tokens that this node no longer owns, and replaces sources that have a new incarnation. */
  ringChanged(): void {
    this.#distrust(this.#replaced())
    for (const token of this.#syncing.keys()) if (!this.#ownership.holds(token)) this.#abandon(token)
    this.#pulls.forget((token) => this.#ownership.isOwner(token) || this.#ownership.holds(token))
  }

  /** Returns the peers whose incarnation has changed. They may have restarted and lost entries. */
  #replaced(): ReadonlySet<string> {
    const replaced = new Set<string>()
    for (const { name, incarnation } of this.#core.view.values()) {
      const before = this.#incarnations.get(name)
      this.#incarnations.set(name, incarnation)
      if (before !== undefined && before !== incarnation) replaced.add(name)
    }
    return replaced
  }

  /**
   * Replaces the given peers with sources that have the same digest. If there are none, all other peers are added as
   * sources.
   */
  #distrust(replaced: ReadonlySet<string>): void {
    if (replaced.size === 0) return
    for (const [token, syncing] of this.#syncing) {
      const { sources, spares } = syncing
      const first = sources[0]?.peers[0]
      for (const { peers } of [...sources, ...spares]) {
        const others = peers.filter((peer) => !replaced.has(peer))
        if (others.length > 0) peers.splice(0, peers.length, ...others)
      }
      if (sources.some(({ peers }) => peers.some((peer) => replaced.has(peer)))) this.#addFallbacks(token, syncing)
      if (first !== sources[0]?.peers[0]) this.#pull(token)
    }
    this.#pulls.pump()
  }

  /** Adds all remaining peers as sources of a token after one of its sources was lost. */
  #addFallbacks(token: number, syncing: Syncing): void {
    syncing.sources.push(...this.#unreportedPeers(token, syncing), ...syncing.spares.splice(0))
    // These peers may have missed deletes whose tombstones this node has dropped. The floor now has to keep their copies
    // out, although that also hides older entries that have not been pulled yet.
    const { floors } = this.#core.store
    floors.raiseCeiling(token, floors.dropped(token))
  }

  tick(): void {
    const unanswered = this.#unanswered
    this.#unanswered = []
    for (const wanted of unanswered) this.#fetch(wanted)
    this.#pulls.tick()
  }

  pulled({ source, purpose }: Pull, token: number): void {
    const syncing = this.#syncing.get(token)
    if (purpose !== 'sync' || syncing?.sources[0]?.peers[0] !== source) return
    syncing.sources.shift()
    syncing.wasEmpty = false
    this.#pull(token)
  }

  lost({ source, purpose }: Pull, token: number): void {
    const syncing = this.#syncing.get(token)
    if (purpose !== 'sync' || syncing?.sources[0]?.peers[0] !== source) return
    syncing.sources[0].peers.shift()
    if (syncing.sources[0].peers.length === 0) {
      this.#core.log('debug', 'lost a sync source, and no other peer has the same entries for the token', {
        token,
        source,
      })
    }
    this.#pull(token)
  }

  /** Requests the token from its next source, or marks it as synced if none remains. */
  #pull(token: number): void {
    const syncing = this.#syncing.get(token) as Syncing
    for (let source = syncing.sources[0]; source !== undefined; source = syncing.sources[0]) {
      while (source.peers[0] !== undefined && this.#core.isAway(source.peers[0])) source.peers.shift()
      const [peer] = source.peers
      if (peer === undefined) this.#addFallbacks(token, syncing)
      if (peer !== undefined && !this.#core.floors.matches(source.digest)) {
        const by = syncing.wasEmpty ? 'pages' : 'keys'
        this.#pulls.want({ source: peer, digest: source.digest, purpose: 'sync', by })
        return
      }
      if (peer !== undefined && source.digest.floor !== undefined) this.#core.floors.merge(source.digest.floor)
      syncing.sources.shift()
    }
    this.#settle(token)
    if (this.#ownership.holds(token)) this.#core.store.floors.removeCeiling(token)
  }

  /** Returns the sources to fetch a key from. If one of the token's sources is lost, that is all peers. */
  #sourcesOf(token: number, syncing: Syncing): readonly SyncSource[] {
    const { sources, spares } = syncing
    const isLost = ({ peers }: SyncSource): boolean => peers.every((peer) => this.#core.isAway(peer))
    return sources.some(isLost) ? [...sources, ...spares, ...this.#unreportedPeers(token, syncing)] : sources
  }

  /**
   * Returns the peers that have not reported a digest of the token, because the claim completed before they knew its
   * ring.
   */
  #unreportedPeers(token: number, { sources, spares }: Syncing): SyncSource[] {
    const named = new Set([...sources, ...spares].flatMap(({ peers }) => peers))
    const others = this.#core.peers.filter((peer) => !named.has(peer) && !this.#core.isAway(peer))
    return others.map((peer) => ({ digest: { token, ...unknown }, peers: [peer] }))
  }

  /**
   * Ends a sync that has not finished. If a delete executed during it has lost its tombstone, only the list of fetched
   * keys still kept the sources' copies out, so the floor has to take over, although that hides entries not yet pulled.
   */
  #abandon(token: number): void {
    const { floors } = this.#core.store
    const syncing = this.#syncing.get(token)
    if (syncing === undefined) return
    if (floors.dropped(token) > syncing.claimedAt) floors.fixCeiling(token)
    this.#settle(token)
  }

  #settle(token: number): void {
    this.#syncing.delete(token)
    this.#fetched.forget(token)
    this.#unsettled.delete(token)
  }

  #fetch(wanted: KeyWanted): void {
    const { place, done, attempt } = wanted
    const syncing = this.#syncing.get(place.token)
    const peers = (syncing === undefined ? [] : this.#sourcesOf(place.token, syncing)).flatMap(({ peers }) => {
      const there = peers.filter((peer) => !this.#core.isAway(peer))
      return there[attempt % there.length] ?? []
    })
    let open = peers.length
    let isFetched = true
    if (open === 0 || this.#fetched.has(place)) {
      done(true)
      return
    }
    const reference = { cache: place.cache, key: place.key }
    for (const peer of peers) {
      this.#fetches.fetch(peer, {
        reference,
        done: (answered) => {
          // A reply does not count if the peer has stopped being a source in the meantime, for example after a restart.
          isFetched &&= answered && syncing?.sources.some(({ peers }) => peers.includes(peer)) === true
          if (--open > 0) return
          // The key must be fetched again if the token was claimed again and has new sources.
          const isStill = this.#syncing.get(place.token) === syncing
          if (isFetched && isStill) this.#fetched.add(place)
          if (isFetched && (isStill || this.isSettled(place.token))) done(true)
          else if (this.#core.now >= wanted.until) done(false)
          else this.#unanswered.push({ ...wanted, attempt: attempt + 1 })
        },
      })
    }
  }
}

/** The most bytes of keys in one fetch request. */
const requestBytesMax = 65_536

interface Fetch {
  readonly reference: KeyReference
  /** Called with whether the source replied. If it did, its record of the key has been processed. */
  readonly done: (answered: boolean) => void
}

interface Lane {
  isInFlight: boolean
  waiting: Fetch[]
}

/**
 * Fetches single keys that commands are waiting for. Each source has one request in flight, and keys needed in the
 * meantime are batched into the next one.
 */
export class Fetches {
  readonly #core: ReplicationContext
  readonly #applier: CopyApplier
  readonly #accepts: Acceptance
  readonly #lanes = new Map<string, Lane>()

  constructor(core: ReplicationContext, applier: CopyApplier, accepts: Acceptance) {
    this.#core = core
    this.#applier = applier
    this.#accepts = accepts
  }

  fetch(source: string, { reference, done }: Fetch): void {
    let lane = this.#lanes.get(source)
    if (lane === undefined) {
      lane = { isInFlight: false, waiting: [] }
      this.#lanes.set(source, lane)
    }
    lane.waiting.push({ reference, done })
    this.#go(source, lane)
  }

  #go(source: string, lane: Lane): void {
    if (lane.isInFlight) return
    if (lane.waiting.length === 0) {
      this.#lanes.delete(source)
      return
    }
    let count = 0
    for (let bytes = 0; count < lane.waiting.length && bytes < requestBytesMax; count++) {
      bytes += keyReferenceBytes((lane.waiting[count] as Fetch).reference)
    }
    const asked = lane.waiting.splice(0, count)
    lane.isInFlight = true
    const request = { type: 'fetch', references: asked.map(({ reference }) => reference) } as const
    this.#core.sendRequest(
      source,
      request,
      (outcome) => this.#settled(source, asked, outcome),
      this.#core.settings.replicaTimeoutMs,
    )
  }

  #settled(source: string, asked: Fetch[], outcome: RpcResult): void {
    const lane = this.#lanes.get(source) as Lane
    lane.isInFlight = false
    const reply = outcome.type === 'reply' && outcome.reply.type === 'copies' ? outcome.reply : undefined
    if (reply !== undefined) this.#applier.take(reply.copies, this.#accepts)
    // If the reply was full, its cursor says how many of the keys it covers.
    const looked = reply === undefined ? asked.length : Math.max(1, reply.cursor ?? asked.length)
    lane.waiting.unshift(...asked.slice(looked))
    this.#go(source, lane)
    for (const { done } of asked.slice(0, looked)) done(reply !== undefined)
  }
}

/**
 * A group of peers with equal digests for a token. One of them is pulled from, and the others are fallbacks. Groups
 * with different digests are pulled one after another.
 */
export interface SyncSource {
  readonly digest: TokenDigest
  /** The peers of the group, starting with the one to pull from. */
  readonly peers: string[]
}

/** Groups the peers of each token by digest, with the largest entry count first. */
export function sourcesOf(digests: ReadonlyMap<string, readonly TokenDigest[]>): Map<number, SyncSource[]> {
  const byToken = new Map<number, SyncSource[]>()
  for (const [peer, held] of digests) {
    for (const digest of held) {
      const sources = byToken.get(digest.token)
      const alike = sources?.find((source) => isEqual(source.digest, digest))
      if (alike !== undefined) alike.peers.push(peer)
      else if (sources === undefined) byToken.set(digest.token, [{ digest, peers: [peer] }])
      else sources.push({ digest, peers: [peer] })
    }
  }
  for (const [token, sources] of byToken) {
    sources.sort((a, b) => b.digest.entries - a.digest.entries)
    // Rotating by token spreads the work across peers that hold the same entries.
    for (const { peers } of sources) peers.push(...peers.splice(0, token % peers.length))
  }
  return byToken
}

/** Returns whether two digests describe the same entries and the same version floor. */
export function isEqual(a: Omit<TokenDigest, 'token'>, b: Omit<TokenDigest, 'token'>): boolean {
  return a.floor?.version === b.floor?.version && a.entries === b.entries && a.low === b.low && a.high === b.high
}
