/**
 * Syncs the ring tokens that this node has just claimed (taken ownership of), by pulling the entries that peers hold
 * and this node lacks. The peers that hold entries of a token are its sources.
 *
 *      claimed ─► sources of each token ─► pulls ─► synced
 *                      └─ until then, a command first fetches its key from each source; the highest version wins
 *
 * A command on a synced token, or on a fetched key, sees everything that any source held at the time of the claim.
 * Writes during the sync win, because the claim advanced this node's clock past the peers' clocks. A source that dies
 * is replaced by a peer with the same digest, or else by all other peers, including those whose reply the claim did not
 * wait for. The token counts as synced once those peers have been pulled from.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { KeyLocation } from '../../store/store.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import { type FloorExchange, lowestFloor } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { type PeerStates, RestartWatcher } from '../peer-states.ts'
import { keyReferenceBytes, keyReferenceText } from '../record.ts'
import type { PeerRpc } from '../rpc.ts'
import type { TokenSet } from '../token-set.ts'
import type { KeyReference, ReplicatedRecord, RpcResult, TokenDigest } from '../wire/messages.ts'
import { decodeRecords } from '../wire/records.ts'
import type { FetchedKeys } from './pull-filter.ts'
import type { Pull } from './pull-queue.ts'
import type { PullListener, Pulls } from './pulls.ts'
import type { RecordApplier, RecordFilter } from './record-applier.ts'

/** A placeholder digest for a peer that has not reported its digest of a ring token. It equals no real digest. */
const unknown = { entries: 0, low: -1, high: -1 }

const noPeers: readonly string[] = []

interface SyncState {
  /** The sources from which the ring token's entries remain to be pulled, in order. */
  readonly sources: SyncSource[]
  /** Sources that are used only if a preferred peer is lost. Their entries may be outdated or evicted elsewhere. */
  readonly fallbacks: SyncSource[]
  /**
   * Whether the ring token had no local entries when this node acquired it. If so, all records can be pulled from the
   * first peer without listing its keys first.
   */
  wasEmpty: boolean
  /**
   * The hybrid logical clock when this node acquired the ring token. Higher versions belong to writes that this node
   * executed while it was pulling the token's entries.
   */
  readonly claimedAt: Version
}

/** A key that must be fetched from peers before a waiting command can run. */
interface PendingKeyFetch {
  readonly location: KeyLocation
  readonly done: (isFetched: boolean) => void
  readonly until: number
  /** The number of failed attempts so far. Each retry asks the next of the peers that hold the same entries. */
  readonly attempt: number
}

export interface SyncOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly completeness: Completeness
  readonly floorExchange: FloorExchange
  readonly ownership: Ownership
  readonly pulls: Pulls
  readonly applier: RecordApplier
  readonly fetched: FetchedKeys
  /** Returns whether a record that was fetched for a command may be applied. */
  readonly acceptsFetched: RecordFilter
  /** Called after this node has started to sync the tokens that it has just acquired. */
  readonly onClaimed: (tokens: TokenSet) => void
}

export class TokenSync implements PullListener {
  readonly #options: SyncOptions
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #completeness: Completeness
  readonly #pulls: Pulls
  readonly #fetched: FetchedKeys
  readonly #fetches: Fetches
  readonly #syncing = new Map<number, SyncState>()
  readonly #restarts: RestartWatcher
  /** Keys whose fetch failed and is retried on the next tick. */
  #fetchRetries: PendingKeyFetch[] = []

