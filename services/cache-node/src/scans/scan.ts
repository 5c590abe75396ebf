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
 *
 * A count is the same scan, in which a coordinator replies with the number of keys in each ring token instead of the
 * keys. The page includes only the numbers of the tokens before its end, so no key is counted twice.
 */
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Leases } from '../leases/leases.ts'
import type { ReplicationContext } from '../replication/context.ts'
import type { PeerRpc } from '../replication/rpc.ts'
import type { PeerReply, PeerRequest, RpcResult, ScanPosition, TokenKeyCount } from '../replication/wire/messages.ts'
import { compareBytes } from '../store/key-listing.ts'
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
   * The size of the whole page, if this request fetches only its rest. It decides each node's share, because the next
   * few ring tokens may all belong to one node, which sorts all keys of a token for every request. Default: `keysMax`.
   */
  readonly pageKeysMax?: number
  /**
   * Whether the keys are listed in order to delete them. The scan then also returns stale values, cached misses and
   * keys that a client is loading, because `getOrSet` could otherwise serve or store them after the clear. It also
   * returns keys that only a replica or a former owner holds, because repair or a failover could bring them back.
   */
  readonly isClearing?: boolean
  /** Whether to also return stale values and cached misses, which a backup saves. */
  readonly includesStale?: boolean
  /** Whether only the number of keys is wanted. */
  readonly isCounting?: boolean
}

/** Selects keys on one node, from any number of caches. */
export type LocalScanRequest = Omit<ScanRequest, 'cache'> & Pick<TokenKeysRequest, 'cache'>

export interface ScanPage {
  readonly keys: readonly Uint8Array[]
  /** With `isCounting`, the number of the page's keys. `keys` is then empty. */
  readonly unlisted?: number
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
/** The keys that clients are loading, by ring token. */
type LoadingKeys = ReadonlyMap<number, Uint8Array[]>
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
    const { from, end = tokenCount, keysMax, pageKeysMax = keysMax } = asked
    const { context } = this.#options
    const { ring, self } = context
    const listings = asked.isClearing ? ring.ownersPerToken : 1
    const share = Math.min(keysMax, shareMin + Math.ceil((pageKeysMax * shareFactor * listings) / ring.members.length))
    const request: ShareRequest = { ...asked, type: 'scan', ring: ring.checksum, keysMax: share }
    const shares: ScanShare[] = []
    const counts: (readonly TokenKeyCount[])[] = []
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
        else if (reply?.type === 'keyCounts') {
          shares.push({ type: 'scanned', keys: [], to: reply.to })
          counts.push(reply.counts)
        } else {
          const to = asked.isClearing ? from.token : nextTokenOf(ring, index, from.token)
          shares.push({ type: 'scanned', keys: [], to })
        }
        if (shares.length < names.length) return
        if (error !== undefined) return done(error)
        const page = pageOf(ring, shares, { from, end, keysMax })
        done(asked.isCounting ? { ...page, unlisted: sumBefore(page.next?.token ?? end, counts) } : page)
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
    if (request.isCounting) return this.#count(request)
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

  #count(request: ShareRequest): PeerReply {
    const { store, now } = this.#options.context
    const walk = new TokenWalk(this.#options, request)
    const tokens = walk.take(entriesMax)
    const numbers = store.countKeys(selectionOf(request, tokens), now)
    const counts = tokens.map((token, at) => ({ token, count: numbers[at] as number })).filter(({ count }) => count > 0)
    return { type: 'keyCounts', counts, to: walk.token }
  }

  #collect(request: LocalScanRequest, loadingByToken?: LoadingKeys): ScanShare {
    const { from, keysMax } = request
    const { store, now } = this.#options.context
    const walk = new TokenWalk(this.#options, request, loadingByToken)
    const keys: Uint8Array[] = []
    while (!walk.hasEnded) {
      // Examine only the entries that could fill the page. If too few of them match, double their number.
      const tokens = walk.take(Math.max(keysMax - keys.length, walk.entries, 1))
      const lists = store.keys(selectionOf(request, tokens), keysMax - keys.length, now)
      for (const [at, token] of tokens.entries()) {
        const stored = lists[at] as Uint8Array[]
        const loading = loadingByToken?.get(token)
        const after = token === from.token ? from.after : undefined
        for (const key of loading === undefined ? stored : merged(stored, loading, after))
          if (keys.push(key) >= keysMax) return { type: 'scanned', keys, to: token }
      }
    }
    return { type: 'scanned', keys, to: walk.token }
  }
}

