/**
 * Serves the requests with which peers compare, list, pull, fetch and evict this node's entries.
 *
 * This node refuses to compare the digests of ring tokens that it does not own. Without that rule, two nodes with
 * different rings could both drop the same entries. Each node would rely on the other node's copy.
 */
import { FrameWriter, RingholdError } from '@ringhold/sdk/internal/protocol'
import { EntryView, type KeyLocation } from '../../store/store.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import { type FloorExchange, isWorthPulling } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { HandoverSteps } from '../rebalance/handover.ts'
import type { PullFilter } from '../rebalance/pull-filter.ts'
import type { Pulls } from '../rebalance/pulls.ts'
import { expiryMarginMs, type RecordApplier } from '../rebalance/record-applier.ts'
import { isExpiryCheck } from '../rebalance/stray-expiry.ts'
import { backoffMsMin, type Strays } from '../rebalance/strays.ts'
import { keyReferenceBytes, recordBytes, recordOf, ttlMsOf } from '../record.ts'
import { tokensOf } from '../ring-tokens.ts'
import { unpacedFactor } from '../settings.ts'
import type { TokenSet } from '../token-set.ts'
import type {
  KeyReference,
  KeyVersion,
  PageEnd,
  PeerReply,
  PeerRequest,
  ReplicatedRecord,
  TokenDigest,
} from '../wire/messages.ts'
import { encodedBytes, encodeRecords, writeRecord } from '../wire/records.ts'
import type { Differences } from './differences.ts'
import type { Repair } from './repair.ts'

/**
 * The maximum number of records in one page sent to a peer, however small they are. Applying this many takes the peer a
 * few milliseconds.
 */
const changesMax = 512
/** The number of records in a paced page, which a peer requests with a size of at most `pageBytesMax`. */
const pacedChanges = 256
/**
 * The maximum number of keys in one reply to a peer's request to list keys and versions. A listed key is much cheaper
 * to process than a full record.
 */
const keysPerList = 2_048
/** The approximate bytes that a reply's header and one digest take on the wire, for the metric of repair traffic. */
const replyBytes = 32
const digestBytes = 14
/** The bytes that a record usually takes beyond its size in the store, mostly for its cache name and content type. */
const namesBytes = 64

export interface PeerRequestHandlerOptions {
  readonly context: ReplicationContext
  readonly completeness: Completeness
  readonly floorExchange: FloorExchange
  readonly ownership: Ownership
  readonly pulls: Pulls
  readonly repair: Repair
  readonly differences: Differences
  readonly pullFilter: PullFilter
  readonly strays: Pick<Strays, 'tokens'>
  readonly applier: RecordApplier
  readonly handoverSteps: HandoverSteps
}

/** The peer requests that read or compare the local store. */
export type DataRequest = Extract<PeerRequest, { type: 'compare' | 'verify' | 'list' | 'pull' | 'fetch' | 'evict' }>

type PageOfTokensRequest = Extract<DataRequest, { type: 'list' | 'pull' }>

export class PeerRequestHandler {
  readonly #options: PeerRequestHandlerOptions
  readonly #context: ReplicationContext
  readonly #floorExchange: FloorExchange

  constructor(options: PeerRequestHandlerOptions) {
    this.#options = options
    this.#context = options.context
    this.#floorExchange = options.floorExchange
  }

  serve(request: DataRequest, from: string): PeerReply {
    if (request.type === 'list' || request.type === 'pull') this.#options.handoverSteps.pageRequested(from, request)
    switch (request.type) {
      case 'compare':
        return this.#compare(request, from)
      case 'verify':
        return this.#verify(request, from)
      case 'list':
        return this.#list(request, from)
      case 'pull':
        return this.#pull(request, from)
      case 'fetch':
        return this.#fetch(request.references, from)
      case 'evict':
        return this.#evict(request.keyVersions)
    }
  }

