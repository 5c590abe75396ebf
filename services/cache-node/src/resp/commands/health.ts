/** Tells Redis clients and load balancers whether the node can serve commands, for `PING` and `INFO`. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Unreadiness } from '../../observability/health.ts'
import type { Reply } from '../../operations/wire/reply.ts'
import { defaultReplicationSettings } from '../../replication/settings.ts'
import { Barrier, type Work } from '../execution/steps.ts'
import type { ClientState } from './command.ts'

/**
 * A health check waits for a fenced node as long as for one request to a peer. After a pause, a node is fenced only
 * until a peer has answered, and clients should not drop their connections because of that.
 */
const { requestTimeoutMs } = defaultReplicationSettings
const pollMs = 10

/** Returns the reply that `replyOf` gives for the node's state, after waiting briefly if the node is fenced. */
export function withUnreadiness(client: ClientState, replyOf: (unreadiness: Unreadiness) => Reply): Work {
  const unreadiness = client.unreadiness()
  if (unreadiness !== 'fenced') return replyOf(unreadiness)
  const { now } = client.backend
  return new Barrier(async ({ acceptedAt }) => {
    while (client.unreadiness() === 'fenced' && now() - acceptedAt < requestTimeoutMs) await pause(pollMs)
    return replyOf(client.unreadiness())
  })
}
