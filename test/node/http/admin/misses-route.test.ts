import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { NodeMisses } from '#cli/diagnosis/misses.js'
import { lineOf } from '#node/auth/token-list.js'
import { cachesMax } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { writeEntry } from '../../store/entries.ts'
import { send } from '../wire.ts'

test('an access token sees the misses of exactly the caches that it may read, and never a key', async (t) => {
  const all = ['private', 'shop', 'unread']
  const visible: Record<string, string[]> = {
    admin: all,
    write: all,
    read: all,
    none: [],
    'shop:read': ['shop'],
    'shop:write': ['shop'],
    'shop:admin': ['shop'],
    'admin private:none': ['shop', 'unread'],
  }
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-tokens-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const tokens = join(folder, 'tokens')
  const lines = Object.keys(visible).map((grants, at) => lineOf(`user${at}`, `token-${at}`, grants.split(' ')))
  writeFileSync(tokens, lines.join('\n'))
  const node = await addNode(t, [], 'n1', { tokens, secrets: ['a secret of this very test'] })
  const ask = async (path: string, user?: number, method = 'GET') => {
    const headers = user === undefined ? {} : { authorization: `Bearer token-${user}` }
    const { status, body } = await send(node.clientUrl, { method, path, headers })
    return { status, text: body.toString() }
  }
  for (const cache of ['private', 'shop']) await ask(`/v1/caches/${cache}/keys/hidden-key`, 0)
  await ask('/v1/caches/unread/keys/hidden-key', 0, 'PUT')
  for (const user of [undefined, 99])
    for (const path of ['/v1/misses', '/v1/misses?cache=shop', '/v1/misses/shop/prefixes', '/metrics'])
      t.equal((await ask(path, user)).status, 401)
  for (const [user, [grants, expected]] of Object.entries(visible).entries()) {
    const { text } = await ask('/v1/misses', user)
    const names = (JSON.parse(text) as NodeMisses).caches.map(({ name }) => name)
    t.strictSame(names, expected, grants)
    t.notMatch(text + (await ask('/metrics', user)).text, 'hidden-key')
    for (const path of ['/v1/misses?cache=private', '/v1/misses/private/prefixes'])
      t.equal((await ask(path, user)).status, expected.includes('private') ? 200 : 403, grants)
  }
})

test('with the most caches and with made-up names, the misses and the metrics stay bounded', async (t) => {
  const node = await addNode(t, [], 'n1')
  const { cacheReads } = node.counters
  const get = async (path: string) => (await send(node.clientUrl, { path })).body.toString()
  const series = async () => (await get('/metrics')).match(/^ringhold_cache_reads_total\{.*/gm) ?? []
  for (const key of ['a', 'b']) await get(`/v1/caches/busy/keys/${key}`)
  const entry = { value: Buffer.alloc(0), contentType: 'text/plain', version: 1, expiresAt: undefined }
  const [key, now] = [Buffer.from('k'), node.clock.now()]
  for (let at = 0; at < cachesMax; at++) {
    writeEntry(node.store, { token: at % 16_384, cache: `c${at}`, key }, entry, now)
    cacheReads.of(`c${at}`).total.hits++
  }
  const before = await series()
  t.equal(before.length, 200)
  t.equal(before[1], 'ringhold_cache_reads_total{cache="busy",result="miss"} 2')
  for (let at = 0; at < 5_000; at++)
    cacheReads.of(`${at}`.padStart(64, 'x')).addMisses('never', 1, { bytes: key, from: 0, to: 1 })
  t.strictSame(await series(), before, 'made-up names add no series')
  t.ok(cacheReads.counts.size <= 2_000)
  const text = await get('/v1/misses')
  const { caches, truncated } = JSON.parse(text) as NodeMisses
  t.strictSame([caches.length, caches[0]?.name, truncated], [1_000, 'busy', true])
  t.ok(text.length < 200_000)
  t.match(JSON.parse(await get('/v1/misses?cache=c40000')), { caches: [{ name: 'c40000', entries: 1 }] })
})
