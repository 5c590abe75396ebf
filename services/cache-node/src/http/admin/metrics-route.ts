/** GET /metrics exposes the statistics of GET /v1/stats in the Prometheus text format. Labels name no key or channel. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import type { Certificates } from '../../config/certificates.ts'
import { longWaitMs } from '../../memory/account.ts'
import { type CacheReads, missesOf, readsOf } from '../../observability/cache-reads.ts'
import type { Histogram } from '../../observability/histogram.ts'
import type { RespStats } from '../../observability/resp-stats.ts'
import { NoQuery } from '../schema.ts'
import type { NodeStats } from './stats-route.ts'

/** The resource usage of the node's process. */
export interface ProcessMetrics {
  readonly cpuSeconds: number
  readonly residentBytes: number
  readonly heapBytes: number
  /** The start time of the process, in seconds since the Unix epoch. */
  readonly startedSeconds: number
  /** The total time that the event loop has been busy. */
  readonly busySeconds: number
}

/** Histograms of read latency, write latency and event-loop delay. */
export interface Durations {
  readonly reads: Histogram
  readonly writes: Histogram
  readonly delays: Histogram
}

export interface MetricsOptions {
  readonly stats: () => NodeStats
  readonly cacheReads: CacheReads
  /** Returns the number of fleet members with each status. */
  readonly members: () => ReadonlyMap<string, number>
  /** Returns the names of the members that are handing over their entries. */
  readonly leaving?: () => readonly string[]
  readonly process: () => ProcessMetrics
  readonly durations: Durations
  readonly admission: { readonly refused: number }
  /** The node's TLS certificates, if TLS is on. */
  readonly certificates?: Certificates | undefined
  /** Returns the statistics of the listener for Redis clients, or undefined if it is off. */
  readonly resp?: () => RespStats | undefined
}

type Labels = Readonly<Record<string, string>>
type Sample = readonly [value: number, labels?: Labels]
type Type = 'counter' | 'gauge'

/** Each per-cache metric covers only this many caches, to limit the number of time series. */
const cachesMax = 100

const schema = {
  operationId: 'getMetrics',
  summary: 'Get the metrics of this node in Prometheus text format',
  querystring: NoQuery,
  replies: { 200: 'text/plain' },
}

export const metricsRoute: FastifyPluginCallbackTypebox<MetricsOptions> = (app, options, done) => {
  app.get('/metrics', { schema }, async (_request, reply) => {
    reply.header('content-type', 'text/plain; version=0.0.4; charset=utf-8').header('cache-control', 'no-store')
    return textOf(options)
  })
  done()
}

function textOf({
  stats,
  cacheReads,
  members,
  leaving = () => [],
  process,
  durations,
  admission,
  certificates,
  resp,
}: MetricsOptions): string {
  const lines: string[] = []
  const add = (name: string, type: Type, help: string, ...samples: Sample[]) => {
    if (samples.length === 0) return
    lines.push(`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`)
    for (const [value, labels] of samples) lines.push(`${name}${labelsOf(labels ?? {})} ${value}`)
  }
  const node = stats()
  addNode(add, node, members())
  add(
    'ringhold_member_leaving',
    'gauge',
    'Present for each member that is handing over its entries.',
    ...leaving().map((member) => [1, { member }] as const),
  )
  addRisks(add, node)
  addAccounts(add, node)
  addPubSub(add, node)
  addCacheReads(add, cacheReads)
  if (certificates !== undefined) addTls(add, certificates)
  add('ringhold_http_shed_requests_total', 'counter', 'HTTP requests refused because the node was overloaded.', [
    admission.refused,
  ])
  addResp(add, resp?.())
  lines.push(
    ...histogram('ringhold_command_duration_seconds', 'Latency of commands inside this node, measured on a sample.', [
      [durations.reads, { command: 'read' }],
      [durations.writes, { command: 'write' }],
    ]),
    ...histogram('ringhold_event_loop_delay_seconds', 'Event loop delay, measured as how late a timer fires.', [
      [durations.delays, {}],
    ]),
  )
  const { cpuSeconds, residentBytes, heapBytes, startedSeconds, busySeconds } = process()
  add('process_cpu_seconds_total', 'counter', 'Total user and system CPU time of the process, in seconds.', [
    cpuSeconds,
  ])
  add('process_resident_memory_bytes', 'gauge', 'Resident memory size of the process, in bytes.', [residentBytes])
  add('process_start_time_seconds', 'gauge', 'Start time of the process, in seconds since the Unix epoch.', [
    startedSeconds,
  ])
  add(
    'nodejs_heap_size_used_bytes',
    'gauge',
    'JavaScript heap in use, in bytes. Cache entries are stored outside the heap.',
    [heapBytes],
  )
  add(
    'ringhold_event_loop_busy_seconds_total',
    'counter',
    'Time that the event loop was busy, in seconds. A rate near 1 means that the node is saturated.',
    [busySeconds],
  )
  return `${lines.join('\n')}\n`
}

