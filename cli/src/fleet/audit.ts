/**
 * Audits the ring by recomputing it from each node's member list and comparing the checksums.
 *
 * The ring is never sent over the network: every node and client computes it independently. The audit therefore checks
 * that they all get the same result, and that every token has all its owners.
 */
import { ringOf, type Topology } from '@ringhold/sdk/internal/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import { byName } from './survey.ts'

export interface Share {
  readonly node: string
  /** Number of ring tokens that the node coordinates. */
  readonly tokens: number
  /** Number of ring tokens for which the node is a replica. */
  readonly replicas: number
  /** The node's token count divided by its fair share, given its weight. The ring keeps this at or below 1.05. */
  readonly ofMean: number
}

export interface Audit {
  readonly ring: string | undefined
  readonly tokens: number
  readonly unowned: number
  readonly shares: readonly Share[]
  /** One description for each failed check. Empty if the ring is correct. */
  readonly faults: readonly string[]
}

/** Audits the ring, given the topologies of all nodes that responded. */
export function auditOf(views: readonly Topology[]): Audit {
  const first = views[0]
  if (!first)
    return { ring: undefined, tokens: tokenCount, unowned: tokenCount, shares: [], faults: ['no node responded'] }
  const ring = ringOf(first)
  const faults: string[] = []
  const checksums = new Set(views.map((view) => view.ring))
  if (checksums.size > 1)
    faults.push(`the nodes report ${checksums.size} different checksums: ${[...checksums].join(', ')}`)
  for (const view of views) {
    const computed = view === first ? ring : ringOf(view)
    if (computed.checksum !== view.ring)
      faults.push(`${view.node} reports checksum ${view.ring}, but its member list gives ${computed.checksum}`)
    if (view.tokens !== tokenCount)
      faults.push(`${view.node} reports ${view.tokens} ring tokens instead of ${tokenCount}`)
  }
  const unowned = unownedOf(ring)
  if (unowned > 0) faults.push(`${unowned} ring tokens are missing at least one owner`)
  return {
    ring: checksums.size === 1 ? first.ring : undefined,
    tokens: tokenCount,
    unowned,
    shares: sharesOf(ring),
    faults,
  }
}

/** Counts the ring tokens that have too few owners, or the same owner twice. */
export function unownedOf(ring: Ring): number {
  if (ring.members.length === 0) return tokenCount
  let unowned = 0
  for (let token = 0; token < tokenCount; token++) {
    const owners = ring.owners(token)
    if (owners.length === 0 || new Set(owners).size !== ring.ownersPerToken) unowned++
  }
  return unowned
}

/** Returns each member's share of the ring tokens, sorted by node name. */
export function sharesOf(ring: Ring): Share[] {
  const ranks = Array.from({ length: ring.ownersPerToken }, (_, rank) => ring.tokensOf(rank))
  const weights = ring.members.reduce((sum, { weight }) => sum + weight, 0)
  return ring.members
    .map(({ name, weight }) => {
      const [tokens = 0, ...replicas] = ranks.map((counts) => counts.get(name) ?? 0)
      const ofMean = tokens / ((tokenCount * weight) / weights)
      return { node: name, tokens, replicas: replicas.reduce((sum, count) => sum + count, 0), ofMean }
    })
    .sort((a, b) => byName(a.node, b.node))
}
