import type { View } from '@ringhold/sdk/membership'
import { isOnRing } from '@ringhold/sdk/protocol'
import type { ReplicationStatus } from './status.ts'

/**
 * Returns whether a leaving node may shut down: other nodes have taken over all its tokens and entries, or no member is
 * left to take them. A joining member counts as a successor, because it will claim tokens as soon as it is on the ring
 * and would otherwise start empty.
 */
export function isHandedOver(
  self: string,
  view: View,
  replication: Pick<ReplicationStatus, 'tokens' | 'strayTokens'>,
): boolean {
  for (const { name, status } of view.values()) {
    if (name === self || !(isOnRing(status) || status === 'joining')) continue
    const { held, claiming, provisional } = replication.tokens
    // Count strays last, because that takes a pass over all tokens while the node is still serving.
    return held + claiming + provisional === 0 && replication.strayTokens === 0
  }
  return true
}