  constructor(options: SyncOptions) {
    this.#options = options
    const { context, pulls, fetched, acceptsFetched } = options
    this.#context = context
    this.#peers = options.peers
    this.#completeness = options.completeness
    this.#pulls = pulls
    this.#fetched = fetched
    this.#restarts = new RestartWatcher(options.peers)
    // Ignore a fetched record that arrives after its token has finished syncing. The record is either present already,
    // or was overwritten by a value that has since been evicted.
    this.#fetches = new Fetches({
      ...options,
      accepts: (location, record) => this.#completeness.isSyncing(location.token) && acceptsFetched(location, record),
    })
    pulls.addListener(this)
  }

  get isCopying(): boolean {
    return this.#pulls.isCopying
  }

  get entriesLeft(): number {
    return this.#pulls.entriesLeft
  }

  get pulledEntries(): number {
    return this.#options.applier.entries
  }

  get pulledBytesPerSecond(): number {
    return this.#options.applier.bytesPerSecond
  }

  /**
   * Starts pulling the entries of ring tokens that this node has just acquired. `digests` maps each peer to its digests
   * of those tokens, and `holder` is the previous coordinator if it had all of their entries. If a token is acquired
   * again during its sync, the new peers are added to those that remain to be pulled from.
   */
  claimed(tokens: TokenSet, digests: ReadonlyMap<string, readonly TokenDigest[]>, holder?: string): void {
    const claimed = [...tokens]
    // Running pulls of these ring tokens are cancelled, because the pulls started before the peers reported their
    // current digests.
    if (claimed.some((token) => this.#syncing.has(token))) {
      this.#pulls.cancelExcept((token) => !tokens.has(token) || !this.#syncing.has(token))
    }
    const sourcesByToken = sourcesOf(digests, this.#peers.isMerging)
    for (const token of claimed) {
      const mine = this.#context.store.digest(token)
      const before = this.#syncing.get(token)?.sources ?? []
      this.#abandon(token)
      const older = before.filter(({ peers }) => !peers.some((peer) => digests.has(peer)))
      const reported = [...(sourcesByToken.get(token) ?? []), ...older]
      const sources = holder === undefined ? this.#withoutOutdated(token, reported) : reported
      if (sources.length === 0) this.#completeness.startedWithoutPeers(token)
      this.#options.floorExchange.claimed(
        token,
        sources.map(({ digest }) => digest),
        holder,
      )
      if (holder === undefined && mine.entries === 0) this.#putOwnersLast(token, sources)
      // Pull from the ring token's previous coordinator even though that node has no entries for the token. That node
      // may know that the local entries are obsolete.
      else if (holder !== undefined && mine.entries > 0 && !sourcesByToken.has(token)) {
        sources.unshift({ digest: { token, entries: 0, low: 0, high: 0 }, peers: [holder] })
      }
      this.#syncing.set(token, {
        sources,
        fallbacks: [],
        wasEmpty: mine.entries === 0,
        claimedAt: this.#context.clock.last,
      })
      this.#completeness.syncStarted(token)
      this.#pull(token)
    }
    this.#pulls.pump()
    this.#options.onClaimed(tokens)
  }

  /**
   * Removes a ring token's former owners from the peers to pull from, if they may hold deleted entries whose tombstones
   * no longer exist anywhere. That happens if this node crashed while the token's replicas were still being filled, and
   * the replicas have since dropped the tombstones. The cost is that live entries are lost too, if only former owners
   * hold them.
   */
  #withoutOutdated(token: number, sources: SyncSource[]): SyncSource[] {
    const { ring, incarnation } = this.#context
    // Incarnation 1 shows that this node has not restarted, because a node raises its incarnation if the fleet
    // remembers an earlier process of the same name.
    if (incarnation === 1 || this.#completeness.stateOf(token) !== 'partial' || sources.length < 2) return sources
    const owners = ring.owners(token)
    const replicas = sources.filter(({ peers }) => peers.some((peer) => owners.includes(peer)))
    if (replicas.length === 0 || replicas.some(({ digest }) => digest.floor?.version !== 0)) return sources
    const dropped = Math.max(...replicas.map(({ digest }) => digest.floor?.dropped ?? 0))
    const isAnyCurrent = sources.some(({ digest }) => (digest.floor?.version ?? 0) >= dropped)
    return dropped <= lowestFloor || isAnyCurrent ? sources : replicas
  }

  /**
   * Sorts the peers to pull a ring token from, so that its current owners come last. A former owner may hold values
   * that were later overwritten, and the pull from the current owners then removes those values.
   */
  #putOwnersLast(token: number, sources: SyncSource[]): void {
    if (sources.length === 0) return
    const owners = this.#context.ring.owners(token).filter((owner) => owner !== this.#context.self)
    const hasOwner = ({ peers }: SyncSource) => peers.some((peer) => owners.includes(peer))
    if (sources.every(hasOwner)) return
    sources.sort((a, b) => Number(hasOwner(a)) - Number(hasOwner(b)))
    for (const owner of owners) {
      if (sources.some(({ peers }) => peers.includes(owner)) || this.#peers.isAway(owner)) continue
      sources.push({ digest: { token, ...unknown }, peers: [owner] })
    }
  }

  /**
   * Records another peer's digests of the tokens that are syncing. This node can then pull from that peer if the one
   * that it is pulling from fails.
   */
  addFallbackSource(peer: string, digests: readonly TokenDigest[]): void {
    for (const digest of digests) {
      const syncing = this.#syncing.get(digest.token)
      if (syncing === undefined) continue
      const equivalent = [...syncing.sources, ...syncing.fallbacks].find((source) => isEqual(source.digest, digest))
      if (equivalent === undefined) syncing.fallbacks.push({ digest, peers: [peer] })
      else if (!equivalent.peers.includes(peer)) equivalent.peers.push(peer)
    }
  }

  /** Returns the peers that reported entries of a token that is still syncing, and that do not own the token. */
  formerOwnersOf(token: number): readonly string[] {
    if (!this.#completeness.isSyncing(token)) return noPeers
    const { sources, fallbacks } = this.#syncing.get(token) as SyncState
    const owners = this.#context.ring.owners(token)
    return [...sources, ...fallbacks].flatMap(({ peers }) => peers).filter((peer) => !owners.includes(peer))
  }

  released(tokens: TokenSet): void {
    for (const token of tokens) this.#abandon(token)
  }

  /**
   * Fetches the highest version of a key whose ring token is still syncing, then calls `done`, possibly synchronously.
   * One peer of each remaining source must reply. `done` receives false if a source did not reply within the request
   * timeout. The local entry may then be stale.
   */
  fetchKey(location: KeyLocation, done: (isFetched: boolean) => void): void {
    const { requestTimeoutMs, replicaTimeoutMs } = this.#context.settings
    const until = this.#context.now + Math.max(0, requestTimeoutMs - replicaTimeoutMs)
    this.#fetch({ location, done, until, attempt: 0 })
  }

  /**
   * Records a write. An unconditional write runs even if the fetch of its key has failed. The sync must not bring the old
   * entry back after that, although the tombstone may be dropped before the token has a version floor.
   */
  written(location: KeyLocation): void {
    if (this.#completeness.isSyncing(location.token)) this.#fetched.add(location, false)
  }

  dropped(): void {
    this.#syncing.clear()
    this.#completeness.storeCleared()
    this.#fetched.clear()
    this.#pulls.clear()
  }

  /** Cancels the pulls of tokens that this node no longer owns, and moves pulls away from peers that have restarted. */
  ringChanged(): void {
    this.#replaceSources(new Set(this.#restarts.takeRestarted(this.#context.view.keys())))
    for (const token of this.#syncing.keys()) if (!this.#options.ownership.holds(token)) this.#abandon(token)
    if (this.#context.isJoining) return
    this.#pulls.cancelExcept((token) => this.#options.ownership.isOwner(token) || this.#options.ownership.holds(token))
  }

  /**
   * Replaces the given peers, in every unfinished token sync, with peers that reported the same digest of the token. If
   * there is no such peer, the token is also pulled from all other peers.
   */
  #replaceSources(replaced: ReadonlySet<string>): void {
    if (replaced.size === 0) return
    for (const [token, syncing] of this.#syncing) {
      const { sources, fallbacks } = syncing
      const first = sources[0]?.peers[0]
      for (const { peers } of [...sources, ...fallbacks]) {
        const others = peers.filter((peer) => !replaced.has(peer))
        if (others.length > 0) peers.splice(0, peers.length, ...others)
      }
      if (sources.some(({ peers }) => peers.some((peer) => replaced.has(peer)))) this.#addFallbacks(token, syncing)
      if (first !== sources[0]?.peers[0]) this.#pull(token)
    }
    this.#pulls.pump()
  }

  /** Schedules pulls of a ring token from all remaining peers, after a peer that held its entries was lost. */
  #addFallbacks(token: number, syncing: SyncState): void {
    syncing.sources.push(...this.#unreportedPeers(token, syncing), ...syncing.fallbacks.splice(0))
    this.#completeness.syncSourceLost(token)
  }

  tick(): void {
    const retries = this.#fetchRetries
    this.#fetchRetries = []
    for (const pending of retries) this.#fetch(pending)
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
      this.#context.log('debug', 'lost a sync source, and no other peer has the same entries for the ring token', {
        token,
        source,
      })
    }
    this.#pull(token)
  }

  /**
   * Pulls a ring token's entries from the next peer that holds some, or marks the token as synced if no such peer
   * remains.
   */
  #pull(token: number): void {
    const syncing = this.#syncing.get(token) as SyncState
    for (let source = syncing.sources[0]; source !== undefined; source = syncing.sources[0]) {
      while (source.peers[0] !== undefined && this.#peers.isAway(source.peers[0])) source.peers.shift()
      const [peer] = source.peers
      if (peer === undefined) this.#addFallbacks(token, syncing)
      if (peer !== undefined && !this.#options.floorExchange.matches(source.digest)) {
        const by = syncing.wasEmpty ? 'pages' : 'keys'
        this.#pulls.enqueue({ source: peer, digest: source.digest, purpose: 'sync', by })
        return
      }
      if (peer !== undefined && source.digest.floor !== undefined)
        this.#options.floorExchange.merge(source.digest.floor, peer)
      syncing.sources.shift()
    }
    this.#endSync(token)
    this.#completeness.syncFinished(token, this.#options.ownership.holds(token))
  }

  /**
   * Returns the sources to fetch a single key from while its ring token is syncing. If a whole source that holds
   * the token's entries is unavailable, the result includes all peers.
   */
  #sourcesOf(token: number, syncing: SyncState): readonly SyncSource[] {
    const { sources, fallbacks } = syncing
    const isLost = ({ peers }: SyncSource): boolean => peers.every((peer) => this.#peers.isAway(peer))
    return sources.some(isLost) ? [...sources, ...fallbacks, ...this.#unreportedPeers(token, syncing)] : sources
  }

  /**
   * Returns the peers that have not reported a digest of the ring token, because this node acquired the token before
   * they had learned of the new ring.
   */
  #unreportedPeers(token: number, { sources, fallbacks }: SyncState): SyncSource[] {
    const named = new Set([...sources, ...fallbacks].flatMap(({ peers }) => peers))
    const others = this.#peers.live.filter((peer) => !named.has(peer) && !this.#peers.isAway(peer))
    return others.map((peer) => ({ digest: { token, ...unknown }, peers: [peer] }))
  }

  #abandon(token: number): void {
    const syncing = this.#syncing.get(token)
    if (syncing === undefined) return
    this.#completeness.syncAbandoned(token, syncing.claimedAt, () => this.#fetched.snapshot(token))
    this.#endSync(token)
  }

  #endSync(token: number): void {
    this.#syncing.delete(token)
    this.#fetched.forget(token)
  }

  #fetch(pending: PendingKeyFetch): void {
    const { location, done, attempt } = pending
    const syncing = this.#syncing.get(location.token)
    const peers = (syncing === undefined ? [] : this.#sourcesOf(location.token, syncing)).flatMap(({ peers }) => {
      const available = peers.filter((peer) => !this.#peers.isAway(peer))
      const peer = available[attempt % available.length]
      return peer === undefined ? [] : { peer, isSubstitute: peer !== available[0] }
    })
    let open = peers.length
    let isFetched = true
    if (open === 0 || this.#fetched.has(location)) {
      done(true)
      return
    }
    const reference = { cache: location.cache, key: location.key }
    for (const { peer, isSubstitute } of peers) {
      this.#fetches.fetch(peer, {
        reference,
        done: (records) => {
          const answered = records !== undefined && !(isSubstitute && this.#isUnconfirmed(location, records))
          // A reply does not count if this node has stopped pulling the ring token from that peer in the meantime, for
          // example because the peer restarted.
          isFetched &&= answered && syncing?.sources.some(({ peers }) => peers.includes(peer)) === true
          if (--open > 0) return
          // The key must be fetched again if this node has reacquired the ring token in the meantime, because other
          // peers may now hold its entries.
          const isUnchanged = this.#syncing.get(location.token) === syncing
          if (isFetched && isUnchanged) this.#fetched.add(location)
          if (isFetched && (isUnchanged || !this.#completeness.isSyncing(location.token))) done(true)
          else if (this.#context.now >= pending.until) done(false)
          else this.#fetchRetries.push({ ...pending, attempt: attempt + 1 })
        },
      })
    }
  }

  /**
   * Returns whether this node has an entry from before its claim that a peer's reply neither confirms nor replaces. Only
   * the preferred source can then tell whether the entry was deleted. Another peer may have dropped the tombstone since
   * it reported an equal digest, and a partial copy has no version floor to replace it.
   */
  #isUnconfirmed(location: KeyLocation, records: readonly ReplicatedRecord[]): boolean {
    const version = this.#context.currentVersion(location, 'kept')
    if (version === undefined || version > (this.#syncing.get(location.token)?.claimedAt ?? 0)) return false
    const text = keyReferenceText(location)
    return !records.some((record) => record.version === version && keyReferenceText(record) === text)
  }
}

/** The most bytes of keys in one fetch request. */
const requestBytesMax = 65_536

interface Fetch {
  readonly reference: KeyReference
  /** Called with the records of the peer's reply, which have already been applied, or with undefined if it failed. */
  readonly done: (records: readonly ReplicatedRecord[] | undefined) => void
}

interface FetchesOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly applier: RecordApplier
  readonly accepts: RecordFilter
}

