/** Creates the shared parts of one node's replication engine, for tests that drive a single component by hand. */
import { replyReserveBytes } from '#node/replication/retained-account.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { type SharedParts, sharedParts } from '#node/replication/shared-parts.js'
import { ByteStore, bytesMaxMin } from '#node/store/byte-store.js'
import { HybridClock } from '#node/store/hybrid-clock.js'

export function bareParts(): SharedParts {
  const store = new ByteStore({ bytesMax: bytesMaxMin, secret: [1, 2], now: 0 })
  const clock = new HybridClock('a')
  return sharedParts({ self: 'a', seed: 1, store, clock, settings: defaultReplicationSettings, random: () => 0.5 })
}

/** Returns the size of a retained account in which hints, streams and fetched keys each have `shareBytes`. */
export function retainedBytesFor(shareBytes: number): number {
  return replyReserveBytes + 3 * shareBytes
}
