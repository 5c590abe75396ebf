/** Reports subscriptions to Redis' keyspace notifications, for `doctor` and the console. */
import type { PubSubStats } from '../fleet/pubsub-activity.ts'

export const keyspaceAdvice =
  'Ringhold sends no keyspace notifications, so these subscribers never learn that a key has changed or expired. Publish a message after the write, and keep timers in a job queue.'

/** Returns how many subscriptions to keyspace notifications the nodes have counted. */
export function keyspaceSubscriptionsOf(nodes: readonly { readonly pubsub?: PubSubStats }[]): number {
  return nodes.reduce((sum, { pubsub }) => sum + (pubsub?.keyspaceSubscriptions ?? 0), 0)
}
