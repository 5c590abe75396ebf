/**
 * Tracks the entries of dropped ring tokens until their memory is freed. Dropping a token does not touch its entries.
 * It only increments the token's generation:
 *
 *       token 4711   generation 6 ─► 7        entry | token 4711 · generation 6 | … ─► outdated, treated as absent
 *
 * Every lookup, scan and eviction checks that an entry has the current generation. The entries of a dropped token are
 * therefore invisible at once, and their keys can be written again. Their memory is freed in background slices, or
 * earlier if a write needs it.
 *
 * A generation has 8 bits. Before it could wrap around to match old entries, those entries are freed synchronously.
 */
import { assert, violated } from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { type HashIndex, tableCount, tokenOfTag, tokensPerTable } from './hash-index.ts'
import type { EntryFields } from './memory/entry.ts'

/** The number of hash index buckets that one call of `next` scans. They hold at most 512 entries. */
const bucketsPerStep = 64
const generationsMax = 255

export class DroppedTokens {
  /** The current generation of each ring token. Entries with another generation have been dropped. */
  readonly generations = new Uint8Array(tokenCount)
  /** The number of entries and tombstones that were discarded with their ring token, but still take up memory. */
  count = 0
  readonly #counts = new Uint32Array(tokenCount)
  /**
   * The number of times that each ring token has been dropped. A token's count restarts once all of its dropped entries
   * are freed. The count shows when the token's 8-bit generation number would wrap around.
   */
  readonly #raised = new Uint8Array(tokenCount)
  #table = 0
  #bucket = 0

  /**
   * Drops all entries of a ring token by incrementing the token's generation number. Entries with an older number
   * become invisible. Returns false if the number would wrap around. The caller must then first free the entries that
   * were dropped earlier.
   */
  drop(token: number, entries: number): boolean {
    if (this.#raised[token] === generationsMax) return false
    this.generations[token] = (this.generations[token] as number) + 1
    this.#raised[token] = (this.#raised[token] as number) + 1
    this.#counts[token] = (this.#counts[token] as number) + entries
    this.count += entries
    return true
  }

  /** Records that the memory of one entry of a dropped ring token has been freed. */
  released(token: number): void {
    const left = (this.#counts[token] as number) - 1
    if (left < 0) violated('a ring token frees no more entries than it has dropped')
    this.#counts[token] = left
    this.count--
    if (left === 0) this.#raised[token] = 0
  }

  clear(): void {
    this.#counts.fill(0)
    this.#raised.fill(0)
    this.count = 0
  }

  /**
   * Scans the next few index buckets, and returns the addresses of the entries whose ring token was dropped. Successive
   * calls cycle through the whole index.
   */
  next(index: HashIndex, fields: EntryFields): readonly number[] {
    const found: number[] = []
    for (let skipped = 0; skipped < tableCount && !this.#hasAny(this.#table); skipped++) this.#nextTable()
    const table = this.#table
    const range = { from: this.#bucket, count: bucketsPerStep }
    const bucket = index.scan(table, range, (tag, address) => {
      if ((this.#counts[tokenOfTag(table, tag)] as number) > 0 && !fields.isCurrent(address)) found.push(address)
    })
    if (bucket === undefined) this.#nextTable()
    else this.#bucket = bucket
    return found
  }

  /** Returns the addresses of all dropped entries of one token that have not been freed yet. */
  of(token: number, index: HashIndex, fields: EntryFields): readonly number[] {
    const table = Math.floor(token / tokensPerTable)
    const found: number[] = []
    index.each(table, (tag, address) => {
      if (tokenOfTag(table, tag) === token && !fields.isCurrent(address)) found.push(address)
    })
    return found
  }

  /** Asserts that the counters match those of the entries at `addresses` that have an old generation. */
  audit(addresses: readonly number[], fields: EntryFields): void {
    const dropped = addresses.filter((address) => !fields.isCurrent(address))
    const counts = new Uint32Array(tokenCount)
    for (const token of dropped.map((address) => fields.token(address))) counts[token] = (counts[token] as number) + 1
    const hasCounts = Buffer.from(counts.buffer).equals(Buffer.from(this.#counts.buffer))
    assert(hasCounts && this.count === dropped.length, 'the counters of dropped ring tokens match their entries')
  }

  #hasAny(table: number): boolean {
    for (let token = table * tokensPerTable; token < (table + 1) * tokensPerTable; token++) {
      if ((this.#counts[token] as number) > 0) return true
    }
    return false
  }

  #nextTable(): void {
    this.#table = (this.#table + 1) % tableCount
    this.#bucket = 0
  }
}
