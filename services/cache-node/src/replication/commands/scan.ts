/**
 * Scan: the keys of a cache, from all nodes, page by page.
 *
 *      order     token 0: a, b, d    token 1: c, f, g    …    token 16383: e        by token, then by the bytes of the key
 *      place                    ▲ token 0, after d                                  means the same to every node
 *
 * All coordinators are asked at once for what follows a place, each for its share of the page. Whoever got least far says
 * where the page ends, since beyond that it may have keys too; a coordinator that does not answer got nowhere.
 *
 * It guarantees: a key that is there from the first page to the last comes exactly once, through joins and crashes, for
 * a place says what was returned whoever coordinates what. What is written or deleted meanwhile may come or not.
 */
import type { RingholdError } from '@ringhold/sdk/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import type { PeerReply, PeerRequest, RpcResult, ScanPosition } from '../wire/messages.ts'

export interface ScanRequest {
  readonly cache: string
  /** What the keys begin with; empty: anything. */
  readonly prefix: Uint8Array
  readonly from: ScanPosition
  /** Keys of a page at most. */
  readonly keysMax: number
}

export interface ScanPage {
  readonly keys: readonly Uint8Array[]
  /** Where to go on; undefined: that was the last page. The same place again: who coordinates it does not answer now. */
  readonly next: ScanPosition | undefined
}

export interface ScanOptions {
  readonly context: ReplicationContext
  /** Whether this node coordinates the token now, and has what there is of it. */
  readonly isReady: (token: number) => boolean
}

type ShareRequest = PeerRequest & { type: 'scan' }
type ScanShare = PeerReply & { type: 'scanned' }
type ScanCallback = (page: ScanPage | RingholdError) => void

/** Entries that are looked at for one request: what takes a millisecond. */
const entriesMax = 4_096
/** A share is so much larger than its part of the page, for keys are spread unevenly: what is asked in vain costs less than one more page. */
const shareFactor = 1.2
const shareMin = 8

export class Scan {
  readonly #options: ScanOptions

  constructor(options: ScanOptions) {
    this.#options = options
  }

  /** page finds the next keys; `done` is called once, perhaps at once. */
  page({ cache, prefix, from, keysMax }: ScanRequest, done: ScanCallback): void {
    const { context: core } = this.#options
    const { ring, self } = core
    const share = Math.min(keysMax, shareMin + Math.ceil((keysMax * shareFactor) / ring.members.length))
    const request: ShareRequest = { type: 'scan', ring: ring.checksum, cache, prefix, from, keysMax: share }
    const shares: ScanShare[] = []
    let error: RingholdError | undefined
    if (ring.members.length === 0) done({ keys: [], next: from })
    for (const [index, { name }] of ring.members.entries()) {
      const onResult = (outcome: RpcResult) => {
        const reply = outcome.type === 'reply' ? outcome.reply : undefined
        if (reply?.type === 'refused') error = reply.error
        shares.push(
          reply?.type === 'scanned' ? reply : { type: 'scanned', keys: [], to: nextTokenOf(ring, index, from.token) },
        )
        if (shares.length === ring.members.length) done(error ?? pageOf(ring, shares, { from, keysMax }))
      }
      if (name === self) onResult({ type: 'reply', reply: this.serve(request) })
      else core.sendRequest(name, request, onResult)
    }
  }

  /** serve answers what a node asks of the tokens that this one coordinates. */
  serve({ ring: theirs, cache, prefix, from, keysMax }: ShareRequest): PeerReply {
    const { context: core, isReady: isAtHand } = this.#options
    const { ring, store, now, self } = core
    if (theirs !== ring.checksum) return { type: 'other-ring', ring: ring.checksum }
    const index = ring.members.findIndex(({ name }) => name === self)
    const keys: Uint8Array[] = []
    let entries = 0
    for (
      let token = nextTokenOf(ring, index, from.token);
      token < tokenCount;
      token = nextTokenOf(ring, index, token + 1)
    ) {
      if (!isAtHand(token) || entries >= entriesMax) return { type: 'scanned', keys, to: token }
      const here = store.digest(token).entries - store.tombstones(token)
      if (here === 0) continue
      const after = token === from.token ? from.after : undefined
      for (const key of store.keys({ token, cache, prefix, after, max: keysMax - keys.length }, now)) keys.push(key)
      if (keys.length === keysMax) return { type: 'scanned', keys, to: token }
      entries += here
    }
    return { type: 'scanned', keys, to: tokenCount }
  }
}

/** nextOwn is the first token from `token` on that a member coordinates; tokenCount: there is none. */
function nextTokenOf(ring: Ring, member: number, token: number): number {
  let next = token
  while (next < tokenCount && ring.coordinatorIndex(next) !== member) next++
  return next
}

/** pageOf puts the shares in order, up to where all of them reach. */
function pageOf(
  ring: Ring,
  shares: readonly ScanShare[],
  { from, keysMax }: Pick<ScanRequest, 'from' | 'keysMax'>,
): ScanPage {
  const to = shares.reduce((least, each) => Math.min(least, each.to), tokenCount)
  const found: { readonly token: number; readonly key: Uint8Array }[] = []
  for (const { keys } of shares) {
    for (const key of keys) {
      const token = ring.tokenOfBytes(key)
      if (token <= to) found.push({ token, key })
    }
  }
  // Keys of one token are in order already, from one node.
  found.sort((a, b) => a.token - b.token)
  const isFull = found.length > keysMax
  if (isFull) found.length = keysMax
  const last = found.at(-1) ?? { token: from.token, key: from.after }
  const keys = found.map(({ key }) => key)
  if (isFull || last.token === to) return { keys, next: { token: last.token, after: last.key } }
  return { keys, next: to === tokenCount ? undefined : { token: to, after: undefined } }
}
