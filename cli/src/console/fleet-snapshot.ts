/** Pure functions that combine the nodes' responses into the fleet snapshot that the console displays. */
import type { Status } from '@ringhold/sdk/internal/membership'
import { isOnRing, type Topology } from '@ringhold/sdk/internal/protocol'
import type { Finding } from '../doctor/finding.ts'
import { keyspaceSubscriptionsOf } from '../doctor/keyspace.ts'
import { type LargeCollection, largeCollectionsOf } from '../doctor/large-collections.ts'
import { type OversizedKey, oversizedKeysOf } from '../doctor/oversized-keys.ts'
import { type RefusalList, refusalListsOf } from '../doctor/refusals.ts'
import { isSerious, risksOf } from '../doctor/risks.ts'
import { survivalOf, survivalSentences } from '../doctor/survival.ts'
import { agreementOf } from '../fleet/agreement.ts'
import { type CacheTotals, cacheTotalsOf } from '../fleet/cache-totals.ts'
import { type HotKey, hotKeysOf } from '../fleet/hot-keys.ts'
import type { NodeStats } from '../fleet/node-api.ts'
import { type FleetSettings, fleetSettingsOf } from '../fleet/node-settings.ts'
import type { PubSubStats } from '../fleet/pubsub-activity.ts'
import type { Rates } from '../fleet/rates.ts'
import { mergeMembers, type Survey, shownStatus, viewsOf } from '../fleet/survey.ts'
import { listText, plural } from '../output/format.ts'
import type { RecentGaps } from './gap-watch.ts'
import { denied, oversized, recentMs } from './refusal-watch.ts'

/** The statistics of one node. Rates are per second. */
export interface NodeMetrics extends Rates {
  readonly entries: number
  readonly replicas: number
  readonly bytes: number
  readonly memoryBytesMax: number
  /** Number of under-replicated ring tokens, whose owners are not all known to hold the same entries. */
  readonly missing: number
  /** Number of entries that lack a copy because a replica has no memory for them. */
  readonly underReplicatedEntries: number
  /** Number of ring tokens that the node is taking over or pulling entries for. */
  readonly moving: number
  /** The keys that this node's clients request most often. */
  readonly hotKeys: readonly HotKey[]
  /** The counts since the node started. */
  readonly pubsub?: PubSubStats
}

export interface NodeSnapshot {
  readonly name: string
  readonly url: string
  readonly zone: string
  readonly weight: number
  readonly status: Status | 'unreachable'
  /** Whether the node owns ring tokens. A crashed node still does until the other nodes declare it dead. */
  readonly isOnRing: boolean
  /** The reason why the node did not respond, such as "connection refused". */
  readonly silence?: string
  readonly figures?: NodeMetrics
}

export interface FleetSnapshot {
  readonly fleet: string
  readonly ringSeed: number
  readonly copies: number
  /** The ring checksum that all nodes report. Absent if they disagree. */
  readonly ring?: string
  /** All nodes, sorted by name. */
  readonly nodes: readonly NodeSnapshot[]
  /** Whether the nodes have access tokens, even if they also serve clients without one. */
  readonly hasTokens: boolean
  readonly condition: Condition
  readonly notices: readonly Notice[]
  /** What the loss of a node, a machine and a zone would cost, in one sentence each. */
  readonly survival: readonly string[]
  readonly risks: readonly Finding[]
  /** The commands that the nodes have refused or denied since they started. */
  readonly refusals: readonly RefusalList[]
  /** The number of writes that the nodes have refused as too large since they started. */
  readonly oversizedWrites: number
  /** The latest keys of those writes. Absent whenever `contents` is. */
  readonly oversizedKeys?: readonly OversizedKey[]
  /** The number of subscriptions to keyspace notifications since the nodes started. */
  readonly keyspaceSubscriptions: number
  /** The gaps of the last five minutes. */
  readonly recentGaps: RecentGaps
  /** The most requested keys of the fleet. Empty for a page that may not see the names of caches and keys. */
  readonly hotKeys: readonly HotKey[]
  /** The totals of each cache. Absent for a page that may not see the names of caches and keys. */
  readonly contents?: CacheTotals
  /** The Redis hashes and sets that are nearly full or rewritten very often. Absent whenever `contents` is. */
  readonly largeCollections?: readonly LargeCollection[]
  /** The state of the nodes' settings. Absent whenever `contents` is, because a refusal quotes the caches file. */
  readonly settings?: FleetSettings
}

/** A finding for the headline, with the view that has its details. */
export interface Notice {
  readonly view: 'overview' | 'misses' | 'settings'
  readonly text: string
}

/** The fleet's overall health, as a severity level and a one-line summary. */
export interface Condition {
  readonly level: 'good' | 'busy' | 'bad'
  readonly text: string
  /** Whether the text says that nothing is wrong, which a notice would contradict. */
  readonly isAllClear?: true
}