interface FetchQueue {
  isInFlight: boolean
  waiting: Fetch[]
}

/**
 * Fetches a key from peers on demand, when a command needs it before rebalancing has copied it. One request per peer is
 * in flight at a time, and keys needed in the meantime are batched into the next request.
 */
export class Fetches {
  readonly #options: FetchesOptions
  readonly #context: ReplicationContext
  readonly #queues = new Map<string, FetchQueue>()

  constructor(options: FetchesOptions) {
    this.#options = options
    this.#context = options.context
  }

  fetch(source: string, { reference, done }: Fetch): void {
    const queue = this.#queues.get(source) ?? { isInFlight: false, waiting: [] }
    this.#queues.set(source, queue)
    queue.waiting.push({ reference, done })
    this.#sendNext(source, queue)
  }

  #sendNext(source: string, queue: FetchQueue): void {
    if (queue.isInFlight) return
    if (queue.waiting.length === 0) {
      this.#queues.delete(source)
      return
    }
    let count = 0
    for (let bytes = 0; count < queue.waiting.length && bytes < requestBytesMax; count++) {
      bytes += keyReferenceBytes((queue.waiting[count] as Fetch).reference)
    }
    const batch = queue.waiting.splice(0, count)
    queue.isInFlight = true
    const request = { type: 'fetch', references: batch.map(({ reference }) => reference) } as const
    this.#options.rpc.request(
      source,
      request,
      (result) => this.#onResult(source, batch, result),
      this.#context.settings.replicaTimeoutMs,
    )
  }

  #onResult(source: string, batch: Fetch[], result: RpcResult): void {
    const queue = this.#queues.get(source) as FetchQueue
    queue.isInFlight = false
    const reply = result.type === 'reply' && result.reply.type === 'records' ? result.reply : undefined
    const records =
      reply && this.#options.applier.apply(reply.records, source, this.#options.accepts)
        ? decodeRecords(reply.records)
        : undefined
    // If the reply reached its size limit, its cursor is the number of requested keys that the peer processed.
    const processed = reply === undefined ? batch.length : Math.max(1, reply.cursor ?? batch.length)
    queue.waiting.unshift(...batch.slice(processed))
    this.#sendNext(source, queue)
    for (const { done } of batch.slice(0, processed)) done(records)
  }
}

