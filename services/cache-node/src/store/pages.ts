/**
 * Pages through the store's contents for replication.
 *
 * Pages visit the index tables in order, and each table in order of key hash, in steps that are expected to fill one
 * page:
 *
 *       cursor = table · 2²⁸ + hash: all entries below the cursor have been returned
 *
 *       table 17    ├──── returned ────┤ this page ├ ─ ─ ─ ─ ─ ─ ┤      hash 0 … 2²⁸ − 1
 *
 * A key's table and hash never change during the life of the process. A cursor therefore stays valid across writes,
 * compaction and evictions, and the store keeps no state for it.
 */
import type { StoreEngine } from './engine.ts'
import { type HashIndex, hashCount, hashOfTag, tableCount, tokenOfTag, tokensPerTable } from './hash-index.ts'
import type { PageRequest } from './store.ts'

/** Tells `pageOf` how to turn the entry at an address into a result item, and how much it adds to the page's size. */
export interface PageItems<Item> {
  readonly itemAt: (address: number) => Item
  readonly bytesAt: (address: number) => number
}

/** Returns one page of items and the next cursor. It implements `ByteStore.page` and `ByteStore.list`. */
export function pageOf<Item>(
  engine: StoreEngine,
  { tokens, cursor = 0, changesMax, bytesMax, aliveAt = engine.now, omitsTombstones }: PageRequest,
  { itemAt, bytesAt }: PageItems<Item>,
): { readonly items: Item[]; readonly bytes: number; readonly cursor: number | undefined } {
  const { index, fields } = engine.entryTable
  const items: Item[] = []
  let bytes = 0
  let from: number | undefined = cursor
  while (from !== undefined && items.length < changesMax && bytes < bytesMax) {
    const step = stepFrom(index, { tokens, cursor: from, changesMax: changesMax - items.length })
    // The order matters only if the page may end within this step.
    let stepBytes = 0
    for (const { address } of step.found) stepBytes += bytesAt(address)
    if (items.length + step.found.length > changesMax || bytes + stepBytes > bytesMax) step.found.sort(byHash)
    let last: number | undefined
    for (const { hash, address } of step.found) {
      if (fields.isTombstone(address) && omitsTombstones?.(fields.token(address))) continue
      if (!fields.isCurrent(address) || engine.isInvalidated(address)) continue
      // Entries with the same hash must be on the same page, because the cursor cannot point between them.
      const isFull = items.length >= changesMax || bytes + bytesAt(address) > bytesMax
      if (isFull && items.length > 0 && hash !== last) return { items, bytes, cursor: step.cursorBefore(hash) }
      last = hash
      if (fields.expires(address) && fields.deadline(address) <= aliveAt) continue
      items.push(itemAt(address))
      bytes += bytesAt(address)
    }
    from = step.end
    // Another step would scan a whole table, which is too costly for the few entries that still fit.
    if (from !== undefined && from % hashCount > 0 && 2 * items.length > changesMax) break
  }
  return { items, bytes, cursor: from }
}

/** An entry that may go on a page, given by its key hash and its address. */
interface PageCandidate {
  readonly hash: number
  readonly address: number
}

function byHash(a: PageCandidate, b: PageCandidate): number {
  return a.hash - b.hash
}

interface PageSelection {
  readonly tokens: (token: number) => boolean
  readonly cursor: number
  readonly changesMax: number
}

/** The entries between two cursors, in no particular order. */
interface PageStep {
  readonly found: PageCandidate[]
  /** Returns the cursor that points just before the entry with this hash. */
  readonly cursorBefore: (hash: number) => number
  /** The cursor just after the collected entries, or undefined if the scan reached the end of the index. */
  readonly end: number | undefined
}

/** Collects the next entries after a cursor, from one index table at most. */
function stepFrom(index: HashIndex, { tokens, cursor, changesMax }: PageSelection): PageStep {
  const table = Math.floor(cursor / hashCount)
  const from = cursor % hashCount
  const first = table * tokensPerTable
  let selected = 0
  for (let token = first; token < first + tokensPerTable; token++) if (tokens(token)) selected++
  const expected = (index.countOf(table) * selected) / tokensPerTable
  const width = expected <= changesMax ? hashCount : Math.ceil((hashCount * changesMax) / expected)
  const to = Math.min(hashCount, from + width)
  const found: PageCandidate[] = []
  if (selected > 0) {
    index.each(table, (tag, address) => {
      const hash = hashOfTag(tag)
      if (hash >= from && hash < to && tokens(tokenOfTag(table, tag))) found.push({ hash, address })
    })
  }
  const end = table * hashCount + to
  return {
    found,
    cursorBefore: (hash) => table * hashCount + hash,
    end: end === tableCount * hashCount ? undefined : end,
  }
}
