import { randomUUID } from 'node:crypto'
import { mergeMissPrefixes } from '#cli/diagnosis/miss-prefixes.js'
import { mergeMisses, missDetailNotes } from '#cli/diagnosis/misses.js'
import { missLevelsMax } from '#node/http/admin/miss-prefixes-route.js'
import { Ringhold } from '#sdk/index.js'
import { Connection } from '#support/resp-connection.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { called, stateFolder } from '../ringhold.ts'

const times = (length, make) => Array.from({ length }, (_, at) => make(at))
const none = { evicted: 0, expired: 0, deleted: 0, never: 0 }

test('prefixes and stale reads on three nodes', async (t) => {
  const nodes = []
  for (const name of ['n1', 'n2', 'n3']) nodes.push(await addNode(t, nodes, name, { respPort: 0 }))
  await agree(nodes)
  await settle(nodes)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  const env = { RINGHOLD_NODES: urls[0], RINGHOLD_STATE_DIR: stateFolder(t) }
  const call = (...words) => called(['misses', ...words, '--timeout-ms', `${patienceMs}`], env)
  const reportOf = async (cache) => JSON.parse((await call('--cache', cache, '--json')).stdout).caches[0]
  const listOf = async (cache) => (await reportOf(cache)).prefixes.map(({ prefix, misses }) => `${prefix} ${misses}`)
  const fromNodes = (path) => Promise.all(urls.map(async (url) => (await fetch(url + path)).text()))
  await using client = await Ringhold.connect({ nodes: urls, timeoutMs: patienceMs })

  await t.test('three faulty prefixes among ten below a namespace are named with their causes', async (t) => {
    const shop = client.cache('shop')
    const rates = times(200, (at) => `app:rate:${at}`)
    await shop.setMany(
      rates.map((key) => [key, 1]),
      { ttlMs: 1 },
    )
    await until(async () => (await shop.count()) === 0, 'the rates have expired')
    await shop.getMany(rates)
    await shop.getMany(times(500, (at) => `app:feed:${Date.now() + at}`))
    for (let round = 0; round < 10; round++) {
      await shop.getOrSetMany(
        times(23, (at) => `app:domain:${at}`),
        () => ({}),
      )
      await Promise.all(times(70, (at) => shop.getOrSet(`app:fine${at % 7}:${at}`, () => at)))
    }
    t.match(await reportOf('shop'), {
      prefixes: [
        { prefix: 'app:feed:', share: 0.5, mainCause: 'never', advice: /timestamp/ },
        { prefix: 'app:domain:', share: 0.23, mainCause: 'never', advice: /missingTtlMs/ },
        { prefix: 'app:rate:', share: 0.2, mainCause: 'expired', advice: /longer TTL/ },
      ],
      otherPrefixes: { misses: 70 },
      isSampleSmall: false,
    })
    const { stdout } = await call('--cache', 'shop')
    t.match(stdout, /^20\.0 % +200 +expired +app:rate:\n +7\.0 % +70 +unknown +\(other\)$/m)
    t.match(stdout, /^shop: .*missingTtlMs.*timestamp.*\nshop \(app:rate:\): .*longer TTL/m)
    const elsewhere = [await fromNodes('/metrics'), await fromNodes('/v1/misses?cache=shop'), (await call()).stdout]
    t.notMatch(elsewhere.join(), /app:/)
  })

  await t.test('session IDs and e-mail addresses are not listed, with or without a prefix', async (t) => {
    const forms = {
      bare: [(id) => id, []],
      first: [(id) => `${id}:data`, []],
      last: [(id) => `session:${id}`, ['session: 600']],
      middle: [(id) => `app:user:${id}@example.com:profile`, ['app:user: 600']],
    }
    for (const [name, [keyOf, expected]] of Object.entries(forms)) {
      const keys = times(20, () => keyOf(randomUUID()))
      for (let round = 0; round < 30; round++) await client.cache(name).getMany(keys)
      t.strictSame(await listOf(name), expected, name)
    }
    t.match((await call('--cache', 'first')).stdout, /No key prefix has both 100 misses and 2 % of all/)
  })

  await t.test('one key can be the cause, and every kind of read counts', async (t) => {
    const redis = await Connection.open(nodes[0].respPort)
    t.teardown(() => redis.close())
    await redis.pipeline(times(100, () => ['GET', 'get|a']))
    await redis.pipeline(times(101, () => ['HGET', '/hash/a', 'field']))
    for (let at = 0; at < 102; at++) await client.take('\x1b[2J:a')
    await client.getMany(times(99, (at) => `few:${at}`))
    t.strictSame(await listOf('default'), ['\x1b[2J: 102', '/hash/ 101', 'get| 100'])
    t.match((await call('--cache', 'default')).stdout, /"\\u001b\[2J:"/)
  })

  await t.test('keys with a hash tag count under their own prefixes, and not under that of their group', async (t) => {
    const redis = await Connection.open(nodes[0].respPort)
    t.teardown(() => redis.close())
    await redis.pipeline([['SELECT', '16'], ...times(120, (at) => ['SET', `user:{${at}}`, '1'])])
    await redis.pipeline(times(120, (at) => ['MGET', `cart:{${at}}`, `user:{${at}}`, `wish:{${at}}`]))
    const script = 'return redis.call("GET", KEYS[1])'
    await redis.pipeline(times(110, (at) => ['EVAL', script, '1', `rate:{new-${at}}`]))
    t.strictSame(await listOf('db16'), ['cart: 120', 'wish: 120', 'rate: 110'])
    t.strictSame((await reportOf('db16')).causes, { ...none, never: 350 }, 'a key beside others was not deleted')
  })

  await t.test('a prefix has a limited number of levels', async (t) => {
    await client.cache('deep').getMany(times(100, (at) => `${'a:'.repeat(20)}${at}`))
    t.strictSame(await listOf('deep'), [`${'a:'.repeat(missLevelsMax)} 100`])
  })

  await t.test('stale values are counted among the hits, without cached misses', async (t) => {
    const rates = client.cache('rates')
    const options = { ttlMs: patienceMs, staleIfErrorMs: 7_200_000, missingTtlMs: patienceMs }
    const contentType = 'application/json; stale-ms=7200000'
    const makeStale = (key) =>
      rates.importEntry(key, { value: Buffer.from('1'), contentType, expiresAt: Date.now() + 3_600_000 })
    for (let at = 0; at < 6; at++) {
      await makeStale('rate')
      await rates.getOrSet('rate', () => 2, options)
    }
    await rates.getOrSet('rate', () => 3, options)
    for (let at = 0; at < 2; at++) await rates.getOrSet('absent', () => undefined, options)
    await makeStale('rate')
    await rates.get('rate')
    t.match(await reportOf('rates'), { hits: 8, stale: 6, misses: 2, hitRatio: 0.8, staleRatio: 0.6 })
    t.match((await call()).stdout, /STALE[\s\S]*^rates .* 80\.0 % +60\.0 %[\s\S]*^rates: .*TTL is too short/m)
    const sumOf = (texts, pattern) => texts.reduce((sum, text) => sum + Number(pattern.exec(text)?.[1] ?? 0), 0)
    const metrics = await fromNodes('/metrics')
    t.equal(sumOf(metrics, /^ringhold_cache_stale_hits_total\{cache="rates"\} (\d+)/m), 6)
    t.equal(sumOf(metrics, /^ringhold_cache_reads_total\{cache="rates",result="hit"\} (\d+)/m), 8)
    t.equal(sumOf(await fromNodes('/v1/stats'), /"staleHits":(\d+)/), 6)
  })
})

