/**
 * Regression plans for the simulator. Each plan once exposed a bug or catches a planted one, and is named after its
 * scenario. kept-plans.jsonl has one plan per line, as a failed run prints it, with a `name` added. The constants below
 * name the plans that other files refer to.
 */
import { readFileSync } from 'node:fs'
import type { Plan } from './plan.ts'

/** Each store has room for about four tombstones, so both sides of the partition drop nearly all of them. */
export const overflowingPartition = 'the budgets for deletion records overflow during a partition'

export const shortPauses = 'coordinators pause for long enough to be taken over, but not to become suspects'
/** With hedging on, the fence after a stall also protects a paused node, and would hide a bug in the regular fence. */
export const longPause = 'a node without hedging pauses until it is declared dead'

/** The name of the plan in which only tag invalidations are dropped, so that no tombstone raises a version floor. */
export const overflowingTags = 'only the budget for tag invalidations overflows during a partition'

export const lostIncrements =
  'a flapping link loses the records of two increments but delivers the next, and the coordinator in a two-node fleet crashes'
export const lostReplies = 'connection resets lose the replies to batches and operations'
export const fleetRestart =
  'all nodes restart while a client retries a write, so no node is left that can deduplicate it'
export const slowOperations = 'operations on one key overlap, because replicas are far away'
export const slowCleanup = 'a former owner misses a delete, and its cleanup takes longer than the delete is remembered'
export const typedFailover = 'a coordinator crashes while clients use its counters, sets and rate limiters'
export const patchedFailover = 'replicas lose the bases of patches, and coordinators crash while writes share a draft'
export const slowFetch = 'a node crashes, and the new replicas take seconds to fetch large values'
export const emptyReplica = 'a replica restarts empty while its coordinator pauses briefly'
export const shortOutage = 'one of three machines loses its network for two seconds'
export const outageOfTwo = 'one of two machines with two nodes each loses its network'
export const brokenLink = 'the link between a coordinator and its replica breaks, and reads are hedged'
export const lostSends = 'the packets that one of three machines sends are lost for two seconds'
export const rejectedPort = "a firewall briefly rejects the connections to one machine's peer port"
export const blockedPort = "a firewall drops the connections to a replica's peer port, and reads are hedged"
export const blockedConnections = "a firewall drops a coordinator's outgoing connections, and reads are hedged"
export const brokenLinkOfTwo = 'the link between the two nodes of a fleet breaks, and reads are hedged'
export const returningClient = 'a Redis client reaches an isolated node just as its network returns'
export const lateDelete =
  'a coordinator is cut off while it replicates a delete, and drops the tombstone before it claims its ring token again'

const isolatedPair = 'two of five nodes are isolated while many keys expire, after a join'

/** The events without which a plan would check nothing. */
export const neededEvents: Readonly<Record<string, readonly string[]>> = {
  [isolatedPair]: ['partition of a settled fleet', 'version floors', 'lasting logout'],
}

const lines = readFileSync(new URL('kept-plans.jsonl', import.meta.url), 'utf8').trim()

export const keptPlans: Readonly<Record<string, Plan>> = Object.fromEntries(
  lines.split('\n').map((line) => {
    const { name, ...plan } = JSON.parse(line) as Plan & { readonly name: string }
    return [name, plan]
  }),
)
