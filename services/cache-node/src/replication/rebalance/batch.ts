/**
 * Pulls the entries of a batch of ring tokens from one peer (the source), one request at a time.
 *
 *      by pages   pull ─► records ─► pull … ─► done
 *      by keys    list ─► key versions ─► fetch the missing keys ─► records ─► list … ─► done
 *
 * The last page carries the source's version floors. This node then also requests the local keys that the source did
 * not list, and receives a tombstone for each one that has been deleted.
 *
 * A failed request is retried with backoff, so at most one page is repeated. If the source restarts, the pull starts
 * again, because the source may have lost its entries and its cursors.
 */
import type { KeyLocation } from '../../store/store.ts'
import type { BackgroundWork } from '../background-work.ts'
import type { ReplicationContext } from '../context.ts'
import type { FloorExchange } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { keyReferenceBytes, keyReferenceText } from '../record.ts'
import type { PeerRpc } from '../rpc.ts'
import { unpacedFactor } from '../settings.ts'
import { TokenSet } from '../token-set.ts'
import type { KeyVersion, PageEnd, PeerReply, PeerRequest, RpcResult, TokenFloor } from '../wire/messages.ts'
import type { RecordView } from '../wire/records.ts'
import type { Pull, TokenPull } from './pull-queue.ts'
import type { RecordApplier } from './record-applier.ts'

/** The first backoff after a failed request. It doubles up to the request timeout. */
const backoffMsMin = 50
/**
 * This node stops pulling from a peer once its requests to that peer have kept failing for this long. The unit is
 * request timeouts.
 */
const timeoutsBeforeGivingUp = 10
/**
 * The byte limit of a page that lists only keys and versions, as a fraction of the limit for a page of full records.
 */
const listShare = 1 / 16

export interface BatchHost {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly background: BackgroundWork
  readonly peers: PeerStates
  readonly floorExchange: FloorExchange
  readonly ownership: Pick<Ownership, 'holds'>
  readonly applier: RecordApplier
  /** Returns whether to fetch the record for a key and version that the peer listed. */
  readonly shouldFetch: (location: KeyLocation, keyVersion: KeyVersion, pull: Pull) => boolean
  /** Returns whether a received record may be applied to the store. */
  readonly accepts: (location: KeyLocation, record: RecordView, pull: Pull) => boolean
  readonly ended: (batch: PullBatch, endReason: 'pulled' | 'lost') => void
}

export class PullBatch implements Pull {
  readonly source: string
  readonly purpose: TokenPull['purpose']
  readonly by: TokenPull['by']
  /** Whether this node lacks most of the entries, as a new owner does. */
  readonly isBulk: boolean
  /** The estimated number of entries that remain to be pulled. */
  entriesLeft = 0
  /** When the pull started. The pull delivers all entries that the peer held for these ring tokens at that time. */
  startedAt: number
  #tokens: TokenSet
  #cursor: number | undefined
  /** The keys whose records still have to be fetched. They come from the latest page of keys that the peer listed. */
  #references: KeyVersion[] = []
  /** The keys that the peer has listed so far. */
  readonly #listed = new Set<string>()
  /**
   * The version floors that the peer sent with its last page. An entry below its ring token's floor counts as deleted
   * unless the peer holds it.
   */
  #floors: readonly TokenFloor[] = []
  /** The hybrid logical clock when the pull began. Local entries with a higher version were written during the pull. */
  readonly #startClock: number
  #isLast = false
  #isInFlight = false
  #hasEnded = false
  #incarnation: number | undefined
  #failingSince: number | undefined
  #backoffMs = 0
  #resumeAt = 0
  readonly #host: BatchHost

  /**
   * Creates a batch from one or more requests to pull a ring token. All requests must have the same source peer,
   * purpose and transfer method.
   */
  constructor(tokenPulls: readonly TokenPull[], host: BatchHost) {
    const { source, purpose, by } = tokenPulls[0] as TokenPull
    this.source = source
    this.purpose = purpose
    this.by = by
    this.#tokens = TokenSet.of(tokenPulls.map(({ digest }) => digest.token))
    for (const { digest } of tokenPulls) this.entriesLeft += digest.entries
    this.#host = host
    this.startedAt = host.context.now
    this.#startClock = host.context.clock.last
    this.#incarnation = this.#host.peers.incarnationOf(this.source)
    const stored = tokenPulls.reduce((sum, { digest }) => sum + host.context.store.count(digest.token), 0)
    this.isBulk = by === 'pages' || 2 * stored < this.entriesLeft
  }

  get tokens(): TokenSet {
    return this.#tokens
  }

