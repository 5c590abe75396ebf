/**
 * Lists the keys of a cache across all nodes, one page at a time.
 *
 *      order      token 0: a, b, d    token 1: c, f, g    …    token 16383: e      by token, then by key bytes
 *      position                  ▲ token 0, after d                                the same on every node
 *
 * All coordinators are asked in parallel for their share of the keys after a position. The page ends where the shortest
 * share ends, because that node may have more keys beyond it. A coordinator that does not reply counts as having made
 * no progress.
 *
 * A key that exists throughout the scan is returned exactly once, even across joins and crashes, because positions do
 * not depend on token ownership. Keys written or deleted during the scan may or may not be returned.
 */
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Leases } from '../leases/leases.ts'
import type { ReplicationContext } from '../replication/context.ts'
import type { PeerRpc } from '../replication/rpc.ts'
import type { PeerReply, PeerRequest, RpcResult, ScanPosition } from '../replication/wire/messages.ts'
import { compareBytes } from '../store/pages.ts'
import type { TokenKeysRequest } from '../store/store.ts'

export interface ScanRequest {
  readonly cache: string
  /** Only keys that start with this prefix are returned. An empty prefix matches all keys. */
  readonly prefix: Uint8Array
  readonly from: ScanPosition
  /** The ring token before which the scan ends. Default: the end of the ring. */
  readonly end?: number
  /** The maximum number of keys in a page. */
  readonly keysMax: number
  /**
   * Whether the keys are listed in order to delete them. The scan then also returns stale values, cached misses and
   * keys that a client is loading, because `getOrSet` could otherwise serve or store them after the clear. It also
   * returns keys that only a replica or a former owner holds, because repair or a failover could bring them back.
   */
  readonly isClearing?: boolean
  /** Whether to also return stale values and cached misses, which a backup saves. */
  readonly includesStale?: boolean
}

/** Selects keys on one node, from any number of caches. */
export type LocalScanRequest = Omit<ScanRequest, 'cache'> & Pick<TokenKeysRequest, 'cache'>

export interface ScanPage {
  readonly keys: readonly Uint8Array[]
  /**
   * The scan position at which to continue, or undefined after the last page. If the position has not advanced, the
   * node that coordinates the ring token at that position is not responding.
   */
  readonly next: ScanPosition | undefined
}

export interface ScanOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly leases: Leases
  /** Returns whether this node currently coordinates the token and has all of its entries. */
  readonly isReady: (token: number) => boolean
}

type ShareRequest = PeerRequest & { type: 'scan' }
type ScanShare = PeerReply & { type: 'scanned' }
type ScanCallback = (page: ScanPage | RingholdError) => void

/** The number of entries after which one scan request stops. Examining them takes about a millisecond. */
const entriesMax = 4_096
/**
 * Each node is asked for (page size / number of nodes) × this factor keys, because keys are spread unevenly. Discarding
 * a few extra keys is cheaper than fetching another page.
 */
const shareFactor = 1.2
const shareMin = 8

export class Scan {
  readonly #options: ScanOptions

  constructor(options: ScanOptions) {
    this.#options = options
  }

  /** Fetches the next page of keys from all coordinators. `done` is called once, possibly synchronously. */
  page(asked: ScanRequest, done: ScanCallback): void {
    const { from, end = tokenCount, keysMax } = asked
    const { context } = this.#options
    const { ring, self } = context
    const listings = asked.isClearing ? ring.ownersPerToken : 1
    const share = Math.min(keysMax, shareMin + Math.ceil((keysMax * shareFactor * listings) / ring.members.length))
    const request: ShareRequest = { ...asked, type: 'scan', ring: ring.checksum, keysMax: share }
    const shares: ScanShare[] = []
    let error: RingholdError | undefined
    if (ring.members.length === 0) return void done({ keys: [], next: from })
    const names = ring.members.map(({ name }) => name)
    if (asked.isClearing) {
      for (const { name, status } of context.view.values())
        if (status === 'leaving' && !names.includes(name)) names.push(name)
    }
    for (const [index, name] of names.entries()) {
      const onResult = (outcome: RpcResult) => {
        const reply = outcome.type === 'reply' ? outcome.reply : undefined
        if (reply?.type === 'refused') error = reply.error
        if (reply?.type === 'scanned') shares.push(reply)
        else {
          const to = asked.isClearing ? from.token : nextTokenOf(ring, index, from.token)
          shares.push({ type: 'scanned', keys: [], to })
        }
        if (shares.length === names.length) done(error ?? pageOf(ring, shares, { from, end, keysMax }))
      }
      if (name === self) onResult({ type: 'reply', reply: this.serve(request) })
      else this.#options.rpc.request(name, request, onResult)
    }
  }