  #compare({ digests, wantsUnapplied }: Extract<DataRequest, { type: 'compare' }>, from: string): PeerReply {
    const { ownership, differences, pulls, pullFilter, applier } = this.#options
    if (!digests.every(({ token }) => ownership.isOwner(token)))
      return this.#refusal('does not own all of these ring tokens')
    const isFormerOwner = digests[0] !== undefined && !this.#context.ring.owners(digests[0].token).includes(from)
    if (isFormerOwner && isExpiryCheck(digests))
      return { type: 'compared', differing: [], known: digests.filter(({ token }) => this.#awaitsEntries(token)) }
    // The entries have not arrived yet, so make the former owner retry instead of listing all keys. The refusal has a
    // retry delay only while entries are arriving, which shows a leaving node that its handover makes progress.
    if (isFormerOwner && pulls.isCopying)
      return this.#refusal(
        'is still copying its ring tokens',
        applier.bytesPerSecond > 0 ? { retryAfterMs: backoffMsMin } : {},
      )
    pullFilter.reconsiderDeclined()
    const differing: TokenDigest[] = []
    const known: TokenDigest[] = []
    const unapplied: number[] = []
    for (const theirs of digests) {
      const { token } = theirs
      const isApplied = differences.isApplied(from, token)
      const status = differences.classify(from, theirs)
      const isFromCoordinator = this.#context.ring.coordinator(token) === from
      if (status === 'equal') {
        if (isFromCoordinator) this.#confirmComplete(token)
        continue
      }
      const mine = this.#floorExchange.digest(token)
      // An earlier pull did not resolve this digest mismatch, so this node does not pull again. It still reports its
      // own digest, because the peer may lack entries that this node has. A replica that is short of memory gives a
      // former owner the same reply, which then does not wait for it.
      if (status === 'known' || (isFormerOwner && !ownership.holds(token) && pullFilter.declinesReplicas)) {
        known.push(mine)
        continue
      }
      differing.push(mine)
      if (wantsUnapplied && !isApplied) unapplied.push(token)
      const isPulled = mine.entries === 0 || status === 'again'
      // Only the coordinator pulls leftover entries from a former owner of the ring token. Replicas then get those
      // entries from the coordinator.
      const mayPullFromPeer = ownership.holds(token) || isFromCoordinator
      if (
        !isPulled ||
        !mayPullFromPeer ||
        !(ownership.holds(token) ? isWorthPulling(theirs) : theirs.entries > 0) ||
        this.#options.completeness.isSyncing(token)
      )
        continue
      pulls.enqueue({ source: from, digest: theirs, purpose: 'repair', by: pullFilter.pullMethod(token) })
    }
    pulls.pump()
    this.#options.repair.bytesSent += replyBytes + (differing.length + known.length) * digestBytes
    return { type: 'compared', differing, known, ...(unapplied.length > 0 && { unapplied }) }
  }

