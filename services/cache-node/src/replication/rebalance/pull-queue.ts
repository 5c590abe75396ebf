/**
 * The ring tokens whose entries are waiting to be pulled from one peer. The initial sync of a newly acquired token
 * comes before anti-entropy repair, and a transfer of all records comes before one that lists keys first:
 *
 *      sync, whole pages   ►   sync, by keys   ►   repair, whole pages   ►   repair, by keys
 *
 * Each token appears at most once, which bounds the queue.
 */

import type { TokenSet } from '../token-set.ts'
import type { TokenDigest } from '../wire/messages.ts'

/** Describes a transfer of entries to this node: the peer that they are pulled from, and the reason. */
export interface Pull {
  readonly source: string
  /**
   * 'sync' fills a ring token that this node has just taken ownership of. 'repair' is anti-entropy repair, which
   * restores a missing or outdated copy. 'fill' copies a ring token to a node that has yet to enter the ring.
   */
  readonly purpose: 'sync' | 'repair' | 'fill'
}

/** A request to pull the entries of one ring token from a peer. */
export interface TokenPull extends Pull {
  /** The source peer's most recent digest of the ring token. */
  readonly digest: TokenDigest
  /**
   * 'pages' transfers all records, for a token that is empty here. 'keys' lists keys first and transfers only the
   * missing records.
   */
  readonly by: 'pages' | 'keys'
}

/**
 * The maximum numbers of entries and of ring tokens that are pulled from a peer in one batch. With small batches,
 * tokens become complete one after another instead of all at the end.
 */
const entriesMax = 4_096
const tokensMax = 1_024

export class PullQueue {
  /** The number of entries that the peer holds for all ring tokens in this queue. */
  entries = 0
  readonly #byPriority = Array.from({ length: 4 }, () => new Map<number, TokenPull>())

  get size(): number {
    return this.#byPriority.reduce((sum, { size }) => sum + size, 0)
  }

  /**
   * Queues a request to pull a ring token. It replaces a queued request for the same token, unless that one has a
   * higher priority.
   */
  add(tokenPull: TokenPull): void {
    const { token } = tokenPull.digest
    const rank = priorityOf(tokenPull)
    for (let at = 0; at < this.#byPriority.length; at++) {
      const tokenPulls = this.#byPriority[at] as Map<number, TokenPull>
      const present = tokenPulls.get(token)
      if (present === undefined) continue
      if (at < rank) return
      this.#delete(tokenPulls, present)
    }
    this.#byPriority[rank]?.set(token, tokenPull)
    this.entries += tokenPull.digest.entries
  }

  /**
   * Removes and returns one batch of queued pulls of the same priority, skipping the ring tokens in `busy`. Newly
   * acquired tokens are synced in ascending order. Key scans visit tokens in the same order, so a scan can follow the
   * sync instead of waiting for its end.
   */
  take(busy: TokenSet): TokenPull[] {
    for (const tokenPulls of this.#byPriority) {
      const taken: TokenPull[] = []
      let entries = 0
      const queued = [...tokenPulls.values()]
      if (queued[0]?.purpose === 'sync') queued.sort((a, b) => a.digest.token - b.digest.token)
      for (const tokenPull of queued) {
        if (busy.has(tokenPull.digest.token)) continue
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
  return (purpose === 'sync' ? 0 : 2) + (by === 'pages' ? 0 : 1)
}
