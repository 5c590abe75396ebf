/** The parts that move and compare entries, made for one node. */

import { PeerRequestHandler } from './anti-entropy/peer-request-handler.ts'
import { Repair } from './anti-entropy/repair.ts'
import { Strays } from './anti-entropy/strays.ts'
import type { Core } from './context.ts'
import { Standing } from './ownership/standing.ts'
import type { DataParts, Holdings } from './parts.ts'
import { type Acceptance, CopyApplier } from './rebalance/copy-applier.ts'
import { Differences } from './rebalance/differences.ts'
import { Evictions } from './rebalance/evictions.ts'
import { FetchedKeys } from './rebalance/fetched-keys.ts'
import { PullFilter } from './rebalance/pull-filter.ts'
import { Pulls } from './rebalance/pulls.ts'
import { Sync } from './rebalance/sync.ts'

export type PartsFactory = (dependencies: { core: Core; holdings: Holdings }) => DataParts

export const dataParts: PartsFactory = ({ core, holdings }) => {
  const standing = new Standing(core)
  const applier = new CopyApplier(core)
  const differences = new Differences(core)
  const evictions = new Evictions(core, holdings)
  const fetched = new FetchedKeys({ ...core.settings, storeBytes: core.store.stats(core.now).bytesMax })
  const pullFilter = new PullFilter({ core, holdings, differences, evictions, fetched })
  const pulls = new Pulls({
    core,
    holdings,
    applier,
    lacks: (place, keyVersion, pull) => pullFilter.lacks(place, keyVersion, pull),
    accepts: (place, copy, pull) => pullFilter.accepts(place, copy, pull),
  })
  const acceptsFetched: Acceptance = (place, copy) => pullFilter.acceptsFetched(place, copy)
  const sync = new Sync({ core, standing, holdings, pulls, applier, fetched, acceptsFetched })
  const repair = new Repair({ core, standing, holdings, sync, pulls, differences })
  sync.onClaimed = (tokens) => repair.claimed(tokens)
  applier.onHigher = (token) => repair.outgrew(token)
  const strays = new Strays({ core, standing, holdings, applier })
  const peerRequests = new PeerRequestHandler({
    core,
    standing,
    holdings,
    sync,
    pulls,
    repair,
    differences,
    pullFilter,
  })
  return { sync, repair, strays, evictions, peerRequests }
}
