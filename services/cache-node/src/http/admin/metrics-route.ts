/** GET /metrics: what GET /v1/stats tells, as Prometheus reads it. No key is ever a label. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import type { Histogram } from '../../observability/histogram.ts'
import { NoQuery } from '../schema.ts'
import type { NodeStats } from './stats-route.ts'

/** ProcessFigures are those of the process, in seconds and bytes. */
export interface ProcessFigures {
  readonly cpuSeconds: number
  readonly residentBytes: number
  readonly heapBytes: number
  /** Since 1970. */
  readonly startedSeconds: number
  /** How long the event loop has been at work. */
  readonly busySeconds: number
}

/** Durations are of commands, and of what the event loop lets wait. */
export interface Durations {
  readonly reads: Histogram
  readonly writes: Histogram
  readonly delays: Histogram
}

export interface MetricsOptions {
  readonly stats: () => NodeStats
  /** How many members there are of each status. */
  readonly members: () => ReadonlyMap<string, number>
  readonly process: () => ProcessFigures
  readonly durations: Durations
}

type Labels = Readonly<Record<string, string>>
type Sample = readonly [value: number, labels?: Labels]
type Type = 'counter' | 'gauge'

/** Caches with figures of their own, the largest: each is a time series for whoever stores them. */
const cachesMax = 100

const schema = {
  summary: 'Figures of this node for Prometheus',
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

function textOf({ stats, members, process, durations }: MetricsOptions): string {
  const lines: string[] = []
  const add = (name: string, type: Type, help: string, ...samples: Sample[]) => {
    if (samples.length === 0) return
    lines.push(`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`)
    for (const [value, labels] of samples) lines.push(`${name}${labelsOf(labels ?? {})} ${value}`)
  }
  addNode(add, stats(), members())
  lines.push(
    ...histogram('ringhold_command_duration_seconds', 'How long commands take in this node, of a sample.', [
      [durations.reads, { command: 'read' }],
      [durations.writes, { command: 'write' }],
    ]),
    ...histogram('ringhold_event_loop_delay_seconds', 'How late the event loop comes to a timer.', [
      [durations.delays, {}],
    ]),
  )
  const { cpuSeconds, residentBytes, heapBytes, startedSeconds, busySeconds } = process()
  add('process_cpu_seconds_total', 'counter', 'Processor time of the process.', [cpuSeconds])
  add('process_resident_memory_bytes', 'gauge', 'Memory of the process.', [residentBytes])
  add('process_start_time_seconds', 'gauge', 'When the process was started, since 1970.', [startedSeconds])
  add('nodejs_heap_size_used_bytes', 'gauge', 'JavaScript heap in use; entries are outside of it.', [heapBytes])
  add(
    'ringhold_event_loop_busy_seconds_total',
    'counter',
    'Time that the event loop was at work: a rate near 1 is full load.',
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
  add('ringhold_node_info', 'gauge', 'The node, its fleet, status and ring.', [
    1,
    { node: node.node, fleet: node.fleet, status: node.status, ring: node.ring },
  ])
  add(
    'ringhold_members',
    'gauge',
    'Members of the fleet as this node sees them.',
    ...[...members].map(([status, count]) => [count, { status }] as const),
  )
  add(
    'ringhold_gets_total',
    'counter',
    'Reads, by what they found.',
    [node.hits, { result: 'hit' }],
    [node.misses, { result: 'miss' }],
  )
  add(
    'ringhold_misses_total',
    'counter',
    'Look-ups in the store that found nothing, by why.',
    ...reasons.map(([reason, count]) => [count, { reason }] as const),
  )
  add(
    'ringhold_writes_total',
    'counter',
    'Writes.',
    [node.sets, { command: 'set' }],
    [node.deletes, { command: 'delete' }],
  )
  add('ringhold_forwarded_total', 'counter', 'Commands that were passed on to the node that has the key.', [
    node.forwarded,
  ])
  add('ringhold_wrong_owner_total', 'counter', 'Commands that were refused since another node has the key.', [
    node.wrongOwner,
  ])
  add('ringhold_evictions_total', 'counter', 'Entries that made room for others.', [node.evictions])
  add('ringhold_expirations_total', 'counter', 'Entries whose time was over.', [node.expirations])
  add(
    'ringhold_entries',
    'gauge',
    'Entries. The sum of the coordinated ones over the fleet is the number of keys.',
    [copies.entries.coordinated, { role: 'coordinated' }],
    [copies.entries.replicas, { role: 'replica' }],
    [copies.entries.strays, { role: 'stray' }],
  )
  add('ringhold_memory_bytes', 'gauge', 'Memory of entries and their index.', [node.bytes])
  add('ringhold_memory_limit_bytes', 'gauge', 'What they may take, RINGHOLD_MEMORY.', [node.memoryBytesMax])
  const caches = Object.entries(node.caches)
    .sort(([, a], [, b]) => b.bytes - a.bytes)
    .slice(0, cachesMax)
  add(
    'ringhold_cache_entries',
    'gauge',
    `Entries that the node coordinates, of the ${cachesMax} largest caches.`,
    ...caches.map(([cache, held]) => [held.entries, { cache }] as const),
  )
  add(
    'ringhold_cache_bytes',
    'gauge',
    'Memory of their entries and replicas.',
    ...caches.map(([cache, held]) => [held.bytes, { cache }] as const),
  )
  add('ringhold_tokens', 'gauge', 'Tokens that the node coordinates, of 16,384.', [node.tokens])
  add(
    'ringhold_under_replicated_tokens',
    'gauge',
    'Tokens of which not all owners are known to hold the same: at 0 everywhere a node may be stopped.',
    [copies.underReplicatedTokens],
  )
  add('ringhold_syncing_tokens', 'gauge', 'Tokens whose entries are being pulled.', [copies.syncingTokens])
  add('ringhold_entries_to_pull', 'gauge', 'Entries that are still to be pulled.', [copies.entriesLeft])
  add('ringhold_pulled_entries_total', 'counter', 'Entries that were pulled from other nodes.', [copies.pulledEntries])
  add('ringhold_replicated_bytes_total', 'counter', 'Bytes that were sent to other owners.', [copies.bytesReplicated])
  add('ringhold_hints', 'gauge', 'Writes that are kept for owners that do not answer.', [copies.hints])
  add('ringhold_streams', 'gauge', 'Open streams of clients and peers.', [node.streams])
  add('ringhold_unsent_bytes', 'gauge', 'What lies ready for clients that do not read.', [node.unsentBytes])
  add('ringhold_suspicions_total', 'counter', 'Members that came under suspicion.', [gossip.suspicions])
  add('ringhold_deaths_total', 'counter', 'Members that were declared dead.', [gossip.deaths])
}

function labelsOf(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${value.replace(/[\\"\n]/g, escaped)}"`)
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`
}

function escaped(character: string): string {
  return character === '\n' ? '\\n' : `\\${character}`
}
