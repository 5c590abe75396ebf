/** Crosses the operations of every interface with a fresh value that has a stale period, a stale one and a cached miss. */

import { createHash } from 'node:crypto'
import { plainFields } from '#node/http/keys/batch-schema.js'
import { collectionOperationTypes } from '#node/http/keys/operation-schemas.js'
import { commands } from '#node/resp/commands/table.js'
import { Cache } from '#sdk/cache.js'
import { Ringhold, type StandardSchema, typedJson } from '#sdk/index.js'
import { lockType, missingType, staleMsOf } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { called } from '../cli/ringhold.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { addNode, agree, settle } from './in-process-fleet.ts'

const hourMs = 3_600_000
const hours = (ms = 0) => Math.round(ms / hourMs)
const longer = { ttlMs: 3 * hourMs }
/** An entry is written as its value, its hours of freshness and the hours of its stale period. */
const [fresh, stale, missing, gone] = ['5 2+10', '5 -1+10', 'null 2+0', 'gone']
const thrice = (entry: string) => [entry, entry, entry]
const ifFresh = (entry: string) => [entry, stale, missing]
const unchanged = ifFresh(fresh)
const creates = (type: string) => [fresh, type, type]
const inThreeHours = Math.round(Date.now() / 1_000) + 10_800
const script = "return(redis.call('get',KEYS[1]))"
const sha = createHash('sha1').update(script).digest('hex')

/**
 * Requests, the reply for the fresh value, and the three entries afterwards. The other two entries must get the same
 * reply as an absent key. `@` stands for the key, and `;` separates the commands of a pipeline.
 */
