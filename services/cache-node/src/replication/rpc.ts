/**
 * The requests to peers that are under way. Deadlines are judged in ticks; an answer that comes later is dropped. What was not
 * sent yet, because the process stood still in between, is not given up: its bytes would be used again. Of what
 * a peer holds only the process counts that this node's view knows of: the one after it may have come up with nothing.
 */
import type { Core } from './context.ts'
import { OpenRequests } from './open-requests.ts'
import { RoundTrips } from './round-trips.ts'
import type { AskSettled, PeerRequest } from './wire/messages.ts'

/** Requests for what a peer holds. They can be made again. */
const looks: ReadonlySet<PeerRequest['type']> = new Set(['fetch', 'list', 'pull', 'missed-cuts'])

interface Ask {
  readonly to: string
  readonly request: PeerRequest
  readonly settled: (outcome: AskSettled) => void
  readonly timeoutMs: number
}

/**
 * How far the timeout of a request may grow while replies are late. Callers wait for replicated writes, so theirs grows
 * less. Forwarded commands have their callers' deadlines, and claims wait long in any case.
 */
const timeoutFactors: Partial<Record<PeerRequest['type'], number>> = { apply: 2, command: 1, claim: 1 }
const defaultTimeoutFactor = 8
/** Requests that timed out and whose replies are still recognized as late. */
const overdueKept = 256

interface OpenAsk {
  readonly ask: Ask
  readonly sentAt: number
  readonly dueAt: number
}

const failed: AskSettled = { type: 'failed' }

export class Asks {
  readonly roundTrips = new RoundTrips()
  readonly #core: Core
  readonly #open = new OpenRequests<OpenAsk>()
  /** When the latest requests that timed out were sent. */
  readonly #overdue = new Map<number, number>()
  #lastId = 0
  #lastSentId = 0

  constructor(core: Core) {
    this.#core = core
  }

  get size(): number {
    return this.#open.size
  }

  send(ask: Ask): void {
    const id = ++this.#lastId
    const { now, envelope, effects } = this.#core
    const factor = timeoutFactors[ask.request.type] ?? defaultTimeoutFactor
    this.#open.add(id, { ask, sentAt: now, dueAt: now + this.roundTrips.stretched(ask.timeoutMs, factor, now) })
    effects.push({ type: 'ask', id, to: ask.to, envelope, request: ask.request })
  }

  /** settle passes on how a request ended; an id that is not under way changes nothing. `incarnation`: of who answered. */
  settle(id: number, outcome: AskSettled, incarnation?: number): void {
    const open = this.#open.take(id)
    const { now } = this.#core
    if (open === undefined) {
      const sentAt = this.#overdue.get(id)
      if (sentAt !== undefined && outcome.type === 'reply') this.roundTrips.noteLate(now - sentAt, now)
      this.#overdue.delete(id)
      return
    }
    const { ask } = open
    if (outcome.type === 'reply') {
      const tookMs = now - open.sentAt
      if (outcome.reply.type === 'applied') this.roundTrips.noteWrite(tookMs)
      if (tookMs > ask.timeoutMs) this.roundTrips.noteLate(tookMs, now)
    }
    const known = this.#core.view.get(ask.to)?.incarnation
    const isOther = incarnation !== undefined && known !== undefined && incarnation !== known
    const isOutdated = outcome.type === 'reply' && outcome.reply.type === 'copies' && this.#hasDroppedSince(open)
    ask.settled((isOther || isOutdated) && looks.has(ask.request.type) ? failed : outcome)
  }

  /** Returns whether the store has dropped a deletion record that is younger than a request, and so than its reply. */
  #hasDroppedSince({ sentAt }: OpenAsk): boolean {
    const { store, settings } = this.#core
    return store.floors.droppedUntil - settings.tombstoneGraceMs > sentAt
  }

  /** sent says that the requests so far have been handed over. */
  sent(): void {
    this.#lastSentId = this.#lastId
  }

  /** tick gives up what is due. */
  tick(): void {
    const due = this.#open.numbers(({ dueAt }, id) => id <= this.#lastSentId && dueAt <= this.#core.now)
    for (const id of due) {
      const open = this.#open.take(id)
      if (open === undefined) continue
      if (open.ask.request.type !== 'command') this.#overdue.set(id, open.sentAt)
      for (const oldest of this.#overdue.keys()) {
        if (this.#overdue.size <= overdueKept) break
        this.#overdue.delete(oldest)
      }
      open.ask.settled(failed)
    }
  }
}