/** Combines a node's statistics and its per-second rates into the metrics that the console displays. */
export function metricsOf(
  { entries, bytes, memoryBytesMax, copies, hotKeys, pubsub }: NodeStats,
  rates: Rates,
): NodeMetrics {
  return {
    ...rates,
    entries,
    replicas: copies.entries.replicas,
    bytes,
    memoryBytesMax,
    missing: copies.underReplicatedTokens,
    underReplicatedEntries: copies.underReplicatedEntries,
    moving: copies.syncingTokens + copies.tokens.claiming,
    hotKeys,
    ...(pubsub && { pubsub }),
  }
}

/**
 * Builds a fleet snapshot from the topology, the metrics and the latest statistics of each node, the names of the
 * caches that are short of memory, the names of the recent refusals, and the recent gaps.
 */
export function snapshotOf(
  survey: Survey,
  figures: ReadonlyMap<string, NodeMetrics>,
  stats: readonly NodeStats[],
  shortOfMemory: readonly string[],
  recent: { readonly refusals: readonly string[]; readonly gaps: RecentGaps },
): FleetSnapshot {
  const views = viewsOf(survey)
  const { ringSeed, copies } = views[0] as Topology
  const { ring, differences } = agreementOf(views)
  const known = new Map(mergeMembers(views).map((member) => [member.name, member]))
  const nodes = survey.members.map((member): NodeSnapshot => {
    const { name, url, status, silence } = member
    const { zone = '', weight = 1 } = known.get(name) ?? {}
    const own = figures.get(name)
    return {
      ...{ name, url, zone, weight, status: shownStatus(member), isOnRing: isOnRing(status) },
      ...(silence !== undefined && { silence }),
      ...(own && { figures: own }),
    }
  })
  const statsByNode = new Map(stats.map((each) => [each.node, each]))
  const survival = survivalOf(survey, statsByNode)
  const risks = risksOf(survival, statsByNode)
  const link = risks.find(({ code }) => code === 'broken-link')
  const serious = risks.find((risk) => risk.code !== 'broken-link' && isSerious(risk, statsByNode))
  const condition = conditionOf(nodes, copies, differences, link?.text)
  const settings = fleetSettingsOf(stats)
  const largeCollections = largeCollectionsOf(stats)
  const names = { settings, largeCollections, hotKeys: hotKeysOf(stats), contents: cacheTotalsOf(stats) }
  return {
    fleet: survey.fleet,
    ringSeed,
    copies,
    ...(ring !== undefined && { ring }),
    nodes,
    hasTokens: stats.some(({ access }) => access?.hasTokens),
    condition,
    survival: survivalSentences(survival),
    risks,
    notices: [
      ...(serious ? [{ view: 'overview', text: `Warning: ${serious.text}.` } as const] : []),
      ...refusalNotices(recent.refusals),
      ...gapNotices(recent.gaps),
      ...collectionNotices(largeCollections),
      ...noticesOf(shortOfMemory, settings),
    ],
    refusals: refusalListsOf(statsByNode),
    oversizedWrites: stats.reduce((sum, { oversizedWrites = 0 }) => sum + oversizedWrites, 0),
    oversizedKeys: oversizedKeysOf(stats),
    keyspaceSubscriptions: keyspaceSubscriptionsOf(stats),
    recentGaps: recent.gaps,
    ...names,
  }
}

/** Returns a snapshot in which the members that the fleet has declared dead since it was taken are dead. */
export function withDeaths(snapshot: FleetSnapshot, names: readonly string[]): FleetSnapshot {
  const hasDied = (node: NodeSnapshot) => node.isOnRing && names.includes(node.name)
  if (!snapshot.nodes.some(hasDied)) return snapshot
  const nodes = snapshot.nodes.map(
    (node): NodeSnapshot => (hasDied(node) ? { ...node, status: 'dead', isOnRing: false } : node),
  )
  // Nothing is known yet about the new ring or its copies.
  const { ring: _ring, ...rest } = snapshot
  return { ...rest, nodes, condition: conditionOf(nodes, snapshot.copies, ['the ring has changed']) }
}

/** Returns a snapshot without the names of caches and keys, which can be secrets such as session IDs. */
export function withoutContents({
  contents: _contents,
  settings: _settings,
  largeCollections: _largeCollections,
  oversizedKeys: _oversizedKeys,
  ...snapshot
}: FleetSnapshot): FleetSnapshot {
  const nodes = snapshot.nodes.map((node) =>
    node.figures ? { ...node, figures: { ...node.figures, hotKeys: [] } } : node,
  )
  const notices = snapshot.notices.map((notice) => (notice.view === 'misses' ? evictionNotice('a cache') : notice))
  return { ...snapshot, nodes, notices, hotKeys: [] }
}

