/**
 * Pages through the store's contents, for replication and for listing keys.
 *
 * Replication pages visit the index tables in order, and each table in order of key hash, in steps that are expected to
 * fill one page:
 *
 *       cursor = table · 2²⁸ + hash: all entries below the cursor have been returned
 *
 *       table 17    ├──── returned ────┤ this page ├ ─ ─ ─ ─ ─ ─ ┤      hash 0 … 2²⁸ − 1
 *
 * A key's table and hash never change during the life of the process. A cursor therefore stays valid across writes,
 * compaction and evictions, and the store keeps no state for it.
 */
import type { Engine } from './engine.ts'
import { type HashIndex, hashCount, hashOfTag, tableCount, tokenOfTag, tokensPerTable } from './hash-index.ts'
import type { PageRequest } from './store.ts'

/** Defines a page's items: how to build one from an entry's address, and how many bytes it counts for. */
export interface Kind<Item> {
  readonly itemAt: (address: number) => Item
  readonly bytesAt: (address: number) => number
}

/** Returns one page of items and the next cursor. It implements `ReplicatedStore.page` and `ReplicatedStore.list`. */
export function pageOf<Item>(
  engine: Engine,
  { tokens, cursor = 0, changesMax, bytesMax, aliveAt = engine.now, omitsTombstones }: PageRequest,
  { itemAt, bytesAt }: Kind<Item>,
): { readonly items: Item[]; readonly cursor: number | undefined } {
  const { index, fields } = engine.holdings
  const items: Item[] = []
  let bytes = 0
  let from: number | undefined = cursor
  while (from !== undefined && items.length < changesMax && bytes < bytesMax) {
    const step = stepFrom(index, { tokens, cursor: from, changesMax: changesMax - items.length })
    let last: number | undefined
    for (const { hash, address } of step.found) {
      if (fields.isTombstone(address) && omitsTombstones?.(fields.token(address))) continue
      if (!fields.isCurrent(address) || engine.isCut(address)) continue
      // Entries with the same hash must be on the same page, because the cursor cannot point between them.
      const isFull = items.length >= changesMax || bytes + bytesAt(address) > bytesMax
      if (isFull && items.length > 0 && hash !== last) return { items, cursor: step.cursorBefore(hash) }
      last = hash
      if (fields.expires(address) && fields.deadline(address) <= aliveAt) continue
      items.push(itemAt(address))
      bytes += bytesAt(address)
    }
    from = step.end
  }
  return { items, cursor: from }
}

/** An entry that may go on a page, given by its key hash and its address. */
interface Found {
  readonly hash: number
  readonly address: number
}

interface Selection {
  readonly tokens: (token: number) => boolean
  readonly cursor: number
  readonly changesMax: number
}

/** The entries between two cursors, sorted by key hash. */
interface Step {
  readonly found: readonly Found[]
  /** Returns the cursor that points just before the entry with this hash. */
  readonly cursorBefore: (hash: number) => number
  /** The cursor at the end of the step, or undefined if the step reached the end of the index. */
  readonly end: number | undefined
}

/** Collects the next entries after a cursor, from one index table at most. */
function stepFrom(index: HashIndex, { tokens, cursor, changesMax }: Selection): Step {
  const table = Math.floor(cursor / hashCount)
  const from = cursor % hashCount
  const first = table * tokensPerTable
  let selected = 0
  for (let token = first; token < first + tokensPerTable; token++) if (tokens(token)) selected++
  const expected = (index.countOf(table) * selected) / tokensPerTable
  const width = expected <= changesMax ? hashCount : Math.ceil((hashCount * changesMax) / expected)
  const to = Math.min(hashCount, from + width)
  const found: Found[] = []
  if (selected > 0) {
    index.each(table, (tag, address) => {
      const hash = hashOfTag(tag)
      if (hash >= from && hash < to && tokens(tokenOfTag(table, tag))) found.push({ hash, address })
    })
    found.sort((a, b) => a.hash - b.hash)
  }
  const end = table * hashCount + to
  return {
    found,
    cursorBefore: (hash) => table * hashCount + hash,
    end: end === tableCount * hashCount ? undefined : end,
  }
}