  /** Schedules the next request, unless one is in flight or the batch is backing off. */
  step(): void {
    const { context, rpc, peers, background } = this.#host
    if (this.#hasEnded || this.#isInFlight || context.now < this.#resumeAt) return
    this.#isInFlight = true
    let references = 0
    const create = (stepFactor: number): PeerRequest => {
      if (peers.hasRestarted(this.source, this.#incarnation)) this.#restart()
      // After a failure, ask for a small page, because the link may be too slow for a large one.
      const factor = this.#failingSince === undefined ? stepFactor : 1
      const request = this.#nextRequest(factor * context.settings.pageBytesMax)
      references = request.type === 'fetch' ? request.references.length : 0
      return request
    }
    const onResult = (result: RpcResult) => this.#onResult(result, references)
    // A leaving node may have the only copy of the entries that their new coordinator lacks.
    const isUrgent = this.purpose === 'sync' && context.view.get(this.source)?.status === 'leaving'
    if (isUrgent) rpc.request(this.source, create(unpacedFactor), onResult)
    else background.request(this.source, () => (this.#hasEnded ? undefined : create(background.stepFactor)), onResult)
  }

  /** Removes the tokens for which `keep` returns false, and ends the batch if none remain. */
  retainTokens(keep: (token: number) => boolean): void {
    const kept = TokenSet.of([...this.#tokens].filter(keep))
    if (kept.size === this.#tokens.size) return
    this.#tokens = kept
    if (kept.size === 0) this.#end('lost')
  }

  /** Ends the batch without notifying the pull scheduler. Late replies from the peer are ignored. */
  abandon(): void {
    this.#hasEnded = true
  }

  #restart(): void {
    this.#incarnation = this.#host.peers.incarnationOf(this.source)
    this.startedAt = this.#host.context.now
    this.#cursor = undefined
    this.#references = []
    this.#listed.clear()
    this.#floors = []
    this.#isLast = false
  }

  #nextRequest(bytesMax: number): PeerRequest {
    const references = this.#references.slice(0, countWithin(this.#references, bytesMax * listShare))
    if (references.length > 0) return { type: 'fetch', references }
    const page = { tokens: this.#tokens, cursor: this.#cursor }
    return this.by === 'pages'
      ? { type: 'pull', ...page, bytesMax }
      : { type: 'list', ...page, bytesMax: Math.ceil(bytesMax * listShare) }
  }

  #onResult(result: RpcResult, references: number): void {
    this.#isInFlight = false
    if (this.#hasEnded) return
    if (result.type !== 'reply' || !this.#accept(result.reply, references)) {
      this.#failed()
      return
    }
    this.#failingSince = undefined
    this.#backoffMs = 0
    if (!this.#isLast || this.#references.length > 0) {
      this.step()
      return
    }
    const { floorExchange, ownership } = this.#host
    for (const floor of this.#floors) {
      if (!this.#tokens.has(floor.token)) continue
      if (ownership.holds(floor.token)) floorExchange.merge(floor, this.source)
      else floorExchange.adopt(floor, this.source)
    }
    this.#end('pulled')
  }

  /**
   * Processes the peer's reply to a list, pull or fetch request. Returns false if the reply does not match the request.
   */
  #accept(reply: PeerReply, references: number): boolean {
    if (reply.type === 'keyVersions' && references === 0 && this.by === 'keys') {
      this.#references = reply.keyVersions.filter((keyVersion) => {
        const location = this.#host.applier.locationOf(keyVersion)
        this.#listed.add(keyReferenceText(keyVersion))
        return this.#host.shouldFetch(location, keyVersion, this)
      })
      this.entriesLeft = Math.max(0, this.entriesLeft - reply.keyVersions.length + this.#references.length)
      this.#advanceCursor(reply)
      if (this.#isLast) this.#addUnlisted()
      return true
    }
    if (reply.type !== 'records') return false
    const processed = reply.cursor ?? references
    if (references > 0 ? !(processed > 0) : this.by !== 'pages') return false
    const { applier, accepts, floorExchange } = this.#host
    const entriesBefore = applier.entries
    // A fill has emptied the tokens that it has cancelled, and they must stay empty.
    const isWanted = (token: number) => this.purpose !== 'fill' || this.#tokens.has(token)
    const applies = (location: KeyLocation, record: RecordView): boolean => {
      if (!isWanted(location.token) || !accepts(location, record, this)) return false
      if (this.#floors.length > 0) floorExchange.countRemoval(location, record)
      return true
    }
    if (!applier.apply(reply.records, this.source, applies)) return false
    this.entriesLeft = Math.max(0, this.entriesLeft - (applier.entries - entriesBefore))
    if (references > 0) this.#references = this.#references.slice(processed)
    else this.#advanceCursor(reply)
    return true
  }

  #advanceCursor({ cursor, floors = [] }: PageEnd): void {
    this.#cursor = cursor
    this.#floors = floors
    this.#isLast = cursor === undefined
  }

  /**
   * Queues a fetch for each local key that the peer did not list. The peer returns a tombstone for each of those keys
   * that it has deleted.
   */
  #addUnlisted(): void {
    const { context, ownership } = this.#host
    const checked = TokenSet.of(this.#floors.map(({ token }) => token).filter((token) => this.#tokens.has(token)))
    // After a takeover or a partition, also ask about the local keys that the peer did not list in the ring tokens
    // coordinated here. This node may have missed an overwrite whose value has since expired or been evicted on the
    // peer.
    if (this.purpose === 'sync' || this.#host.peers.isMerging) {
      for (const token of this.#tokens) if (ownership.holds(token)) checked.add(token)
    }
    if (checked.size === 0) return
    const all = { changesMax: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY }
    const { keyVersions } = context.store.list(
      { tokens: (token) => checked.has(token), omitsTombstones: () => true, ...all },
      context.now,
    )
    for (const { location, version } of keyVersions) {
      if (version > this.#startClock) continue
      if (!this.#listed.has(keyReferenceText(location)))
        this.#references.push({ cache: location.cache, key: location.key, version })
    }
  }

  #failed(): void {
    const { now, settings } = this.#host.context
    this.#failingSince ??= now
    this.#backoffMs = Math.min(settings.requestTimeoutMs, Math.max(backoffMsMin, this.#backoffMs * 2))
    this.#resumeAt = now + this.#backoffMs
    if (now - this.#failingSince >= timeoutsBeforeGivingUp * settings.requestTimeoutMs) this.#end('lost')
  }

  #end(endReason: 'pulled' | 'lost'): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#host.ended(this, endReason)
  }
}

/** Returns how many of the keys fit in one message, which is at least one. */
function countWithin(keyVersions: readonly KeyVersion[], bytesMax: number): number {
  let bytes = 0
  let count = 0
  while (count < keyVersions.length && (count === 0 || bytes < bytesMax))
    bytes += keyReferenceBytes(keyVersions[count++] as KeyVersion)
  return count
}
