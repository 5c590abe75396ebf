/** Creates and connects the components that move entries between nodes: rebalancing and anti-entropy repair. */

import { Differences } from './anti-entropy/differences.ts'
import { PeerRequestHandler } from './anti-entropy/peer-request-handler.ts'
import { Repair } from './anti-entropy/repair.ts'
import { heapMemory, type RecordMemory } from './commands/replica-logs.ts'
import { Fill } from './joining/fill.ts'
import { FirstCopies } from './joining/first-copies.ts'
import { Followers } from './joining/followers.ts'
import type { Ownership } from './ownership/ownership.ts'
import { EvictionNotices } from './rebalance/evictions.ts'
import { HandoverSteps } from './rebalance/handover.ts'
import { IncompleteHandovers } from './rebalance/incomplete-handovers.ts'
import { FetchedKeys, PullFilter } from './rebalance/pull-filter.ts'
import { Pulls } from './rebalance/pulls.ts'
import { RecordApplier } from './rebalance/record-applier.ts'
import { Strays } from './rebalance/strays.ts'
import { TokenSync } from './rebalance/sync.ts'
import type { ReplicaProgress } from './replica-progress.ts'
import type { SharedParts } from './shared-parts.ts'

/**
 * The components that move and compare entries between nodes. Tests of token ownership and of writes replace them with
 * stubs.
 */
export interface DataParts {
  readonly sync: Omit<TokenSync, 'formerOwnersOf' | 'pulled' | 'lost'>
  readonly repair: Pick<
    Repair,
    'ringChanged' | 'ownerMissed' | 'dropped' | 'tick' | 'bytesSent' | 'underReplicatedEntries'
  >
  readonly strays: Pick<Strays, 'tick' | 'tokens' | 'entries'>
  readonly evictions: Pick<EvictionNotices, 'notifyOverwrite' | 'tick' | 'isQuiet' | 'hasEvictedAsReplica'>
  readonly peerRequests: PeerRequestHandler
  readonly followers: Followers
  readonly fill: Fill
  readonly firstCopies: FirstCopies
  readonly handoverSteps: HandoverSteps
  readonly incompleteHandovers: IncompleteHandovers
}

export type PartsFactory = (
  shared: SharedParts & { readonly ownership: Ownership; readonly progress: ReplicaProgress },
  memory?: RecordMemory,
) => DataParts

/** Creates the rebalancing and anti-entropy components of one node. */
export const dataParts: PartsFactory = (shared, memory = heapMemory) => {
  const { store, now } = shared.context
  const followers = new Followers({ ...shared, memory })
  const applier = new RecordApplier({
    ...shared,
    onNewerRecord: (token, from) => {
      if (shared.ownership.holds(token)) shared.gaps.pulledAsCoordinator(token)
      else shared.gaps.open(token, from)
      repair.receivedRecords(token)
      followers.receivedRecord(token)
    },
  })
  const differences = new Differences(shared)
  const evictions = new EvictionNotices({ ...shared, followers, formerOwnersOf: (token) => sync.formerOwnersOf(token) })
  const fetched = new FetchedKeys({ ...shared, storeBytes: store.stats(now).bytesMax })
  const pullFilter = new PullFilter({ ...shared, differences, evictions, fetched })
  const pulls = new Pulls({
    ...shared,
    applier,
    shouldFetch: (location, keyVersion, pull) => pullFilter.shouldFetch(location, keyVersion, pull),
    accepts: (location, record, pull) => pullFilter.accepts(location, record, pull),
  })
  const sync: TokenSync = new TokenSync({
    ...shared,
    pulls,
    applier,
    fetched,
    acceptsFetched: (location, record) => pullFilter.acceptsFetched(location, record),
    onClaimed: (tokens) => repair.claimed(tokens),
  })
  const repair: Repair = new Repair({ ...shared, pulls, differences })
  const handoverSteps = new HandoverSteps(shared.context)
  const incompleteHandovers = new IncompleteHandovers({ ...shared, pulls })
  const strays = new Strays({ ...shared, applier, handoverSteps })
  const peerRequests = new PeerRequestHandler({
    ...shared,
    pulls,
    repair,
    differences,
    pullFilter,
    strays,
    applier,
    handoverSteps,
  })
  const firstCopies = new FirstCopies({ ...shared, pulls, applier })
  const fill = new Fill({ ...shared, pulls, applier, onEnd: () => firstCopies.begin() })
  return {
    sync,
    repair,
    strays,
    evictions,
    peerRequests,
    followers,
    fill,
    firstCopies,
    handoverSteps,
    incompleteHandovers,
  }
}
