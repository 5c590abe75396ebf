/** Creates and connects the components that move entries between nodes: rebalancing and anti-entropy repair. */

import { Differences } from './anti-entropy/differences.ts'
import { PeerRequestHandler } from './anti-entropy/peer-request-handler.ts'
import { Repair } from './anti-entropy/repair.ts'
import type { ReplicationContext } from './context.ts'
import type { Ownership } from './ownership/ownership.ts'
import { EvictionNotices } from './rebalance/evictions.ts'
import { FetchedKeys, PullFilter } from './rebalance/pull-filter.ts'
import { Pulls } from './rebalance/pulls.ts'
import { RecordApplier, type RecordFilter } from './rebalance/record-applier.ts'
import { Strays } from './rebalance/strays.ts'
import { TokenSync } from './rebalance/sync.ts'

/**
 * The components that move and compare entries between nodes. Tests of token ownership and of writes replace them with
 * stubs.
 */
export interface DataParts {
  readonly sync: Omit<TokenSync, 'onClaimed' | 'formerOwnersOf' | 'pulled' | 'lost'>
  readonly repair: Pick<
    Repair,
    | 'ringChanged'
    | 'ownerMissed'
    | 'dropped'
    | 'tick'
    | 'countUnderReplicated'
    | 'bytesSent'
    | 'currentChanges'
    | 'currentTokens'
  >
  readonly strays: Pick<Strays, 'tick' | 'tokens' | 'entries'>
  readonly evictions: Pick<EvictionNotices, 'notifyOverwrite' | 'tick' | 'isQuiet' | 'hasEvictedAsReplica'>
  readonly peerRequests: PeerRequestHandler
}

export type PartsFactory = (dependencies: { context: ReplicationContext; ownership: Ownership }) => DataParts

/** Creates the rebalancing and anti-entropy components of one node. */
export const dataParts: PartsFactory = ({ context, ownership }) => {
  const applier = new RecordApplier(context)
  const differences = new Differences(context)
  const evictions = new EvictionNotices(context, ownership)
  const fetched = new FetchedKeys({ ...context.settings, storeBytes: context.store.stats(context.now).bytesMax })
  const pullFilter = new PullFilter({ context, ownership, differences, evictions, fetched })
  const pulls = new Pulls({
    context,
    ownership,
    applier,
    shouldFetch: (place, keyVersion, pull) => pullFilter.shouldFetch(place, keyVersion, pull),
    accepts: (place, record, pull) => pullFilter.accepts(place, record, pull),
  })
  const acceptsFetched: RecordFilter = (place, record) => pullFilter.acceptsFetched(place, record)
  const sync = new TokenSync({ context, ownership, pulls, applier, fetched, acceptsFetched })
  const repair = new Repair({ context, ownership, sync, pulls, differences })
  sync.onClaimed = (tokens) => repair.claimed(tokens)
  evictions.formerOwnersOf = (token) => sync.formerOwnersOf(token)
  applier.onNewerRecord = (token) => repair.markServedPagesOutdated(token)
  const strays = new Strays({ context, ownership, applier })
  const peerRequests = new PeerRequestHandler({
    context,
    ownership,
    sync,
    pulls,
    repair,
    differences,
    pullFilter,
  })
  return { sync, repair, strays, evictions, peerRequests }
}
