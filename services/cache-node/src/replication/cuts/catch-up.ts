/**
 * Fetches the tag invalidations that were made while this node was away. Each peer has them in a log, which this node
 * reads page by page and only once: before it coordinates what that peer released, and whenever either has returned.
 */
import type { Core } from '../base/core.ts'
import type { AskSettled, Cut, PeerReply } from '../base/peer-request.ts'

/** Invalidations in one page, about 120 KB. */
const cutsPerPage = 4_096

interface Reader {
  /** The process whose log this is. */
  readonly instance: string | undefined
  /** Where the next page begins. */
  position: number
  /** The incarnations of the peer and of this node when the log was last read to its end. */
  readUnder: string
  isInFlight: boolean
  retryAt: number
  waiters: { readonly end: number; readonly done: () => void }[]
}

export class CatchUp {
  readonly #core: Core
  readonly #take: (cuts: readonly Cut[]) => void
  readonly #readers = new Map<string, Reader>()
  /** Whether some log may have to be read. */
  #isDue = false

  constructor(core: Core, take: (cuts: readonly Cut[]) => void) {
    this.#core = core
    this.#take = take
  }

  /** Calls `done`, perhaps at once, when a peer's log has been read up to `end`. It is not called if the peer goes. */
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
    this.#isDue = true
  }

  tick(): void {
    if (!this.#isDue) return
    this.#isDue = false
    const { peers, now } = this.#core
    for (const name of this.#readers.keys()) if (!peers.includes(name)) this.#readers.delete(name)
    for (const name of peers) {
      if (this.#core.isAway(name)) continue
      const reader = this.#readerOf(name)
      if (reader.readUnder === this.#incarnations(name) && reader.waiters.length === 0) continue
      this.#isDue = true
      if (reader.retryAt <= now) this.#read(name, reader)
    }
  }

  /** Answers a peer that reads this node's log. */
  serve(from: number): PeerReply {
    const { cuts, position } = missedCuts(this.#core, from, cutsPerPage)
    return { type: 'cuts', cuts, position }
  }

  #readerOf(peer: string): Reader {
    const instance = this.#core.view.get(peer)?.instance
    let reader = this.#readers.get(peer)
    if (reader === undefined || reader.instance !== instance) {
      reader = { instance, position: 0, readUnder: '', isInFlight: false, retryAt: 0, waiters: [] }
      this.#readers.set(peer, reader)
    }
    return reader
  }

  #incarnations(peer: string): string {
    return `${this.#core.view.get(peer)?.incarnation} ${this.#core.incarnation}`
  }

  #read(peer: string, reader: Reader): void {
    if (reader.isInFlight) return
    reader.isInFlight = true
    const under = this.#incarnations(peer)
    this.#core.ask(peer, { type: 'missed-cuts', from: reader.position }, (outcome) => {
      reader.isInFlight = false
      if (this.#readers.get(peer) === reader) this.#received(peer, reader, { outcome, under })
    })
  }

  #received(peer: string, reader: Reader, { outcome, under }: { outcome: AskSettled; under: string }): void {
    const { now, settings } = this.#core
    const reply = outcome.type === 'reply' ? outcome.reply : undefined
    if (reply?.type !== 'cuts') {
      // A node of version 0.1.0 has no such log, and sends its invalidations with every answer to a claim.
      if (reply?.type === 'refused') reader.readUnder = under
      reader.retryAt = now + settings.claimRetryMs
      this.#isDue = true
      return
    }
    this.#take(reply.cuts)
    reader.position = reply.position
    const isLast = reply.cuts.length < cutsPerPage
    if (isLast) reader.readUnder = under
    const ready = reader.waiters.filter(({ end }) => end <= reply.position)
    reader.waiters = reader.waiters.filter(({ end }) => end > reply.position)
    if (!isLast || reader.waiters.length > 0) this.#read(peer, reader)
    for (const { done } of ready) done()
  }
}

/** Returns up to `max` of the tag invalidations that some member has missed, as they are sent to a peer. */
export function missedCuts({ store, now }: Core, from: number, max: number): { cuts: Cut[]; position: number } {
  const { cuts, position } = store.missedInvalidations(from, max)
  const sent = cuts.map(({ cache, tag, version, keptUntil }) => ({ cache, tag, version, ttlMs: keptUntil - now }))
  return { cuts: sent, position }
}
