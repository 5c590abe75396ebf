/** The findings about a fleet that serves, but could lose entries or has lost some, for `doctor` and the console. */
import { isLocalHost } from '@ringhold/cache-node/internal/settings'
import { maxWeight } from '@ringhold/sdk/ring'
import type { NodeStats } from '../fleet/node-api.ts'
import { bytesText, listText, percentText, plural } from '../output/format.ts'
import { printable } from '../output/terminal.ts'
import { brokenLinksOf, linkFindings } from './broken-links.ts'
import { type Finding, type FindingCode, notice } from './finding.ts'
import { machineMemoryFindings } from './machine-memory.ts'
import { type DomainFailure, domains, type PlacedNode, type Survival, sumOver } from './survival.ts'

type StatsByNode = ReadonlyMap<string, NodeStats>

/** The factor by which the memory per weight may differ between nodes. */
const memoryTolerance = 1.1
/** The share of under-replicated entries from which they are reported. A full fleet of equal nodes can have a few. */
const reportedSingleShare = 0.1
/** How long an incomplete handover is reported. */
const handoverReportMs = 3_600_000

/** Nodes guess their machine from the host of their peer URL, which is wrong behind a gateway with mapped ports. */
const machineHint = 'If these nodes do not share a machine, set RINGHOLD_MACHINE on each.'

const faultCodes: readonly FindingCode[] = ['broken-link', 'incomplete-handover', 'file-rejected']
const layoutCodes: readonly FindingCode[] = [
  'node-loss',
  'machine-loss',
  'zone-loss',
  'no-reserved-memory',
  'weights-mismatch',
  'seeds-lost',
]

/** For each kind of file, its name and the effect of its rejection. node-settings.ts reports the caches file. */
const reloadedFiles = {
  tokens: ['access token file (RINGHOLD_TOKENS)', 'revoked access tokens keep working'],
  secret: ['secret file (RINGHOLD_SECRET_FILE)', 'the previous secrets stay in use'],
  tls: ['TLS files', 'the previous certificate or CA stays in use'],
} as const

/** Returns the risks as notices. */
export function risksOf(survival: Survival, stats: StatsByNode): Finding[] {
  return [
    ...linkFindings(brokenLinksOf(stats.values())),
    ...incompleteHandovers(stats),
    ...rejectedFiles(stats),
    ...lostSeeds(stats),
    ...failedHandshakes(stats),
    ...machineMemoryFindings(stats.values()),
    ...losses(survival),
    ...spareMemory(survival),
    ...weights(survival),
    ...singleCopies(survival),
  ]
}

/** Returns whether a risk needs a cure. A full cache is normal, and so is any layout of a local fleet. */
export function isSerious({ code }: Finding, stats: StatsByNode): boolean {
  // A fleet that has formed may only have an outdated seed, whose address another fleet now uses.
  if (code === 'handshake-failed') return stats.size === 1
  return faultCodes.includes(code) || (layoutCodes.includes(code) && !isLocalFleet(stats))
}

function isLocalFleet(stats: StatsByNode): boolean {
  return [...stats.values()].every(({ placement }) => placement.machine === 'localhost')
}

/** Reports the costliest failure of each kind, unless it repeats a smaller one or is obviously intended. */
function losses({ nodes, failures }: Survival): Finding[] {
  if (nodes.length < 2) return []
  const [node, machine, zone] = domains.map((kind) =>
    failures.find(({ domain, lostTokens }) => domain === kind && lostTokens > 0),
  )
  const isLocal = nodes.every((each) => isLocalHost(each.machine ?? each.host))
  if (node)
    return isLocal ? [] : [lossFinding(node, 'The replication factor is 1. Start a new fleet with RINGHOLD_COPIES=2.')]
  const found = machine && !isLocal ? [lossFinding(machine, `${machineCure(machine, nodes)} ${machineHint}`)] : []
  if (zone && zone.nodes.length < nodes.length && zone.nodes.join() !== found[0]?.nodes.join())
    found.push(lossFinding(zone, balanceCure('zone', nodes)))
  return found
}

