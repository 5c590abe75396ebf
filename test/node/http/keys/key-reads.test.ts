import type { CacheNode } from '#node/node.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { sharedFleet, startFleet } from '../../../integration/in-process-fleet.ts'
import { areUnused, fill } from '../../memory/small-accounts.ts'
import { send, sendBytes } from '../wire.ts'

const keyUrl = (key: string): string => `/v1/caches/default/keys/${encodeURIComponent(key)}`

test('a HEAD request for a missing key gets 404 without a body', async (t) => {
  const [{ clientUrl }] = (await sharedFleet(1)) as [CacheNode]
  const request = `HEAD ${keyUrl('missing')} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`
  t.match(await sendBytes(clientUrl, request), /^HTTP\/1.1 404 [^{]*\r\n\r\n$/)
})

test('a read returns the same bytes through any node, and names the node that forwarded it', async (t) => {
  const nodes = await sharedFleet(2)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  const every = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
  const statuses = new Set<unknown>()
  for (const size of [0, 1, 256, 16_384, 16_385, 100_000]) {
    for (const part of ['a', 'b', 'c']) {
      const path = keyUrl(`${part} of ${size} bytes`)
      const body = Buffer.alloc(size, every)
      const { headers } = await send(urls[0] as string, {
        method: 'PUT',
        path,
        body,
        headers: { 'content-type': 'a/b' },
      })
      for (const url of urls) {
        const get = await send(url, { path })
        t.match(get, {
          status: 200,
          headers: { etag: headers.etag, 'content-type': 'a/b', 'content-length': String(size) },
        })
        t.ok(get.body.equals(body), path)
        const head = await send(url, { method: 'HEAD', path })
        t.match(head, { status: 200, headers: { etag: headers.etag, 'content-length': String(size) } })
        t.equal(head.body.length, 0)
        statuses.add(get.headers['cache-status'])
      }
    }
  }
  t.strictSame([...statuses].sort(), [
    '"n1"; hit',
    '"n1"; hit, "n2"; fwd=bypass; detail=forwarded',
    '"n2"; hit',
    '"n2"; hit, "n1"; fwd=bypass; detail=forwarded',
  ])
})

test('copy=own returns the local copy and the role of the node', async (t) => {
  const nodes = await startFleet(t, 3)
  const [{ clientUrl: url }] = nodes as [CacheNode]
  const { headers } = await send(url, { method: 'PUT', path: keyUrl('a'), body: 'v' })
  const said = new Set<string>()
  for (const { clientUrl } of nodes) {
    const own = await send(clientUrl, { path: `${keyUrl('a')}?copy=own` })
    said.add(String(own.headers['cache-status']).replace(/"n\d"/, `${own.status} ${own.body.toString().slice(0, 1)}`))
    if (own.status === 200) t.equal(own.headers.etag, headers.etag)
  }
  t.strictSame([...said].sort(), ['200 v; hit; detail=coordinator', '200 v; hit; detail=replica', '404 {; detail=miss'])
  t.match(await send(url, { path: `${keyUrl('a')}?copy=all` }), { status: 400 })
  t.match(await send(url, { path: '/v1/caches/A/keys/a?copy=own' }), { status: 400 })
})

test('the request line may name the host, and the cache may be percent-encoded', async (t) => {
  const [node] = (await sharedFleet(1)) as [CacheNode]
  const url = node.clientUrl
  await send(url, { method: 'PUT', path: keyUrl('a'), body: 'v' })
  for (const path of [`${url}${keyUrl('a')}`, '/v1/caches/%64efault/keys/%61', `${keyUrl('a')}?`]) {
    t.match(await send(url, { path }), { status: 200 }, path)
  }
  t.match(
    await sendBytes(url, `GET ${keyUrl('a')} HTTP/1.0\r\n\r\n`),
    /^HTTP\/1\.1 200 OK\r\n.*connection: close\r\n.*v$/is,
  )
})

test('a large value waits for a pooled buffer, and a small one does not', async (t) => {
  const [node] = (await startFleet(t, 1)) as [CacheNode]
  const { clientUrl: url, accounts } = node
  const values = [1, 2].map((byte) => Buffer.alloc(500_000, byte))
  for (const [at, body] of values.entries()) await send(url, { method: 'PUT', path: keyUrl(`large-${at}`), body })
  await send(url, { method: 'PUT', path: keyUrl('small'), body: 'v' })
  const release = fill(accounts.output)
  const large = values.map((_, at) => send(url, { path: keyUrl(`large-${at}`) }))
  await until(() => accounts.output.waiting.size === 2, 'both reads to wait')
  t.match(await send(url, { path: keyUrl('small') }), { status: 200 })
  t.match(await send(url, { method: 'HEAD', path: keyUrl('large-0') }), { status: 200 }, 'HEAD needs no buffer')
  release()
  for (const [at, { status, body }] of (await Promise.all(large)).entries()) {
    t.equal(status, 200)
    t.ok(body.equals(values[at] as Buffer), 'each read gets its own value')
  }
  await until(() => areUnused(accounts), 'all buffers to be returned')
})