/**
 * Finds the ring tokens of this node's share of a page that may have keys. It ends at the end of the scan, at a token
 * that is not ready, or after `entriesMax` entries.
 */
class TokenWalk {
  /** The first ring token that has not been visited. */
  token: number
  /** The number of entries in the ring tokens that were returned. */
  entries = 0
  hasEnded = false
  readonly #options: ScanOptions
  readonly #request: LocalScanRequest
  readonly #loadingByToken: LoadingKeys | undefined

  constructor(options: ScanOptions, request: LocalScanRequest, loadingByToken?: LoadingKeys) {
    this.token = request.from.token
    this.#options = options
    this.#request = request
    this.#loadingByToken = loadingByToken
  }

  /** Returns the next ring tokens, until they have `wanted` entries or the walk has ended. */
  take(wanted: number): number[] {
    const { end = tokenCount, isClearing } = this.#request
    const { context, isReady } = this.#options
    const { ring, store, self } = context
    const index = ring.members.findIndex(({ name }) => name === self)
    const enough = this.entries + wanted
    const tokens: number[] = []
    let { token, entries } = this
    for (; token < end; token++) {
      const isCoordinator = index >= 0 && ring.coordinatorIndex(token) === index
      if (!isCoordinator && !isClearing) continue
      this.hasEnded = (isCoordinator && !isReady(token)) || entries >= entriesMax
      if (this.hasEnded || entries >= enough) break
      const here = store.entriesOf(token)
      if (here > 0 || this.#loadingByToken?.has(token)) tokens.push(token)
      entries += here
    }
    this.hasEnded ||= token >= end
    this.token = token
    this.entries = entries
    return tokens
  }
}

function selectionOf(request: LocalScanRequest, tokens: readonly number[]): TokenKeysRequest {
  const { cache, prefix, from, isClearing, includesStale = isClearing } = request
  return { tokens, cache, prefix, from, includesStale }
}

/** Returns the number of keys that the nodes have counted in the ring tokens below `end`. */
function sumBefore(end: number, counts: readonly (readonly TokenKeyCount[])[]): number {
  let sum = 0
  for (const ofNode of counts) for (const { token, count } of ofNode) if (token < end) sum += count
  return sum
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
  // A node whose part of the scan page ends in ring token `to` has listed only some of that token's keys, or none. Keys
  // after that node's last key must wait for the next page.
  const lastKeys = shares.filter((share) => share.to === to).map(({ keys }) => keys.at(-1))
  const isReached = (key: Uint8Array): boolean =>
    lastKeys.every((last) => last !== undefined && ring.tokenOfBytes(last) === to && compareBytes(key, last) <= 0)
  const byToken = new Map<number, Uint8Array[]>()
  for (const share of shares) {
    for (const [token, keys] of runsOf(ring, share.keys, Math.min(to, end - 1))) {
      const reached = token < to ? keys : keys.filter(isReached)
      const ofOthers = byToken.get(token)
      byToken.set(token, ofOthers === undefined ? reached : merged(ofOthers, reached, undefined))
    }
  }
  const keys: Uint8Array[] = []
  let lastToken = from.token
  for (const token of Uint16Array.from(byToken.keys()).sort()) {
    for (const key of byToken.get(token) as Uint8Array[]) {
      lastToken = token
      if (keys.push(key) >= keysMax) return { keys, next: { token, after: key } }
    }
  }
  if (lastToken === to) return { keys, next: { token: to, after: keys.at(-1) ?? from.after } }
  return { keys, next: to >= end ? undefined : { token: to, after: undefined } }
}

/** Groups keys that are in scan order by their ring token, up to and including the token `last`. */
function runsOf(ring: Ring, keys: readonly Uint8Array[], last: number): [token: number, keys: Uint8Array[]][] {
  const runs: [number, Uint8Array[]][] = []
  let run: [number, Uint8Array[]] | undefined
  for (const key of keys) {
    const token = ring.tokenOfBytes(key)
    if (token > last) break
    if (run?.[0] === token) run[1].push(key)
    else {
      run = [token, [key]]
      runs.push(run)
    }
  }
  return runs
}
