/**
 * Fetches the invalidations that were made while this node was unreachable. Each peer keeps a log of tag invalidations.
 * This node reads the log incrementally before it takes over ring tokens from the peer, and whenever either node has
 * rejoined. The last page also lists the caches that the peer knows to have been cleared.
 *
 * Normally this node reads only the invalidations that the peer marked as missed by some member. Those marks are not
 * enough for a peer process that this node has never seen, because that process did not know that this node was
 * missing. This happens, for example, when one side of a network partition has restarted. A node that has entries
 * therefore reads the whole log of each new peer process once. The log of a node that has just joined is short.
 */
import type { ReplicationContext } from '../context.ts'
import type { PeerStates } from '../peer-states.ts'
import type { PeerRpc } from '../rpc.ts'
import type { PeerReply, PeerRequest, ReplicatedInvalidation, RpcResult } from '../wire/messages.ts'

/** The number of tag invalidations that a peer reads from this node's log in one request, about 120 KB. */
const invalidationsPerPage = 4_096

interface LogReader {
  /** The id of the peer process whose tag invalidation log is being read. */
  readonly instance: string | undefined
  /** The position in the peer's tag invalidation log at which the next page begins. */
  position: number
  /** The incarnations of the peer and of this node when the peer's log was last read to its end. */
  readUnder: string
  isInFlight: boolean
  retryAt: number
  waiters: { readonly end: number; readonly done: () => void }[]
}

export interface CatchUpOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly apply: (invalidations: readonly ReplicatedInvalidation[]) => void
  /** Returns the cache clears that this node remembers. */
  readonly clears: () => ReplicatedInvalidation[]
}

export class CatchUp {
  readonly #options: CatchUpOptions
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #readers = new Map<string, LogReader>()
  /** Whether the next tick must check for peer logs with unread invalidations. */
  #isDue = false
  /** The read progress for each newly seen peer whose whole tag invalidation log must be read, by member name. */
  readonly #wholeLogs = new Map<string, Pick<LogReader, 'position' | 'retryAt'>>()

  constructor(options: CatchUpOptions) {
    this.#options = options
    this.#context = options.context
    this.#peers = options.peers
  }

  /**
   * Calls `done`, possibly synchronously, once a peer's tag invalidation log has been read up to position `end`. `done`
   * is never called if the peer dies or leaves.
   */
  until(peer: string, end: number, done: () => void): void {
    const reader = this.#readerOf(peer)
    if (reader.position >= end) {
      done()
      return
    }
    reader.waiters.push({ end, done })
    this.#read(peer, reader)
  }

  viewChanged(): void {
    const { view, self } = this.#context
    this.#isDue = true
    const unknown = [...view.keys()].filter((name) => name !== self && this.#peers.hasProcessChanged(name))
    if (unknown.length === 0 || this.#context.isStoreEmpty) return
    for (const name of unknown) this.#wholeLogs.set(name, { position: 0, retryAt: 0 })
  }

  tick(): void {
    if (this.#isDue || this.#wholeLogs.size > 0) this.#context.tickBy(this.#context.now)
    if (this.#wholeLogs.size > 0) this.#readWholeLogs()
    if (!this.#isDue) return
    this.#isDue = false
    const { now } = this.#context
    const peers = this.#peers.live
    for (const name of this.#readers.keys()) if (!peers.includes(name)) this.#readers.delete(name)
    for (const name of peers) {
      if (this.#peers.isAway(name)) continue
      const reader = this.#readerOf(name)
      if (reader.readUnder === this.#incarnations(name) && reader.waiters.length === 0) continue
      this.#isDue = true
      if (reader.retryAt <= now) this.#read(name, reader)
    }
  }

  /**
   * Returns a page of this node's tag invalidation log for a peer. Without `isWholeLog`, the page has only the
   * invalidations that some member missed.
   */
  serve({ from, isWholeLog }: PeerRequest & { type: 'missed-invalidations' }): PeerReply {
    const { store, now } = this.#context
    const { invalidations, position } = store.missedInvalidations(from, invalidationsPerPage, isWholeLog)
    const sent = invalidations.map(({ cache, tag, version, keptUntil }) => ({
      cache,
      tag,
      version,
      ttlMs: keptUntil - now,
    }))
    // Append the cache clears to the last page, but never fill it, because a full page tells the peer that more follow.
    const free = isWholeLog ? 0 : invalidationsPerPage - 1 - sent.length
    const clears = free > 0 ? this.#options.clears().slice(-free) : []
    return { type: 'invalidations', invalidations: [...sent, ...clears], position }
  }

  #readWholeLogs(): void {
    for (const [peer, reader] of this.#wholeLogs) {
      if (!this.#context.view.has(peer)) this.#wholeLogs.delete(peer)
      if (reader.retryAt > this.#context.now || !this.#peers.live.includes(peer) || this.#peers.isAway(peer)) continue
      reader.retryAt = Number.POSITIVE_INFINITY
      this.#options.rpc.request(
        peer,
        { type: 'missed-invalidations', from: reader.position, isWholeLog: true },
        (outcome) => {
          if (this.#wholeLogs.get(peer) !== reader) return
          const reply = outcome.type === 'reply' ? outcome.reply : undefined
          reader.retryAt = this.#context.now + this.#context.settings.claimRetryMs
          if (reply?.type !== 'invalidations') return
          // Mark the invalidations as delivered, so that this node does not pass them on. Other nodes that missed them
          // read the peer's log directly.
          this.#options.apply(reply.invalidations.map((invalidation) => ({ ...invalidation, isDelivered: true })))
          reader.position = reply.position
          if (reply.invalidations.length < invalidationsPerPage) this.#wholeLogs.delete(peer)
        },
      )
    }
  }

  #readerOf(peer: string): LogReader {
    const instance = this.#peers.processOf(peer)
    let reader = this.#readers.get(peer)
    if (reader === undefined || reader.instance !== instance) {
      reader = { instance, position: 0, readUnder: '', isInFlight: false, retryAt: 0, waiters: [] }
      this.#readers.set(peer, reader)
    }
    return reader
  }

  #incarnations(peer: string): string {
    return `${this.#peers.incarnationOf(peer)} ${this.#context.incarnation}`
  }

  #read(peer: string, reader: LogReader): void {
    if (reader.isInFlight) return
    reader.isInFlight = true
    const under = this.#incarnations(peer)
    this.#options.rpc.request(
      peer,
      { type: 'missed-invalidations', from: reader.position, isWholeLog: false },
      (outcome) => {
        reader.isInFlight = false
        if (this.#readers.get(peer) === reader) this.#received(peer, reader, { outcome, under })
      },
    )
  }

  #received(peer: string, reader: LogReader, { outcome, under }: { outcome: RpcResult; under: string }): void {
    const { now, settings } = this.#context
    const reply = outcome.type === 'reply' ? outcome.reply : undefined
    if (reply?.type !== 'invalidations') {
      reader.retryAt = now + settings.claimRetryMs
      this.#isDue = true
      return
    }
    this.#options.apply(reply.invalidations)
    reader.position = reply.position
    const isLast = reply.invalidations.length < invalidationsPerPage
    if (isLast) reader.readUnder = under
    const ready = reader.waiters.filter(({ end }) => end <= reply.position)
    reader.waiters = reader.waiters.filter(({ end }) => end > reply.position)
    if (!isLast || reader.waiters.length > 0) this.#read(peer, reader)
    for (const { done } of ready) done()
  }
}