  /**
   * Returns this node's share of a scan page. It covers the ring tokens that this node coordinates or, if the keys are
   * listed in order to delete them, all tokens.
   */
  serve(request: ShareRequest): PeerReply {
    const { context, leases } = this.#options
    const { ring } = context
    if (request.ring !== ring.checksum) return { type: 'other-ring', ring: ring.checksum }
    const loadingByToken = request.isClearing ? leases.loadingKeys(request.cache, request.prefix) : undefined
    return this.#collect(request, loadingByToken)
  }

  /** Returns the next keys of the ring tokens that this node coordinates, without asking other nodes. */
  localPage(request: LocalScanRequest): ScanPage {
    const { from, end = tokenCount, keysMax } = request
    const { keys, to } = this.#collect(request)
    if (keys.length === keysMax) return { keys, next: { token: to, after: keys.at(-1) } }
    return { keys, next: to >= end ? undefined : to === from.token ? from : { token: to, after: undefined } }
  }

  #collect(request: LocalScanRequest, loadingByToken?: ReadonlyMap<number, Uint8Array[]>): ScanShare {
    const { cache, prefix, from, end = tokenCount, keysMax, isClearing, includesStale = isClearing } = request
    const { context, isReady } = this.#options
    const { ring, store, now, self } = context
    const index = ring.members.findIndex(({ name }) => name === self)
    const keys: Uint8Array[] = []
    let entries = 0
    for (let token = from.token; token < end; token++) {
      const isCoordinator = index >= 0 && ring.coordinatorIndex(token) === index
      if (!isCoordinator && !isClearing) continue
      if ((isCoordinator && !isReady(token)) || entries >= entriesMax) return { type: 'scanned', keys, to: token }
      const here = store.digest(token).entries - store.tombstones(token)
      const loading = loadingByToken?.get(token)
      if (here === 0 && loading === undefined) continue
      const after = token === from.token ? from.after : undefined
      const max = keysMax - keys.length
      const stored = store.keys({ token, cache, prefix, after, max, includesStale }, now)
      for (const key of loading === undefined ? stored : merged(stored, loading, after).slice(0, max)) keys.push(key)
      if (keys.length === keysMax) return { type: 'scanned', keys, to: token }
      entries += here
    }
    return { type: 'scanned', keys, to: end }
  }
}

/** Returns the keys of both lists that come after `after`, in scan order and without duplicates. */
function merged(stored: Uint8Array[], loading: Uint8Array[], after: Uint8Array | undefined): Uint8Array[] {
  return [...stored, ...loading].sort(compareBytes).filter((key, at, keys) => {
    const previous = keys[at - 1]
    return (after === undefined || compareBytes(key, after) > 0) && !(previous && compareBytes(key, previous) === 0)
  })
}

/** Returns the first token at or after `token` that the member coordinates, or `tokenCount` if there is none. */
function nextTokenOf(ring: Ring, member: number, token: number): number {
  let next = token
  while (next < tokenCount && ring.coordinatorIndex(next) !== member) next++
  return next
}

/**
 * Merges the keys that the nodes returned into one ordered scan page. The page ends at the furthest scan position that
 * every node has reached.
 */
function pageOf(
  ring: Ring,
  shares: readonly ScanShare[],
  { from, end, keysMax }: Required<Pick<ScanRequest, 'from' | 'end' | 'keysMax'>>,
): ScanPage {
  const to = shares.reduce((least, each) => Math.min(least, each.to), tokenCount)
  const listed = shares.flatMap(({ keys }) => keys.map((key) => ({ token: ring.tokenOfBytes(key), key })))
  // A node whose part of the scan page ends in ring token `to` has listed only some of that token's keys, or none. Keys
  // after that node's last key must wait for the next page.
  const lastKeys = shares.filter((share) => share.to === to).map(({ keys }) => keys.at(-1))
  const isReached = (key: Uint8Array): boolean =>
    lastKeys.every((last) => last !== undefined && ring.tokenOfBytes(last) === to && compareBytes(key, last) <= 0)
  const found = listed
    .filter(({ token, key }) => token < end && (token < to || (token === to && isReached(key))))
    .sort((a, b) => a.token - b.token || compareBytes(a.key, b.key))
    .filter(({ key }, at, all) => at === 0 || compareBytes(key, all[at - 1]?.key as Uint8Array) !== 0)
  const isFull = found.length >= keysMax
  if (isFull) found.length = keysMax
  const last = found.at(-1) ?? { token: from.token, key: from.after }
  const keys = found.map(({ key }) => key)
  if (isFull || last.token === to) return { keys, next: { token: last.token, after: last.key } }
  return { keys, next: to >= end ? undefined : { token: to, after: undefined } }
}
