/**
 * Remembers the addresses with which gossip handshakes keep failing, for `ringhold doctor`. Nodes that reject each other
 * can each start a fleet of their own, and then no member list shows that something is wrong.
 */
import type { ExchangeResult } from '../membership/effect.ts'

/** How long a failure is listed. A node retries a seed that is not a member at least every 10 s. */
export const handshakeListedMs = 30_000

export interface FailedHandshake {
  readonly url: string
  readonly reason: string
}

export class FailedHandshakes {
  readonly #latest = new Map<string, { readonly reason: string; readonly at: number; readonly isRepeated: boolean }>()

  /** Records the result of a gossip request. Only a failed handshake has a refusal without a reply. */
  record(url: string, result: ExchangeResult, now: number): void {
    if (result.type !== 'failed' || result.refusal === undefined) return void this.#latest.delete(url)
    this.#expire(now)
    this.#latest.set(url, { reason: result.refusal.detail, at: now, isRepeated: this.#latest.has(url) })
  }

  /** Returns the addresses at which two handshakes in a row have failed. A peer that stops can cause a single failure. */
  list(now: number): FailedHandshake[] {
    this.#expire(now)
    return [...this.#latest].flatMap(([url, { reason, isRepeated }]) => (isRepeated ? { url, reason } : []))
  }

  #expire(now: number): void {
    for (const [url, { at }] of this.#latest) if (now - at > handshakeListedMs) this.#latest.delete(url)
  }
}
