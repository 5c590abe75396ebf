/** Builds the data for a node's topology, statistics, metrics, explain and health endpoints. */
import { totalmem } from 'node:os'
import { performance } from 'node:perf_hooks'
import type { Member, View } from '@ringhold/sdk/internal/membership'
import { collectionTypeOf, selfChecks, type Topology } from '@ringhold/sdk/internal/protocol'
import { hash32, type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Authorizer } from './auth/authorizer.ts'
import type { Principal } from './auth/principal.ts'
import { leadsTo } from './config/addresses.ts'
import { type Caches, groupsByHashTag } from './config/caches.ts'
import type { NodeConfig } from './config/config.ts'
import { bootId } from './config/machine.ts'
import { requiresCertificates } from './config/protected-mode.ts'
import type { Explanation } from './http/admin/explain-route.ts'
import type { ProcessMetrics } from './http/admin/metrics-route.ts'
import { listedMax, type NodeStats } from './http/admin/stats-route.ts'
import type { OwnCopy } from './http/keys/read.ts'
import { locationOf } from './key-location.ts'
import type { WriteOffs } from './membership/write-offs.ts'
import type { Accounts } from './memory/accounts.ts'
import type { FleetIdentity } from './net/fleet-check.ts'
import type { Unreadiness } from './observability/health.ts'
import type { CommandSamples } from './observability/hot-keys.ts'
import type { LargeCollection, LargeCollections } from './observability/large-collections.ts'
import type { OversizedWrites } from './observability/oversized-writes.ts'
import type { RespStats } from './observability/resp-stats.ts'
import type { NoticeCounts } from './operations/notices.ts'
import { groupType } from './operations/types/values.ts'
import type { FailedHandshake, FailedHandshakes } from './peers/failed-handshakes.ts'
import type { PubSub } from './pubsub/pubsub.ts'
import { release } from './release.ts'
import type { Counters } from './replication/commands/local-execution.ts'
import { ttlMsLeft } from './replication/hit-sink.ts'
import type { Readiness } from './replication/ownership/decide.ts'
import type { ReplicationStatus } from './replication/status.ts'
import type { NodeClock } from './runtime/node-clock.ts'
import type { ByteStore } from './store/byte-store.ts'
import { EntryHead } from './store/entry-head.ts'
import type { CacheStats } from './store/store.ts'

/** A node's view of its fleet. */
export interface FleetSource extends FleetIdentity {
  readonly config: NodeConfig
  readonly ring: Ring
  readonly view: View
  readonly writeOffs?: WriteOffs | undefined
}

/** The parts of a node that are needed to read its store directly. */
export interface StoreSource extends Pick<FleetSource, 'config' | 'ring'> {
  readonly store: ByteStore
  readonly clock: NodeClock
}

/** The parts of a node that its statistics come from. */
export interface StatsSource extends StoreSource {
  readonly self: Member | undefined
  readonly startedAt: number
  readonly machine: string | undefined
  readonly watchedFiles: Readonly<Record<string, { readonly isRejected: boolean } | undefined>>
  readonly counters: Counters
  readonly samples: CommandSamples
  readonly replication: ReplicationStatus
  readonly gossip: NodeStats['gossip']
  readonly gossiper?: { readonly failedHandshakes: FailedHandshakes } | undefined
  readonly view: View
  readonly streams: number
  readonly unsentBytes: number
  readonly accounts: Accounts
  readonly sizes: { readonly retainedBytes: number }
  readonly engine: { readonly retainedBytes: number }
  readonly cachesFile?: { readonly status: NonNullable<NodeStats['cachesFile']> } | undefined
  readonly resp: RespStats | undefined
  readonly pubsub: PubSub
  readonly oversizedWrites: OversizedWrites
  readonly operationNotices: NoticeCounts
}

/** The parts of a node that decide who may connect to it. */
export interface AccessSource {
  readonly config: NodeConfig
  readonly authorizer: Authorizer
  readonly isExposed: boolean
}

/** The parts of a node that decide whether it is ready for requests. */
export interface ReadinessSource {
  readonly self: Member | undefined
  readonly clock: NodeClock
  readonly isServing: boolean
  readonly isReplicated: boolean
  readiness(now: number): Readiness
}

const ownBootId = bootId()

/** Returns the fleet's topology as this node sees it. */
export function topologyOf({ config, ring, view, fleetIds, writeOffs }: FleetSource): Topology {
  const members = [...view.values()]
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((record) => {
      const { name, urls, status, incarnation, zone, weight } = record
      const member = { name, url: urls.client, status, incarnation, zone, weight }
      return writeOffs?.has(record) ? { ...member, isWrittenOff: true } : member
    })
  const { fleet, copies, name: node } = config
  return {
    fleet,
    ...(fleetIds.length > 0 && { fleetIds }),
    ringSeed: ring.seed,
    copies,
    tokens: tokenCount,
    ring: ring.checksum,
    node,
    members,
  }
}