  /** Returns whether a token may still need a former owner's entries. Only its coordinator can know that it does not. */
  #awaitsEntries(token: number): boolean {
    const { ownership, completeness } = this.#options
    return !ownership.isMine(token) || !ownership.holds(token) || completeness.isSyncing(token)
  }

  #verify({ digest, tokens }: Extract<DataRequest, { type: 'verify' }>, from: string): PeerReply {
    const { ownership, differences, repair } = this.#options
    const { store, ring } = this.#context
    repair.bytesSent += replyBytes
    if (tokens.without(ownership.owned).size > 0) return this.#refusal('does not own all of these ring tokens')
    const { entries, low, high } = store.combinedDigest(tokens.bits)
    if (entries !== digest.entries || low !== digest.low || high !== digest.high)
      return this.#refusal('has other entries in these ring tokens')
    differences.equal(from, tokens)
    for (const token of tokens.within(tokensOf(ring, from).coordinated)) this.#confirmComplete(token)
    return { type: 'noted' }
  }

  /** Records that this replica has the same entries for a token as the coordinator. */
  #confirmComplete(token: number): void {
    if (this.#options.ownership.state(token) === 'none') this.#options.completeness.matchedCoordinator(token)
  }

  #pageEnd(tokens: TokenSet, cursor: number | undefined): PageEnd {
    const floors = cursor === undefined ? this.#floorExchange.floorsOf(tokens) : []
    return floors.length === 0 ? { cursor } : { cursor, floors }
  }

  #refusal(reason: string, facts: { readonly retryAfterMs?: number } = {}): PeerReply {
    const detail = `${this.#context.self} ${reason}`
    return { type: 'refused', error: new RingholdError('RINGHOLD_RING_UNSETTLED', { detail, ...facts }) }
  }

  #list({ tokens, cursor, bytesMax }: PageOfTokensRequest, from: string): PeerReply {
    const { store, now } = this.#context
    const selected = (token: number): boolean => tokens.has(token)
    const { omitsTombstones } = this.#floorExchange
    const aliveAt = now + expiryMarginMs
    const page = store.list(
      { tokens: selected, cursor, changesMax: keysPerList, bytesMax, aliveAt, omitsTombstones },
      now,
    )
    const keyVersions: KeyVersion[] = []
    for (const { location, version, isTombstone } of page.keyVersions) {
      const keyVersion = { cache: location.cache, key: location.key, version, isTombstone }
      this.#options.repair.bytesSent += keyReferenceBytes(keyVersion)
      keyVersions.push(keyVersion)
    }
    this.#options.repair.served(from, tokens, { isFirst: cursor === undefined, isLast: page.cursor === undefined })
    return { type: 'keyVersions', keyVersions, ...this.#pageEnd(tokens, page.cursor) }
  }

  #pull({ tokens, cursor, bytesMax }: PageOfTokensRequest, from: string): PeerReply {
    const { store, now } = this.#context
    const { omitsTombstones } = this.#floorExchange
    const page = store.page(
      {
        tokens: (token) => tokens.has(token),
        cursor,
        changesMax: bytesMax > this.#context.settings.pageBytesMax ? changesMax : pacedChanges,
        bytesMax,
        omitsTombstones,
      },
      now,
    )
    const writer = new FrameWriter(page.bytes + page.count * namesBytes)
    page.each((location, change) => {
      const ttlMs = ttlMsOf(change, now)
      writer.reserve(encodedBytes(location, change, undefined))
      writeRecord(writer, location, change, ttlMs, undefined)
      if (!(change instanceof EntryView)) this.#context.freeValueOf(change)
    })
    this.#options.repair.bytesSent += writer.length
    this.#options.repair.served(from, tokens, { isFirst: cursor === undefined, isLast: page.cursor === undefined })
    return { type: 'records', records: writer.bytes, ...this.#pageEnd(tokens, page.cursor) }
  }

  /**
   * Returns the records of the given keys. If the reply reaches its size limit, the reply's cursor is the number of
   * keys processed.
   */
  #fetch(references: readonly KeyReference[], from: string): PeerReply {
    const { store, now, settings } = this.#context
    const records: ReplicatedRecord[] = []
    let bytes = 0
    for (const [at, reference] of references.entries()) {
      if (bytes >= unpacedFactor * settings.pageBytesMax || records.length >= changesMax)
        return this.#replyWith(records, at)
      const location = this.#locationOf(reference)
      this.#options.repair.fetched(from, location.token)
      const change = store.change(location, now)
      bytes += this.#add(
        records,
        change === undefined ? this.#floorExchange.tombstoneFor(location) : recordOf(location, change, now),
      )
    }
    return this.#replyWith(records, undefined)
  }

  #replyWith(records: readonly ReplicatedRecord[], cursor: number | undefined): PeerReply {
    const encoded = encodeRecords(records)
    for (const record of records) this.#context.freeValueOf(record)
    return { type: 'records', records: encoded, cursor }
  }

  /**
   * Evicts the keys that a peer has evicted, at that version or an older one, except in ring tokens that this node
   * coordinates. A former owner also drops tombstones. A replica keeps its tombstones and returns them in the reply,
   * because the peer mistook those keys for live entries. A former owner of all the keys replies with an empty list of
   * records if it has no strays left, so that the peer stops reporting overwrites.
   */
  #evict(keyVersions: readonly KeyVersion[]): PeerReply {
    const { store, now } = this.#context
    const { ownership, strays } = this.#options
    const tombstones: ReplicatedRecord[] = []
    let isFormerOwner = !this.#context.isJoining
    for (const keyVersion of keyVersions) {
      const location = this.#locationOf(keyVersion)
      isFormerOwner &&= !ownership.isOwner(location.token)
      if (ownership.holds(location.token)) continue
      const version = Math.min(store.version(location, now) ?? 0, keyVersion.version)
      if (!ownership.isOwner(location.token)) store.discard(location, version, now)
      else if (!store.evict(location, version, now)) {
        const change = store.change(location, now)
        if (change?.type === 'tombstone') this.#add(tombstones, recordOf(location, change, now))
      }
    }
    const hasNoStrays = isFormerOwner && ownership.holding.without(ownership.owned).size === 0 && strays.tokens === 0
    return tombstones.length === 0 && !hasNoStrays ? { type: 'noted' } : this.#replyWith(tombstones, undefined)
  }

  #add(records: ReplicatedRecord[], record: ReplicatedRecord | undefined): number {
    if (record === undefined) return 0
    records.push(record)
    const bytes = recordBytes(record)
    this.#options.repair.bytesSent += bytes
    return bytes
  }

  #locationOf({ cache, key }: KeyReference): KeyLocation {
    return { token: this.#context.ring.tokenOfBytes(key), cache, key }
  }
}
