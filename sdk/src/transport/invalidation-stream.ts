/**
 * The invalidation stream of one node: its messages report changes to the keys in this client's near caches. The
 * messages are numbered, and ordered with the node's replies. After a gap in the numbers, or when the connection ends,
 * every cached value that came over that connection must be revalidated.
 *
 * A silent node may have nothing to report, or may be unreachable. The client therefore polls the node while it serves
 * cached values from that node. An answered poll keeps those values valid for `staleMsMax`, counted from when the poll
 * was sent. Other replies prove nothing, because they do not carry the number of the latest message.
 */
import type { News } from '../protocol/index.ts'

/**
 * The longest time for which a near cache can serve an overwritten value, whatever happens to the nodes or the network.
 */
export const staleMsMax = 1_000
/**
 * The delay before the client polls a node for missed near cache invalidations. It counts from the send time of the
 * last poll that the node answered.
 */
const pollAfterMs = 250

/** The receiver of invalidation messages, which is the client's set of near caches. */
export interface InvalidationListener {
  /** Advances the logical clock that orders requests and invalidations, and returns the new time. */
  next(): number
  /** Reports that a key with this hash has changed. */
  changed(hash: number): void
  /**
   * Reports that the tags with these hashes were invalidated. Without `tags`, any entry in the cache may have been
   * invalidated.
   */
  cleared(cache: string, tags?: readonly number[]): void
}

export class InvalidationStream {
  /**
   * The logical time at which this connection may last have missed an invalidation message. Near cache values that were
   * requested earlier over this connection must be revalidated.
   */
  lastGapAt = 0
  readonly #near: InvalidationListener
  /** It is dropped at the end, so that the values which name this stream do not keep its connection in memory. */
  #poll: ((id: number) => void) | undefined
  /** The name of the node, from the handshake until the connection ends. */
  #node: string | undefined
  #number = 0
  /**
   * The state of the latest poll for missed invalidations: its ID, its send time, and whether its reply is outstanding.
   */
  #id = 0
  #polledMs = 0
  #isPolling = false
  /** When the last answered poll was sent. The node has reported every change up to that time. */
  #confirmedMs = 0

  /** `poll` sends the node a poll that checks for missed invalidations. The node echoes the given ID in its reply. */
  constructor(near: InvalidationListener, poll: (id: number) => void) {
    this.#near = near
    this.#poll = poll
  }

  begin(node: string): void {
    this.#node = node
  }

  /** Returns whether both connections are open and lead to the same node. */
  sharesNodeWith(other: InvalidationStream): boolean {
    return this.#node !== undefined && this.#node === other.#node
  }

  /**
   * Returns whether a near cache may serve a value that was requested at `requestedMs`. It may if that request is
   * recent enough, or if the node has answered a recent poll for missed invalidations. Also sends such a poll if one is
   * due.
   */
  isTrusted(nowMs: number, requestedMs: number): boolean {
    this.pollIfDue(nowMs)
    return nowMs - Math.max(this.#confirmedMs, requestedMs) <= staleMsMax
  }

  /**
   * Polls the node for the sequence number of its latest invalidation message. Does nothing if a poll was answered
   * recently or is still in flight.
   */
  pollIfDue(nowMs: number): void {
    if (nowMs - this.#confirmedMs <= pollAfterMs || (this.#isPolling && nowMs - this.#polledMs <= staleMsMax)) return
    this.#isPolling = true
    this.#polledMs = nowMs
    this.#poll?.(++this.#id)
  }

  take({ number, hash, cache, tags, id }: News): void {
    const isNews = hash !== undefined || cache !== undefined
    const expected = isNews ? (this.#number + 1) >>> 0 : this.#number
    this.#number = number
    if (number !== expected) this.lastGapAt = this.#near.next()
    if (hash !== undefined) this.#near.changed(hash)
    if (cache !== undefined) this.#near.cleared(cache, tags)
    if (id !== this.#id || !this.#isPolling) return
    this.#isPolling = false
    this.#confirmedMs = this.#polledMs
  }

  /**
   * Marks the invalidation stream as ended, so that near cache values that came over its connection are not served
   * again without revalidation.
   */
  end(): void {
    this.#node = this.#poll = undefined
    this.lastGapAt = Number.POSITIVE_INFINITY
  }
}
