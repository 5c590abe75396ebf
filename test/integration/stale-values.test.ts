/** Tests how values that are kept for stale-while-revalidate appear to commands other than `getOrSet`. */

import { until } from '#support/until.ts'
import { test } from '#tap'
import { Ringhold } from './client.ts'
import { sharedFleet } from './in-process-fleet.ts'

test('only getOrSet serves a stale value', async (t) => {
  const nodes = await sharedFleet(2)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes: urls, timeoutMs: 30_000 })
  t.teardown(() => client.destroy())
  const http = (key: string, init?: RequestInit) => fetch(`${urls[0]}/v1/caches/default/keys/${key}`, init)
  const keys = ['a', 'b', 'c', 'nothing']
  const options = { ttlMs: 300, staleMs: 600_000, missingTtlMs: 600_000 }
  for (const key of keys) await client.getOrSet(key, () => (key === 'nothing' ? undefined : `${key} of old`), options)
  await client.getOrSet('fresh', () => 'new', { ...options, ttlMs: 600_000 })
  const fresh = await http('fresh')
  t.match([fresh.status, fresh.headers.get('content-type')], [200, 'text/plain; charset=utf-8'])
  t.ok(Number(fresh.headers.get('ttl-ms')) <= 600_000)
  await until(async () => (await client.getMany(keys)).every((value) => value === undefined), 'all are stale')

  t.strictSame(await Promise.all(keys.map(async (key) => (await http(key)).status)), [404, 404, 404, 404])
  t.equal(await client.count(), 1)
  t.match(await client.set('a', 'new', { ifAbsent: true }), { stored: true })
  t.match(await http('b', { method: 'PUT', body: 'new', headers: { 'if-match': '*' } }), { status: 412 })
  t.equal(await client.getOrSet('b', () => 'new', options), 'b of old')
  await until(async () => (await client.getOrSet('b', () => 'new', options)) === 'new', 'the value is refreshed')
  t.equal(await client.delete('c'), false)
  t.equal(await client.getOrSet('c', () => 'new', options), 'new', 'a deleted stale value is not served')
})

test('with `missingTtlMs: 0`, null and undefined are returned, are not stored, and remove a stale value', async (t) => {
  await using client = await Ringhold.connect({ nodes: (await sharedFleet(2)).map(({ clientUrl }) => clientUrl) })
  const cache = client.cache('default', { missingTtlMs: 60_000, timeoutMs: 30_000 })
  const options = { missingTtlMs: 0, tags: (row: unknown) => [(row as { id: string }).id] }
  for (const nothing of [null, undefined]) {
    await cache.set('row', '1', { contentType: 'application/json; stale-ms=600000', ttlMs: 500_000 })
    t.equal(await cache.getOrSet('row', () => nothing, options), nothing)
    t.strictSame(await cache.getOrSetMany(['other'], () => ({ other: nothing }), options), [nothing])
    t.strictSame([await cache.exportEntry('row'), await cache.exportEntry('other')], [undefined, undefined])
  }
})

test('an entry with a stale period and no TTL works like any other entry without one', async (t) => {
  const nodes = (await sharedFleet(2)).map(({ clientUrl }) => clientUrl)
  for (const nearCache of [undefined, {}]) {
    await using client = await Ringhold.connect({ nodes, timeoutMs: 30_000, nearCache })
    const contentType = 'application/json; stale-ms=600000'
    const writes = {
      nothing: async () => {},
      increment: () => client.increment('kept', 0),
      update: () => client.update('kept', () => 5),
      getOrSet: () => client.getOrSet('kept', () => 6, { ttlMs: 1_000, staleMs: 1_000 }),
    }
    for (const [name, write] of Object.entries(writes)) {
      await client.importEntry('kept', { value: Buffer.from('5'), contentType })
      await write()
      const [entry, exported] = [await client.getEntry('kept'), await client.exportEntry('kept')]
      t.strictSame([entry?.value, entry?.ttlMs, exported?.expiresAt], [5, undefined, undefined], name)
      const { status, headers } = await fetch(`${nodes[0]}/v1/caches/default/keys/kept`)
      t.strictSame([status, headers.get('ttl-ms')], [200, null], name)
    }
  }
})
