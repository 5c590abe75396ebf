/** Creates and connects the parts of the replication engine. */
import type { Limits } from '@ringhold/sdk/internal/protocol'
import type { LargeCollections } from '../observability/large-collections.ts'
import type { SlowLog } from '../observability/slow-log.ts'
import { Scan } from '../scans/scan.ts'
import type { ByteStore } from '../store/byte-store.ts'
import type { HybridClock } from '../store/hybrid-clock.ts'
import { BatchExecution } from './commands/batch-execution.ts'
import { ForwardBatches } from './commands/forward-batches.ts'
import { HeldReplies } from './commands/held-replies.ts'
import { HintedHandoff } from './commands/hinted-handoff.ts'
import { KeyQueues } from './commands/key-queues.ts'
import { LargeValues } from './commands/large-values.ts'
import { type Counters, LocalExecution } from './commands/local-execution.ts'
import { type Operate, Operations } from './commands/operation.ts'
import { heapMemory, type RecordMemory, ReplicaLogs } from './commands/replica-logs.ts'
import { ReplicaWrites } from './commands/replica-writes.ts'
import { Retries } from './commands/retries.ts'
import { Routing } from './commands/routing.ts'
import { WaitingCommands } from './commands/waiting.ts'
import { Writes } from './commands/writes.ts'
import type { PartsFactory } from './data-parts.ts'
import { Coverage } from './dedup/coverage.ts'
import { UnconfirmedWrites } from './dedup/unconfirmed-writes.ts'
import { HedgedForwards } from './hedging/hedged-forwards.ts'
import { Permits } from './hedging/permits.ts'
import { ReplicaReads } from './hedging/replica-reads.ts'
import { Invalidator } from './invalidation/invalidations.ts'
import { Claims } from './ownership/claims.ts'
import { DeadSearch } from './ownership/dead-search.ts'
import type { Readiness } from './ownership/decide.ts'
import { Failover } from './ownership/failover.ts'
import { Ownership } from './ownership/ownership.ts'
import { ReplicaProgress } from './replica-progress.ts'
import { RequestDispatcher } from './request-dispatcher.ts'
import type { LinkDoubts } from './rpc.ts'
import { defaultReplicationSettings, type ReplicationSettings } from './settings.ts'
import { sharedParts } from './shared-parts.ts'
import type { TokenSet } from './token-set.ts'
import { Urgency } from './urgency.ts'

export interface ReplicationEngineOptions extends LinkDoubts {
  readonly self: string
  readonly fleet: { readonly seed: number; readonly copies: number }
  readonly store: ByteStore
  readonly clock: HybridClock
  readonly limits: Limits
  readonly counters: Counters
  readonly settings?: Partial<ReplicationSettings>
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  readonly readiness: (now: number) => Readiness
  /** Allocates buffers for large writes that are waiting for replicas. Default: garbage-collected memory. */
  readonly memory?: RecordMemory
  /** Runs an operation's program on one key's entry (see commands/operation.ts). */
  readonly operate: Operate
  /** Receives the writes of collections. Default: none are recorded. */
  readonly largeCollections?: LargeCollections
  /** Receives the commands that were slow. Default: none are recorded. */
  readonly slowLog?: SlowLog
}

/** The functions through which the parts call back into the engine. */
interface EngineCallbacks {
  readonly isReady: (token: number) => boolean
  readonly execute: ConstructorParameters<typeof RequestDispatcher>[0]['execute']
  readonly tryExecute: LocalExecution['tryExecute']
  readonly onFenceLifted: (takenOver: TokenSet | undefined) => void
}

export type EngineParts = Readonly<ReturnType<typeof engineParts>>

export function engineParts(options: ReplicationEngineOptions, parts: PartsFactory, callbacks: EngineCallbacks) {
  const { isReady, execute, tryExecute, onFenceLifted } = callbacks
  const { self, fleet, store, clock, counters, random, readiness, limits, memory = heapMemory } = options
  const { operate, largeCollections, slowLog, mayBeCutOffSince, mayAnswerUnawares } = options
  const doubts = { mayBeCutOffSince, mayAnswerUnawares }
  const settings = { ...defaultReplicationSettings, ...options.settings }
  const base = sharedParts({ self, seed: fleet.seed, store, clock, settings, random, slowLog }, doubts)
  const { context } = base
  const ownership = new Ownership(base)
  const coverage = new Coverage({ ...base, ownership })
  const progress = new ReplicaProgress({ context, ownership })
  const largeValues = new LargeValues({ context, memory })
  const unconfirmed = new UnconfirmedWrites(context)
  const shared = { ...base, ownership, coverage, unconfirmed, progress, counters, readiness, largeValues }
  const data = parts(shared, memory)
  const { sync, repair, evictions, followers, incompleteHandovers } = data
  const waiting = new WaitingCommands(shared)
  const invalidator = new Invalidator(shared)
  const claims = new Claims({ ...shared, sync, invalidator, incompleteHandovers })
  const hints = new HintedHandoff({ ...shared, repair, onMissed: (replica) => permits.missed(replica) })
  const permits: Permits = new Permits({ ...shared, onFenceLifted })
  const replicas = new ReplicaLogs({ ...shared, hints, memory })
  const queues: KeyQueues = new KeyQueues({ ...shared, replicas, resume: (pending) => routing.resume(pending) })
  const heldReplies = new HeldReplies({ ...shared, permits, queues, waiting })
  const operations = new Operations({ ...shared, queues, heldReplies, operate, largeCollections })
  const writes = new Writes({
    ...shared,
    replicas,
    operations,
    evictions,
    sync,
    followers,
    permits,
    queues,
    heldReplies,
  })
  const retries = new Retries({ ...shared, replicas, permits, queues })
  const execution = new LocalExecution({ ...shared, writes, queues, operations, retries, waiting })
  const replicaReads = new ReplicaReads({ ...shared, execution, evictions })
  const hedges = new HedgedForwards({ ...shared, waiting, replicaReads })
  const failovers = new Failover(context)
  const deadSearch = new DeadSearch(shared)
  const scan = new Scan({ ...shared, isReady })
  const common = { ...shared, data, claims, invalidator, waiting, execution, failovers, permits, replicaReads, scan }
  const routing: Routing = new Routing({
    ...common,
    sync,
    hedges,
    deadSearch,
    batch: (pending) => batches.addOrdered(pending),
  })
  const batches = new ForwardBatches({ ...shared, replicas, waiting, hedges, routing })
  const batchExecution = new BatchExecution({ context, tryExecute })
  const replicaWrites = new ReplicaWrites({ ...shared, claims, fill: data.fill, limits, memory })
  const requests = new RequestDispatcher({ ...common, batchExecution, replicaWrites, execute })
  return {
    ...common,
    deadSearch,
    hints,
    replicas,
    queues,
    heldReplies,
    routing,
    batches,
    requests,
    urgency: new Urgency(context, sync),
  }
}