function lossFinding(failure: DomainFailure, advice: string): Finding {
  const where = failure.domain === 'node' ? '' : ` (${printable(listText(failure.nodes))})`
  const text = `losing ${nameOf(failure)}${where} would cost ${percentText(failure.lostShare)} of the entries, whose copies all share that one ${failure.domain}`
  return notice(`${failure.domain}-loss`, failure.nodes, text, advice)
}

function machineCure({ name, nodes: lost }: DomainFailure, nodes: readonly PlacedNode[]): string {
  if (lost.length === nodes.length) return 'Run nodes on at least two machines, with the same total weight on each.'
  const zones = new Set(nodes.filter(({ machine }) => machine === name).map(({ zone }) => zone))
  const inZone = nodes.filter(({ zone }) => zones.has(zone))
  if (zones.has(undefined) && !isLocalHost(name))
    return 'Upgrade these nodes, or set RINGHOLD_ZONE on each node to the name of its machine.'
  if (zones.size > 1) return 'Give the nodes of one machine the same RINGHOLD_ZONE, or unset it.'
  if (inZone.length === nodes.length)
    return 'All nodes have the same zone. Unset RINGHOLD_ZONE (with Helm, set spread.copies=hosts), so that each machine is a zone.'
  return balanceCure(inZone.length === lost.length ? 'machine' : 'zone', nodes)
}

function balanceCure(domain: 'machine' | 'zone', nodes: readonly PlacedNode[]): string {
  const totals = [...new Set(nodes.map((node) => node[domain]))]
    .map((name) => sumOver(nodes, (node) => (node[domain] === name ? node.weight : 0)))
    .sort((a, b) => b - a)
  return `The ${domain}s have uneven total weights (${totals.join(' + ')}). Make them equal: add or move nodes, or change RINGHOLD_WEIGHT.`
}

function spareMemory({ nodes, failures }: Survival): Finding[] {
  const exceeding = failures.find(({ exceedsReservation }) => exceedsReservation)
  if (exceeding) {
    const text = `after losing ${nameOf(exceeding)}, a cache would exceed its reserved memory, so its entries could be evicted`
    return [
      notice(
        'no-reserved-memory',
        exceeding.nodes,
        text,
        "Raise the cache's memoryShare or RINGHOLD_MEMORY, or add a node.",
      ),
    ]
  }
  const tight = failures.find((failure) => failure.hasSpareMemory === false && failure.nodes.length < nodes.length)
  if (!tight) return []
  const text = `after losing ${nameOf(tight)}, the other nodes would lack the memory for all entries, and evict some`
  const advice = 'This is normal for a full cache. To keep every entry, raise RINGHOLD_MEMORY or add a node.'
  return [notice('no-spare-memory', tight.nodes, text, advice)]
}

function weights({ nodes, copies }: Survival): Finding[] {
  const holdsAll = nodes.length <= copies
  const sizes = nodes
    .flatMap(({ node, weight, stats }) => (stats ? { node, weight, bytes: stats.memoryBytesMax } : []))
    .map((size) => ({ ...size, perWeight: holdsAll ? size.bytes : size.bytes / size.weight }))
    .sort((a, b) => a.perWeight - b.perWeight)
  const [least, most] = [sizes.at(0), sizes.at(-1)]
  if (!least || !most || most.perWeight <= least.perWeight * memoryTolerance) return []
  const [small, large] = [least, most].map(
    ({ node, bytes, weight }) => `${printable(node)} has ${bytesText(bytes)} at weight ${weight}`,
  )
  const text = `the nodes' shares of the keys do not match their memory: ${small}, but ${large}`
  const advice = holdsAll
    ? 'Each node holds every key, so give all nodes the same RINGHOLD_MEMORY.'
    : `Give all nodes the same RINGHOLD_MEMORY and weight, or set RINGHOLD_WEIGHT to ${weightsFor(sizes.map(({ bytes }) => bytes))}.`
  return [notice('weights-mismatch', [least.node, most.node], text, advice)]
}

