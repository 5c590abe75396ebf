/** Tests values above 1 MiB in a cache configured for them, through every transport of an in-process fleet. */
import { randomFillSync } from 'node:crypto'
import { readCaches } from '#node/config/caches.js'
import type { CacheNode } from '#node/index.js'
import { defaultLimits, highestLimits } from '#sdk/protocol/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { directOnly, Ringhold } from './client.ts'
import { addNode, agree, settle } from './in-process-fleet.ts'

const { valueBytesMax } = highestLimits
const caches = readCaches(JSON.stringify({ pages: { valueBytesMax } }), Date.now())
const patience = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
const largest = randomFillSync(new Uint8Array(valueBytesMax))
const isLargest = (value: unknown): boolean => value instanceof Uint8Array && Buffer.compare(value, largest) === 0

test('a configured cache accepts values of up to 8 MiB, while other caches keep the default limit', async (t) => {
  const nodes: CacheNode[] = []
  for (const name of ['n1', 'n2']) nodes.push(await addNode(t, nodes, name, { caches }))
  await agree(nodes)
  await settle(nodes)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  for (const transport of ['stream', 'post'] as const) {
    await t.test(`over ${transport}`, async (t) => {
      await using client = await Ringhold.connect({ nodes: urls, transport, valueBytesMax, ...patience })
      const pages = client.cache('pages')
      const keys = ['a', 'b', 'c']
      t.match(await pages.set('a', largest), { stored: true }, 'a large write works as the first call')
      const [, last] = [pages.set('a', largest), pages.set('a', 'small')]
      await last
      t.equal(await pages.get('a'), 'small', 'a later small write is not reordered before the large one')
      await pages.setMany(keys.map((key) => [key, largest]))
      t.ok((await pages.getMany(keys)).every(isLargest))
      t.ok(isLargest(await pages.getOrSet('d', () => largest)))
      t.ok(isLargest(await pages.getAndTouch('d', { ttlMs: 60_000 })))
      t.ok(isLargest(await pages.take('d')))
      await t.rejects(pages.set('a', new Uint8Array(valueBytesMax + 1)), { code: 'RINGHOLD_VALUE_TOO_LARGE' })
      const above = largest.subarray(0, defaultLimits.valueBytesMax + 1)
      await t.rejects(client.set('a', above), {
        code: 'RINGHOLD_VALUE_TOO_LARGE',
        message: /"default" is 1048576 bytes/,
      })

      await using usual = await Ringhold.connect({ nodes: urls, transport, ...patience })
      const error = { code: 'RINGHOLD_VALUE_TOO_LARGE', message: /1048576/ }
      await t.rejects(usual.cache('pages').get('a'), error, 'a client with the default limit gets an error')
      t.equal(await usual.get('b'), undefined, 'that client remains usable')
    })
  }

  await t.test('over HTTP', async (t) => {
    for (const url of urls) {
      const put = await fetch(`${url}/v1/caches/pages/keys/rest`, { method: 'PUT', body: largest })
      t.ok(put.ok)
      const got = await fetch(`${urls[0]}/v1/caches/pages/keys/rest`)
      t.ok(isLargest(new Uint8Array(await got.arrayBuffer())))
      const body = largest.subarray(0, defaultLimits.valueBytesMax + 1)
      t.equal((await fetch(`${url}/v1/caches/default/keys/rest`, { method: 'PUT', body })).status, 413)
    }
  })

  await t.test(
    'a joining node without the setting still receives large values, so none is lost when another node leaves',
    async (t) => {
      await using client = await Ringhold.connect({ nodes: urls, valueBytesMax, ...patience })
      const pages = client.cache('pages')
      const keys = Array.from({ length: 6 }, (_, at) => `key-${at}`)
      for (const key of keys) await pages.set(key, largest)
      const joined = await addNode(t, nodes, 'n3')
      await agree([...nodes, joined])
      await settle([...nodes, joined])
      await nodes[1]?.stop()
      await agree([nodes[0] as CacheNode, joined])
      for (const key of keys) t.ok(isLargest(await pages.get(key)), key)
    },
  )
})

test('has transfers no value, on any path, and counts as a hit', async (t) => {
  const nodes: CacheNode[] = []
  for (const name of ['n1', 'n2']) nodes.push(await addNode(t, nodes, name, { caches }))
  await agree(nodes)
  await settle(nodes)
  const options = { nodes: nodes.map(({ clientUrl }) => clientUrl), cache: 'pages', hedgeAfterMs: 0, ...patience }
  await using writer = await Ringhold.connect({ ...options, valueBytesMax })
  const ring = nodes[0]?.ring as CacheNode['ring']
  const keys = ['n1', 'n2'].map(
    (name) => [...'abcdefghijklmnopqrstuvwxyz'].find((key) => ring.coordinator(ring.token(key)) === name) as string,
  )
  // The readers below refuse a value of this size.
  for (const key of keys) await writer.set(key, largest.subarray(0, defaultLimits.valueBytesMax + 1))
  await writer.set('small', 'value')
  const hits = () => nodes.reduce((sum, { counters }) => sum + counters.hits, 0)
  for (const transport of ['stream', 'post'] as const) {
    for (const routing of directOnly.skip ? (['forwarded'] as const) : (['direct', 'forwarded'] as const)) {
      await using client = await Ringhold.connect({ ...options, transport, routing })
      const before = hits()
      const reads = [
        ...keys.map((key) => client.has(key)),
        client.has('none'),
        client.has('small'),
        client.get('small'),
      ]
      t.strictSame(await Promise.all(reads), [true, true, false, true, 'value'], `${transport}, ${routing}`)
      t.equal(hits() - before, 4)
      // The calls behind the first write travel as one key batch.
      const [key = ''] = keys
      const touch = (more: number) => client.touch(key, { ttlMs: 600_000 + more })
      t.strictSame(await Promise.all([touch(1), touch(2), client.has(key), touch(3)]), [true, true, true, true])
    }
  }
})
