/** Tests per-cache settings against a real node, through both the SDK and the HTTP API. */

import { readCaches } from '#node/config/caches.js'
import { startNode } from '#node/index.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { endNode } from '../end-node.ts'

const caches = '{ "pages": { "ttlMs": 60000, "valueBytesMax": 100, "memoryShare": 0.5 } }'

test('per-cache settings apply to writes from clients', { timeout: patienceMs }, async (t) => {
  const node = await startNode({ port: 0, peerPort: 0, logLevel: 'silent', caches: readCaches(caches, Date.now()) })
  t.teardown(() => endNode(node))
  const client = await Ringhold.connect({ nodes: node.clientUrl, timeoutMs: patienceMs })
  t.teardown(() => client.destroy())
  const pages = client.cache('pages')
  const ttlMs = async (key: string) => (await pages.getEntry(key))?.ttlMs ?? Number.POSITIVE_INFINITY

  await pages.set('usual', 1)
  t.ok((await ttlMs('usual')) <= 60_000)
  await pages.set('own', 1, { ttlMs: 600_000 })
  t.ok((await ttlMs('own')) > 60_000, 'an explicit TTL overrides the default')
  await pages.increment('count')
  t.ok((await ttlMs('count')) <= 60_000)
  await pages.touch('own', { ttlMs: null })
  t.ok((await ttlMs('own')) <= 60_000)
  t.equal(await client.getOrSet('elsewhere', () => 1), 1)
  t.equal((await client.getEntry('elsewhere'))?.ttlMs, undefined, 'other caches are unaffected')

  await t.rejects(pages.set('large', 'x'.repeat(101)), {
    code: 'RINGHOLD_VALUE_TOO_LARGE',
    message: /"pages" is 100 bytes/,
  })
  await client.set('large', 'x'.repeat(101))
  const keyUrl = (key: string) => `${node.clientUrl}/v1/caches/pages/keys/${key}`
  t.equal((await fetch(keyUrl('http'), { method: 'PUT', body: 'x'.repeat(101) })).status, 413)
  t.equal((await fetch(keyUrl('http'), { method: 'PUT', body: 'x' })).status, 201)
  t.ok((await ttlMs('http')) <= 60_000)

  const listed = await (await fetch(`${node.clientUrl}/v1/caches`)).json()
  const settings = { ttlMs: 60_000, valueBytesMax: 100, memoryShare: 0.5 }
  t.match(listed, { cacheCount: 2, caches: { pages: { entries: 4, settings }, default: { entries: 2 } } })
  t.equal((await fetch(`${node.clientUrl}/v1/caches?name=pages`)).status, 400)
})
