import type { View } from '@ringhold/sdk/membership'
import { isOnRing } from '@ringhold/sdk/protocol'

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
}

/**
 * Returns whether a leaving node may shut down: other nodes have taken over all its ring tokens and entries, or no
 * member is left to take them. A joining member counts as a successor, because it will take over tokens as soon as it
 * is on the ring and would otherwise start empty.
 */
export function isHandedOver(
  self: string,
  view: View,
  replication: Pick<ReplicationStatus, 'tokens' | 'strayTokens'>,
): boolean {
  for (const { name, status } of view.values()) {
    if (name === self || !(isOnRing(status) || status === 'joining')) continue
    const { held, claiming, provisional } = replication.tokens
    // Evaluate `strayTokens` (tokens that this node no longer owns but still has entries for) last, because counting
    // them takes a pass over all tokens while the node is still serving.
    return held + claiming + provisional === 0 && replication.strayTokens === 0
  }
  return true
}
