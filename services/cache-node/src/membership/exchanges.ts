/**
 * Tracks exchanges, which are the requests to peers that are in flight. Deadlines exclude pauses of this process, and
 * are checked on each tick. At the deadline, the sender's callback receives 'late'. A reply after the deadline still
 * counts as a sign of life, so the entry is kept until the transport reports a result.
 */
import type { ExchangeFailure, ExchangeResult, MembershipEffect } from './effect.ts'
import type { Gossip, PeerMessage, Probed, Refusal } from './messages/message.ts'

export type ProbeFailure = 'refused' | 'silent'

/** The result of a request, as its sender receives it. 'foreign' is a reply from outside this fleet. */
export type ExchangeOutcome =
  | { readonly type: 'reply'; readonly message: Gossip | Probed }
  | { readonly type: 'foreign'; readonly refusal: Refusal | undefined }
  | { readonly type: 'refused' }
  | { readonly type: 'late' }
  | ExchangeFailure

export interface OutgoingRequest {
  readonly to: string
  readonly message: PeerMessage
  readonly deadlineMs: number
  /** Called with the outcome of the request. After a timeout ('late'), it is called again if a reply still arrives. */
  readonly done: (outcome: ExchangeOutcome) => void
}

export interface SentRequest extends OutgoingRequest {
  /** When the request was sent, on the clock that keeps running during pauses of this process. */
  readonly sentAt: number
  /** When the request times out, on the clock that excludes pauses of this process. */
  readonly dueAt: number
  late: boolean
}

/**
 * How long to wait for the transport to report a request's result, as a multiple of the request's timeout. The request
 * is then discarded.
 */
const abandonedAfter = 8

export class Exchanges {
  readonly #max: number
  readonly #effects: MembershipEffect[]
  readonly #sent = new Map<number, SentRequest>()
  #lastId = 0

  constructor(max: number, effects: MembershipEffect[]) {
    this.#max = max
    this.#effects = effects
  }

  get size(): number {
    return this.#sent.size
  }

  /** Queues a request for the I/O layer to send. Returns false, and does nothing, if too many are in flight. */
  send(request: OutgoingRequest, now: number, awake: number): boolean {
    if (this.#sent.size >= this.#max) return false
    const deadlineMs = Math.round(request.deadlineMs)
    const id = ++this.#lastId
    this.#sent.set(id, { ...request, sentAt: now, dueAt: awake + deadlineMs, late: false })
    this.#effects.push({ type: 'exchange', id, to: request.to, message: request.message, deadlineMs })
    return true
  }

  /**
   * Removes and returns a request in flight, or returns undefined for an unknown id. The caller then passes its outcome
   * to `complete()`.
   */
  take(id: number): SentRequest | undefined {
    const sent = this.#sent.get(id)
    this.#sent.delete(id)
    return sent
  }

  complete(sent: SentRequest, outcome: ExchangeOutcome): void {
    if (!sent.late || outcome.type === 'reply') sent.done(outcome)
  }

  tick(awake: number): void {
    for (const [id, sent] of this.#sent) {
      if (awake < sent.dueAt) continue
      if (!sent.late) {
        sent.late = true
        sent.done({ type: 'late' })
      } else if (awake >= sent.dueAt + (abandonedAfter - 1) * sent.deadlineMs) this.#sent.delete(id)
    }
  }
}

/** Converts the transport's result for a request into the outcome that the sender receives. */
export function exchangeOutcomeOf(result: ExchangeResult): ExchangeOutcome {
  if (result.type !== 'reply') return result
  const { message } = result
  if (message.type === 'gossip' || message.type === 'probed') return { type: 'reply', message }
  return { type: 'foreign', refusal: message.type === 'refusal' ? message : undefined }
}

/**
 * Classifies a failed request as 'silent' or 'refused'. A reply from some other process counts as refused, since the
 * member no longer listens at that address.
 */
export function probeFailureOf(outcome: ExchangeOutcome): ProbeFailure {
  return outcome.type === 'failed' || outcome.type === 'late' ? 'silent' : 'refused'
}
