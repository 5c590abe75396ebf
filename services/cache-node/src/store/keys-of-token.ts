import type { Engine } from './engine.ts'
import { tableOf, tokenOfTag } from './hash-index.ts'
import type { TokenKeysRequest } from './store.ts'

/** The number of pages' worth of keys that are collected before they are sorted and trimmed to one page. */
const keptPages = 4

/**
 * Implements `ReplicatedStore.keys`: returns a page of one ring token's keys in byte order. The cursor is a key, so it
 * has the same meaning on every node and stays valid across writes, compaction and evictions.
 *
 * A token holds 1/16,384 of all keys, so every page scans all of the token's keys. If a client builds many keys that
 * share a token, the scan takes proportionally longer, but its memory stays bounded.
 */
export function keysOfToken(engine: Engine, { token, cache, prefix, after, max }: TokenKeysRequest): Uint8Array[] {
  const { holdings, now } = engine
  const { index, fields, names } = holdings
  const id = names.find(cache)?.id
  const found: Uint8Array[] = []
  if (id === undefined) return found
  const table = tableOf(token)
  const keepFirst = () => found.sort(compareBytes).splice(max)
  index.each(table, (tag, address) => {
    if (tokenOfTag(table, tag) !== token || fields.cache(address) !== id || fields.isTombstone(address)) return
    if (
      !fields.isCurrent(address) ||
      engine.isCut(address) ||
      engine.isStale(address) ||
      (fields.expires(address) && fields.deadline(address) <= now)
    )
      return
    const key = holdings.key(address)
    if (!startsWith(key, prefix) || (after !== undefined && compareBytes(key, after) <= 0)) return
    if (found.push(key) > max * keptPages) keepFirst()
  })
  keepFirst()
  return found
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  if (key.length < prefix.length) return false
  for (let at = 0; at < prefix.length; at++) if (key[at] !== prefix[at]) return false
  return true
}

function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length)
  for (let at = 0; at < length; at++) if (a[at] !== b[at]) return (a[at] as number) - (b[at] as number)
  return a.length - b.length
}
