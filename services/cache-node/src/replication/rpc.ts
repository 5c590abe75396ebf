/**
 * The requests to peers that are under way. Deadlines are judged in ticks; an answer that comes later is dropped. What was not
 * sent yet, because the process stood still in between, is not given up: its bytes would be used again. Of what
 * a peer holds only the process counts that this node's view knows of: the one after it may have come up with nothing.
 */
import type { ReplicationContext } from './context.ts'
import { OpenRequests } from './open-requests.ts'
import { RoundTrips } from './round-trips.ts'
import type { PeerRequest, RpcResult } from './wire/messages.ts'

/** Requests for what a peer holds. They can be made again. */
const dataReads: ReadonlySet<PeerRequest['type']> = new Set(['fetch', 'list', 'pull', 'missed-cuts'])

interface RpcCall {
  readonly to: string
  readonly request: PeerRequest
  readonly onResult: (outcome: RpcResult) => void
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

interface OpenCall {
  readonly call: RpcCall
  readonly sentAt: number
  readonly dueAt: number
}

const failed: RpcResult = { type: 'failed' }

export class PeerRpc {
  readonly roundTrips = new RoundTrips()
  readonly #context: ReplicationContext
  readonly #open = new OpenRequests<OpenCall>()
  /** When the latest requests that timed out were sent. */
  readonly #overdue = new Map<number, number>()
  #lastId = 0
  #lastSentId = 0

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  get size(): number {
    return this.#open.size
  }

  send(call: RpcCall): void {
    const id = ++this.#lastId
    const { now, envelope, effects } = this.#context
    const factor = timeoutFactors[call.request.type] ?? defaultTimeoutFactor
    this.#open.add(id, { call, sentAt: now, dueAt: now + this.roundTrips.stretched(call.timeoutMs, factor, now) })
    effects.push({ type: 'ask', id, to: call.to, envelope, request: call.request })
  }

  /** settle passes on how a request ended; an id that is not under way changes nothing. `incarnation`: of who answered. */
  complete(id: number, outcome: RpcResult, incarnation?: number): void {
    const open = this.#open.take(id)
    const { now } = this.#context
    if (open === undefined) {
      const sentAt = this.#overdue.get(id)
      if (sentAt !== undefined && outcome.type === 'reply') this.roundTrips.noteLate(now - sentAt, now)
      this.#overdue.delete(id)
      return
    }
    const { call: ask } = open
    if (outcome.type === 'reply') {
      const tookMs = now - open.sentAt
      if (outcome.reply.type === 'applied') this.roundTrips.noteWrite(tookMs)
      if (tookMs > ask.timeoutMs) this.roundTrips.noteLate(tookMs, now)
    }
    const known = this.#context.view.get(ask.to)?.incarnation
    const isOtherIncarnation = incarnation !== undefined && known !== undefined && incarnation !== known
    const isOutdated = outcome.type === 'reply' && outcome.reply.type === 'copies' && this.#hasDroppedSince(open)
    ask.onResult((isOtherIncarnation || isOutdated) && dataReads.has(ask.request.type) ? failed : outcome)
  }

  /** Returns whether the store has dropped a deletion record that is younger than a request, and so than its reply. */
  #hasDroppedSince({ sentAt }: OpenCall): boolean {
    const { store, settings } = this.#context
    return store.floors.droppedUntil - settings.tombstoneGraceMs > sentAt
  }

  /** sent says that the requests so far have been handed over. */
  markSent(): void {
    this.#lastSentId = this.#lastId
  }

  /** tick gives up what is due. */
  tick(): void {
    const due = this.#open.numbers(({ dueAt }, id) => id <= this.#lastSentId && dueAt <= this.#context.now)
    for (const id of due) {
      const open = this.#open.take(id)
      if (open === undefined) continue
      if (open.call.request.type !== 'command') this.#overdue.set(id, open.sentAt)
      for (const oldest of this.#overdue.keys()) {
        if (this.#overdue.size <= overdueKept) break
        this.#overdue.delete(oldest)
      }
      open.call.onResult(failed)
    }
  }
}