/** Describes the smallest weights that are in proportion to the sizes, as in "2 for 1.00 GiB, 3 for 1.50 GiB". */
function weightsFor(sizes: readonly number[]): string {
  const largest = Math.max(...sizes)
  for (let highest = 1; ; highest++) {
    const weightOf = (bytes: number): number => Math.max(1, Math.round((highest * bytes) / largest))
    const perWeight = sizes.map((bytes) => bytes / weightOf(bytes))
    if (highest === maxWeight || Math.max(...perWeight) <= Math.min(...perWeight) * memoryTolerance)
      return [...new Set(sizes.map((bytes) => `${weightOf(bytes)} for ${bytesText(bytes)}`))].join(', ')
  }
}

function singleCopies({ nodes }: Survival): Finding[] {
  const lackingOf = ({ stats }: PlacedNode): number | undefined => stats?.copies.underReplicatedEntries
  const share =
    sumOver(nodes, lackingOf) /
    Math.max(
      1,
      sumOver(nodes, ({ stats }) => stats?.entries),
    )
  if (share < reportedSingleShare) return []
  const text = `${percentText(share)} of the entries lack a copy, because their replica has no memory for them`
  const advice = 'A crash can lose them. Give all nodes the same memory, or set RINGHOLD_WEIGHT in proportion to it.'
  return [
    notice(
      'single-copies',
      nodes.filter(lackingOf).map(({ node }) => node),
      text,
      advice,
    ),
  ]
}

function incompleteHandovers(stats: StatsByNode): Finding[] {
  const lost = new Map<string, number>()
  for (const { copies } of stats.values())
    for (const { node, entries, agoMs } of copies.incompleteHandovers)
      if (agoMs < handoverReportMs) lost.set(node, (lost.get(node) ?? 0) + entries)
  return [...lost].map(([node, entries]) => {
    const text = `the handover of ${printable(node)} was incomplete when it exited, which lost about ${plural(entries, 'entry', 'entries')}`
    const advice =
      "Raise the supervisor's grace period, and RINGHOLD_LEAVE_TIMEOUT_MS if it is set. Stop a node only while all keys are fully replicated. This finding ends after an hour."
    return notice('incomplete-handover', [node], text, advice)
  })
}

function lostSeeds(stats: StatsByNode): Finding[] {
  const nodes = [...stats].filter(([, { gossip }]) => gossip.lostSeeds?.length).map(([name]) => name)
  if (nodes.length === 0) return []
  const seeds = new Set([...stats.values()].flatMap(({ gossip }) => gossip.lostSeeds ?? []))
  const text = `no seed of ${listText(nodes)} leads to a member (${[...seeds].join(', ')}), so a new node with these seeds would start a separate fleet`
  const cure = 'Start a seed again, or put current members into RINGHOLD_SEEDS and restart these nodes one at a time.'
  const exception = isLocalFleet(stats) ? ' A fleet of `ringhold up` needs neither, because it chooses its seeds.' : ''
  return [notice('seeds-lost', nodes, printable(text), cure + exception)]
}

function failedHandshakes(stats: StatsByNode): Finding[] {
  const nodes = [...stats].filter(([, each]) => each.failedHandshakes.length).map(([name]) => name)
  if (nodes.length === 0) return []
  const failures = [...stats.values()].flatMap((each) => each.failedHandshakes)
  const urls = new Set(failures.map(({ url }) => url))
  const text = `${listText(nodes)} cannot complete a handshake with ${[...urls].join(', ')}, so the nodes there may form a separate fleet: ${failures[0]?.reason}`
  const advice =
    'Give all nodes the same secret and valid certificates, and put the root CA into RINGHOLD_TLS_CA. If another fleet now has that address, remove it from RINGHOLD_SEEDS.'
  return [notice('handshake-failed', nodes, printable(text), advice)]
}

function rejectedFiles(stats: StatsByNode): Finding[] {
  return Object.entries(reloadedFiles).flatMap(([kind, [file, effect]]) => {
    const nodes = [...stats].filter(([, each]) => each.rejectedFiles.includes(kind)).map(([name]) => name)
    if (nodes.length === 0) return []
    const advice =
      'Search the log for "failed to reload", and correct the file. Until then, a node that stops may not start.'
    return notice(
      'file-rejected',
      nodes,
      `${printable(listText(nodes))} rejected the changed ${file}, so ${effect}`,
      advice,
    )
  })
}

function nameOf({ domain, name }: DomainFailure): string {
  return domain === 'node' ? printable(name) : `${domain} ${printable(name)}`
}