function histogram(name: string, help: string, series: readonly (readonly [Histogram, Labels])[]): string[] {
  const lines = [`# HELP ${name} ${help}`, `# TYPE ${name} histogram`]
  for (const [{ bounds, counts, count, sumSeconds }, labels] of series) {
    let sum = 0
    for (const [at, bound] of bounds.entries()) {
      sum += counts[at] as number
      lines.push(`${name}_bucket${labelsOf({ ...labels, le: String(bound) })} ${sum}`)
    }
    lines.push(`${name}_bucket${labelsOf({ ...labels, le: '+Inf' })} ${count}`)
    lines.push(`${name}_sum${labelsOf(labels)} ${sumSeconds}`, `${name}_count${labelsOf(labels)} ${count}`)
  }
  return lines
}

type Add = (name: string, type: Type, help: string, ...samples: Sample[]) => void

function addNode(add: Add, node: NodeStats, members: ReadonlyMap<string, number>): void {
  const { store, copies, gossip } = node
  const reasons = Object.entries(store.misses)
  add('ringhold_node_info', 'gauge', 'Always 1. The labels give the node name, fleet, status and ring checksum.', [
    1,
    { node: node.node, fleet: node.fleet, status: node.status, ring: node.ring },
  ])
  add('ringhold_build_info', 'gauge', 'Always 1. The label gives the version of Ringhold that the node runs.', [
    1,
    { version: node.release },
  ])
  add(
    'ringhold_members',
    'gauge',
    'Fleet members known to this node, by status.',
    ...[...members].map(([status, count]) => [count, { status }] as const),
  )
  add(
    'ringhold_gets_total',
    'counter',
    'Reads, by result (hit or miss).',
    [node.hits, { result: 'hit' }],
    [node.misses, { result: 'miss' }],
  )
  add(
    'ringhold_misses_total',
    'counter',
    'Store lookups that missed, by reason.',
    ...reasons.map(([reason, count]) => [count, { reason }] as const),
  )
  add(
    'ringhold_writes_total',
    'counter',
    'Writes, by command (set or delete).',
    [node.sets, { command: 'set' }],
    [node.deletes, { command: 'delete' }],
  )
  add('ringhold_limiter_denials_total', 'counter', 'Denied rate limiter calls. Allowed calls count as writes.', [
    node.limiterDenials,
  ])
  add('ringhold_forwarded_total', 'counter', 'Commands forwarded to the node that coordinates their key.', [
    node.forwarded,
  ])
  add('ringhold_wrong_owner_total', 'counter', 'Commands rejected because another node coordinates their key.', [
    node.wrongOwner,
  ])
  add('ringhold_hedged_reads_total', 'counter', 'Forwarded reads for which this node also asked a replica.', [
    node.hedgedReads,
  ])
  add('ringhold_replica_reads_total', 'counter', 'Hedged reads that this node answered as a replica.', [
    node.replicaReads,
  ])
  add(
    'ringhold_throttled_requests_total',
    'counter',
    "Requests that an access token's rate limit refused or delayed.",
    [node.throttledRequests ?? 0],
  )
  add('ringhold_oversized_writes_total', 'counter', 'Writes of clients that were refused as too large.', [
    node.oversizedWrites ?? 0,
  ])
  add(
    'ringhold_fullest_collection_ratio',
    'gauge',
    'Fraction of its limit that the fullest hash, set, sorted set or group uses. It may be 0 up to half full.',
    [Math.max(0, ...(node.largeCollections ?? []).map(({ fullness }) => fullness))],
  )
  add('ringhold_evictions_total', 'counter', 'Entries evicted to free memory.', [node.evictions])
  add('ringhold_expirations_total', 'counter', 'Entries removed because their TTL expired.', [node.expirations])
  add(
    'ringhold_entries',
    'gauge',
    'Entries on this node, by role. The sum of role="coordinated" over all nodes is the number of keys.',
    [copies.entries.coordinated, { role: 'coordinated' }],
    [copies.entries.replicas, { role: 'replica' }],
    [copies.entries.strays, { role: 'stray' }],
  )
  add('ringhold_memory_bytes', 'gauge', 'Memory used by entries and their index, in bytes.', [node.bytes])
  add('ringhold_memory_limit_bytes', 'gauge', 'Memory limit for entries and their index (RINGHOLD_MEMORY), in bytes.', [
    node.memoryBytesMax,
  ])
  const caches = Object.entries(node.caches)
    .sort(([, a], [, b]) => b.bytes - a.bytes)
    .slice(0, cachesMax)
  add(
    'ringhold_cache_entries',
    'gauge',
    `Entries that this node coordinates, for each of the ${cachesMax} largest caches.`,
    ...caches.map(([cache, held]) => [held.entries, { cache }] as const),
  )
  add(
    'ringhold_cache_bytes',
    'gauge',
    `Memory used by entries, including replicas, for each of the ${cachesMax} largest caches, in bytes.`,
    ...caches.map(([cache, held]) => [held.bytes, { cache }] as const),
  )
  add('ringhold_tokens', 'gauge', 'Ring tokens that this node coordinates, out of 16,384.', [node.tokens])
  add(
    'ringhold_under_replicated_tokens',
    'gauge',
    'Ring tokens of this coordinator that may lack a copy. It omits tokens that are being claimed, and unnoticed crashes.',
    [copies.underReplicatedTokens],
  )
  add(
    'ringhold_incomplete_handovers_total',
    'counter',
    'Times that a member left with the last copies of entries that this node was taking over.',
    [copies.incompleteHandoverCount],
  )
  add(
    'ringhold_under_replicated_entries',
    'gauge',
    'Entries that this node coordinates and that a replica has no memory for.',
    [copies.underReplicatedEntries],
  )
  add(
    'ringhold_version_floors_active',
    'gauge',
    'Whether records of deletes, expiries or tag invalidations were dropped early in the last ten minutes.',
    [Number(copies.hasVersionFloors)],
  )
  add(
    'ringhold_version_floor_removals_total',
    'counter',
    'Entries that this node has removed because a dropped record may have deleted them.',
    [copies.floorRemovals ?? 0],
  )
  add('ringhold_syncing_tokens', 'gauge', 'Ring tokens whose entries this node is pulling from other nodes.', [
    copies.syncingTokens,
  ])
  add('ringhold_entries_to_pull', 'gauge', 'Entries that this node still has to pull from other nodes.', [
    copies.entriesLeft,
  ])
  add('ringhold_pulled_entries_total', 'counter', 'Entries pulled from other nodes.', [copies.pulledEntries])
  add('ringhold_replicated_bytes_total', 'counter', 'Bytes replicated to other nodes.', [copies.bytesReplicated])
  add('ringhold_hints', 'gauge', 'Writes queued for unreachable replicas (hinted handoff).', [copies.hints])
  add('ringhold_streams', 'gauge', 'Open binary protocol connections from clients and peers.', [node.streams])
  add('ringhold_unsent_bytes', 'gauge', 'Bytes waiting in client output buffers.', [node.unsentBytes])
  add('ringhold_suspicions_total', 'counter', 'Times that a member was suspected of having failed.', [
    gossip.suspicions,
  ])
  add('ringhold_deaths_total', 'counter', 'Times that a member was declared dead.', [gossip.deaths])
}

