import { connect } from 'node:net'
import type { NodeStats } from '#node/http/admin/stats-route.js'
import type { CacheNode } from '#node/node.js'
import { CacheReads } from '#node/observability/cache-reads.js'
import type { ByteStore } from '#node/store/byte-store.js'
import { cachesMax } from '#sdk/protocol/index.js'
import { loansOf } from '#support/balances.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { startFleet } from '../../../integration/in-process-fleet.ts'
import { writeEntry } from '../../store/entries.ts'
import { restApp } from '../rest-app.ts'
import { send } from '../wire.ts'

/** Writes one entry to each named cache. The first two values are empty, and the others have `bytes` bytes. */
function fill(store: ByteStore, names: readonly string[], { now, bytes }: { now: number; bytes: number }): void {
  const key = Buffer.from('k')
  for (const [at, cache] of names.entries()) {
    const entry = {
      value: Buffer.alloc(at < 2 ? 0 : bytes),
      contentType: 'text/plain',
      version: 1,
      expiresAt: undefined,
    }
    writeEntry(store, { token: at % 16_384, cache, key }, entry, now)
  }
}

test('the statistics list the largest caches, and any other cache by name', async (t) => {
  const [node] = (await startFleet(t, 1)) as [CacheNode]
  const names = Array.from({ length: 1_002 }, (_, at) => `c${at}`)
  fill(node.store, names, { now: node.clock.now(), bytes: 500 })
  const stats = async (query = '') =>
    JSON.parse((await send(node.clientUrl, { path: `/v1/stats${query}` })).body.toString())
  const { caches, cacheCount } = await stats()
  t.strictSame([Object.keys(caches).length, cacheCount], [1_000, 1_002])
  t.notOk('c0' in caches || 'c1' in caches)
  t.match(await stats('?cache=c1'), { caches: { c1: { entries: 1 } }, cacheCount: 1_002 })
  t.strictSame((await stats('?cache=none')).caches, {})
  t.match(await send(node.clientUrl, { path: '/v1/stats?name=c1' }), { status: 400 })
})

test('reads of ever new cache names keep the read counts bounded, and keep those of a busy cache', async (t) => {
  const reads = new CacheReads()
  reads.of('busy').total.hits += 2
  let largest = 0
  for (let at = 0; at < 5_000; at++) {
    reads.of(`c${at}`).addMisses('never', 1, { bytes: Buffer.from('k'), from: 0, to: 1 })
    largest = Math.max(largest, reads.counts.size)
  }
  t.equal(largest, 2_000)
  t.equal(reads.counts.get('busy')?.total.hits, 2)
  t.equal(reads.counts.get('c4999')?.total.never, 1)
})

test('a cache beyond the limit is rejected with a specific error, and existing caches keep working', async (t) => {
  const { app, store } = restApp(t)
  fill(
    store,
    Array.from({ length: cachesMax }, (_, at) => `c${at}`),
    { now: 0, bytes: 0 },
  )
  const put = (cache: string) => app.inject({ method: 'PUT', url: `/v1/caches/${cache}/keys/other`, payload: 'v' })
  const refused = await put('one-more')
  t.equal(refused.statusCode, 400)
  t.match(JSON.parse(refused.body), { code: 'RINGHOLD_BAD_CACHE', detail: /65535 caches already/ })
  t.match(await put('c5'), { statusCode: 201 })
})

test('the statistics and the metrics show the memory that an unfinished upload holds', async (t) => {
  const [node] = (await startFleet(t, 1)) as [CacheNode]
  const stats = async () => (await (await fetch(`${node.clientUrl}/v1/stats`)).json()) as NodeStats
  const upload = connect(Number(new URL(node.clientUrl).port), '127.0.0.1')
  upload.write('PUT /v1/caches/default/keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 100000\r\n\r\n')
  upload.write('x'.repeat(50_000))
  await until(async () => (await stats()).borrowedBytes === 100_000, 'the upload has a buffer')
  t.match((await stats()).accounts, {
    input: { bytes: 100_000, bytesMax: node.sizes.inputBytes, waiting: 0 },
    output: { bytes: 0 },
    replication: { bytes: 0 },
    retained: { bytes: 0, bytesMax: node.sizes.retainedBytes },
  })
  t.match(await (await fetch(`${node.clientUrl}/metrics`)).text(), 'ringhold_account_bytes{account="input"} 100000\n')
  upload.destroy()
  await until(async () => loansOf(await stats()).length === 0, 'the buffer has returned')
})
