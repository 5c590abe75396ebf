/**
 * Measures the keys that this node coordinates, in short slices between the commands of other clients.
 *
 * A ring token is measured within one event-loop iteration, and only while this node has all of its entries. A page
 * names the tokens that it covers, so a client can count each token once even if tokens move between nodes meanwhile.
 * The node works on one page at a time, so neither its memory nor the delay of other clients grows with the requests.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { TokenSet } from '../replication/token-set.ts'
import type { ByteStore } from '../store/byte-store.ts'
import { type KeySelection, PageBuilder, type SizeSummary } from './page.ts'

/** The most requests that are being measured or wait for it. */
export const sizeRequestsMax = 16
/** A page ends after this time, so that a request never waits long, however many keys the node holds. */
export const sizePageMsMax = 100
/** A scan pauses for as long as it works, so that it takes at most about half of a CPU core. */
const sliceMs = 2

export interface SizeScansOptions {
  readonly store: Pick<ByteStore, 'visitSizes'>
  /** Returns whether this node currently coordinates a ring token and has all of its entries. */
  readonly isReady: (token: number) => boolean
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
  /** Waits between two slices. Default: a timer. */
  readonly pause?: (ms: number) => Promise<unknown>
}

export interface SizeRequest extends KeySelection {
  /** The ring tokens that the client still needs. */
  readonly tokens: TokenSet
  /** The client's connection. The scan ends once it is destroyed. */
  readonly caller: { readonly destroyed: boolean }
}

export interface MeasuredTokens extends SizeSummary {
  /** The measured ring tokens. The set is empty only if this node can serve none of the requested ones. */
  readonly tokens: TokenSet
}

export class SizeScans {
  readonly #options: SizeScansOptions
  #requests = 0
  #lastPage: Promise<void> = Promise.resolve()

  constructor(options: SizeScansOptions) {
    this.#options = options
  }

  /** Measures some of the requested ring tokens. Rejects with RINGHOLD_OVERLOADED if too many requests are waiting. */
  async page(request: SizeRequest): Promise<MeasuredTokens> {
    if (this.#requests === sizeRequestsMax) {
      const detail = `the node is already measuring its keys for ${sizeRequestsMax} requests`
      throw new RingholdError('RINGHOLD_OVERLOADED', { detail, retryAfterMs: 1_000 })
    }
    this.#requests++
    const page = this.#lastPage.then(() => this.#measure(request))
    const end = (): void => void this.#requests--
    this.#lastPage = page.then(end, end)
    return page
  }

  async #measure(request: SizeRequest): Promise<MeasuredTokens> {
    const { store, isReady, now, pause = sleep } = this.#options
    const builder = new PageBuilder(request)
    const tokens = new TokenSet()
    const pageEndsAt = now() + sizePageMsMax
    let sliceEndsAt = Number.NEGATIVE_INFINITY
    for (const token of request.tokens) {
      if (now() >= sliceEndsAt) {
        await pause(sliceMs)
        if (request.caller.destroyed || (tokens.size > 0 && now() >= pageEndsAt)) break
        sliceEndsAt = now() + sliceMs
      }
      if (!isReady(token)) continue
      store.visitSizes(token, now(), builder.add)
      tokens.add(token)
    }
    return { ...builder.summary(), tokens }
  }
}
