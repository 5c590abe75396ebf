/**
 * Stubs out rebalancing and anti-entropy repair for tests that cover only ring token ownership and writes. A node that
 * takes over a token is treated as having all of its entries immediately.
 */

import { dataParts, type PartsFactory } from '#node/replication/data-parts.js'
import { TokenSet } from '#node/replication/token-set.js'

const nothing = () => {}

export const stubParts: PartsFactory = (dependencies) => ({
  sync: {
    claimed: nothing,
    addFallbackSource: nothing,
    released: nothing,
    isSynced: () => true,
    fetchKey: (_place, done) => done(true),
    dropped: nothing,
    ringChanged: nothing,
    tick: nothing,
    syncingTokens: 0,
    entriesLeft: 0,
    pulledEntries: 0,
    pulledBytesPerSecond: 0,
  },
  repair: {
    ringChanged: nothing,
    ownerMissed: nothing,
    dropped: nothing,
    tick: nothing,
    countUnderReplicated: () => 0,
    bytesSent: 0,
    currentChanges: 0,
    currentTokens: () => new TokenSet(),
  },
  strays: { tick: nothing, tokens: 0, entries: 0 },
  evictions: { tick: nothing, notifyOverwrite: nothing, isQuiet: true, hasEvictedAsReplica: false },
  peerRequests: dataParts(dependencies).peerRequests,
})