const redisRows: [requests: string, reply: RegExp, after: string[]][] = [
  ['GET @|MGET @|GETRANGE @ 0 1|GETEX @', /^5$/, unchanged],
  ['EXISTS @|TOUCH @|STRLEN @', /^1$/, unchanged],
  ['TYPE @', /string/, unchanged],
  ['MEMORY USAGE @', /^\d+$/, unchanged],
  ['TTL @|PTTL @', /^(6\d|7[0-2])\d\d/, unchanged],
  ['EXPIRETIME @|PEXPIRETIME @', /^\d{10}/, unchanged],
  ['KEYS @|SCAN 0 MATCH @ COUNT 5000', /key/, unchanged],
  [`EVAL ${script} 1 @|EVAL_RO ${script} 1 @`, /^5$/, unchanged],
  [`EVALSHA ${sha} 1 @|EVALSHA_RO ${sha} 1 @`, /^5$/, unchanged],
  ['EXPIRE @ 10800|PEXPIRE @ 10800000', /^1$/, ifFresh('5 3+0')],
  [`EXPIREAT @ ${inThreeHours}|PEXPIREAT @ ${inThreeHours}000`, /^1$/, ifFresh('5 3+0')],
  ['GETEX @ EX 10800', /^5$/, ifFresh('5 3+0')],
  ['PERSIST @', /^1$/, ifFresh('5')],
  ['SET @ 7|MSET @ 7', /OK/, thrice('7')],
  ['SETEX @ 10800 7|PSETEX @ 10800000 7', /OK/, thrice('7 3+0')],
  ['SET @ 7 KEEPTTL GET', /^5$/, ['7 2+0', '7', '7']],
  ['SET @ 7 XX', /OK/, ifFresh('7')],
  ['SET @ 7 NX|SETNX @ 7|MSETNX @ 7', /^0?$/, creates('7')],
  ['GETSET @ 7', /^5$/, thrice('7')],
  ['INCR @|INCRBY @ 1|INCRBYFLOAT @ 1|WATCH @;MULTI;INCR @;EXEC', /\b6$/, ['6 2+0', '1', '1']],
  ['DECR @|DECRBY @ 1', /^4$/, ['4 2+0', '-1', '-1']],
  ['APPEND @ 0', /^2$/, ['50 2+0', '0', '0']],
  ['DEL @|UNLINK @|MULTI;DEL @;EXEC|GET @;DEL @', /\b1$/, thrice(gone)],
  ["EVAL return(redis.call('del',KEYS[1])) 1 @", /^1$/, thrice(gone)],
  ['DELIFEQ @ 5|EXPIRE @ 0', /^1$/, ifFresh(gone)],
  ['GETDEL @|RENAME @ to-@;GET to-@', /\b5$/, ifFresh(gone)],
  ['SET from-@ 7;RENAME from-@ @', /OK,.OK/, thrice('7')],
  ['HSET @ f 1|HSETNX @ f 1|HMSET @ f 1|HINCRBY @ f 1|HINCRBYFLOAT @ f 1', /WRONGTYPE/, creates('hash')],
  ['SADD @ a', /WRONGTYPE/, creates('set')],
  ['ZADD @ 1 a|ZINCRBY @ 1 a', /WRONGTYPE/, creates('zset')],
  [
    'HGET @ f|HMGET @ f|HGETALL @|HEXISTS @ f|HLEN @|HSTRLEN @ f|HKEYS @|HVALS @|HSCAN @ 0|HDEL @ f|SMEMBERS @|' +
      'SISMEMBER @ a|SMISMEMBER @ a|SCARD @|SRANDMEMBER @|SSCAN @ 0|SINTER @|SUNION @|SDIFF @|SREM @ a|SPOP @|' +
      'ZSCORE @ a|ZMSCORE @ a|ZCARD @|ZCOUNT @ 0 1|ZLEXCOUNT @ - +|ZRANK @ a|ZREVRANK @ a|ZSCAN @ 0|ZRANGE @ 0 1|' +
      'ZREVRANGE @ 0 1|ZRANGEBYSCORE @ 0 1|ZREVRANGEBYSCORE @ 1 0|ZRANGEBYLEX @ - +|ZREVRANGEBYLEX @ + -|ZREM @ a|' +
      'ZPOPMIN @|ZPOPMAX @|ZREMRANGEBYRANK @ 0 1|ZREMRANGEBYSCORE @ 0 1|ZREMRANGEBYLEX @ - +',
    /WRONGTYPE/,
    unchanged,
  ],
  ['FLUSHDB|FLUSHALL', /OK/, thrice(gone)],
]
const withoutEntries = 'ping echo select time slowlog info client command config discard unwatch script pubsub'.split(
  ' ',
)

const policy = { limit: 1, periodMs: hourMs }
const five = /^200 .*"value":5\b/
/** The same for the commands of an HTTP batch. A reply starts with the command's status. */
const batchRows: [types: string, fields: object, reply: RegExp, after: string[]][] = [
  ['get', {}, five, unchanged],
  ['set', { value: 7 }, /^20[04]/, thrice('7')],
  ['set', { value: 7, ifMatch: '*' }, /^20[04]/, ifFresh('7')],
  ['set', { value: 7, ifNoneMatch: '*' }, /^412/, creates('7')],
  ['delete', {}, /^204/, thrice(gone)],
  ['increment', {}, /"value":6\b/, ['6 2+0', '1', '1']],
  ['touch', longer, /^20[04]/, ifFresh('5 3+10')],
  ['get-and-touch', longer, five, ifFresh('5 3+10')],
  ['take', {}, five, ifFresh(gone)],
  ['limit', policy, /^409/, creates('limiter 1+0')],
  ['hash.getAll|memberSet.getAll|memberSet.count|sortedSet.range|sortedSet.count', {}, /^409/, unchanged],
  ['hash.get', { field: 'f' }, /^409/, unchanged],
  ['hash.remove', { fields: ['f'] }, /^409/, unchanged],
  ['memberSet.has|sortedSet.get', { member: 'a' }, /^409/, unchanged],
  ['memberSet.remove|sortedSet.remove', { members: ['a'] }, /^409/, unchanged],
  ['hash.set', { fields: { f: '1' } }, /^409/, creates('hash')],
  ['hash.increment', { field: 'f', by: 1 }, /^409/, creates('hash')],
  ['memberSet.add', { members: ['a'] }, /^409/, creates('set')],
  ['sortedSet.set', { scores: { a: 1 } }, /^409/, creates('zset')],
  ['sortedSet.increment', { member: 'a', by: 1 }, /^409/, creates('zset')],
]