function addRisks(add: Add, { placement, rejectedFiles, gossip }: NodeStats): void {
  const { machine = '', zone, replicationFactor, singleZoneTokens } = placement
  add('ringhold_replication_factor', 'gauge', 'Copies that each key should have (RINGHOLD_COPIES).', [
    replicationFactor,
  ])
  add(
    'ringhold_single_zone_tokens',
    'gauge',
    'Ring tokens that this node coordinates and whose owners are all in its zone. The labels say where the node runs.',
    // Service discovery often adds the labels `machine` and `zone`, which would take precedence.
    [singleZoneTokens, { node_machine: machine, node_zone: zone }],
  )
  add(
    'ringhold_file_rejected',
    'gauge',
    '1 for each kind of file whose changed contents are unusable, so that the previous ones stay in use.',
    ...rejectedFiles.map((file): Sample => [1, { file }]),
  )
  add('ringhold_seeds_lost', 'gauge', "1 if none of this node's seeds leads to a member.", [
    Number(Boolean(gossip.lostSeeds?.length)),
  ])
  // Prometheus rejects a repeated series.
  const links = new Map(gossip.brokenLinks.map(({ from, to, reason }) => [`${from} ${to}`, { from, to, reason }]))
  add(
    'ringhold_broken_link',
    'gauge',
    '1 for each link on which one node cannot reach another.',
    ...[...links.values()].map((labels): Sample => [1, labels]),
  )
}

