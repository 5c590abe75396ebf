import { askFleet } from '#cli/diagnosis/ask-fleet.js'
import { evictionNoticesOf, type FleetMisses, mergeMisses, type NodeMisses } from '#cli/diagnosis/misses.js'
import { missingNotes } from '#cli/diagnosis/missing-nodes.js'
import type { Finding } from '#cli/doctor/finding.js'
import { fetchJson } from '#cli/fleet/node-api.js'
import type { CacheNode } from '#node/index.js'
import { Ringhold } from '#sdk/index.js'
import { Connection } from '#support/resp-connection.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { missSituations, situationMemory } from '../miss-situations.ts'
import { called, stateFolder } from '../ringhold.ts'

const none = { evicted: 0, expired: 0, deleted: 0, never: 0 }

test('misses on three nodes', async (t) => {
  const nodes: CacheNode[] = []
  const config = { memoryBytesMax: Number.parseInt(situationMemory, 10) * 2 ** 20, respPort: 0 }
  for (const name of ['n1', 'n2', 'n3']) nodes.push(await addNode(t, nodes, name, config))
  await agree(nodes)
  await settle(nodes)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  const folder = stateFolder(t)
  const call = (line: string, url = urls[0]) =>
    called([...line.split(' '), '--timeout-ms', `${patienceMs}`], { RINGHOLD_NODES: url, RINGHOLD_STATE_DIR: folder })
  const json = async <T = FleetMisses>(line: string, url?: string): Promise<T> =>
    JSON.parse((await call(`${line} --json`, url)).stdout)
  t.match(await call('misses'), { code: 0, stdout: /^Found no recent reads/ })
  t.match(await call('misses --cache a/b'), { code: 2, stderr: /RINGHOLD_BAD_CACHE/ })

  await t.test('each read counts once and with its cause, on every interface', async (t) => {
    const client = await Ringhold.connect({ nodes: urls, timeoutMs: patienceMs })
    const redis = await Connection.open(nodes[0]?.respPort as number)
    t.teardown(() => Promise.all([client.destroy(), redis.close()]))
    const keysOf = (prefix: string, count: number) => Array.from({ length: count }, (_, at) => `${prefix}${at}`)
    const [present, expired, deleted] = [keysOf('p', 4), keysOf('e', 3), keysOf('d', 2)]
    for (const key of expired) await client.set(key, 1, { ttlMs: 1 })
    for (const key of deleted) await client.set(key, 1, { tags: ['old'] })
    await client.delete('d0')
    await client.invalidateTag('old')
    await until(async () => (await client.count()) === 0, 'the keys have expired')
    const base = `${urls[0]}/v1/caches/default`
    const headers = { 'content-type': 'application/json' }
    const readers: Record<string, (key: string) => Promise<unknown>> = {
      get: (key) => client.get(key),
      getMany: (key) => client.getMany([key]),
      getAndTouch: (key) => client.getAndTouch(key, { ttlMs: patienceMs }),
      take: (key) => client.take(key),
      HTTP: async (key) => (await fetch(`${base}/keys/${key}`)).text(),
      batch: async (key) => {
        const body = JSON.stringify({ commands: [{ type: 'get', key }] })
        return (await fetch(`${base}/batch`, { method: 'POST', headers, body })).text()
      },
      GET: (key) => redis.send('GET', key),
      MGET: (key) => redis.send('MGET', key),
      GETDEL: (key) => redis.send('GETDEL', key),
      EXISTS: (key) => redis.send('EXISTS', key),
      MULTI: (key) => redis.pipeline([['MULTI'], ['GET', key], ['PERSIST', key], ['EXEC']]),
      HGET: (key) => redis.send('HGET', key, 'field'),
    }
    let rounds = 0
    for (const [name, read] of Object.entries(readers)) {
      await client.deleteMany(present)
      await redis.pipeline(present.map((key) => (name === 'HGET' ? ['HSET', key, 'field', '1'] : ['SET', key, '1'])))
      await Promise.all([...present, ...expired, ...deleted, 'unwritten'].map(read))
      rounds++
      const causes = { evicted: 0, expired: 3 * rounds, deleted: 2 * rounds, never: rounds }
      t.match((await json('misses --cache default')).caches, [{ hits: 4 * rounds, causes }], name)
    }
  })

  for (const [at, { title, cache, cause, advice, play }] of missSituations.entries()) {
    await t.test(`${title} is named as the cause`, async (t) => {
      await play(urls)
      const found = (await json('misses', urls[at % urls.length])).caches.find(({ name }) => name === cache)
      t.match(found, { mainCause: cause, advice, isShortOfMemory: cause === 'evicted' })
      t.ok((found?.shares[cause] ?? 0) > 0.9)
      t.match(await call('misses'), { code: 0, stdout: new RegExp(`^${cache}: .*${advice.source}`, 'm') })
    })
  }

  await t.test('caches lists a mistyped name, and doctor names only the cache that lacks memory', async (t) => {
    t.match((await call('caches')).stdout, /^sesions +0 +0 B +0\.0 %/m)
    const { findings } = await json<{ findings: Finding[] }>('doctor')
    const notice = findings.find(({ code }) => code === 'eviction-misses')
    t.match(notice, { level: 'notice', text: /in the cache images \([^)]+\)$/ })
  })

  await t.test('an answer names the nodes that it leaves out, and fails if all refuse', async (t) => {
    const options = { timeoutMs: patienceMs }
    const paths: Record<string, string> = { n1: 'misses', n2: 'a-later-route', n3: 'misses?cache=' }
    const { missing } = await askFleet(urls, options, (target) =>
      fetchJson(target, `/v1/${paths[target.node as string]}`, options),
    )
    t.match(missingNotes(missing), [/n2, which runs an older version/, /n3, which refused/])
    const refused = askFleet(urls, options, (target) => fetchJson(target, `/v1/${paths.n3}`, options))
    await t.rejects(refused, { code: 'RINGHOLD_BAD_CACHE' })
    await nodes[2]?.cut()
    const ran = await call('misses')
    t.match(ran, { code: 4, stdout: /^prices/m, stderr: /leaves out n3, which did not respond/ })
    t.notMatch(ran.stdout, /has no entries/, 'the missing node may have entries')
  })
})

