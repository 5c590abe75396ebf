/**
 * Sends every HTTP route, command frame and Redis command to two fleets that differ only in the cache `db1`. An access
 * token that cannot read that cache must get the same replies from both. The tables mask the totals that docs/access.md
 * lists as open, and whatever differs between any two fleets: versions, times and ports.
 */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { get, type IncomingMessage, STATUS_CODES } from 'node:http'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import { sha1Of } from '#node/operations/lua/script.js'
import { commands } from '#node/resp/commands/table.js'
import { watchedCachesMax } from '#node/watches/watches.js'
import { Ringhold } from '#sdk/index.js'
import {
  type ByteCommand,
  defaultLimits,
  encodeKeyBatch,
  encodeOperation,
  FrameReader,
  FrameWriter,
  framesContentType,
  frameTypes,
  type Hit,
  isAnswer,
  isCommand,
  isOperation,
  type Operation,
  RingholdError,
  readAnswer,
  readNews,
  upgradeProtocol,
  writeAsk,
  writeCommand,
  writeHello,
} from '#sdk/protocol/index.js'
import { tokenCount } from '#sdk/ring/index.js'
import { patienceMs, until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { stateFolder } from '../../cli/ringhold.ts'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { send } from '../http/wire.ts'
import { RedisClient, type Words } from '../resp/redis-client.ts'
import { writeEntry } from '../store/entries.ts'
import { keyRoute, routesOf } from './route-list.ts'

const [shared, hidden] = ['default', 'db1']
/** The permissions of the access tokens, by name. Only `owner` may read the hidden cache. */
const permissions = { monitor: 'none', reader: `${shared}:read`, operator: `admin ${hidden}:none`, owner: 'admin' }
type Viewer = keyof typeof permissions

const tokens = join(stateFolder(tap), 'tokens')
const lines = Object.entries(permissions).map(([name, words]) => lineOf(name, name, words.split(' ')))
writeFileSync(tokens, lines.join('\n'))

/** One client's access to a fleet. Its requests go to the first node, and name `cache` wherever they can. */
interface Visit {
  readonly t: Test
  readonly fleet: Fleet
  readonly viewer: Viewer
  readonly cache: string
}
type Row = (visit: Visit) => Promise<unknown>

interface Fleet {
  readonly nodes: readonly [CacheNode, CacheNode]
  /** Whether the hidden cache has many keys, including those that the requests name, and recent activity. */
  readonly isBusy: boolean
  readonly owner: RedisClient
}

const textOf = (reply: unknown): string =>
  JSON.stringify(reply, (_name, value) => (typeof value === 'bigint' ? `${value}` : value))
/** Masks all numbers. It also sorts the lines, because metrics are ordered by the sizes of the caches. */
const withoutTotals = (reply: unknown): string[] =>
  textOf(reply)
    .replace(/(?<![a-z]-?)-?\d[\d.e+-]*|run_id:\w+|fleetIds[\\":[]+\w+|"etag":"\\"[^"]+/g, '#')
    .split('\\n')
    .sort()
/** Masks versions and timestamps, TTLs of about an hour, addresses and durations. */
const withoutTimes = (reply: unknown): string =>
  textOf(reply).replace(/\d{10,}|\b3[56]\d{2}(\d{3})?\b|127\.0\.0\.1:\d+|(ttlMs|windowMs)\\?":\d+/g, '#')
const totals =
  (row: Row): Row =>
  async (visit) =>
    withoutTotals(await row(visit))

const bearer = (viewer: Viewer) => ({ authorization: `Bearer ${viewer}` })

async function request({ fleet, viewer, cache }: Visit, line: string, json?: unknown) {
  const [method = '', path = ''] = line.replaceAll(':cache', cache).split(' ')
  const body = json === undefined ? {} : { body: JSON.stringify(json) }
  const headers = { ...bearer(viewer), ...(json !== undefined && { 'content-type': 'application/json' }) }
  const reply = await send(fleet.nodes[0].clientUrl, { method, path, headers, ...body })
  // The length of a JSON reply follows from its body, in which numbers may be masked.
  const { date: _date, 'content-length': length, ...fields } = reply.headers
  const status = STATUS_CODES[reply.status]
  return { status, fields, body: String(reply.body), length: method === 'HEAD' ? length : undefined }
}

/** Returns a row that sends a request once with each query string. */
function http(line: string, { json, queries = [''] }: { json?: unknown; queries?: readonly string[] } = {}): Row {
  return async (visit) => {
    const replies = []
    for (const query of queries) replies.push(await request(visit, query ? `${line}?${query}` : line, json))
    return replies
  }
}

/** Adds up all pages of key sizes. A page ends after a time, so its extent differs between any two requests. */
const keySizes: Row = async (visit) => {
  const found = []
  for (const query of ['', 'cache=:cache', 'prefix=secret']) {
    const wanted = Buffer.alloc(2_048, 0xff)
    for (let hasMore = true; hasMore;) {
      const reply = await request(
        visit,
        `GET /v1/key-sizes?${query}&biggest=1000&tokens=${wanted.toString('base64url')}`,
      )
      if (reply.status !== 'OK') {
        found.push(reply.body)
        break
      }
      const page = JSON.parse(reply.body) as { tokens: string; biggest: unknown[]; prefixes: { cache: string }[] }
      found.push(...page.biggest.map((key) => withoutTimes(key)))
      found.push(...page.prefixes.filter(({ cache }) => cache !== shared).map((prefix) => JSON.stringify(prefix)))
      const covered = Buffer.from(page.tokens, 'base64url')
      hasMore = covered.some((byte) => byte > 0)
      for (const [at, byte] of covered.entries()) wanted[at] = (wanted[at] ?? 0) & ~byte
    }
  }
  return found.sort()
}

/** Reads the event stream until it reports the invalidation of a tag in the hidden cache. */
const events: Row = async ({ fleet, viewer }) => {
  const sent = get(`${fleet.nodes[0].clientUrl}/v1/events`, { headers: bearer(viewer) })
  const [stream] = (await once(sent, 'response')) as [IncomingMessage]
  let text = ''
  stream.on('data', (chunk) => {
    text += chunk
  })
  const [event] = await until(() => new RegExp(`"cache":"${hidden}".*\n`).exec(text), 'the event has arrived')
  sent.destroy()
  return [event.replace(/"(id|time)":"[^"]*"/g, ''), /secret/.test(text)]
}

/** Returns a row that subscribes, and reads the first event or the refusal. */
function subscription(path: string): Row {
  return async ({ fleet, viewer }) => {
    const sent = get(`${fleet.nodes[0].clientUrl}${path}`, { headers: bearer(viewer) })
    const [reply] = (await once(sent, 'response')) as [IncomingMessage]
    let text = ''
    for await (const chunk of reply) {
      text += chunk
      if (text.includes('\n\n')) break
    }
    return text
  }
}

const place = (cache: string, key = 'text') => ({ cache, key: Buffer.from(key) })
const typed = (operation: Operation) => ({ operation, request: encodeOperation(operation) })
const frames: Readonly<Record<string, (cache: string) => ByteCommand>> = {
  get: (cache) => ({ type: 'get', ...place(cache), isWhole: true }),
  set: (cache) => ({ type: 'set', ...place(cache), value: Buffer.from('1'), contentType: 'text/plain' }),
  increment: (cache) => ({ type: 'increment', ...place(cache), by: 1n }),
  touch: (cache) => ({ type: 'touch', ...place(cache), ttlMs: 3_600_000 }),
  'get-and-touch': (cache) => ({ type: 'get-and-touch', ...place(cache), ttlMs: 3_600_000 }),
  lease: (cache) => ({ type: 'lease', ...place(cache), lease: 7, ttlMs: 1_000, waitMs: 0 }),
  query: (cache) => ({ type: 'get', ...place(cache), typed: typed({ type: 'hash.getAll' }) }),
  operate: (cache) => {
    const removal = typed({ type: 'memberSet.remove', names: ['a'] })
    return { type: 'set', ...place(cache), value: removal.request, contentType: '', typed: removal }
  },
  batch: (cache) => {
    const value = encodeKeyBatch([{ type: 'get', cache: '', key: '' }])
    return { type: 'set', ...place(cache), value, contentType: '', isBatch: true }
  },
  take: (cache) => ({ type: 'take', ...place(cache) }),
  delete: (cache) => ({ type: 'delete', ...place(cache, 'key-1') }),
}

function encoded(sent: readonly ByteCommand[], isHedge = false): Uint8Array {
  const writer = new FrameWriter()
  writeHello(writer, { limits: defaultLimits, name: 'test', ring: '' })
  for (const [at, command] of sent.entries()) writeCommand(writer, command, { id: at + 1, isDirect: false, isHedge })
  return writer.take()
}

/** Decodes the answers and the invalidation messages in a node's output. */
function decoded(bytes: Uint8Array, isBatch = false): { id: number; frame: unknown }[] {
  const reader = new FrameReader({ frameBytesMax: 100_000, fault: 'RINGHOLD_BAD_REPLY' })
  reader.feed(bytes)
  const found = []
  while (reader.next()) {
    if (reader.type === frameTypes.hello) continue
    const frame = isAnswer(reader.type) ? readAnswer(reader) : readNews(reader)
    if (isBatch && reader.type === frameTypes.hit) found.push(...decoded((frame as Hit).value.subarray(1)))
    else found.push({ id: reader.id, frame: frame instanceof RingholdError ? frame.message : frame })
  }
  return found
}

const commandFrames: Row = async ({ fleet, viewer, cache }) => {
  const headers = { ...bearer(viewer), 'content-type': framesContentType }
  const replies = []
  const hedged = encoded([{ type: 'get', ...place(cache, 'absent') }], true)
  const others = Object.entries(frames).map(([name, frameOf]) => [encoded([frameOf(cache)]), name === 'batch'] as const)
  for (const [body, isBatch] of [[hedged, false] as const, ...others]) {
    // A replica declines hedged reads while it has no permit, which depends on timing.
    const reply = await until(async () => {
      const each = await send(fleet.nodes[0].clientUrl, { method: 'POST', path: '/v1/commands', headers, body })
      return body === hedged && textOf(decoded(each.body)).includes('"held"') ? undefined : each
    }, 'the node has answered')
    replies.push(reply.status, decoded(reply.body, isBatch))
  }
  return replies
}

/** Watches a key in more caches than a node tracks individually, while the busy fleet's hidden cache changes. */
const invalidations: Row = async ({ t, fleet, viewer, cache }) => {
  const [node] = fleet.nodes
  const headers = { ...bearer(viewer), connection: 'Upgrade', upgrade: upgradeProtocol }
  const upgrading = get(`${node.clientUrl}/v1/stream`, { headers })
  const [, socket, head] = (await once(upgrading, 'upgrade')) as [unknown, Duplex, Buffer]
  t.teardown(() => void socket.destroy())
  const chunks = [head]
  socket.on('data', (chunk) => chunks.push(chunk))
  const received = () => decoded(Buffer.concat(chunks))
  const key = localKeyOf(node)
  const watch = { version: 0, heardBy: {} }
  const gets = [cache, ...watchedCaches].map((name): ByteCommand => ({ type: 'get', ...place(name, key), watch }))
  socket.write(encoded(gets))
  await until(() => received().length === gets.length, 'the reads are answered')
  if (fleet.isBusy) {
    await fleet.owner.all(`SELECT ${hidden}`, `SET ${key} secret`)
    await node.scans.invalidate(hidden, ['secret-tag'])
  }
  const writer = new FrameWriter()
  writeAsk(writer, 1_000)
  socket.write(writer.take())
  await until(() => received().some(({ id }) => id === 1_000), 'the node has confirmed its last message')
  return received().sort((a, b) => a.id - b.id)
}

/** Publishes and subscribes on a channel that is named like the cache, and on a pattern for all channels. */
const channelFrames: Row = async ({ fleet, viewer, cache }) => {
  await using client = new Ringhold({ nodes: fleet.nodes[0].clientUrl, token: viewer, timeoutMs: patienceMs })
  const subscribed = [cache, { pattern: '*' }].map((to) => client.subscribe(to).then(() => 'subscribed', String))
  return [await Promise.all(subscribed), await client.publish(cache, 'hello').then(() => 'published', String)]
}

const key = '/v1/caches/:cache/keys/text'
const ttl = { json: { ttlMs: 3_600_000 } }
const pages = [
  'stale=false',
  'prefix=secret',
  'prefix=nothing',
  'limit=1',
  'limit=3&cursor=8000',
  'cursor=16000&stale=true',
]
const byCache = { queries: ['', 'cache=:cache'] }
const batch = ['get', 'take', 'delete', 'increment'].map((type) => ({ type, key: 'number' }))

/** The requests for each route. A `HEAD` route that is not listed shares the handler of its `GET`. */
const routes: Readonly<Record<string, Row>> = {
  'GET /': http('GET /'),
  'GET /docs': http('GET /docs'),
  'GET /openapi.json': http('GET /openapi.json'),
  'GET /livez': http('GET /livez'),
  'GET /readyz': http('GET /readyz'),
  'GET /v1/topology': totals(http('GET /v1/topology')),
  'GET /v1/explain/:cache/:key': http('GET /v1/explain/:cache/text'),
  'GET /v1/stats': totals(http('GET /v1/stats', byCache)),
  'GET /v1/caches': totals(http('GET /v1/caches', { queries: ['', 'after='] })),
  'GET /metrics': totals(http('GET /metrics')),
  'GET /v1/slowlog': totals(http('GET /v1/slowlog', { queries: ['limit=1', 'cache=:cache'] })),
  'GET /v1/clients': totals(http('GET /v1/clients?sort=age&limit=1')),
  'DELETE /v1/members/:name': http('DELETE /v1/members/unknown'),
  'GET /v1/misses': http('GET /v1/misses', byCache),
  'GET /v1/misses/:cache/prefixes': http('GET /v1/misses/:cache/prefixes'),
  'GET /v1/events': events,
  'POST /v1/channels/:channel': http('POST /v1/channels/unheard', { json: 1 }),
  'GET /v1/channels/:channel': subscription('/v1/channels/over-http'),
  'GET /v1/channels': subscription('/v1/channels?pattern=over-http*'),
  'GET /v1/key-sizes': keySizes,
  'GET /v1/keys': http('GET /v1/keys', {
    queries: [...pages, ...pages.map((query) => `caches=:cache&${query}`), `caches=${shared},:cache&end=9000`],
  }),
  'GET /v1/caches/:cache/keys': http('GET /v1/caches/:cache/keys', { queries: pages }),
  'GET /v1/caches/:cache/count': http('GET /v1/caches/:cache/count', { queries: ['', 'prefix=secret'] }),
  [`GET ${keyRoute}`]: http(`GET ${key}`, { queries: ['', 'copy=own'] }),
  [`HEAD ${keyRoute}`]: http(`HEAD ${key}`),
  [`GET ${keyRoute}/fields`]: http('GET /v1/caches/:cache/keys/hash/fields'),
  [`GET ${keyRoute}/members`]: http('GET /v1/caches/:cache/keys/s/members'),
  [`PATCH ${keyRoute}`]: http(`PATCH ${key}`, ttl),
  [`POST ${keyRoute}/get-and-touch`]: http(`POST ${key}/get-and-touch`, ttl),
  [`POST ${keyRoute}/increment`]: http('POST /v1/caches/:cache/keys/number/increment'),
  [`POST ${keyRoute}/operations`]: http('POST /v1/caches/:cache/keys/hash/operations', {
    json: { type: 'hash.getAll' },
  }),
  [`POST ${keyRoute}/limit`]: http('POST /v1/caches/:cache/keys/bucket/limit', {
    json: { limit: 1, periodMs: 3_600_000 },
  }),
  [`POST ${keyRoute}/take`]: http(`POST ${key}/take`),
  [`PUT ${keyRoute}`]: http(`PUT ${key}`, { json: 1 }),
  [`DELETE ${keyRoute}`]: http(`DELETE ${key}`),
  'POST /v1/caches/:cache/batch': http('POST /v1/caches/:cache/batch', { json: { commands: batch } }),
  'POST /v1/commands': commandFrames,
  'GET /v1/stream': async (visit) => [await invalidations(visit), await channelFrames(visit)],
  'POST /v1/caches/:cache/tags/:tags/invalidate': http('POST /v1/caches/:cache/tags/tag/invalidate'),
  'DELETE /v1/caches/:cache/keys': http('DELETE /v1/caches/:cache/keys', { queries: ['prefix=secret', 'all=true'] }),
}

/** Returns a row that sends commands on a new connection. */
function redis(...sent: Words[]): Row {
  return async ({ t, fleet, viewer, cache }) => {
    const client = new RedisClient(t, fleet.nodes[0].respPort)
    const replies = await client.all(`AUTH ${viewer}`, `SELECT ${cache}`, ...sent)
    client.socket.destroy()
    return replies
  }
}

/** Returns one row for each command line, under the name of its command. */
function redisRows(text: string, wrap = (row: Row) => row): Record<string, Row> {
  const sent = text.trim().split(/\s*[,\n]\s*/)
  return Object.fromEntries(
    sent.map((line) => [line.split(' ')[0]?.toLowerCase(), wrap(redis(line.replace('|', ' ')))]),
  )
}

const script = 'return redis.call("GET", KEYS[1])'
const sha = sha1Of(Buffer.from(script))
const inAnHour = Math.floor(Date.now() / 1_000) + 3_600

const redisCommands: Readonly<Record<string, Row>> = {
  ...redisRows(`
    AUTH wrong, PING, ECHO a, QUIT, RESET, SELECT 1, CLIENT|GETNAME, CLIENT|SETNAME a, CLIENT|SETINFO lib-name a
    COMMAND|COUNT, COMMAND|LIST, COMMAND|INFO get, COMMAND|DOCS get, SLOWLOG|LEN, DBSIZE, KEYS *, MEMORY|USAGE text
    GET text, MGET text secret-1, STRLEN text, GETRANGE text 0 3, EXISTS text secret-1, TOUCH text, TYPE hash
    GETEX text, SETNX text a, APPEND text a, GETSET text b, SET text c GET, MSET text d other e, SETEX text 3600 f
    PSETEX text 3600000 g, EXPIRE text 3600, PEXPIRE text 3600000, TTL text, PTTL text, EXPIREAT text ${inAnHour}
    PEXPIREAT text ${inAnHour}000, EXPIRETIME text, PEXPIRETIME text, PERSIST text
    MSETNX text a, INCR number, INCRBY number 2, DECR number, DECRBY number 2, INCRBYFLOAT number 0.5
    HGET hash a, HMGET hash a b, HGETALL hash, HEXISTS hash a, HLEN hash, HSTRLEN hash a, HKEYS hash, HVALS hash
    HSCAN hash 0, HSET hash b 1, HSETNX hash a 1, HMSET hash c 1, HINCRBY hash b 1, HINCRBYFLOAT hash b 0.5, HDEL hash a
    SMEMBERS s, SISMEMBER s a, SMISMEMBER s a, SCARD s, SRANDMEMBER s, SSCAN s 0, SINTER s, SUNION s, SDIFF s
    ZSCORE z a, ZMSCORE z a, ZCARD z, ZCOUNT z 0 1, ZLEXCOUNT z - +, ZRANK z a, ZREVRANK z a, ZSCAN z 0, ZRANGE z 0 1
    ZREVRANGE z 0 1, ZRANGEBYSCORE z 0 1, ZREVRANGEBYSCORE z 1 0, ZRANGEBYLEX z - +, ZREVRANGEBYLEX z + -
    SADD s a, SREM s b, SPOP s 9, ZADD z 1 a, ZINCRBY z 1 a, ZREM z b, ZPOPMIN z, ZPOPMAX z
    ZREMRANGEBYRANK z 0 1, ZREMRANGEBYSCORE z 0 1, ZREMRANGEBYLEX z - +
    SUBSCRIBE a, PSUBSCRIBE a*, SSUBSCRIBE a, UNSUBSCRIBE, PUNSUBSCRIBE, SUNSUBSCRIBE, PUBLISH b a, SPUBLISH b a
    PUBSUB|CHANNELS b, PUBSUB|SHARDCHANNELS b, PUBSUB|NUMSUB b, PUBSUB|SHARDNUMSUB b, PUBSUB|HELP
    CLIENT|HELP, COMMAND|HELP, CONFIG|HELP, MEMORY|HELP, SCRIPT|HELP, SLOWLOG|HELP
    RENAME other renamed, GETDEL renamed, DELIFEQ text z, DEL number, UNLINK hash, WATCH text, UNWATCH, DISCARD, EXEC
  `),
  ...redisRows(
    'HELLO 3, PUBSUB|NUMPAT, TIME, INFO, CONFIG|GET *, CLIENT|ID, CLIENT|INFO, CLIENT|LIST ID 1, SLOWLOG|GET 1',
    totals,
  ),
  command: redis('COMMAND'),
  scan: redis('SCAN 0', 'SCAN 0 COUNT 1', 'SCAN 8000 COUNT 3', 'SCAN 0 MATCH secret*', 'SCAN 0 COUNT 1000 TYPE hash'),
  multi: redis('MULTI', 'GET text', `SELECT ${hidden}`, 'GET text', 'EXEC', 'GET text'),
  'script|load': redis(['SCRIPT', 'LOAD', script]),
  'script|exists': redis(`SCRIPT EXISTS ${sha}`),
  eval: redis(['EVAL', script, '1', 'text'], ['EVAL', `redis.pcall("SELECT", 1) ${script}`, '1', 'text']),
  eval_ro: redis(['EVAL_RO', script, '1', 'text']),
  ...redisRows(`EVALSHA ${sha} 1 text, EVALSHA_RO ${sha} 1 text, SCRIPT|FLUSH, SLOWLOG|RESET, FLUSHDB, FLUSHALL`),
}

const watchedCaches = Array.from({ length: watchedCachesMax + 1 }, (_, at) => `watched-${at}`)

/** Returns a key that a node coordinates. */
function localKeyOf({ ring, config }: CacheNode): string {
  return [...'abcdefghijklmnop'].find((name) => ring.coordinator(ring.token(name)) === config.name) as string
}

/** Writes an entry straight into the stores of all nodes. */
function plant(nodes: readonly CacheNode[], cache: string, name: string): void {
  const entry = { value: Buffer.from(name), contentType: 'text/plain', version: 1, expiresAt: undefined }
  for (const { store, ring, clock } of nodes)
    writeEntry(store, { token: ring.token(name), ...place(cache, name) }, entry, clock.now())
}

/** Records a slow command on a key, and enough commands to make it hot. */
function stress({ slowLog, samples }: CacheNode, cache: string, name: string, count: number): void {
  const client = { interface: 'redis' } as const
  slowLog.add({ durationMs: 1, command: 'get', cache, key: name, bytes: 1, waitedFor: 'execution', client })
  samples.hotKeys.record(cache, { bytes: Buffer.from(name), from: 0, to: name.length }, count)
}

async function startFleet(isBusy: boolean): Promise<Fleet> {
  const config = { respPort: 0, tokens, secrets: ['a secret of this very test'], slowMs: 3_600_000 }
  const first = await addNode(tap, [], 'n1', config)
  const nodes = [first, await addNode(tap, [first], 'n2', config)] as const
  await agree(nodes)
  await settle(nodes)
  for (const cache of watchedCaches) plant(nodes, cache, localKeyOf(first))
  const owner = new RedisClient(tap, first.respPort)
  // Both fleets have the hidden cache on both nodes, because its name is open.
  await owner.all('AUTH owner', `SELECT ${hidden}`, `SET ${localKeyOf(first)} a`, `GET ${localKeyOf(first)}`)
  await first.scans.invalidate(hidden, [isBusy ? 'secret-tag' : 'tag'])
  if (isBusy) for (let at = 0; at < 12_000; at++) plant(nodes, hidden, `secret-${at}`)
  return { nodes, isBusy, owner }
}

/** Restores what the rows change. */
async function refill({ nodes, isBusy, owner }: Fleet): Promise<void> {
  const [node] = nodes
  // Cleared entries count in a cache's totals until the background sweep frees them, and the fleets' sweeps differ.
  for (const { store } of nodes) store.freeInvalidated(Array(tokenCount).keys())
  const others = Array.from({ length: 12 }, (_, at) => `SET key-${at} a`)
  await owner.all(
    `SELECT ${shared}`,
    'SET text open',
    'SET number 1',
    'DEL hash',
    'HSET hash a open',
    'DEL s z',
    'SADD s open',
    'ZADD z 1 open',
    ...others,
    'PING',
  )
  stress(node, shared, 'text', 1e9)
  if (!isBusy) return
  await owner.all(
    `SELECT ${hidden}`,
    'SET text secret',
    'SET number 7',
    'DEL hash',
    'GET secret',
    'HSET hash secret 1',
    'SADD s secret',
    'ZADD z 1 secret',
    'SELECT default',
    'PING',
  )
  for (let at = 0; at < 12; at++) stress(node, hidden, `secret-${at}`, 2e9)
}

const fleets = await Promise.all([false, true].map(startFleet))

/** Runs the rows on both fleets, and returns the two replies of each. */
async function compare(t: Test, rows: Readonly<Record<string, Row>>, viewer: Viewer, cache: string) {
  await Promise.all(fleets.map(refill))
  const results: { name: string; quiet: string; busy: string }[] = []
  for (const [name, row] of Object.entries(rows)) {
    const replies = await Promise.all(fleets.map((fleet) => row({ t, fleet, viewer, cache })))
    const [quiet = '', busy = ''] = replies.map(withoutTimes)
    results.push({ name, quiet, busy })
  }
  return results
}

test('the tables have a row for every route, command frame and Redis command', async (t) => {
  const served = (await routesOf(fleets[0]?.nodes[0] as CacheNode)).map(({ method, url }) => `${method} ${url}`)
  const distinct = served.filter((route) => route in routes || !(route.replace(/^HEAD/, 'GET') in routes))
  t.strictSame(Object.keys(routes).sort(), [...new Set(distinct)].sort())
  const types = Object.entries(frameTypes).flatMap(([name, type]) =>
    isCommand(type) || isOperation(type) || name === 'batch' ? name : [],
  )
  t.strictSame(Object.keys(frames).sort(), types.sort())
  // A command with subcommands runs by itself only if it accepts no arguments.
  const runnable = commands.flatMap((command) => [
    ...(command.subcommands && command.arity < -1 ? [] : [command]),
    ...(command.subcommands ?? []),
  ])
  t.strictSame(Object.keys(redisCommands).sort(), runnable.map(({ name }) => name).sort())
})

for (const [title, rows] of Object.entries({ 'HTTP route or frame': routes, 'Redis command': redisCommands })) {
  test(`no ${title} reveals anything of a cache that the access token cannot read`, async (t) => {
    const visits = [
      ['monitor', hidden],
      ['reader', shared],
      ['operator', shared],
      ['operator', hidden],
    ] as const
    for (const [viewer, cache] of visits) {
      const results = await compare(t, rows, viewer, cache)
      for (const { name, quiet, busy } of results)
        if (quiet !== busy) t.equal(busy, quiet, `${name} by ${viewer} on ${cache}`)
      const malformed = results.filter(({ busy }) => /Bad Request|ERR (unknown|wrong number|syntax)/.test(busy))
      t.strictSame(malformed, [], `the requests of ${viewer} on ${cache} are valid`)
    }
  })
}

test('the same requests tell the fleets apart if the access token may read the cache', async (t) => {
  const names = ['stats', 'slowlog', 'misses', 'key-sizes', 'keys', 'stream'].map((path) => `GET /v1/${path}`)
  const rows = Object.entries({ ...routes, ...redisCommands }).filter(([name]) =>
    [...names, 'POST /v1/commands', 'scan', 'dbsize', 'hgetall', 'slowlog|get'].includes(name),
  )
  for (const { name, quiet, busy } of await compare(t, Object.fromEntries(rows), 'owner', hidden))
    t.ok(quiet !== busy, name)
})