/**
 * The peers that reported equal digests for a ring token. This node pulls the token's entries from one of them, and the
 * others are fallbacks. Sources with different digests are pulled from one after another.
 */
export interface SyncSource {
  readonly digest: TokenDigest
  /** The peers that hold identical entries for the ring token, starting with the one to pull from. */
  readonly peers: string[]
}

/**
 * Returns the sources of each ring token, from the peers' digests. The source with the most entries comes first. After a
 * partition, each peer with a version floor is a source of its own, because equal floors can have different filters.
 */
export function sourcesOf(
  digests: ReadonlyMap<string, readonly TokenDigest[]>,
  isMerging: boolean,
): Map<number, SyncSource[]> {
  const byToken = new Map<number, SyncSource[]>()
  for (const [peer, ofPeer] of digests) {
    for (const digest of ofPeer) {
      const sources = byToken.get(digest.token)
      const mayBeFiltered = isMerging && (digest.floor?.version ?? 0) > lowestFloor
      const equivalent = mayBeFiltered ? undefined : sources?.find((source) => isEqual(source.digest, digest))
      if (equivalent !== undefined) equivalent.peers.push(peer)
      else if (sources === undefined) byToken.set(digest.token, [{ digest, peers: [peer] }])
      else sources.push({ digest, peers: [peer] })
    }
  }
  for (const [token, sources] of byToken) {
    sources.sort((a, b) => b.digest.entries - a.digest.entries)
    // Rotating the list of peers by the token number spreads the pulls across peers that hold the same entries.
    for (const { peers } of sources) peers.push(...peers.splice(0, token % peers.length))
  }
  return byToken
}

/**
 * Returns whether two digests describe the same entries, and agree on the version below which absent keys are deleted.
 */
export function isEqual(a: Omit<TokenDigest, 'token'>, b: Omit<TokenDigest, 'token'>): boolean {
  return a.floor?.version === b.floor?.version && a.entries === b.entries && a.low === b.low && a.high === b.high
}