/** Returns the node's statistics. They list only the given cache or, if none is given, the largest caches. */
export function statsOf(node: StatsSource, cache?: string, after?: string): NodeStats {
  const now = node.clock.now()
  // Copy the replication status once, because some of its getters iterate over all ring tokens on every access.
  const copies = { ...node.replication }
  const { tokens, entries: entryCounts } = copies
  const { caches, bytesMax, entries: _entries, bytes, evictions, expirations, ...details } = node.store.stats(now)
  const { bytesByKind, hits: _hits, ...store } = details
  const { cacheReads, ...counters } = node.counters
  const { reads, writes } = node.samples
  const { input, output, replication, pool } = node.accounts
  const noWaits = { waiting: 0, waitedMs: 0, longWaits: 0 }
  const retained = { bytes: node.engine.retainedBytes, bytesMax: node.sizes.retainedBytes, ...noWaits }
  const { closedSubscribers, heldBytes } = node.pubsub.outboxes
  return {
    node: node.config.name,
    fleet: node.config.fleet,
    release,
    status: node.self?.status ?? 'joining',
    incarnation: node.self?.incarnation ?? 0,
    ring: node.ring.checksum,
    placement: placementOf(node),
    uptimeMs: Math.floor(now - node.startedAt),
    entries: entryCounts.coordinated,
    bytes,
    evictions,
    expirations,
    store: { ...store, bytes: bytesByKind },
    memoryBytesMax: bytesMax,
    caches: Object.fromEntries(
      cachesToList(withSettings(caches, node.config.caches), cache, after).map(([name, cacheStats]) => {
        const settings = node.config.caches.get(name)
        return [name, { ...coordinatedOf(cacheStats), ...(settings && { settings }) }]
      }),
    ),
    ...(node.cachesFile && { cachesFile: node.cachesFile.status }),
    rejectedFiles: Object.entries(node.watchedFiles).flatMap(([kind, files]) => (files?.isRejected ? kind : [])),
    failedHandshakes: failedHandshakesOf(node, now),
    cacheCount: caches.size,
    tokens: tokens.held + tokens.provisional,
    copies,
    streams: node.streams,
    unsentBytes: node.unsentBytes,
    accounts: { input: input.usage, output: output.usage, replication: replication.usage, retained },
    borrowedBytes: pool.borrowedBytes,
    failedAssertions: selfChecks.failures,
    ...counters,
    cacheReads: Object.fromEntries([...cacheReads.counts].filter(([name]) => cache === undefined || name === cache)),
    latency: {
      boundsMs: reads.bounds.map((seconds) => seconds * 1_000),
      reads: reads.buckets,
      writes: writes.buckets,
    },
    hotKeys: node.samples.hotKeys.top(performance.now()),
    gossip: node.gossip,
    pubsub: { ...node.pubsub.broker.stats, closedSubscribers, heldBytes },
    oversizedWrites: node.oversizedWrites.count,
    ...node.operationNotices.counts,
    ...(node.resp && { refusedCommands: node.resp.refusedCommands }),
  }
}

/**
 * Returns the settings that decide who may connect. The digest would help to guess a weak access token, so it needs the
 * general admin permission.
 */
export function accessOf(node: AccessSource, { scope }: Principal): NonNullable<NodeStats['access']> {
  const { tls, isInsecure } = node.config
  const { tokens } = node.authorizer
  return {
    isExposed: node.isExposed,
    servesAnonymous: tokens?.servesAnonymous !== false && !requiresCertificates(node.config),
    hasTokens: tokens !== undefined,
    ...(tokens !== undefined && scope === 'admin' && { tokensDigest: tokens.digest }),
    hasTls: tls !== undefined,
    hasCa: tls?.ca !== undefined,
    isTlsMutual: tls?.isMutual === true,
    isTlsOptional: tls?.isOptional === true,
    isInsecure,
  }
}

/** Leaves out the live members, which `gossip.brokenLinks` reports, and this node, which need not trust itself. */
function failedHandshakesOf({ gossiper, view, self, config }: StatsSource, now: number): FailedHandshake[] {
  const peers = [...view.values()].filter(({ name }) => name !== self?.name)
  const live = peers.filter(({ status }) => status !== 'dead' && status !== 'left').map(({ urls }) => urls.peer)
  // With optional TLS, a node tries a seed with both schemes, of which one may fail.
  const isLive = (url: string) => live.some((own) => own.replace(/^https?/, '') === url.replace(/^https?/, ''))
  const isOwn = (url: string) => url === self?.urls.peer || leadsTo(url, config.host, config.peerPort)
  return (gossiper?.failedHandshakes.list(now) ?? []).filter(({ url }) => !isLive(url) && !isOwn(url))
}

function placementOf({ config, ring, machine, self }: StatsSource): NodeStats['placement'] {
  const { members, table, ownersPerToken } = ring
  const zone = self?.zone ?? config.zone
  const own = members.findIndex(({ name }) => name === config.name)
  let singleZoneTokens = 0
  for (let at = 0; at < table.length; at += ownersPerToken) {
    if (table[at] !== own) continue
    let rank = 1
    while (rank < ownersPerToken && members[table[at + rank] as number]?.zone === zone) rank++
    if (rank === ownersPerToken) singleZoneTokens++
  }
  return {
    ...(machine !== undefined && { machine }),
    ...(ownBootId !== undefined && { bootId: ownBootId }),
    machineBytes: totalmem(),
    zone,
    replicationFactor: config.copies,
    singleZoneTokens,
  }
}

