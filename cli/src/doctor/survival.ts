/**
 * Predicts what the sudden loss of a node, a machine or a zone would cost. Keys are spread evenly over the ring tokens,
 * so the share of entries lost is the share of ring tokens whose owners all fail. The prediction assumes that
 * rebalancing has finished.
 */
import { ringOf, type Topology } from '@ringhold/sdk/internal/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { NodeStats } from '../fleet/node-api.ts'
import { type Survey, viewsOf } from '../fleet/survey.ts'
import { listText, percentText, plural } from '../output/format.ts'
import { printable } from '../output/terminal.ts'

/** The kinds of failure domain, smallest first. */
export const domains = ['node', 'machine', 'zone'] as const
type Domain = (typeof domains)[number]

/** A member of the ring with its failure domains. A domain that is unknown or not set is undefined. */
export interface PlacedNode extends Readonly<Record<Domain, string | undefined>> {
  readonly node: string
  /** The host of the URL that the node advertises to clients. */
  readonly host: string
  readonly weight: number
  readonly stats: NodeStats | undefined
}

/** The predicted result of losing one node, machine or zone. */
export interface DomainFailure {
  readonly domain: Domain
  readonly name: string
  readonly nodes: readonly string[]
  /** The ring tokens whose owners are all among `nodes`. */
  readonly lostTokens: number
  /** The fraction of all entries that would be lost, including those whose replica has no memory for them. */
  readonly lostShare: number
  /** Whether the other nodes could hold all copies of the remaining entries. Undefined if statistics are missing. */
  readonly hasSpareMemory: boolean | undefined
  /** Whether a cache that fits into its `memoryShare` now would be subject to eviction. */
  readonly exceedsReservation: boolean
}

export interface Survival {
  readonly copies: number
  readonly nodes: readonly PlacedNode[]
  /** Within each kind of domain, the costliest failure comes first. */
  readonly failures: readonly DomainFailure[]
}

/** The part of its reserved memory from which a cache counts as full. Eviction keeps a full one just below its share. */
const fullReservation = 0.97

/** The console makes a prediction every second, and the ring rarely changes. */
let lastRing: Ring | undefined

export function survivalOf(survey: Survey, stats: ReadonlyMap<string, NodeStats>): Survival {
  const view =
    survey.members.find(({ status, view }) => status === 'alive' && view)?.view ?? (viewsOf(survey)[0] as Topology)
  const ring = lastRing?.checksum === view.ring ? lastRing : ringOf(view)
  lastRing = ring
  const hosts = new Map(view.members.map(({ name, url }) => [name, URL.canParse(url) ? new URL(url).hostname : url]))
  const nodes = ring.members.map(({ name, zone, weight }): PlacedNode => {
    const [host, own] = [hosts.get(name) as string, stats.get(name)]
    // A silent node reports no machine. A host that it shares with another node is not a container's own.
    const mates = own ? [] : ring.members.filter((other) => other.name !== name && hosts.get(other.name) === host)
    const reported = mates.map((other) => stats.get(other.name)?.placement.machine).find(Boolean)
    const machine = mates.length > 0 ? (reported ?? host) : own?.placement.machine
    return { node: name, machine, zone: zone || undefined, host, weight, stats: own }
  })
  return { copies: view.copies, nodes, failures: domains.flatMap((domain) => failuresOf(domain, nodes, ring)) }
}

/**
 * Returns one sentence for each kind of domain, about its costliest failure. It promises nothing while copies are
 * missing or a node is silent.
 */
export function survivalSentences({ nodes, failures }: Survival): string[] {
  if (nodes.length === 0) return []
  const silent = nodes.filter(({ stats }) => !stats).map(({ node }) => printable(node))
  const lackingTokens = sumOver(nodes, ({ stats }) => stats?.copies.underReplicatedTokens)
  const sentences = domains.map((domain) => {
    const all = failures.filter((failure) => failure.domain === domain)
    const [worst] = all
    const unknown = nodes.filter((node) => node[domain] === undefined).map(({ node }) => printable(node))
    const variable = `RINGHOLD_${domain.toUpperCase()}`
    if (worst?.nodes.length === nodes.length) return `Losing the only ${domain} would cost all entries.`
    if (lackingTokens > 0)
      return `Losing a ${domain} could cost entries now, because ${plural(lackingTokens, 'ring token')} may be under-replicated.`
    if (silent.length > 0 && !worst?.lostTokens)
      return `The cost of losing a ${domain} is unknown, because ${listText(silent)} sent no statistics.`
    if (worst === undefined || (unknown.length > 0 && worst.lostTokens === 0))
      return `The cost of losing a ${domain} is unknown, because ${variable} is not set${worst ? ` on ${listText(unknown)}` : ''}.`
    const cost =
      worst.lostShare === 0
        ? 'no entries'
        : `up to ${percentText(worst.lostShare)} of the entries (${printable(worst.name)})`
    const memory = all.every(({ hasSpareMemory }) => hasSpareMemory) ? 'have enough memory' : 'would have to evict'
    return `Losing a ${domain} would cost ${cost}${worst.hasSpareMemory === undefined ? '' : `, and the other nodes ${memory}`}.`
  })
  // A default zone says nothing about the availability zone. It is named after the machine, which is usually the host.
  const hasZones = nodes.some(
    ({ zone, machine, host, stats }) => zone !== undefined && zone !== (stats ? machine : (machine ?? host)),
  )
  return hasZones ? sentences : sentences.with(-1, 'No availability zones are set (RINGHOLD_ZONE).')
}

