/** A node's replication statistics. They appear in /v1/stats, and tell a leaving node when it may shut down. */
export interface ReplicationStatus {
  readonly tokens: { readonly held: number; readonly claiming: number; readonly provisional: number }
  readonly underReplicatedTokens: number
  readonly syncingTokens: number
  readonly strayTokens: number
  /** The number of entries that this node still has to pull from peers. */
  readonly entriesLeft: number
  /** The number of entries pulled from peers since the node started, for rebalancing or repair. */
  readonly pulledEntries: number
  readonly pulledBytesPerSecond: number
  /** Entry counts by this node's role, excluding tombstones. */
  readonly entries: { readonly coordinated: number; readonly replicas: number; readonly strays: number }
  /** The number of keys queued for hinted handoff to unreachable owners. */
  readonly hints: number
  /** The number of commands that are waiting for another node or for a claim. */
  readonly waiting: number
  readonly repairBytesSent: number
  readonly bytesReplicated: number
}
