import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import { Count, NoQuery, strict } from '../schema.ts'

/** NodeStats is the body of GET /v1/stats. */
export type NodeStats = Static<typeof NodeStats>

const share = (description: string) => Type.Number({ minimum: 0, maximum: 1, description })
const count = (description: string) => Type.Integer({ minimum: 0, description })

/** listedMax is how many caches are listed; any other can be asked for. */
export const listedMax = 1_000

const CacheStats = Type.Object({
  entries: Count,
  replicas: Count,
  bytes: Count,
  settings: Type.Optional(
    Type.Object(
      { ttlMs: Type.Optional(Count), valueBytesMax: Type.Optional(Count), memoryShare: Type.Optional(Type.Number()) },
      { description: 'What RINGHOLD_CACHES says of it.' },
    ),
  ),
})
const CachesReply = Type.Object({ caches: Type.Record(Type.String(), CacheStats), cacheCount: Count })

const StoreStats = Type.Object({
  bytes: Type.Object(
    { values: Count, keys: Count, headers: Count, tombstones: Count, index: Count },
    { description: 'Where the bytes are; together they are what counts against the memory.' },
  ),
  tombstones: count('Deleted entries that are remembered for a while.'),
  misses: Type.Object(
    { evicted: Count, expired: Count, deleted: Count, never: Count },
    { description: 'Reads that found nothing, by why; never: was not there, or is not remembered.' },
  ),
  expiryLagMs: Type.Number({ minimum: 0, description: 'How long expired entries may still take memory.' }),
  indexLoad: share('Share of the slots of the index that are taken.'),
  fragmentation: share('Share of the segments that is neither entries nor index.'),
  compactedBytes: Count,
  probationShare: share('Share of the memory that eviction gives to new entries now.'),
})

const CopiesStats = Type.Object({
  tokens: Type.Object(
    { held: Count, claiming: Count, provisional: Count },
    { description: 'Tokens that the node coordinates, is taking over, or coordinates in the stead of another.' },
  ),
  underReplicatedTokens: count('Tokens of which not all owners are known to hold the same.'),
  syncingTokens: count('Tokens whose entries are being pulled.'),
  strayTokens: count('Tokens of other owners of which the node still holds entries.'),
  entriesLeft: count('Entries that are still to be pulled.'),
  pulledEntries: count('Entries that were pulled from other nodes since the start.'),
  pulledBytesPerSecond: Type.Number({ minimum: 0 }),
  entries: Type.Object(
    { coordinated: Count, replicas: Count, strays: Count },
    { description: 'What the node holds: as coordinator, for others, and as no owner any more.' },
  ),
  hints: count('Writes that are kept for owners that do not answer.'),
  waiting: count('Commands that wait for another node, or for a claim.'),
  repairBytesSent: Count,
  bytesReplicated: Count,
})

const GossipStats = Type.Object({
  exchangesSent: Count,
  exchangesFailed: Count,
  bytesSent: Count,
  bytesReceived: Count,
  suspicions: count('Members that came under suspicion, whoever accused them.'),
  deaths: count('Members that were alive to this node and then declared dead.'),
  refutations: count('How often this node refuted what others said of it.'),
  stretch: Type.Integer({
    minimum: 1,
    description:
      'What timeouts are multiplied by while the node itself is too late to judge others; 1 when all is well.',
  }),
})

const NodeStats = Type.Object({
  node: Type.String(),
  fleet: Type.String(),
  release: Type.String({ description: 'Version of the program.' }),
  status: Type.String(),
  incarnation: Count,
  ring: Type.String({ description: 'Checksum of the ring.' }),
  uptimeMs: Count,
  entries: count('Entries that the node coordinates. The sum over the fleet is the number of keys.'),
  bytes: Count,
  memoryBytesMax: Count,
  caches: Type.Record(Type.String(), CacheStats, {
    description: `The same of each cache, the ${listedMax} largest; bytes are those of entries and replicas.`,
  }),
  cacheCount: count('How many caches there are, listed or not.'),
  tokens: count('How many tokens the node coordinates.'),
  streams: count('How many streams are open, of clients and of peers.'),
  unsentBytes: count('What lies ready for clients that do not read their streams.'),
  hits: Count,
  misses: Count,
  sets: Count,
  deletes: Count,
  forwarded: Count,
  wrongOwner: Count,
  evictions: Count,
  expirations: Count,
  hotKeys: Type.Array(Type.Object({ cache: Type.String(), key: Type.String(), perSecond: Type.Number() }), {
    description: 'Keys with 1 % or more of the commands that clients send to this node, the hottest first, 10 at most.',
  }),
  store: StoreStats,
  copies: CopiesStats,
  gossip: GossipStats,
})

const querystring = Type.Object(
  { cache: Type.Optional(Type.String({ description: 'List this cache alone.' })) },
  strict,
)

const statsSchema = {
  summary: 'What this node holds, and did since its start',
  querystring,
  response: { 200: NodeStats },
}
const cachesSchema = { summary: 'Its largest caches', querystring: NoQuery, response: { 200: CachesReply } }

export interface StatsRouteOptions {
  /** Lists the largest caches, or the one that is named, and what of the rest the sender of the request may see. */
  readonly stats: (cache: string | undefined, request: IncomingMessage) => NodeStats
}

/** GET /v1/stats: what this one node holds and did since its start; GET /v1/caches: of that, its caches. */
export const statsRoute: FastifyPluginCallbackTypebox<StatsRouteOptions> = (app, { stats }, done) => {
  app.get('/v1/stats', { schema: statsSchema }, async ({ query, raw }, reply) => {
    reply.header('cache-control', 'no-store')
    return stats(query.cache, raw)
  })
  app.get('/v1/caches', { schema: cachesSchema }, async ({ raw }, reply) => {
    reply.header('cache-control', 'no-store')
    return stats(undefined, raw)
  })
  done()
}
