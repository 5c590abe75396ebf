/** Creates a store with the minimum allowed memory, for use in tests. */
import { ByteStore, bytesMaxMin } from '#node/store/byte-store.js'

export const smallStoreBytes = bytesMaxMin

/**
 * Returns an empty store. `shares` maps a cache name to the fraction of memory that other caches cannot take from it.
 */
export function smallStore(now = 0, shares?: ReadonlyMap<string, number>): ByteStore {
  return new ByteStore({ bytesMax: smallStoreBytes, secret: [0x5ec1e7, 0x0f1e1d], now, shares })
}
