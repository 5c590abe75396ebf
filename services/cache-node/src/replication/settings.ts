import { waitingBytesMax } from '../memory/sizes.ts'

/** The tuning parameters of the replication engine. Times are in milliseconds and sizes in bytes. */
export interface ReplicationSettings {
  /** The interval between ticks while the engine has work in progress. Timeouts fire at most this late. Default: 20. */
  readonly tickIntervalMs: number
  /**
   * The interval between ticks while the engine is idle. Periodic work starts at most this late; a lower value wakes an
   * idle node more often. Default: 100.
   */
  readonly idleTickIntervalMs: number
  /**
   * How long a write waits for a replica before it is acknowledged with fewer copies. A lower value shortens the delay
   * that a frozen replica causes; a higher one tolerates replicas that are still starting. Default: 500.
   */
  readonly replicaTimeoutMs: number
  /**
   * How long a forwarded command waits for a coordinator that the failure detector suspects, before the command is sent
   * to the key's next owner. Default: 250.
   */
  readonly suspectTimeoutMs: number
  /**
   * How long a forwarded read waits for its coordinator before it is also sent to a replica. 0 turns off hedged reads
   * and failover ahead of gossip: this node neither uses them nor lets its replicas do so. Default: 50.
   */
  readonly hedgeAfterMs: number
  /**
   * After a stall of this length, a coordinator asks its replicas whether they have taken over. It must be below the
   * membership protocol's probe timeout, because a replica may take over as soon as a probe fails. Default: 700.
   */
  readonly stallMs: number
  /** How long a replica's permit to answer hedged reads lasts. It is renewed at half that time. Default: 20,000. */
  readonly permitMs: number
  /**
   * The timeout of a command that is forwarded to another node, or that waits for this node to take ownership of its
   * ring token. The client retries after this timeout. It grows up to fourfold while peers are replying late.
   * Default: 1,000.
   */
  readonly commandTimeoutMs: number
  /**
   * The command timeout for plain HTTP clients, which do not retry on their own. It grows up to threefold while peers
   * are replying late. Default: 3,000.
   */
  readonly plainTimeoutMs: number
  /** The timeout of one request to a peer, such as a digest comparison or a page of entries. Default: 1,000. */
  readonly requestTimeoutMs: number
  /**
   * The maximum number of ring tokens that a node takes over in one request (a claim). Commands for these tokens wait
   * for the whole claim, which takes 1 to 2 ms on each node. A lower value means more messages. Default: 256.
   */
  readonly claimTokensMax: number
  /**
   * The initial backoff before a request to take over ring tokens is resent to a peer that did not reply or had a
   * different ring. It doubles up to `requestTimeoutMs`. Default: 20.
   */
  readonly claimRetryMs: number
  /**
   * How often a node that took over a ring token in a failover asks the token's regular coordinator to take it back.
   * Default: 500.
   */
  readonly failbackIntervalMs: number
  /** The maximum number of writes that may be waiting for replicas. Default: 65,536. */
  readonly writesMax: number
  /**
   * The size of the writes that may wait for replicas before large read-modify-writes wait (key-queues.ts).
   * Default: 8 MiB.
   */
  readonly replicationBytesMax: number
  /** The size from which a read-modify-write is large. Default: 16 KiB. */
  readonly largeModifiedBytes: number
  /**
   * How often a coordinator compares digests with its replicas for anti-entropy repair, with 10% jitter either way.
   * Default: 10,000.
   */
  readonly compareIntervalMs: number
  /** How long tombstones are kept. Default: 600,000. */
  readonly tombstoneGraceMs: number
  /**
   * The maximum number and total size of the commands that may wait, for example for this node to take ownership of
   * their ring tokens. Defaults: 4,096 and 32 MiB, which fits three commands of the largest size.
   */
  readonly waitingMax: number
  readonly waitingBytesMax: number
  /**
   * The extra capacity that is reserved for deletes. It is added to both the limit on waiting commands (`waitingMax`)
   * and the limit on writes that await replicas (`writesMax`). Default: 16,384.
   */
  readonly extraDeletesMax: number
  /**
   * The memory limit for saved replies, hints, the streams to joining nodes and fetched keys together
   * (retained-account.ts). Default: 20 MiB.
   */
  readonly retainedBytesMax: number
  /** The maximum age of a hint for an unreachable owner. Default: 60,000. */
  readonly hintMs: number
  /** Rebalancing limits: the size of a page, and the concurrent pages per source node. Defaults: 256 KiB and 2. */
  readonly pageBytesMax: number
  readonly pullsMax: number
  /** How long the copying of ring tokens yields to clients. It then runs at full speed. Default: 30,000. */
  readonly pacedCopyMsMax: number
  /** The time for which a leave is paced. Each node assumes that its peers use its own value. Default: 10,000. */
  readonly leaveTimeoutMs: number
  /**
   * The maximum number of recent writes that the deduplication table remembers in order to recognize retries, rounded
   * down to a power of two. Each write takes 39 bytes, or 64 once clients use increments. A retry of a write that has
   * left the table is refused. Default: 262,144; see `dedupWritesFor`.
   */
  readonly dedupWritesMax: number
  /** How long the deduplication table keeps a write unless it is full. Default: 10,000. */
  readonly dedupWindowMs: number
  /**
   * The maximum number of recent write outcomes per ring token that a node hands to the token's next coordinator for
   * deduplicating retries. The new coordinator refuses retries of older writes. Default: 16,384.
   */
  readonly dedupHandoverMax: number
}

export const defaultReplicationSettings: ReplicationSettings = {
  tickIntervalMs: 20,
  idleTickIntervalMs: 100,
  replicaTimeoutMs: 500,
  suspectTimeoutMs: 250,
  hedgeAfterMs: 50,
  stallMs: 700,
  permitMs: 20_000,
  commandTimeoutMs: 1_000,
  plainTimeoutMs: 3_000,
  requestTimeoutMs: 1_000,
  claimTokensMax: 256,
  claimRetryMs: 20,
  failbackIntervalMs: 500,
  writesMax: 65_536,
  replicationBytesMax: 8 * 1_048_576,
  largeModifiedBytes: 16_384,
  compareIntervalMs: 10_000,
  tombstoneGraceMs: 600_000,
  waitingMax: 4_096,
  waitingBytesMax,
  extraDeletesMax: 16_384,
  retainedBytesMax: 20 * 1_048_576,
  hintMs: 60_000,
  pageBytesMax: 262_144,
  pullsMax: 2,
  pacedCopyMsMax: 30_000,
  leaveTimeoutMs: 10_000,
  dedupWritesMax: 262_144,
  dedupWindowMs: 10_000,
  dedupHandoverMax: 16_384,
}

/**
 * A step of background work is this many times larger while clients are idle, because the number of round trips then
 * limits its speed.
 */
export const unpacedFactor = 4

/**
 * Returns the capacity of the write deduplication table for a node's memory limit: one write per 2 KiB, which uses
 * about 4% of the memory. The result is at least the default `dedupWritesMax` and at most 1,048,576.
 */
export function dedupWritesFor(memoryBytesMax: number): number {
  return Math.min(1_048_576, Math.max(defaultReplicationSettings.dedupWritesMax, Math.floor(memoryBytesMax / 2_048)))
}
