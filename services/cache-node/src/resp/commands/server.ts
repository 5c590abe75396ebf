/** The commands that describe the node, which presents itself as a standalone Redis. */

import { valueBytesMaxOf } from '../../config/caches.ts'
import type { Unreadiness } from '../../observability/health.ts'
import { slowEntriesMax } from '../../observability/slow-log.ts'
import { readTime } from '../../operations/scripts/time.ts'
import { type Reply, Verbatim } from '../../operations/wire/reply.ts'
import { redisVersion } from '../../operations/wire/version.ts'
import { Glob } from '../../scans/glob.ts'
import type { Work } from '../execution/steps.ts'
import type { Call, RedisCommand, ServerInfo } from './command.ts'
import { databases } from './databases.ts'
import { withUnreadiness } from './health.ts'
import { argumentsPerYield, type Sliced, sliced } from './sliced.ts'
import { slowLogCommand } from './slow-log.ts'
import { withSubcommands } from './subcommands.ts'

/** The name of the Redis policy that is closest to the store's S3-FIFO: any key may be evicted, rarely read ones first. */
const evictionPolicy = 'allkeys-lfu'
const patternsPerYield = 16

type Fields = Readonly<Record<string, string | number>>

export const serverCommands: readonly RedisCommand[] = [
  { name: 'info', arity: -1, summary: 'Returns statistics of this node.', run: sliced(info) },
  {
    name: 'time',
    arity: 1,
    summary: 'Returns the Unix time of this node, in seconds and microseconds.',
    run: readTime,
  },
  slowLogCommand,
  withSubcommands({ name: 'config', summary: 'Reads settings.' }, [
    { name: 'get', arity: -3, summary: 'Returns the settings whose names match a pattern.', run: sliced(configGet) },
  ]),
]

/** The sections of `INFO`, by title. */
const sections: Readonly<Record<string, (facts: ServerInfo, node: string, unreadiness: Unreadiness) => Fields>> = {
  Server: ({ release, fleet, runId, port, uptimeMs }, node, unreadiness) => ({
    redis_version: redisVersion,
    redis_mode: 'standalone',
    ringhold_version: release,
    ringhold_fleet: fleet,
    ringhold_node: node,
    ringhold_state: unreadiness ?? 'ready',
    arch_bits: 64,
    process_id: process.pid,
    run_id: runId,
    tcp_port: port,
    uptime_in_seconds: Math.floor(uptimeMs / 1_000),
    uptime_in_days: Math.floor(uptimeMs / 86_400_000),
  }),
  Clients: ({ connections, connectionsMax, subscribers }) => ({
    connected_clients: connections,
    maxclients: connectionsMax,
    blocked_clients: 0,
    pubsub_clients: subscribers,
  }),
  Memory: ({ bytes, bytesMax }) => ({
    used_memory: bytes,
    used_memory_human: inMebibytes(bytes),
    used_memory_rss: process.memoryUsage.rss(),
    maxmemory: bytesMax,
    maxmemory_human: inMebibytes(bytesMax),
    maxmemory_policy: evictionPolicy,
  }),
  // Report `loading` while the node is not ready, so that clients such as ioredis hold back their commands. A node that
  // is shutting down still serves commands, so it does not report it.
  Persistence: (_facts, _node, unreadiness) => ({
    ...(unreadiness === undefined || unreadiness === 'leaving'
      ? { loading: 0 }
      : { loading: 1, loading_eta_seconds: 1 }),
    async_loading: 0,
    rdb_bgsave_in_progress: 0,
    aof_enabled: 0,
  }),
  Stats: (facts) => ({
    total_connections_received: facts.acceptedConnections,
    total_commands_processed: facts.commands,
    rejected_connections: facts.refusedConnections,
    expired_keys: facts.expirations,
    evicted_keys: facts.evictions,
    keyspace_hits: facts.hits,
    keyspace_misses: facts.misses,
    pubsub_channels: facts.channels,
    pubsub_patterns: facts.patterns,
    total_error_replies: facts.errors,
    client_output_buffer_limit_disconnections: facts.closedSubscribers,
  }),
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  CPU: () => {
    const { system, user } = process.cpuUsage()
    return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) }
  },
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: ({ caches }) =>
    Object.fromEntries(
      databases.flatMap(({ cache }, number) => {
        const { entries = 0, replicas = 0 } = caches.get(cache) ?? {}
        return entries > replicas ? [[`db${number}`, `keys=${entries - replicas},expires=0,avg_ttl=0`]] : []
      }),
    ),
}

const allSections = ['default', 'all', 'everything']
const sectionNames = [...allSections, ...Object.keys(sections).map((title) => title.toLowerCase())]

function* info({ request, client }: Call): Sliced<Work> {
  const named = new Set<string>()
  for (let index = 1; index < request.count; index++) {
    for (const name of sectionNames) if (request.is(index, name)) named.add(name)
    if (index % argumentsPerYield === 0) yield
  }
  const wantsAll = request.count === 1 || allSections.some((name) => named.has(name))
  const wanted = Object.entries(sections).filter(([title]) => wantsAll || named.has(title.toLowerCase()))
  return withUnreadiness(client, (unreadiness) => {
    const facts = client.facts()
    const blocks = wanted.map(([title, fieldsOf]) => {
      const fields = Object.entries(fieldsOf(facts, client.backend.self, unreadiness))
      return `# ${title}\r\n${fields.map(([name, value]) => `${name}:${value}\r\n`).join('')}`
    })
    return new Verbatim(blocks.join('\r\n'))
  })
}

function* configGet({ request, client, cache }: Call): Sliced<Work> {
  const { port, bytesMax, connectionsMax } = client.facts()
  const settings: Fields = {
    appendonly: 'no',
    'cluster-enabled': 'no',
    databases: databases.length,
    maxclients: connectionsMax,
    maxmemory: bytesMax,
    'maxmemory-policy': evictionPolicy,
    'notify-keyspace-events': '',
    port,
    'proto-max-bulk-len': valueBytesMaxOf(client.backend.caches, cache),
    save: '',
    'slowlog-log-slower-than': 1_000 * client.backend.slowLog.thresholdMs,
    'slowlog-max-len': slowEntriesMax,
    timeout: 0,
  }
  const unmatched = new Map(Object.keys(settings).map((name) => [name, Buffer.from(name)]))
  const matched = new Map<string, Reply>()
  for (let index = 2; index < request.count; index++) {
    const glob = yield* Glob.parse(Buffer.from(request.text(index).toLowerCase(), 'latin1'))
    for (const [name, bytes] of unmatched)
      if (glob.matches(bytes) && unmatched.delete(name)) matched.set(name, String(settings[name]))
    if (index % patternsPerYield === 0) yield
  }
  return matched
}

function inMebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(2)}M`
}
