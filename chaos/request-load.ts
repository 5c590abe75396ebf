/** Generates load in a closed or an open loop, through any client interface, and counts the outcomes. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Random } from './soak/random.ts'

/**
 * A 'refused' request got an error, an 'unanswered' one timed out or lost its connection, and an 'unsent' one found the
 * client's connections or queue full.
 */
export type RequestOutcome = 'served' | 'refused' | 'unanswered' | 'unsent'
export type RequestCounts = Record<RequestOutcome, number>

/** The result of an open-loop run. `medianMs` is the median latency of the served requests. */
export type OfferResult = RequestCounts & { readonly medianMs: number }

export interface RequestSender {
  /** Reads or writes a random key. */
  send(action: 'read' | 'write', random: Random): Promise<RequestOutcome>
  close(): Promise<unknown>
}

export const writeShare = 0.2
export const value = 'x'.repeat(100)
const tickMs = 5

export class RequestLoad {
  /** The number of requests that have been served so far. */
  served = 0
  /** The number of writes among them. */
  servedWrites = 0
  readonly #sender: RequestSender
  readonly #random: Random

  constructor(sender: RequestSender, random: Random) {
    this.#random = random
    this.#sender = sender
  }

  /** Keeps a fixed number of requests in flight for the given time (closed loop). */
  async saturate(concurrency: number, seconds: number): Promise<RequestCounts> {
    const tally = newCounts()
    const endMs = performance.now() + seconds * 1_000
    const work = async () => {
      while (performance.now() < endMs) await this.#request(tally)
    }
    await Promise.all(Array.from({ length: concurrency }, work))
    return tally
  }

  /**
   * Starts requests at a fixed rate (open loop). Resolves once the last request has started. The promise in the result
   * resolves once all requests have completed.
   */
  async offer(perSecond: number, seconds: number): Promise<{ readonly tally: Promise<OfferResult> }> {
    const tally = newCounts()
    const latenciesMs: number[] = []
    const [begunMs, all] = [performance.now(), Math.ceil(perSecond * seconds)]
    const asked: Promise<unknown>[] = []
    for (let count = 0; count < all;) {
      await pause(tickMs)
      const due = Math.min(all, Math.floor(((performance.now() - begunMs) * perSecond) / 1_000))
      asked.push(Promise.all(Array.from({ length: due - count }, () => this.#request(tally, latenciesMs))))
      count = due
    }
    const medianMs = () => Math.round(Float64Array.from(latenciesMs).sort()[latenciesMs.length >> 1] ?? Number.NaN)
    return { tally: Promise.all(asked).then(() => ({ ...tally, medianMs: medianMs() })) }
  }

  async #request(tally: RequestCounts, latenciesMs?: number[]): Promise<void> {
    const sentAt = performance.now()
    const action = this.#random.chance(writeShare) ? 'write' : 'read'
    const outcome = await this.#sender.send(action, this.#random)
    tally[outcome]++
    if (outcome !== 'served') return
    this.served++
    if (action === 'write') this.servedWrites++
    latenciesMs?.push(performance.now() - sentAt)
  }
}

function newCounts(): RequestCounts {
  return { served: 0, refused: 0, unanswered: 0, unsent: 0 }
}
