import { Ringhold } from '@ringhold/sdk'
import { parseTags } from '@ringhold/sdk/internal/protocol'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { settle, startFleet } from '../../../integration/in-process-fleet.ts'
import { send } from '../wire.ts'

const include = { 'ringhold-include': 'tags' }
const keyUrl = (key: string, cache = 'default') => `/v1/caches/${cache}/keys/${key}`

test('tags over HTTP', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  const [url] = urls as [string]
  await using cache = await Ringhold.connect({ nodes: urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  const put = (path: string, headers: Record<string, string>) =>
    send(url, { method: 'PUT', path, headers, body: Buffer.from('v') })
  const batchGet = async (node: string, key: string, headers = {}) => {
    const body = JSON.stringify({ commands: [{ type: 'get', key }] })
    const request = { method: 'POST', path: '/v1/caches/default/batch', body }
    const reply = await send(node, { ...request, headers: { ...headers, 'content-type': 'application/json' } })
    return JSON.parse(reply.body.toString()).outcomes[0]
  }

  await t.test('a read through any node returns the tags on request, in the form that a PUT accepts', async (t) => {
    const tags = ['user:1', 'a,b', ' 100% ', '\ufeffé😀', 'line\nbreak']
    for (const size of [1, 100_000]) {
      await cache.set('k', 'x'.repeat(size), { tags })
      for (const node of urls) {
        for (const request of [{}, { method: 'HEAD' }, { path: `${keyUrl('k')}?copy=own` }]) {
          const { headers } = await send(node, { path: keyUrl('k'), ...request, headers: include })
          t.strictSame(parseTags(String(headers['cache-tags'])), tags)
          t.equal(headers['content-length'], String(size))
          t.equal((await send(node, { path: keyUrl('k'), ...request })).headers['cache-tags'], undefined)
        }
        t.strictSame((await batchGet(node, 'k', include)).tags, tags)
        t.equal((await batchGet(node, 'k')).tags, undefined)
      }
    }
    const { headers } = await send(url, { path: keyUrl('k'), headers: include })
    await put(keyUrl('copy'), { 'cache-tags': String(headers['cache-tags']) })
    t.strictSame((await cache.getEntry('copy'))?.tags, tags)
    await cache.set('k', 'untagged')
    t.equal((await send(url, { path: keyUrl('k'), headers: include })).headers['cache-tags'], undefined)
    t.equal((await send(url, { path: keyUrl('k'), headers: { 'ringhold-include': 'tag' } })).status, 400)
  })

  await t.test('requesting tags reveals neither stale values nor cached "not found" results', async (t) => {
    const marked = { 'content-type': 'text/plain; stale-ms=600000', 'cache-tags': 't' }
    await put(keyUrl('stale'), { ...marked, 'ttl-ms': '600000' })
    await put(keyUrl('fresh'), { ...marked, 'ttl-ms': '900000' })
    await put(keyUrl('missing'), { 'content-type': 'application/json; missing=true' })
    for (const node of urls) {
      for (const key of ['stale', 'missing']) {
        const { status, body } = await send(node, { path: keyUrl(key) })
        t.match(await send(node, { path: keyUrl(key), headers: include }), { status, body })
        t.match([status, await batchGet(node, key, include)], [404, { status: 404 }])
      }
      const { headers } = await send(node, { path: keyUrl('fresh'), headers: include })
      const outcome = await batchGet(node, 'fresh', include)
      t.strictSame([headers['content-type'], outcome.contentType], ['text/plain', 'text/plain'])
      t.ok(Number(headers['ttl-ms']) <= 300_001 && outcome.ttlMs <= 300_001)
    }
  })

  await t.test('a tags header that is not percent-encoded is read as UTF-8, or else as Latin-1', async (t) => {
    const rows = [
      [Buffer.from('\ufeffa , café').toString('latin1'), ['\ufeffa', 'café']],
      ['café', ['café']],
    ] as const
    for (const [field, tags] of rows) {
      await put(keyUrl('raw'), { 'cache-tags': field })
      t.strictSame((await cache.getEntry('raw'))?.tags, tags)
    }
  })

  await t.test('a cache or a tag may be named like a part of the invalidation route', async (t) => {
    for (const name of ['tags', 'invalidate']) {
      for (const tag of ['invalidate', 'invalidated', 'tags']) {
        await put(keyUrl('hit', name), { 'cache-tags': tag })
        await put(keyUrl('other', name), { 'cache-tags': tag === 'tags' ? 'invalidate' : 'tags' })
        await send(url, { method: 'POST', path: `/v1/caches/${name}/tags/${tag}/invalidate` })
        t.equal((await send(url, { path: keyUrl('hit', name) })).status, 404, `${tag} in ${name}`)
        t.equal((await send(url, { path: keyUrl('other', name) })).status, 200)
      }
    }
  })
})