/** The same for the routes below `/v1/caches/{cache}/`. */
const httpRows: [routes: string, body: unknown, reply: RegExp, after: string[]][] = [
  ['GET keys/@', undefined, /^200 5$/, unchanged],
  ['HEAD keys/@|HEAD keys?limit=9|HEAD count', undefined, /^200/, unchanged],
  ['GET keys/@/fields|GET keys/@/members|HEAD keys/@/fields|HEAD keys/@/members', undefined, /^409/, unchanged],
  ['GET keys?prefix=@', undefined, /key:/, unchanged],
  ['GET count?prefix=@', undefined, /"count":1/, unchanged],
  ['PUT keys/@', 7, /^20[04]/, thrice('7')],
  ['PATCH keys/@', longer, /^20[04]/, ifFresh('5 3+10')],
  ['POST keys/@/get-and-touch', longer, /^200 5$/, ifFresh('5 3+10')],
  ['POST keys/@/increment', {}, /"value":6\b/, ['6 2+0', '1', '1']],
  ['POST keys/@/take', undefined, /^200 5$/, ifFresh(gone)],
  ['POST keys/@/limit', policy, /^409/, creates('limiter 1+0')],
  ['POST keys/@/operations', { type: 'memberSet.add', members: ['a'] }, /^409/, creates('set')],
  ['DELETE keys/@|DELETE keys?prefix=@|POST tags/@/invalidate', undefined, /^20[04]/, thrice(gone)],
]

