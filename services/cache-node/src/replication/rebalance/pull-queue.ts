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
  readonly #byPriority = kinds.map(() => new Map<number, TokenPull>())

  get size(): number {
    return this.#byPriority.reduce((sum, { size }) => sum + size, 0)
  }

  /** Queues a token. An existing request for it is replaced unless that one has a higher priority. */
  add(tokenPull: TokenPull): void {
    const { token } = tokenPull.digest
    const rank = priorityOf(tokenPull)
    for (const [at, tokenPulls] of this.#byPriority.entries()) {
      const present = tokenPulls.get(token)
      if (present === undefined) continue
      if (at < rank) return
      this.#delete(tokenPulls, present)
    }
    this.#byPriority[rank]?.set(token, tokenPull)
    this.entries += tokenPull.digest.entries
  }

  /** Removes and returns one batch of requests of the same priority, skipping the tokens in `busy`. */
  take(busy: TokenSet): TokenPull[] {
    for (const tokenPulls of this.#byPriority) {
      const taken: TokenPull[] = []
      let entries = 0
      for (const [token, tokenPull] of tokenPulls) {
        if (busy.has(token)) continue
        if (taken.length > 0 && (taken.length >= tokensMax || entries + tokenPull.digest.entries > entriesMax)) break
        taken.push(tokenPull)
        entries += tokenPull.digest.entries
      }
      for (const tokenPull of taken) this.#delete(tokenPulls, tokenPull)
      if (taken.length > 0) return taken
    }
    return []
  }

  /** Removes and returns the requests that match the predicate. */
  remove(matches: (tokenPull: TokenPull) => boolean): TokenPull[] {
    const removed: TokenPull[] = []
    for (const tokenPulls of this.#byPriority) {
      for (const tokenPull of tokenPulls.values()) {
        if (!matches(tokenPull)) continue
        this.#delete(tokenPulls, tokenPull)
        removed.push(tokenPull)
      }
    }
    return removed
  }

  #delete(tokenPulls: Map<number, TokenPull>, tokenPull: TokenPull): void {
    if (tokenPulls.delete(tokenPull.digest.token)) this.entries -= tokenPull.digest.entries
  }
}

function priorityOf({ purpose, by }: TokenPull): number {
  return kinds.indexOf(`${purpose} ${by}`)
}
