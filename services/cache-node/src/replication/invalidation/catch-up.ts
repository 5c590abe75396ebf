/**
 * Fetches the tag invalidations that were made while this node was away. Each peer has them in a log, which this node
 * reads page by page and only once: before it coordinates what that peer released, and whenever either has returned.
 *
 * Normally only the invalidations that some member missed are read. A process that this node has never seen did not know
 * that this node was missing, as when one side of a partition has restarted. If this node has entries, it therefore also
 * reads that process's whole log once. The log of a node that has just joined is short.
 */
import { tokenCount } from '@ringhold/sdk/ring'
import type { Core } from '../context.ts'
import type { AskSettled, Cut, PeerReply, PeerRequest } from '../wire/messages.ts'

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
  /** The process of each member in the last view. */
  #instances = new Map<string, string>()
  /** The processes whose whole logs are still to be read, by name. */
  readonly #wholeLogs = new Map<string, Pick<Reader, 'position' | 'retryAt'>>()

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
    const { view, self } = this.#core
    this.#isDue = true
    const members = [...view.values()]
    const unknown = members.filter(({ name, instance }) => name !== self && this.#instances.get(name) !== instance)
    this.#instances = new Map(members.map(({ name, instance }) => [name, instance]))
    if (unknown.length === 0 || !this.#hasEntries()) return
    for (const { name } of unknown) this.#wholeLogs.set(name, { position: 0, retryAt: 0 })
  }

  tick(): void {
    if (this.#wholeLogs.size > 0) this.#readWholeLogs()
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
  serve({ from, isWholeLog }: PeerRequest & { type: 'missed-cuts' }): PeerReply {
    const { cuts, position } = missedCuts(this.#core, from, cutsPerPage, isWholeLog)
    return { type: 'cuts', cuts, position }
  }

  #hasEntries(): boolean {
    const { store } = this.#core
    for (let token = 0; token < tokenCount; token++) if (store.digest(token).entries > 0) return true
    return false
  }

  #readWholeLogs(): void {
    for (const [peer, reader] of this.#wholeLogs) {
      if (!this.#core.view.has(peer)) this.#wholeLogs.delete(peer)
      if (reader.retryAt > this.#core.now || !this.#core.peers.includes(peer) || this.#core.isAway(peer)) continue
      reader.retryAt = Number.POSITIVE_INFINITY
      this.#core.ask(peer, { type: 'missed-cuts', from: reader.position, isWholeLog: true }, (outcome) => {
        if (this.#wholeLogs.get(peer) !== reader) return
        const reply = outcome.type === 'reply' ? outcome.reply : undefined
        reader.retryAt = this.#core.now + this.#core.settings.claimRetryMs
        if (reply?.type === 'refused') this.#wholeLogs.delete(peer)
        if (reply?.type !== 'cuts') return
        // Every other node that needs these invalidations reads them itself, so they do not count as missed.
        this.#take(reply.cuts.map((cut) => ({ ...cut, isDelivered: true })))
        reader.position = reply.position
        if (reply.cuts.length < cutsPerPage) this.#wholeLogs.delete(peer)
      })
    }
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
    this.#core.ask(peer, { type: 'missed-cuts', from: reader.position, isWholeLog: false }, (outcome) => {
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

/** Returns up to `max` of the tag invalidations that some member has missed, or of all, as they are sent to a peer. */
export function missedCuts(
  { store, now }: Core,
  from: number,
  max: number,
  isWholeLog = false,
): { cuts: Cut[]; position: number } {
  const { cuts, position } = store.missedInvalidations(from, max, isWholeLog)
  const sent = cuts.map(({ cache, tag, version, keptUntil }) => ({ cache, tag, version, ttlMs: keptUntil - now }))
  return { cuts: sent, position }
}
