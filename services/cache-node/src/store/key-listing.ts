/**
 * Lists and counts the keys of ring tokens. The index has one table for every 16 ring tokens, and one pass over a table
 * serves all of its selected tokens.
 *
 * A token holds 1/16,384 of all keys, so every page scans all of the token's keys. If a client builds many keys that
 * share a token, the scan takes proportionally longer, but its memory stays bounded.
 */
import type { StoreEngine } from './engine.ts'
import { tableOf, tokensPerTable } from './hash-index.ts'
import type { TokenKeysRequest } from './store.ts'

/**
 * A listing collects up to this many times the requested number of a token's keys, and then sorts them and discards the
 * excess. This bounds its memory.
 */
const keptPages = 4

/** The parts of a store that a listing uses. `allocate` returns memory that is never reused. */
export interface ListedStore {
  readonly engine: StoreEngine
  readonly allocate: (length: number) => Uint8Array
}

/**
 * Implements `ByteStore.keys`: returns the first `max` keys of each selected ring token, in byte order. The cursor is a
 * key, so it has the same meaning on every node and stays valid across writes, compaction and evictions.
 */
export function keysOf(store: ListedStore, selection: TokenKeysRequest, max: number): Uint8Array[][] {
  const lists = selection.tokens.map((): Uint8Array[] => [])
  const keepFirst = (keys: Uint8Array[]) => keys.sort(compareBytes).splice(max)
  eachSelected(store, selection, (at, address) => {
    const keys = lists[at] as Uint8Array[]
    if (keys.push(listedKeyAt(store, selection, address)) > max * keptPages) keepFirst(keys)
  })
  for (const keys of lists) if (keys.length > 1) keepFirst(keys)
  return lists
}

/** Implements `ByteStore.countKeys`: returns the number of keys of each selected ring token. */
export function keyCountsOf(store: ListedStore, selection: TokenKeysRequest): number[] {
  const counts = selection.tokens.map(() => 0)
  eachSelected(store, selection, (at) => {
    counts[at] = (counts[at] as number) + 1
  })
  return counts
}

/** Calls `visit` for every selected entry, with the position of its ring token in `selection.tokens`. */
function eachSelected(
  store: ListedStore,
  selection: TokenKeysRequest,
  visit: (at: number, address: number) => void,
): void {
  const { tokens, cache, prefix, from, includesStale } = selection
  const { engine } = store
  const { entryTable, now } = engine
  const { index, fields, names } = entryTable
  const only = typeof cache === 'string' ? names.find(cache)?.id : undefined
  if (typeof cache === 'string' && only === undefined) return
  /** The position in `tokens` of each selected ring token of the current table. */
  const positions = new Int32Array(tokensPerTable)
  const visitIfSelected = (address: number): void => {
    if (only !== undefined && fields.cache(address) !== only) return
    if (!fields.keyStartsWith(address, prefix) || fields.isTombstone(address)) return
    if (
      !fields.isCurrent(address) ||
      engine.isInvalidated(address) ||
      (!includesStale && engine.isStale(address)) ||
      (fields.expires(address) && fields.deadline(address) <= now)
    )
      return
    if (typeof cache !== 'string' && !cache(names.of(fields.cache(address)).name)) return
    const token = fields.token(address)
    const after = token === from.token ? from.after : undefined
    if (after === undefined || compareBytes(listedKeyAt(store, selection, address), after) > 0)
      visit(positions[token % tokensPerTable] as number, address)
  }
  for (let at = 0; at < tokens.length;) {
    const table = tableOf(tokens[at] as number)
    let selected = 0
    for (; at < tokens.length && tableOf(tokens[at] as number) === table; at++) {
      const inTable = (tokens[at] as number) % tokensPerTable
      positions[inTable] = at
      selected |= 1 << inTable
    }
    index.eachOfTokens(table, selected, visitIfSelected)
  }
}

/**
 * Returns a copy of an entry's key. If a function selects the caches, the result has the form `cache/key`. A cache's
 * name is ASCII and has no slash.
 */
function listedKeyAt(
  { engine: { entryTable }, allocate }: ListedStore,
  { cache }: TokenKeysRequest,
  address: number,
): Uint8Array {
  const { fields, names } = entryTable
  const front = typeof cache === 'string' ? '' : `${names.of(fields.cache(address)).name}/`
  const key = allocate(front.length + fields.keyLength(address))
  for (let at = 0; at < front.length; at++) key[at] = front.charCodeAt(at)
  entryTable.readKey(address, key, front.length)
  return key
}

/** Compares keys in the order in which scans return them. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length)
  for (let at = 0; at < length; at++) if (a[at] !== b[at]) return (a[at] as number) - (b[at] as number)
  return a.length - b.length
}
