/** Creates the components that many other components of the replication engine use. */
import { Leases } from '../leases/leases.ts'
import { Watches } from '../watches/watches.ts'
import { BackgroundWork } from './background-work.ts'
import { Completeness } from './completeness.ts'
import { ReplicationContext, type ReplicationContextOptions } from './context.ts'
import { DedupTable } from './dedup/dedup-table.ts'
import { Gaps } from './dedup/gaps.ts'
import { EmptyTakeovers } from './empty-takeovers.ts'
import { FloorExchange } from './floor-exchange.ts'
import { OpenRounds } from './invalidation/open-rounds.ts'
import { PeerStates } from './peer-states.ts'
import { RetainedAccount } from './retained-account.ts'
import { type LinkDoubts, PeerRpc } from './rpc.ts'

/** The components that the whole replication engine shares. Each consumer declares only those that it needs. */
export interface SharedParts {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly rpc: PeerRpc
  readonly background: BackgroundWork
  readonly completeness: Completeness
  readonly emptyTakeovers: EmptyTakeovers
  readonly floorExchange: FloorExchange
  readonly retained: RetainedAccount
  readonly dedup: DedupTable
  readonly gaps: Gaps
  readonly openRounds: OpenRounds
  readonly leases: Leases
  readonly watches: Watches
}

export function sharedParts(options: ReplicationContextOptions, doubts: LinkDoubts = {}): SharedParts {
  const context = new ReplicationContext(options)
  const peers = new PeerStates(context)
  const emptyTakeovers = new EmptyTakeovers({ context, peers })
  const completeness = new Completeness({ context, peers, emptyTakeovers })
  const rpc = new PeerRpc({ context, peers, ...doubts })
  const retained = new RetainedAccount(options.settings.retainedBytesMax)
  return {
    context,
    peers,
    rpc,
    background: new BackgroundWork({ context, rpc }),
    completeness,
    emptyTakeovers,
    floorExchange: new FloorExchange({ context, peers, completeness, emptyTakeovers }),
    retained,
    dedup: new DedupTable(options.settings, retained),
    gaps: new Gaps(context, peers),
    openRounds: new OpenRounds(),
    leases: new Leases({}, (location) => context.currentVersion(location) !== undefined),
    watches: new Watches(options.seed),
  }
}
