/**
 * Takes a node out of its fleet gracefully, by performing the steps of `NodeCore.leave` and draining the clients:
 *
 *      prepare ─► announce ─► hand over ─► drain the clients ─► hand over the rest ─► depart
 *
 * The clients are drained after the leave timeout at the latest, even if the handover goes on over the peer port. So a
 * supervisor with a short grace period kills a node that has no client connections left. Only event streams stay
 * open, because a backup needs their `handover` event.
 */
import { performance } from 'node:perf_hooks'
import type { FastifyBaseLogger } from 'fastify'
import type { NodeConfig } from './config/config.ts'
import type { NodeCore } from './node-core.ts'
import type { EventLog } from './observability/event-log.ts'
import type { ScriptHost } from './operations/scripts/script-host.ts'
import type { Gossiper } from './peers/gossiper.ts'
import type { Replicator } from './peers/replicator.ts'
import type { PubSub } from './pubsub/pubsub.ts'
import { causeOf, entriesOf, type HandoverEnd } from './replication/rebalance/handover.ts'

/** How long in-flight requests may take to finish during shutdown. */
export const drainMsMax = 2_000

/** The parts of a node that take part in its leave. */
export interface LeavingNode {
  readonly config: NodeConfig
  readonly gossiper: Gossiper | undefined
  readonly replicator: Replicator
  readonly pubsub: PubSub
  readonly scripts: ScriptHost
  readonly events: EventLog
}

export interface LeaveOptions {
  readonly core: NodeCore
  readonly logger: FastifyBaseLogger
  /** Closes the ports for clients, and resolves when their requests have finished, or after `drainMsMax`. */
  readonly drainClients: () => Promise<unknown>
}

/** Resolves when the node has announced that it has left. Its peer port is then still open. */
export async function leave(node: LeavingNode, options: LeaveOptions): Promise<void> {
  const { config, pubsub } = node
  pubsub.announceLeave()
  const moved = pubsub.whenMoved(Math.min(drainMsMax, config.leaveTimeoutMs))
  let beginDrain = () => {}
  const drained = new Promise<void>((resolve) => {
    beginDrain = resolve
  }).then(async () => {
    await moved
    await Promise.all([options.drainClients(), node.scripts.sharing.handOver()])
    await pubsub.handOver()
  })
  await Promise.all([handOver(node, options, beginDrain), drained])
  await node.gossiper?.depart()
}

/** Performs the steps of the leave until the handover has ended, and reports how. */
async function handOver(node: LeavingNode, options: LeaveOptions, beginDrain: () => void): Promise<void> {
  let drainTimer: NodeJS.Timeout | undefined
  for (const step of options.core.leave(node.config, () => performance.now())) {
    switch (step.type) {
      case 'prepare':
        await node.replicator.prepareLeave(step.timeoutMs)
        break
      case 'announce':
        await node.gossiper?.leave()
        break
      case 'hand-over':
        drainTimer = setTimeout(beginDrain, step.drainAfterMs)
        break
      case 'seek-successor':
        node.gossiper?.seekSuccessor()
        break
      case 'wait':
        await new Promise((resolve) => setTimeout(resolve, step.ms))
        break
      default:
        logEnd(step.end, step.ms, { ...options, config: node.config })
        node.events.add({ type: 'handover', isComplete: step.end === 'complete' })
    }
  }
  clearTimeout(drainTimer)
  beginDrain()
}

function logEnd(end: HandoverEnd, ms: number, options: LeaveOptions & Pick<LeavingNode, 'config'>): void {
  const { core, logger, config } = options
  const { status } = core.engine
  const entries = entriesOf(status)
  const fields = { end, ms, tokens: status.tokens, strays: status.entries.strays, entries }
  if (end === 'complete' || (end === 'no-successor' && entries === 0)) logger.info(fields, 'handover ended')
  else if (end === 'no-successor')
    logger.warn(fields, `handover ended without a successor, so this node's ${entries} entries are discarded`)
  else {
    const cause = causeOf(end, config)
    logger.error(fields, `handover ended incomplete, and ${entries} entries may be lost or lack a copy: ${cause}`)
  }
}

/** Returns the promise's value, or undefined if it does not resolve within `ms`. */
export function within<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(undefined), Math.max(0, ms))
    promise.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
