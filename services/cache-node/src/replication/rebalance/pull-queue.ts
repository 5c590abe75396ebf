/**
 * The tokens that are waiting to be pulled from one peer, in order of priority:
 *
 *      sync, whole pages   ►   sync, by keys   ►   repair, whole pages   ►   repair, by keys
 *
 * Each token appears at most once, which bounds the queue.
 */

import type { TokenSet } from '../token-set.ts'
import type { TokenDigest } from '../wire/messages.ts'

/** The source and the purpose of a pull. */
export interface Pull {
  readonly source: string
  /** 'sync' fills a token that this node has just claimed. 'repair' restores a missing or outdated copy. */
  readonly purpose: 'sync' | 'repair'
}

/** A request to pull one token from a peer. */
export interface TokenPull extends Pull {
  /** The source's last known digest of the token. */
  readonly digest: TokenDigest
  /**
   * 'pages' transfers all records, for a token that is empty here. 'keys' lists keys first and transfers only the
   * missing records.
   */
  readonly by: 'pages' | 'keys'
}

/** The most entries and tokens in one batch. Small batches let tokens finish syncing one after another. */
const entriesMax = 4_096
const tokensMax = 1_024

const kinds = ['sync pages', 'sync keys', 'repair pages', 'repair keys'] as const

export class PullQueue {
  /** The number of entries that the source holds for all queued tokens. */
  entries = 0
  readonly #wants = kinds.map(() => new Map<number, TokenPull>())

  get size(): number {
    return this.#wants.reduce((sum, { size }) => sum + size, 0)
  }

  /** Queues a token. An existing request for it is replaced unless that one has a higher priority. */
  add(want: TokenPull): void {
    const { token } = want.digest
    const rank = rankOf(want)
    for (const [at, wants] of this.#wants.entries()) {
      const present = wants.get(token)
      if (present === undefined) continue
      if (at < rank) return
      this.#delete(wants, present)
    }
    this.#wants[rank]?.set(token, want)
    this.entries += want.digest.entries
  }

  /** Removes and returns one batch of requests of the same priority, skipping the tokens in `busy`. */
  take(busy: TokenSet): TokenPull[] {
    for (const wants of this.#wants) {
      const taken: TokenPull[] = []
      let entries = 0
      for (const [token, want] of wants) {
        if (busy.has(token)) continue
        if (taken.length > 0 && (taken.length >= tokensMax || entries + want.digest.entries > entriesMax)) break
        taken.push(want)
        entries += want.digest.entries
      }
      for (const want of taken) this.#delete(wants, want)
      if (taken.length > 0) return taken
    }
    return []
  }

  /** Removes and returns the requests that match the predicate. */
  remove(leaves: (want: TokenPull) => boolean): TokenPull[] {
    const removed: TokenPull[] = []
    for (const wants of this.#wants) {
      for (const want of wants.values()) {
        if (!leaves(want)) continue
        this.#delete(wants, want)
        removed.push(want)
      }
    }
    return removed
  }

  #delete(wants: Map<number, TokenPull>, want: TokenPull): void {
    if (wants.delete(want.digest.token)) this.entries -= want.digest.entries
  }
}

function rankOf({ purpose, by }: TokenPull): number {
  return kinds.indexOf(`${purpose} ${by}`)
}
