/** Reports the sizes of entries. It reads no value, and does not count as an access for eviction. */
import type { ByteRange } from '@ringhold/sdk/ring'
import type { StoreEngine } from './engine.ts'
import { tableOf, tokenOfTag } from './hash-index.ts'

/**
 * Receives one entry. `key` is a range of the store's memory that is valid only during the call, and `bytes` covers
 * the entry's header, key, tags and value.
 */
export type SizeVisitor = (cache: string, key: ByteRange, bytes: number, ttlMs: number | undefined) => void

/** Visits the entries of a ring token. That includes stale values and cached misses, because they take memory too. */
export function visitSizes(engine: StoreEngine, token: number, visit: SizeVisitor): void {
  const { index, fields, names, segments } = engine.entryTable
  const table = tableOf(token)
  index.each(table, (tag, address) => {
    if (tokenOfTag(table, tag) !== token) return
    if (fields.isTombstone(address) || !fields.isCurrent(address) || engine.isInvalidated(address)) return
    const ttlMs = fields.expires(address) ? Math.ceil(fields.deadline(address) - engine.now) : undefined
    if (ttlMs !== undefined && ttlMs <= 0) return
    const from = segments.byteIn(address) + fields.headerLength(address)
    const key = { bytes: segments.bytesOf(address), from, to: from + fields.keyLength(address) }
    visit(names.of(fields.cache(address)).name, key, fields.size(address), ttlMs)
  })
}
