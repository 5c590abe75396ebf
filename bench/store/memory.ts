/** Measures the resident memory of each entry in a full store, and the duration of a full garbage collection. */
import { ByteStore, bytesMaxMin } from '#node/store/byte-store.js'
import { rangeOf } from '#node/store/store.js'
import { keyBytes, Request, valueBytes } from './requests.ts'

const contentType = 'application/octet-stream'
/** Memory per entry, including its share of the index at the lowest load factor. */
const entryBytes = keyBytes + valueBytes + 21 + 16

export interface MemoryResult {
  readonly bytesPerEntry: number
  readonly collectionMs: number
}

export function memory({ entries }: { entries: number }): MemoryResult {
  const collect = globalThis.gc as () => void
  const residentBytes = (): number => {
    collect()
    collect()
    return process.memoryUsage.rss()
  }
  const request = new Request()
  const value = new Uint8Array(valueBytes).fill(7)
  const before = residentBytes()
  const bytesMax = Math.max(bytesMaxMin, entries * entryBytes)
  const store = new ByteStore({ bytesMax, secret: [1_234_567, 7_654_321], now: 0 })
  for (let key = 0; key < entries; key++) {
    request.setKey(key)
    const place = { token: request.token, cache: 'default', key: request.key }
    store.writeIfNewer(place.token, rangeOf(place), { value, contentType, version: key + 1, expiresAt: undefined }, 0)
  }
  const bytesPerEntry = (residentBytes() - before) / entries
  const begunMs = performance.now()
  collect()
  const collectionMs = performance.now() - begunMs
  const held = store.stats(0).entries
  if (held !== entries) throw new Error(`the store holds only ${held} of ${entries} entries`)
  return { bytesPerEntry, collectionMs }
}