/** Returns a node's reply from its number of misses, and those of its prefixes. */
function nodeOf(never, counts, sampled = never) {
  const prefixes = Object.entries(counts).map(([prefix, never]) => ({
    prefix,
    parent: prefix.replace(/[^:]+:$/, ''),
    misses: { ...none, never },
  }))
  return { misses: { ...none, never }, sampled, prefixes }
}

test('the sums of all nodes decide which prefixes are shown and split', async (t) => {
  const rows = [
    ['100 misses', [nodeOf(500, { 'a:': 50, 'b:': 50 }), nodeOf(500, { 'a:': 50, 'b:': 49 })], 'a: 100, 900'],
    ['2 %', [nodeOf(10_000, { 'a:': 200, 'b:': 199 })], 'a: 200, 9800'],
    ['under 90 %', [nodeOf(1_000, { 'a:': 899, 'a:b:': 899 })], 'a: 899, 101'],
    ['90 %', [nodeOf(1_000, { 'a:': 900, 'a:b:': 700, 'a:c:': 99 })], 'a:b: 700, 300'],
    ['a large rest', [nodeOf(1_000, { 'a:': 1_000, 'a:b:': 100 })], 'a: 900, a:b: 100'],
    ['no misses', [nodeOf(0, {})], ''],
  ]
  for (const [title, nodes, expected] of rows) {
    const { prefixes, otherPrefixes } = mergeMissPrefixes(nodes, false)
    const listed = prefixes.map(({ prefix, misses }) => `${prefix} ${misses}`).concat(otherPrefixes?.misses ?? [])
    t.equal(listed.join(', '), expected, title)
  }
})

function merged(...replies) {
  const answers = replies.map(([{ never = 0, ...counts }, byPrefix], at) => {
    const caches = [{ name: 'c', entries: 1, misses: { ...none, never }, ...counts }]
    return { node: `n${at}`, answer: { windowMs: 1, truncated: false, caches, byPrefix } }
  })
  return mergeMisses({ fleet: 'test', answers, missing: [] })
}

test('a healthy cache gets no advice, and another is advised on what matters', async (t) => {
  const cacheOf = (hits, stale, never) => merged([{ hits, stale, never }, nodeOf(never, { 'a:': never })]).caches[0]
  const healthy = cacheOf(8_500, 0, 1_500)
  t.strictSame([healthy.advice, healthy.prefixes.map(({ advice }) => advice)], [undefined, [undefined]])
  t.equal(cacheOf(100, 15, 0).advice, undefined)
  t.match(cacheOf(84, 1, 16).advice, /^The keys .*other keys\.$/)
  t.match(cacheOf(100, 16, 0).advice, /^Many hits are stale.*staleIfErrorMs.*too short.*staleMs, they are expected\.$/)
  for (const cache of [cacheOf(25, 25, 75), cacheOf(90, 10, 10)])
    t.match(cache.advice, /^The keys .* Many hits are stale/)
})

test('a note says that the sample is small', async (t) => {
  const notesOf = (...sampled) => missDetailNotes(merged([{ hits: 0, stale: 0, never: 500 }, nodeOf(...sampled)]))
  t.match(notesOf(500, { 'a:': 250 }, 499), [/shares of the prefixes are rough/])
  t.strictSame(notesOf(500, { 'a:': 500 }), [])
})