function fleetOf(...nodes: NodeMisses['caches'][]) {
  const answers = nodes.map((caches, at) => ({ node: `n${at}`, answer: { windowMs: 1, caches, truncated: false } }))
  return { fleet: 'test', answers, missing: [] }
}

function cacheOf(name: string, misses: Partial<typeof none>, entries = 0) {
  return { name, entries, hits: 0, misses: { ...none, ...misses } }
}

test("evictions are noticed from a third of a cache's misses in the whole fleet", async (t) => {
  const noticesAt = (never: number) =>
    evictionNoticesOf(fleetOf([cacheOf('c', { evicted: 100 })], [cacheOf('c', { never })]))
  t.match(noticesAt(200), [{ nodes: ['n0'], text: /33\.3 % of 300 misses/ }])
  t.strictSame(noticesAt(201), [])
})

test('a cache with entries on a node that served no reads is not called empty', async (t) => {
  const { caches } = mergeMisses(fleetOf([cacheOf('c', { never: 1 })], [cacheOf('c', {}, 1), cacheOf('idle', {}, 1)]))
  t.match(caches, [{ keys: 1, advice: /warming up/ }])
  t.equal(caches.length, 1)
})

test('an answer and a notice list only the caches with the most misses', async (t) => {
  const caches = Array.from({ length: 1_001 }, (_, at) => cacheOf(`c${at}`, { evicted: at + 1 }))
  const merged = mergeMisses(fleetOf(caches.slice(0, 500), caches.slice(500)))
  t.strictSame([merged.caches.length, merged.caches.at(-1)?.name, merged.truncated], [1_000, 'c1', true])
  t.match(evictionNoticesOf(fleetOf(caches.slice(0, 7))), [{ text: /caches c6 .* c2 \([^)]+\) and 2 more$/ }])
})