/** Among caches with equally many reads, the oldest are listed, so that made-up names do not keep adding series. */
function addCacheReads(add: Add, { counts }: CacheReads): void {
  const busiest = [...counts].sort(([, a], [, b]) => readsOf(b.total) - readsOf(a.total)).slice(0, cachesMax)
  add(
    'ringhold_cache_reads_total',
    'counter',
    `Reads by result (hit or miss), for each of the ${cachesMax} most read caches.`,
    ...busiest.flatMap(([cache, { total }]): Sample[] => [
      [total.hits, { cache, result: 'hit' }],
      [missesOf(total), { cache, result: 'miss' }],
    ]),
  )
  add(
    'ringhold_cache_stale_hits_total',
    'counter',
    `Hits that found a stale value, for each of the ${cachesMax} most read caches.`,
    ...busiest.map(([cache, { total }]): Sample => [total.stale, { cache }]),
  )
}

function addAccounts(add: Add, { accounts, borrowedBytes, failedAssertions }: NodeStats): void {
  const each = (name: string, type: Type, help: string, field: keyof NodeStats['accounts'][string]) => {
    const samples = Object.entries(accounts).map(([account, usage]): Sample => [usage[field], { account }])
    add(`ringhold_account_${name}`, type, help, ...samples)
  }
  each('bytes', 'gauge', 'Memory in use for requests, replies and replication, by account.', 'bytes')
  each('limit_bytes', 'gauge', 'Size of each memory account, in bytes.', 'bytesMax')
  each('waiting_requests', 'gauge', 'Requests that wait for memory, by account.', 'waiting')
  each('long_waits_total', 'counter', `Waits for memory that have reached ${longWaitMs} ms.`, 'longWaits')
  add('ringhold_borrowed_bytes', 'gauge', 'Bytes of pooled buffers that are in use.', [borrowedBytes])
  add('ringhold_failed_assertions_total', 'counter', 'Internal checks that have failed.', [failedAssertions])
}

function addPubSub(add: Add, { pubsub }: NodeStats): void {
  if (pubsub === undefined) return
  const gauge = (name: string, help: string, value: number) => add(`ringhold_pubsub_${name}`, 'gauge', help, [value])
  const counter = (name: string, help: string, value: number) =>
    add(`ringhold_pubsub_${name}_total`, 'counter', help, [value])
  gauge('channels', 'Channels that have a subscriber on this node.', pubsub.channels)
  gauge('patterns', 'Patterns that have a subscriber on this node.', pubsub.patterns)
  gauge('subscribers', 'Connections that have a subscription.', pubsub.subscribers)
  gauge('subscriptions', 'Subscriptions to channels and patterns.', pubsub.subscriptions)
  gauge('held_bytes', 'Memory of the messages that subscribers have not read yet, in bytes.', pubsub.heldBytes)
  counter('published', 'Messages that clients have published through this node.', pubsub.published)
  counter('delivered', 'Messages delivered to the subscribers of this node.', pubsub.delivered)
  counter('forwarded', 'Messages sent to other nodes.', pubsub.forwarded)
  counter('gaps', 'Times that a subscriber may have missed a message.', pubsub.gaps)
  counter('closed_subscribers', 'Subscribers disconnected because they read too slowly.', pubsub.closedSubscribers)
}

function addTls(add: Add, { facts: { validToMs, caValidToMs }, files }: Certificates): void {
  add(
    'ringhold_tls_certificate_expiry_timestamp_seconds',
    'gauge',
    'When the TLS certificate in use expires, in seconds since the Unix epoch.',
    [validToMs / 1_000],
  )
  if (caValidToMs !== undefined) {
    add(
      'ringhold_tls_ca_expiry_timestamp_seconds',
      'gauge',
      'When the CA that signed the TLS certificate expires, in seconds since the Unix epoch.',
      [caValidToMs / 1_000],
    )
  }
  add('ringhold_tls_files_rejected', 'gauge', '1 while a TLS file is unusable and the previous one stays in use.', [
    Number(files.isRejected),
  ])
}

function addResp(add: Add, resp: RespStats | undefined): void {
  if (resp === undefined) return
  add('ringhold_resp_connections', 'gauge', 'Open connections of Redis clients.', [resp.connections])
  add('ringhold_resp_refused_connections_total', 'counter', 'Connections of Redis clients refused at a limit.', [
    resp.refusedConnections,
  ])
  add('ringhold_resp_commands_total', 'counter', 'Commands received from Redis clients.', [resp.commands])
  add('ringhold_resp_errors_total', 'counter', 'Error replies sent to Redis clients.', [resp.errors])
  add(
    'ringhold_resp_refused_commands_total',
    'counter',
    'Redis commands and scripts that were refused as unsupported, by name.',
    ...Object.entries(resp.refusedCommands).map(([command, count]) => [count, { command }] as const),
  )
}

function labelsOf(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${value.replace(/[\\"\n]/g, escaped)}"`)
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`
}

function escaped(character: string): string {
  return character === '\n' ? '\\n' : `\\${character}`
}