/** Returns the notices about caches that are short of memory, and about a refused caches file. */
export function noticesOf(shortOfMemory: readonly string[], { refusals }: FleetSettings): Notice[] {
  const notices: Notice[] = []
  const caches = shortOfMemory.map((name) => `“${name}”`)
  if (caches.length > 0) notices.push(evictionNotice(`${caches.length === 1 ? 'cache' : 'caches'} ${listText(caches)}`))
  const nodes = refusals.flatMap((refusal) => refusal.nodes)
  if (nodes.length > 0) notices.push({ view: 'settings', text: `${listText(nodes)} refused the changed caches file.` })
  return notices
}

export function refusalNotices(names: readonly string[]): Notice[] {
  if (names.length === 0) return []
  // The nodes count all commands that Redis does not have either as "other".
  const commands = names.filter((name) => ![oversized, denied, 'other'].includes(name)).map((name) => `“${name}”`)
  const kinds = [
    commands.length > 0 ? `the Redis ${commands.length === 1 ? 'command' : 'commands'} ${listText(commands)}` : [],
    names.includes('other') ? 'unknown Redis commands' : [],
    [denied, oversized].filter((name) => names.includes(name)),
  ]
  return [{ view: 'overview', text: `Refused in the last ${recentMs / 60_000} minutes: ${kinds.flat().join('; ')}.` }]
}

function gapNotices({ count, lostNodes }: RecentGaps): Notice[] {
  if (count + lostNodes.length === 0) return []
  return [{ view: 'overview', text: `Subscribers may have missed messages in the last ${recentMs / 60_000} minutes.` }]
}

function collectionNotices(collections: readonly LargeCollection[]): Notice[] {
  if (collections.length === 0) return []
  return [{ view: 'overview', text: 'A Redis hash, set or group is more than half full, or is rewritten very often.' }]
}

function evictionNotice(caches: string): Notice {
  return { view: 'misses', text: `Evictions cause at least a third of the recent misses in ${caches}.` }
}

/**
 * Summarizes the fleet's health by describing its most severe condition. The text avoids numbers that change
 * constantly, because screen readers announce every change.
 */
export function conditionOf(
  nodes: readonly NodeSnapshot[],
  copies: number,
  differences: readonly string[],
  brokenLink?: string,
): Condition {
  const withStatus = (...statuses: NodeSnapshot['status'][]) => nodes.filter(({ status }) => statuses.includes(status))
  const present = withStatus('alive', 'suspect')
  const having = (name: 'missing' | 'underReplicatedEntries' | 'moving' | 'evictions') =>
    present.filter(({ figures }) => (figures?.[name] ?? 0) > 0)
  const [silent, dead, full] = [withStatus('unreachable'), withStatus('dead'), having('evictions')]
  const isMissing = having('missing').length > 0
  const lacksCopies = having('underReplicatedEntries').length > 0
  if (silent.length > 0) return { level: 'bad', text: `${subject(silent, 'is', 'are')} not responding.` }
  if (brokenLink !== undefined) return { level: 'bad', text: `${brokenLink}.` }
  if (dead.length > 0) {
    const copied = lacksCopies
      ? 'some keys lack a copy, because memory is short'
      : 'the remaining keys are fully replicated'
    const isRepairing = isMissing || having('moving').length > 0 || differences.length > 0
    if (Math.min(copies, present.length) < 2)
      return { level: 'bad', text: `${subject(dead, 'is', 'are')} dead; no remaining key has a replica.` }
    const rest = isRepairing ? 'the other nodes are re-replicating the affected keys' : copied
    return { level: 'bad', text: `${subject(dead, 'is', 'are')} dead; ${rest}.` }
  }
  if (present.length === 0) return { level: 'busy', text: 'No node is ready yet.' }
  if (differences.length > 0) return { level: 'busy', text: `The nodes have not converged yet: ${differences[0]}.` }
  const joining = withStatus('joining')
  if (joining.length > 0) {
    const text = `${subject(joining, 'is', 'are')} joining and being filled with entries. The other nodes serve all keys.`
    return { level: 'busy', text }
  }
  if (having('moving').length > 0) {
    return { level: 'busy', text: 'Rebalancing: entries are moving to their new owners. All keys remain readable.' }
  }
  if (isMissing)
    return { level: 'busy', text: 'Some keys are under-replicated. The nodes are creating the missing copies.' }
  if (full.length > 0)
    return { level: 'busy', text: `${subject(full, 'is', 'are')} out of memory and evicting entries.` }
  if (lacksCopies)
    return { level: 'busy', text: 'Some keys lack a copy, because their replica has no memory for them.' }
  if (present.length === 1) return { level: 'good', text: 'One node is up. Add a second node to replicate the keys.' }
  const places = Math.min(copies, present.length)
  return {
    level: 'good',
    isAllClear: true,
    text: `Healthy: ${plural(present.length, 'node')} agree on the ring, and every key is stored on ${places} of them.`,
  }
}

function subject(nodes: readonly NodeSnapshot[], one: string, many: string): string {
  return `${listText(nodes.map(({ name }) => name))} ${nodes.length === 1 ? one : many}`
}
