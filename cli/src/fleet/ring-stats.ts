/** Reads the statistics of the nodes on a client's ring, to learn whether a command's writes have caused evictions. */
import type { Ringhold } from '@ringhold/sdk'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import { fetchJson, type NodeStats } from './node-api.ts'
import { targetOf } from './target.ts'
import type { FleetAccess } from './with-cache.ts'

/** A node's statistics, and the `performance.now()` at which they were requested and received. */
export type TimedStats = NodeStats & { readonly sentAt: number; readonly receivedAt: number }
/** The statistics by node name. They are undefined for a node that did not respond. */
export type RingStats = ReadonlyMap<string, TimedStats | undefined>

/** The allowance for rounding, and the share for drift, when a node's uptime is compared with the local clock. */
const roundingMs = 50
const drift = 0.001

/** `cache` is the one cache to list, even if it is empty. `failure` is the first error of a node. */
export async function statsOfRing(
  { topology }: Ringhold,
  { requestOptions }: FleetAccess,
  cache?: string,
): Promise<{ nodes: RingStats; failure: unknown }> {
  const path = cache === undefined ? '/v1/stats' : `/v1/stats?cache=${cache}`
  let failure: unknown
  const members = topology?.members.filter(({ status }) => isOnRing(status)) ?? []
  const nodes = members.map(async (member) => {
    const sentAt = performance.now()
    try {
      const stats = await fetchJson<NodeStats>(targetOf(member, topology, requestOptions), path, requestOptions)
      return [member.name, { ...stats, sentAt, receivedAt: performance.now() }] as const
    } catch (error) {
      failure ??= error
      return [member.name, undefined] as const
    }
  })
  return { nodes: new Map(await Promise.all(nodes)), failure }
}

/** Returns the number of evictions between two readings, or undefined if a node was silent, restarted or has gone. */
export function evictedBetween(before: RingStats, after: RingStats): number | undefined {
  let evicted = 0
  for (const name of new Set([...before.keys(), ...after.keys()])) {
    const [first, last] = [before.get(name), after.get(name)]
    if (last === undefined || (before.has(name) && (first === undefined || hasRestarted(first, last)))) return undefined
    evicted += last.evictions - (first?.evictions ?? 0)
  }
  return evicted
}

function hasRestarted(first: TimedStats, last: TimedStats): boolean {
  return last.uptimeMs - first.uptimeMs < (last.sentAt - first.receivedAt) * (1 - drift) - roundingMs
}