test('stale periods', async (t) => {
  const first = await addNode(t, [], 'n1', { respPort: 0 })
  const nodes = [first, await addNode(t, [first], 'n2')]
  await agree(nodes)
  await settle(nodes)
  await using cache = await Ringhold.connect({ nodes: first.clientUrl, timeoutMs: 30_000 })
  const connection = new RedisClient(t, first.respPort)
  const http = (route: string, body: unknown) => {
    const [method, path] = route.split(' ') as [string, string]
    const init =
      body === undefined ? {} : { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
    return fetch(`${first.clientUrl}/v1/caches/default/${path}`, { method, ...init })
  }
  const isRefused = (call: Promise<unknown>) =>
    call.then(
      () => false,
      () => true,
    )
  const cli =
    (name: string, ...flags: string[]) =>
    async (key: string) =>
      (await called([name, key, ...flags], { RINGHOLD_NODES: first.clientUrl })).code === 0
  const update = (options?: object) => async (key: string) =>
    (await cache.update<number>(key, (old = 0) => old + 1, options)) === 6
  const stored = async (key: string) => {
    const entry = await cache.exportEntry(key)
    if (entry === undefined) return gone
    const staleMs = staleMsOf(entry.contentType) ?? 0
    const life = entry.expiresAt ? ` ${hours(entry.expiresAt - Date.now() - staleMs)}+${hours(staleMs)}` : ''
    const type = entry.contentType === missingType ? undefined : /vnd\.ringhold\.(\w+)/.exec(entry.contentType)?.[1]
    return `${type ?? entry.value}${life}`
  }
  const withDefaults = cache.cache('default', { ...longer, staleMs: hourMs })

  /** Each operation returns whether it has found a value, which only the fresh entry has, or 'blind' if it cannot tell. */
  const blind = () => 'blind'
  const rows: Record<string, [operation: (key: string) => Promise<unknown>, after: string[]]> = {
    get: [(key) => cache.get(key), unchanged],
    has: [(key) => cache.has(key), unchanged],
    getBytes: [(key) => cache.getBytes(key), unchanged],
    getEntry: [(key) => cache.getEntry(key), unchanged],
    getMany: [async (key) => (await cache.getMany([key]))[0], unchanged],
    lookup: [async (key) => (await cache.lookup(key)).found, unchanged],
    count: [(prefix) => cache.count({ prefix }), unchanged],
    update: [update(), ['6 2+10', '1', '1']],
    'update with a TTL': [update(longer), ['6 3+10', '1 3+0', '1 3+0']],
    'update to a long content type': [update({ contentType: `text/${'x'.repeat(245)}` }), ['6 2+0', '1', '1']],
    touch: [(key) => cache.touch(key, longer), ifFresh('5 3+10')],
    'shorter touch': [(key) => cache.touch(key, { ttlMs: hourMs }), ifFresh('5 1+0')],
    'touch without a TTL': [(key) => cache.touch(key, { ttlMs: null }), ifFresh('5')],
    getAndTouch: [(key) => cache.getAndTouch(key, longer), ifFresh('5 3+10')],
    'touches in a key batch': [
      async (key) => {
        const pairs = [1, 2, 3].flatMap(() => [
          cache.touch(key, longer),
          cache.getAndTouch(key, longer),
          cache.get(key),
        ])
        return (await Promise.all(pairs)).every(Boolean)
      },
      ifFresh('5 3+10'),
    ],
    set: [(key) => withDefaults.set(key, 7).then(blind), thrice('7 3+0')],
    'set with a period': [
      (key) => withDefaults.set(key, 7, { staleIfErrorMs: 4 * hourMs }).then(blind),
      thrice('7 3+4'),
    ],
    setMany: [(key) => cache.setMany([[key, 7, { staleMs: hourMs }]], longer).then(blind), thrice('7 3+1')],
    ifAbsent: [async (key) => !(await cache.set(key, 7, { ifAbsent: true })).stored, [fresh, '7', '7']],
    ifPresent: [async (key) => (await cache.set(key, 7, { ifPresent: true })).stored, ifFresh('7')],
    increment: [async (key) => !(await cache.increment(key)).created, ['6 2+0', '1', '1']],
    markStale: [(key) => cache.markStale(key).then(blind), ['5 0+10', stale, gone]],
    refresh: [(key) => withDefaults.refresh(key, () => 7).then(blind), thrice('7 3+1')],
    'refresh without a result': [(key) => cache.refresh(key, () => undefined).then(blind), thrice(gone)],
    take: [(key) => cache.take(key), ifFresh(gone)],
    delete: [(key) => cache.delete(key), thrice(gone)],
    clear: [(prefix) => cache.clear({ prefix }).then(blind), thrice(gone)],
    invalidateTag: [(key) => cache.invalidateTag(key).then(blind), thrice(gone)],
    deleteMany: [(key) => cache.deleteMany([key]), thrice(gone)],
    decrement: [async (key) => !(await cache.decrement(key)).created, ['4 2+0', '-1', '-1']],
    keys: [async (prefix) => (await cache.keys({ prefix }).next()).value, unchanged],
    entries: [async (prefix) => (await cache.entries({ prefix }).next()).value, unchanged],
    getOrSet: [async (key) => (await cache.getOrSet<number>(key, () => 7)) === 5, [fresh, '7', missing]],
    getOrSetMany: [
      async (key) => (await cache.getOrSetMany<number>([key], () => ({ [key]: 7 })))[0] === 5,
      [fresh, '7', missing],
    ],
    wrap: [async (key) => (await cache.wrap((): number => 7, { key: () => key })()) === 5, [fresh, '7', missing]],
    hash: [(key) => isRefused(cache.hash(key).set({ f: '1' })), creates('hash')],
    memberSet: [(key) => isRefused(cache.memberSet(key).add(['a'])), creates('set')],
    sortedSet: [(key) => isRefused(cache.sortedSet(key).increment('a', 1)), creates('zset')],
    limiter: [(key) => isRefused(cache.limiter('key', policy).consume(key.slice(4))), creates('limiter 1+0')],
    withLock: [async (key) => !(await cache.withLock(key, blind)).acquired, creates(gone)],
    exportEntry: [(key) => cache.exportEntry(key).then(blind), unchanged],
    importEntry: [
      async (key) => {
        const entry = await cache.exportEntry(key)
        await cache.delete(key)
        return entry && cache.importEntry(key, entry).then(blind)
      },
      unchanged,
    ],
    DBSIZE: [
      async (key) => {
        const size = await connection.one('DBSIZE')
        await cache.delete(key)
        return size !== (await connection.one('DBSIZE'))
      },
      thrice(gone),
    ],
    'ringhold set': [(key) => cli('set', '7')(key).then(blind), thrice('7')],
    'ringhold incr': [(key) => cli('incr')(key).then(blind), ['6 2+0', '1', '1']],
    'ringhold get': [cli('get'), unchanged],
    'ringhold ttl': [cli('ttl'), unchanged],
    'ringhold touch': [cli('touch', '--ttl', '3h'), ifFresh('5 3+10')],
    'ringhold del': [cli('del'), thrice(gone)],
  }
  const marked = `application/json; stale-ms=${10 * hourMs}`
  const entries = [
    ['5', marked, 12],
    ['5', marked, 9],
    ['null', missingType, 2],
  ] as const
  let keys = 0
  const nextKey = () => `key:${keys++}-`
  /** Runs an operation on each of the three entries. */
  const cross = async <T>(operation: (key: string) => Promise<T>) => {
    const results: T[] = []
    const after: string[] = []
    for (const [value, contentType, ttl] of entries) {
      const key = nextKey()
      await cache.set(key, value, { contentType, ttlMs: ttl * hourMs, tags: [key] })
      results.push(await operation(key))
      after.push(await stored(key))
    }
    return { results, after }
  }
  const covered = new Set(Object.keys(rows))
  for (const [name, [operation, expected]] of Object.entries(rows)) {
    const { results, after } = await cross(operation)
    if (results[0] !== 'blind')
      t.strictSame(results.map(Boolean), [true, false, false], `${name} finds only the fresh value`)
    t.strictSame(after, expected, name)
  }

  const check = async (name: string, [reply, expected]: [RegExp, string[]], send: (key: string) => Promise<string>) => {
    // Two documented differences remain: a miss can have a reason, and a set reports that it has replaced an entry.
    const replyFor = async (key: string) => (await send(key)).replaceAll(key, 'key:').replace(',"reason":"expired"', '')
    let absent = await replyFor(nextKey())
    if (name === 'PUT keys/@' || name === 'batch set') absent = absent.replaceAll('201', '204')
    const { results, after } = await cross(replyFor)
    const [ofFresh = '', ...others] = results
    t.strictSame([reply.test(ofFresh) || ofFresh, others, after], [true, [absent, absent], expected], name)
  }
  for (const [requests, ...expected] of redisRows)
    for (const request of requests.split('|')) {
      for (const command of request.split(';')) covered.add(command.replace(/ .*/, ''))
      await check(request, expected, async (key) =>
        String(await connection.all(...request.replaceAll('@', key).split(';'))),
      )
    }
  for (const [routes, body, ...expected] of httpRows)
    for (const route of routes.split('|')) {
      covered.add(route.replace(/\?.*/, ''))
      await check(route, expected, async (key) => {
        const response = await http(route.replace('@', key), body)
        return `${response.status} ${await response.text()}`
      })
    }
  for (const [types, fields, ...expected] of batchRows)
    for (const type of types.split('|')) {
      covered.add('POST batch').add(`batch ${type}`)
      await check(`batch ${type}`, expected, async (key) => {
        const response = await http('POST batch', { commands: [{ type, key, ...fields }] })
        const [outcome] = ((await response.json()) as { outcomes: [{ status: number }] }).outcomes
        return `${outcome.status} ${JSON.stringify({ ...outcome, etag: undefined })}`
      })
    }

  await t.test('every operation on entries has a row', async (t) => {
    const { paths } = (await (await fetch(`${first.clientUrl}/openapi.json`)).json()) as {
      paths: Record<string, object>
    }
    const keyCommands = /^Keys:\n(.+\n)+/m.exec((await called(['--help'], {})).stdout)?.[0] ?? ''
    const interfaces = {
      SDK: Object.entries(Object.getOwnPropertyDescriptors(Cache.prototype)).flatMap(([name, { get }]) =>
        get || name === 'constructor' ? [] : name,
      ),
      Redis: commands.flatMap(({ name, isOpen, pubsub }) =>
        isOpen || pubsub || withoutEntries.includes(name) ? [] : name.toUpperCase(),
      ),
      HTTP: Object.entries(paths).flatMap(([path, methods]) => {
        const route = path.split('/v1/caches/{cache}/')[1]?.replace(/\{\w+\}/, '@')
        return route === undefined ? [] : Object.keys(methods).map((method) => `${method.toUpperCase()} ${route}`)
      }),
      batch: [...Object.keys(plainFields), ...collectionOperationTypes, 'limit'].map((type) => `batch ${type}`),
      CLI: [...keyCommands.matchAll(/^ {2}(\w+)/gm)].map(([, name]) => `ringhold ${name}`),
    }
    for (const [name, operations] of Object.entries(interfaces)) {
      t.not(operations.length, 0)
      t.strictSame(
        operations.filter((operation) => !covered.has(operation)),
        [],
        name,
      )
    }
  })

  await t.test('a schema, a codec and both owners see the value without its period', async (t) => {
    const validate = (value: unknown) => (value instanceof Date ? { value } : { issues: [{ message: 'not a date' }] })
    const dates = cache.cache('default', {
      codec: typedJson,
      schema: { '~standard': { version: 1, vendor: 'tests', validate } } as StandardSchema<Date, Date>,
    })
    await dates.set('date', new Date(1), { ttlMs: hourMs, staleMs: hourMs })
    await dates.update('date', () => new Date(2), longer)
    await dates.update('date', () => new Date(3))
    for (const node of ['n1', 'n2']) {
      const entry = await dates.getEntry('date', { node })
      t.strictSame([entry?.value, hours(entry?.ttlMs)], [new Date(3), 3])
    }
    t.match(await stored('date'), / 3\+1$/)
  })

  await t.test('a short content type carries a period too', async (t) => {
    const writes = [
      ['text/html', (contentType: string) => cache.set('page', 'a', { contentType, ttlMs: hourMs, staleMs: 60_000 })],
      ['text/css', (contentType: string) => cache.update('page', () => 'b', { contentType })],
      ['a/b', (contentType: string) => cache.update('page', () => 'c', { contentType, ttlMs: hourMs })],
    ] as const
    for (const [contentType, write] of writes) {
      await write(contentType)
      const entry = await cache.getBytes('page')
      t.strictSame([entry?.contentType, Number(entry?.ttlMs) <= hourMs], [contentType, true])
    }
    t.equal(await cache.markStale('page'), true)
  })

  await t.test('set refuses a period that it cannot store, and shortens an endless one', async (t) => {
    const types = [lockType, 'application/vnd.ringhold.hash', marked, `text/${'x'.repeat(245)}`]
    for (const options of [{}, ...types.map((contentType) => ({ ...longer, contentType }))])
      await t.rejects(cache.set('k', Buffer.of(1), { ...options, staleMs: 1 }), { code: 'RINGHOLD_BAD_OPTION' })
    await t.rejects(cache.set('k', 1, { ...longer, staleMs: -1 }), { code: 'RINGHOLD_BAD_TTL' })
    await cache.set('k', 1, { ttlMs: hourMs, staleMs: Number.MAX_SAFE_INTEGER })
    await cache.touch('k', longer)
    t.equal(hours((await cache.getEntry('k'))?.ttlMs), 3)
  })
})