/** Adds empty statistics for caches that are configured but hold no entries. */
function withSettings(caches: ReadonlyMap<string, CacheStats>, settings: Caches): ReadonlyMap<string, CacheStats> {
  const empty = { entries: 0, replicas: 0, bytes: 0 }
  return new Map([...[...settings.keys()].map((name) => [name, empty] as const), ...caches])
}

function cachesToList(caches: ReadonlyMap<string, CacheStats>, name?: string, after?: string): [string, CacheStats][] {
  if (name !== undefined) return [...caches].filter(([each]) => each === name)
  if (after !== undefined) {
    const following = [...caches].filter(([each]) => each > after)
    return following.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, listedMax)
  }
  if (caches.size <= listedMax) return [...caches]
  return [...caches].sort(([, a], [, b]) => b.bytes - a.bytes).slice(0, listedMax)
}

/**
 * Converts the store's statistics for a cache into the reported form. In the result, `entries` counts only the entries
 * that this node coordinates.
 */
function coordinatedOf({ entries, replicas, bytes }: CacheStats): CacheStats {
  return { entries: entries - replicas, replicas, bytes }
}

/** Counts the members in this node's view of the fleet by status, except those that are written off. */
export function membersOf({ view, writeOffs }: FleetSource): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const record of view.values())
    if (!writeOffs?.has(record)) counts.set(record.status, (counts.get(record.status) ?? 0) + 1)
  return counts
}

/** Returns the CPU time, memory use and start time of the process. */
export function processStats(): ProcessMetrics {
  const { user, system } = process.cpuUsage()
  const { rss, heapUsed } = process.memoryUsage()
  return {
    cpuSeconds: (user + system) / 1e6,
    residentBytes: rss,
    heapBytes: heapUsed,
    startedSeconds: performance.timeOrigin / 1e3,
    busySeconds: performance.eventLoopUtilization().active / 1e3,
  }
}

/** Returns the Redis hashes, sets and groups that are more than half full or are rewritten very often, in all caches. */
export function largeCollectionsOf(
  node: Pick<StatsSource, 'store' | 'clock'> & { readonly ring: Ring; readonly largeCollections: LargeCollections },
): LargeCollection[] {
  const now = node.clock.now()
  const head = new EntryHead({ isPeek: true })
  return node.largeCollections.list(now, (cache, key) => {
    const bytes = Buffer.from(key)
    const found = node.store.readInto(
      node.ring.token(key),
      { cache, bytes, from: 0, to: bytes.length, ticket: -1 },
      now,
      head,
    )
    const isCollection = collectionTypeOf(head.contentType) !== undefined || head.contentType === groupType
    return found === 'hit' && isCollection ? head.length : 0
  })
}

/** Returns a key's hash, ring token and owners. */
export function explanationOf(node: FleetSource, cache: string, key: string): Explanation {
  const { ring, config } = node
  // A reload of the caches file cannot change this setting.
  const { key: stored, group } = locationOf(cache, key, groupsByHashTag(config.caches, cache))
  const place = placeOf(node, stored)
  return {
    cache,
    ...place,
    ...(group !== undefined && { group: placeOf(node, group) }),
    answeredBy: config.name,
    isCoordinator: place.coordinator === config.name,
    ring: ring.checksum,
  }
}

function placeOf({ ring, view }: FleetSource, key: string): NonNullable<Explanation['group']> {
  const token = ring.token(key)
  const coordinator = ring.coordinator(token)
  const owners = ring.owners(token).map((name) => {
    const member = view.get(name)
    return { name, url: member?.urls.client ?? '', status: member?.status ?? 'dead' }
  })
  return { key, hash: hash32(key, ring.seed), token, owners, ...(coordinator !== undefined && { coordinator }) }
}

/** Returns this node's local copy of a key, even if the node is not an owner. The read does not affect eviction. */
export function ownCopyOf(node: StoreSource, cache: string, key: string): OwnCopy {
  const { ring, config, store } = node
  const token = ring.token(key)
  const now = node.clock.now()
  const change = store.change({ token, cache, key: Buffer.from(key) }, now)
  const rank = ring.owners(token).indexOf(config.name)
  const role = rank < 0 ? 'stray' : rank === 0 ? 'coordinator' : 'replica'
  if (change?.type !== 'entry') return { role, hit: undefined }
  const { value, contentType, version, expiresAt, tags } = change
  return { role, hit: { type: 'hit', value, contentType, version, ttlMs: ttlMsLeft(expiresAt, now), tags } }
}

/** Returns the reason why the node is not ready for requests, or undefined if it is ready. */
export function unreadinessOf(node: ReadinessSource): Unreadiness {
  const readiness = node.readiness(node.clock.now())
  if (readiness !== 'yes') return readiness
  const status = node.self?.status
  if (status === 'leaving' || status === 'left') return 'leaving'
  return node.isServing ? undefined : 'joining'
}
