/**
 * Stubs out rebalancing and anti-entropy repair for tests that cover only ring token ownership and writes. A node that
 * takes over a token is treated as having all of its entries immediately.
 */

import { dataParts, type PartsFactory } from '#node/replication/data-parts.js'

const nothing = () => {}

export const stubParts: PartsFactory = (dependencies) => ({
  ...dataParts(dependencies),
  sync: {
    claimed: nothing,
    addFallbackSource: nothing,
    released: nothing,
    written: () => {},
    fetchKey: (_place, done) => done(true),
    dropped: nothing,
    ringChanged: nothing,
    tick: nothing,
    isCopying: false,
    entriesLeft: 0,
    pulledEntries: 0,
    pulledBytesPerSecond: 0,
  },
  repair: {
    ringChanged: nothing,
    ownerMissed: nothing,
    dropped: nothing,
    tick: nothing,
    bytesSent: 0,
    underReplicatedEntries: 0,
  },
  strays: { tick: nothing, tokens: 0, entries: 0 },
  evictions: { tick: nothing, notifyOverwrite: nothing, isQuiet: true, hasEvictedAsReplica: false },
})
