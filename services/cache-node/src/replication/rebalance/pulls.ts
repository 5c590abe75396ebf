/**
 * Schedules the bulk transfer of entries for rebalancing and anti-entropy repair. The node that lacks the entries
 * always pulls them from a peer (the source). Transfers run in batches, a few per source, and each ring token
 * is pulled from one source at a time.
 *
 *      sync, repair ─ enqueue ► the source's queue ─► batch ─► batch …     ─► pulled(source, token)
 *                                                             source dies ─► lost(source, token)
 */

import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { TokenSet } from '../token-set.ts'
import { type BatchHost, PullBatch } from './batch.ts'
import { type Pull, PullQueue, type TokenPull } from './pull-queue.ts'

/**
 * The maximum number of batches being pulled from all peers together. It bounds how many pages of entries can arrive
 * ahead of a client command.
 */
const batchesMax = 4

/**
 * A listener that is notified once when the pull of a ring token's entries from a peer completes or fails, unless the
 * pull was cancelled.
 */
export interface PullListener {
  /** Called when all entries that the peer held for the ring token at the start of the pull have arrived. */
  pulled(pull: Pull & { readonly startedAt: number }, token: number): void
  lost(pull: Pull, token: number): void
}

export interface PullsOptions extends Pick<BatchHost, 'rpc' | 'background' | 'floorExchange' | 'applier' | 'accepts'> {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly shouldFetch: BatchHost['shouldFetch']
  readonly ownership: Pick<Ownership, 'holds'>
}

export class Pulls {
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #host: BatchHost
  readonly #listeners: PullListener[] = []
  readonly #queues = new Map<string, PullQueue>()
  readonly #batches = new Set<PullBatch>()
  /** The ring tokens whose entries are being pulled by a running batch. */
  readonly #busy = new TokenSet()

  constructor(options: PullsOptions) {
    this.#context = options.context
    this.#peers = options.peers
    this.#host = { ...options, ended: (batch, endReason) => this.#ended(batch, endReason) }
  }

  /** Whether whole ring tokens are being copied to this node, rather than a few differences. */
  get isCopying(): boolean {
    for (const { isBulk } of this.#batches) if (isBulk) return true
    return false
  }

  /** The estimated number of entries that remain to be pulled. */
  get entriesLeft(): number {
    let entries = 0
    for (const queue of this.#queues.values()) entries += queue.entries
    for (const batch of this.#batches) entries += batch.entriesLeft
    return entries
  }

  addListener(listener: PullListener): void {
    this.#listeners.push(listener)
  }

  /**
   * Queues a request to pull a ring token, which the next call of `pump` can start. Does nothing if a running batch
   * already covers the request.
   */
  enqueue(tokenPull: TokenPull): void {
    for (const { source, tokens, purpose } of this.#batches) {
      const covers = purpose === 'sync' || tokenPull.purpose === 'repair'
      if (source === tokenPull.source && covers && tokens.has(tokenPull.digest.token)) return
    }
    let queue = this.#queues.get(tokenPull.source)
    if (queue === undefined) {
      queue = new PullQueue()
      this.#queues.set(tokenPull.source, queue)
    }
    queue.add(tokenPull)
  }

  /** Cancels the pulls of tokens for which `keep` returns false. Listeners are not notified. */
  cancelExcept(keep: (token: number) => boolean): void {
    for (const queue of this.#queues.values()) queue.remove(({ digest }) => !keep(digest.token))
    for (const batch of this.#batches) {
      for (const token of batch.tokens) if (!keep(token)) this.#busy.delete(token)
      batch.retainTokens(keep)
    }
  }

  clear(): void {
    for (const batch of this.#batches) batch.abandon()
    this.#batches.clear()
    this.#queues.clear()
    this.#busy.clear()
  }

  /** Starts as many queued batches as the concurrency limits allow. */
  pump(): void {
    for (const [source, queue] of this.#queues) {
      while (this.#batches.size < batchesMax && this.#batchesOf(source) < this.#context.settings.pullsMax) {
        const tokenPulls = queue.take(this.#busy)
        if (tokenPulls.length === 0) break
        const batch = new PullBatch(tokenPulls, this.#host)
        this.#batches.add(batch)
        for (const token of batch.tokens) this.#busy.add(token)
        batch.step()
      }
      if (queue.size === 0) this.#queues.delete(source)
    }
  }

  tick(): void {
    if (this.#batches.size + this.#queues.size === 0) return
    this.#context.tickBy(this.#context.now)
    this.#failUnavailableSources()
    for (const batch of [...this.#batches]) batch.step()
    this.pump()
  }

  #failUnavailableSources(): void {
    for (const [source, queue] of this.#queues) {
      if (!this.#peers.isAway(source)) continue
      this.#queues.delete(source)
      for (const tokenPull of queue.remove(() => true)) this.#notifyLost(tokenPull, tokenPull.digest.token)
    }
    for (const batch of [...this.#batches]) {
      if (!this.#peers.isAway(batch.source)) continue
      batch.abandon()
      this.#ended(batch, 'lost')
    }
  }

  #ended(batch: PullBatch, endReason: 'pulled' | 'lost'): void {
    if (!this.#batches.delete(batch)) return
    const tokens = [...batch.tokens]
    for (const token of tokens) this.#busy.delete(token)
    for (const token of tokens) {
      if (endReason === 'lost') this.#notifyLost(batch, token)
      else for (const listener of this.#listeners) listener.pulled(batch, token)
    }
    this.pump()
  }

  #notifyLost(pull: Pull, token: number): void {
    for (const listener of this.#listeners) listener.lost(pull, token)
  }

  #batchesOf(source: string): number {
    let count = 0
    for (const batch of this.#batches) if (batch.source === source) count++
    return count
  }
}
