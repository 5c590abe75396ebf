/**
 * Tracks which ring tokens the node coordinates, and finds the entries that are in the wrong log after that changes.
 *
 *       coordinated ──► probation, main     evicted according to access frequency
 *       replicated  ──► replicas            evicted oldest first, beyond their share (eviction/own-share.ts)
 *
 * Changing roles touches no entry. New writes go to the right log, eviction moves the misplaced entries that it
 * encounters, and deferred cleanup scans the index tables of the affected tokens once. If all three miss an entry,
 * because its table grew during the scan, the entry is merely evicted a little early or late.
 */
import { tokenCount } from '@ringhold/sdk/ring'
import { type HashIndex, tableCount, tableOf, tokenOfTag } from './hash-index.ts'

/** The number of hash index buckets that one call of `next` scans. They hold at most 512 entries. */
const bucketsPerStep = 64

export class StoreRoles {
  /**
   * Whether the store has been told which ring tokens this node coordinates. Until then, evictions are not recorded for
   * replication.
   */
  areKnown = false
  /**
   * One bit per ring token, set if this node coordinates the token. Every write checks this bitmap, so it is kept small
   * enough to stay in the CPU cache.
   */
  readonly #coordinated = new Uint8Array(tokenCount / 8).fill(0xff)
  /**
   * `#changed` flags the tokens for which this node has switched between coordinator and replica. Their entries may
   * have to move to another eviction queue. `#pending` flags the index tables that hold those tokens.
   */
  readonly #changed = new Uint8Array(tokenCount)
  readonly #pending = new Uint8Array(tableCount)
  #table = tableCount
  #bucket = 0
  #following: number | undefined

  coordinates(token: number): boolean {
    return ((this.#coordinated[token >>> 3] as number) & (1 << (token & 7))) !== 0
  }

  /** Whether the scan for entries in the wrong log is unfinished. */
  get hasWork(): boolean {
    return this.#table < tableCount
  }

  set(tokens: (token: number) => boolean): void {
    this.areKnown = true
    for (let token = 0; token < tokenCount; token++) {
      if (tokens(token) === this.coordinates(token)) continue
      this.#coordinated[token >>> 3] = (this.#coordinated[token >>> 3] as number) ^ (1 << (token & 7))
      this.#changed[token] = 1
      this.#pending[tableOf(token)] = 1
      this.#table = 0
      this.#bucket = 0
    }
  }

  /**
   * Returns the next batch of entry addresses in ring tokens whose role (coordinator or replica) has changed on this
   * node. These entries may have to move to another log (eviction queue). Returns undefined when the scan is finished.
   * Repeated calls scan the same buckets until `advance` is called.
   */
  next(index: HashIndex): readonly number[] | undefined {
    while (this.#table < tableCount && this.#pending[this.#table] === 0) this.#table++
    if (this.#table === tableCount) return undefined
    const table = this.#table
    const found: number[] = []
    const range = { from: this.#bucket, count: bucketsPerStep }
    this.#following = index.scan(table, range, (tag, address) => {
      if (this.#changed[tokenOfTag(table, tag)] === 1) found.push(address)
    })
    return found
  }

  /** Moves the scan forward after the caller has handled the addresses that `next` returned. */
  advance(): void {
    this.#bucket = this.#following ?? 0
    if (this.#following !== undefined) return
    const table = this.#table
    const tokensPerTable = tokenCount / tableCount
    this.#changed.fill(0, table * tokensPerTable, (table + 1) * tokensPerTable)
    this.#pending[table] = 0
    this.#table++
  }
}
