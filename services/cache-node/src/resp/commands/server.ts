/** The commands that describe the node, which presents itself as a standalone Redis. */
import { valueBytesMaxOf } from '../../config/caches.ts'
import { type Reply, Verbatim } from '../wire/reply.ts'
import type { Call, Command, ServerInfo } from './command.ts'
import { databases } from './databases.ts'
import { Glob } from './glob.ts'
import { withSubcommands } from './subcommands.ts'

/** The Redis version whose behaviour the commands follow. Clients choose commands and options by it. */
export const redisVersion = '7.2.0'
/** The name of the Redis policy that is closest to the store's S3-FIFO: any key may be evicted, rarely read ones first. */
const evictionPolicy = 'allkeys-lfu'

type Fields = Readonly<Record<string, string | number>>

export const serverCommands: readonly Command[] = [
  { name: 'info', arity: -1, summary: 'Returns statistics of this node.', run: info },
  {
    name: 'time',
    arity: 1,
    summary: 'Returns the Unix time of this node, in seconds and microseconds.',
    run: () => {
      const now = Date.now()
      return [String(Math.floor(now / 1_000)), String((now % 1_000) * 1_000)]
    },
  },
  withSubcommands({ name: 'config', summary: 'Reads settings.' }, [
    { name: 'get', arity: -3, summary: 'Returns the settings whose names match a pattern.', run: configGet },
  ]),
]

/** The sections of `INFO`, by title. */
const sections: Readonly<Record<string, (facts: ServerInfo, node: string) => Fields>> = {
  Server: ({ release, fleet, runId, port, uptimeMs }, node) => ({
    redis_version: redisVersion,
    redis_mode: 'standalone',
    ringhold_version: release,
    ringhold_fleet: fleet,
    ringhold_node: node,
    arch_bits: 64,
    process_id: process.pid,
    run_id: runId,
    tcp_port: port,
    uptime_in_seconds: Math.floor(uptimeMs / 1_000),
    uptime_in_days: Math.floor(uptimeMs / 86_400_000),
  }),
  Clients: ({ connections, connectionsMax }) => ({
    connected_clients: connections,
    maxclients: connectionsMax,
    blocked_clients: 0,
  }),
  Memory: ({ bytes, bytesMax }) => ({
    used_memory: bytes,
    used_memory_human: inMebibytes(bytes),
    used_memory_rss: process.memoryUsage.rss(),
    maxmemory: bytesMax,
    maxmemory_human: inMebibytes(bytesMax),
    maxmemory_policy: evictionPolicy,
  }),
  Persistence: () => ({ loading: 0, async_loading: 0, rdb_bgsave_in_progress: 0, aof_enabled: 0 }),
  Stats: (facts) => ({
    total_connections_received: facts.acceptedConnections,
    total_commands_processed: facts.commands,
    rejected_connections: facts.refusedConnections,
    expired_keys: facts.expirations,
    evicted_keys: facts.evictions,
    keyspace_hits: facts.hits,
    keyspace_misses: facts.misses,
    total_error_replies: facts.errors,
  }),
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  CPU: () => {
    const { system, user } = process.cpuUsage()
    return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) }
  },
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: ({ caches }) =>
    Object.fromEntries(
      databases.flatMap((cache, number) => {
        const { entries = 0, replicas = 0 } = caches.get(cache) ?? {}
        return entries > replicas ? [[`db${number}`, `keys=${entries - replicas},expires=0,avg_ttl=0`]] : []
      }),
    ),
}

function info({ request, client }: Call): Reply {
  const isNamed = (name: string): boolean => {
    for (let index = 1; index < request.count; index++) if (request.is(index, name)) return true
    return false
  }
  const wantsAll = request.count === 1 || ['default', 'all', 'everything'].some(isNamed)
  const facts = client.facts()
  const blocks = Object.entries(sections)
    .filter(([title]) => wantsAll || isNamed(title.toLowerCase()))
    .map(([title, fieldsOf]) => {
      const lines = Object.entries(fieldsOf(facts, client.backend.self)).map(([name, value]) => `${name}:${value}\r\n`)
      return `# ${title}\r\n${lines.join('')}`
    })
  return new Verbatim(blocks.join('\r\n'))
}

function configGet({ request, client, cache }: Call): Reply {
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
    timeout: 0,
  }
  const unmatched = new Map(Object.keys(settings).map((name) => [name, Buffer.from(name)]))
  const matched = new Map<string, Reply>()
  for (let index = 2; index < request.count; index++) {
    const glob = new Glob(Buffer.from(request.text(index).toLowerCase(), 'latin1'))
    for (const [name, bytes] of unmatched)
      if (glob.matches(bytes) && unmatched.delete(name)) matched.set(name, String(settings[name]))
  }
  return matched
}

function inMebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(2)}M`
}
