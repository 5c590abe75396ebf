import { tokenCount } from '@ringhold/sdk/ring'
import type { HintedHandoff } from './commands/hinted-handoff.ts'
import type { ReplicaLogs } from './commands/replica-logs.ts'
import type { WaitingCommands } from './commands/waiting.ts'
import type { Completeness } from './completeness.ts'
import type { ReplicationContext } from './context.ts'
import type { DataParts } from './data-parts.ts'
import type { FloorExchange } from './floor-exchange.ts'
import type { Ownership } from './ownership/ownership.ts'
import type { IncompleteHandover } from './rebalance/incomplete-handovers.ts'
import type { ReplicaProgress } from './replica-progress.ts'

/** A node's replication statistics. They appear in /v1/stats, and tell a leaving node when it may shut down. */
export interface ReplicationStatus {
  readonly tokens: { readonly held: number; readonly claiming: number; readonly provisional: number }
  readonly underReplicatedTokens: number
  /** The number of entries coordinated here that a replica has no memory for. It can be a minute old. */
  readonly underReplicatedEntries: number
  readonly syncingTokens: number
  readonly strayTokens: number
  /** The number of entries that this node still has to pull from peers. */
  readonly entriesLeft: number
  /** The number of entries pulled from peers since the node started, for rebalancing or repair. */
  readonly pulledEntries: number
  readonly pulledBytesPerSecond: number
  /**
   * The number of entries, excluding tombstones, that this node holds as coordinator, as replica, and for ring tokens
   * that it no longer owns (`strays`).
   */
  readonly entries: { readonly coordinated: number; readonly replicas: number; readonly strays: number }
  /** The number of keys queued for hinted handoff to unreachable owners. */
  readonly hints: number
  /**
   * The number of commands that are waiting for another node, or for this node to take ownership of their ring token.
   */
  readonly waiting: number
  readonly repairBytesSent: number
  readonly bytesReplicated: number
  /** The latest members that left with the last copies of entries, and the number of all since this node started. */
  readonly incompleteHandovers: IncompleteHandover[]
  readonly incompleteHandoverCount: number
  /** Whether the store has dropped deletion records early, and the entries that such version floors have removed. */
  readonly hasVersionFloors: boolean
  readonly floorRemovals: number
}

interface StatusSources {
  readonly context: ReplicationContext
  readonly ownership: Ownership
  readonly completeness: Completeness
  readonly floorExchange: FloorExchange
  readonly progress: ReplicaProgress
  readonly data: DataParts
  readonly hints: HintedHandoff
  readonly waiting: WaitingCommands
  readonly replicas: ReplicaLogs
}

/** Collects the statistics. Fields that require a pass over all tokens are computed on access. */
export function replicationStatus(sources: StatusSources): ReplicationStatus {
  const { ownership, completeness, progress, hints, waiting, replicas } = sources
  const { sync, repair, strays, incompleteHandovers } = sources.data
  return {
    tokens: {
      held: ownership.count('held'),
      claiming: ownership.count('claiming'),
      provisional: ownership.count('provisional'),
    },
    get underReplicatedTokens() {
      return progress.countUnderReplicated(hints.tokens)
    },
    get underReplicatedEntries() {
      return repair.underReplicatedEntries
    },
    syncingTokens: completeness.syncingTokens,
    get strayTokens() {
      return strays.tokens
    },
    entriesLeft: sync.entriesLeft,
    pulledEntries: sync.pulledEntries,
    pulledBytesPerSecond: sync.pulledBytesPerSecond,
    get entries() {
      return countEntries(sources)
    },
    hasVersionFloors: sources.context.store.floors.isActive,
    floorRemovals: sources.floorExchange.removedEntries,
    hints: hints.size,
    waiting: waiting.size,
    repairBytesSent: repair.bytesSent,
    bytesReplicated: replicas.bytesSent,
    incompleteHandovers: incompleteHandovers.latest,
    incompleteHandoverCount: incompleteHandovers.count,
  }
}

function countEntries({ context, ownership }: StatusSources): ReplicationStatus['entries'] {
  const { isJoining, store } = context
  const count = { coordinated: 0, replicas: 0, strays: 0 }
  for (let token = 0; token < tokenCount; token++) {
    const entries = store.count(token) - store.tombstones(token)
    if (entries === 0) continue
    if (ownership.holds(token)) count.coordinated += entries
    else if (isJoining || ownership.isOwner(token)) count.replicas += entries
    else count.strays += entries
  }
  return count
}