export function sumOver(nodes: readonly PlacedNode[], amountOf: (node: PlacedNode) => number | undefined): number {
  return nodes.reduce((sum, node) => sum + (amountOf(node) ?? 0), 0)
}

function failuresOf(
  domain: Domain,
  nodes: readonly PlacedNode[],
  { table, ownersPerToken: copies }: Ring,
): DomainFailure[] {
  const names = nodes.map((node) => node[domain])
  const tokens = new Map(names.filter((name) => name !== undefined).map((name) => [name, 0]))
  for (let at = 0; at < table.length; at += copies) {
    const name = names[table[at] as number]
    let rank = 1
    while (rank < copies && names[table[at + rank] as number] === name) rank++
    if (rank === copies && name !== undefined) tokens.set(name, (tokens.get(name) ?? 0) + 1)
  }
  const entries = sumOver(nodes, ({ stats }) => stats?.entries)
  const bytes = sumOver(nodes, ({ stats }) => stats && Math.min(stats.bytes, stats.memoryBytesMax))
  const reservedBytes = memoryForReservations(nodes)
  const failures = [...tokens].map(([name, lostTokens]): DomainFailure => {
    const lost = nodes.filter((node) => node[domain] === name)
    const rest = nodes.filter((node) => node[domain] !== name)
    const tokenShare = lostTokens / tokenCount
    const coordinatedShare = sumOver(lost, ({ weight }) => weight) / sumOver(nodes, ({ weight }) => weight)
    const singles = copies === 2 ? sumOver(lost, ({ stats }) => stats?.copies.underReplicatedEntries) : 0
    const singleShare = (singles / Math.max(1, entries)) * Math.max(0, 1 - tokenShare / coordinatedShare)
    // The limit for the fleet's current bytes, which include all copies, at which the first remaining node is full.
    const capacityBytes = rest.length === 0 ? 0 : (copies * capacityOf(rest, copies)) / (1 - tokenShare)
    const hasSpareMemory = nodes.every(({ stats }) => stats) ? rest.length > 0 && bytes <= capacityBytes : undefined
    return {
      domain,
      name,
      nodes: lost.map(({ node }) => node),
      lostTokens,
      lostShare: tokenShare + singleShare,
      hasSpareMemory,
      exceedsReservation: hasSpareMemory === false && rest.length > 0 && reservedBytes > capacityBytes,
    }
  })
  return failures.sort((a, b) => b.lostShare - a.lostShare)
}

/** Returns how many bytes of distinct entries the nodes hold before one evicts. A node has at most one copy of each. */
function capacityOf(nodes: readonly PlacedNode[], copies: number): number {
  let [copiesLeft, weightLeft, capacityBytes] = [copies, sumOver(nodes, ({ weight }) => weight), Infinity]
  for (const { weight, stats } of [...nodes].sort((a, b) => b.weight - a.weight)) {
    const share = Math.min(1, (copiesLeft * weight) / weightLeft)
    capacityBytes = Math.min(capacityBytes, (stats?.memoryBytesMax ?? 0) / share)
    copiesLeft -= share
    weightLeft -= weight
  }
  return capacityBytes
}

/**
 * Returns the least memory of the fleet with which each cache that is within its `memoryShare` stays within it. A cache
 * that has reached its share is simply full, and does not count.
 */
function memoryForReservations(nodes: readonly PlacedNode[]): number {
  const needed = new Map<string, number>()
  for (const { stats } of nodes)
    for (const [name, { bytes, settings }] of Object.entries(stats?.caches ?? {}))
      if (settings?.memoryShare) needed.set(name, (needed.get(name) ?? 0) + bytes / settings.memoryShare)
  const memoryBytes = sumOver(nodes, ({ stats }) => stats?.memoryBytesMax)
  return Math.max(0, ...[...needed.values()].filter((bytes) => bytes < fullReservation * memoryBytes))
}
