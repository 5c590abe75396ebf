import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { highestLimits } from '@ringhold/sdk/internal/protocol'
import { lineOf } from '#node/auth/token-list.js'
import { OversizedWrites, oversizedKeysMax } from '#node/observability/oversized-writes.js'
import { test } from '#tap'
import { called } from '../../cli/ringhold.ts'
import { addNode, agree } from '../../integration/in-process-fleet.ts'
import { RedisClient } from '../resp/redis-client.ts'

test("a write that is too large counts once at its client's node, on every interface", async (t) => {
  const options = { respPort: 0, caches: new Map([['default', { valueBytesMax: 2_000 }]]) }
  const coordinator = await addNode(t, [], 'n1', options)
  const node = await addNode(t, [coordinator], 'n2', options)
  await agree([coordinator, node])
  const keys = Array.from({ length: 100 }, (_, at) => `k${at}`)
  const keyOn = (name: string) => keys.find((each) => node.ring.coordinator(node.ring.token(each)) === name) as string
  const [key, value] = [keyOn('n1'), 'x'.repeat(2_001)]
  const redis = new RedisClient(t, node.respPort)
  const url = `${node.clientUrl}/v1/caches/default`
  const connect = async (settings: object) => {
    const cache = await Ringhold.connect({ nodes: [node.clientUrl], ...settings })
    t.teardown(() => cache.close())
    return cache
  }
  const tooLarge = { code: 'RINGHOLD_VALUE_TOO_LARGE' }
  const writes: Record<string, () => Promise<unknown>> = {
    SET: () => redis.one(['SET', key, value]),
    MSET: () => redis.one(['MSET', 'other', 'small', key, value]),
    APPEND: () => redis.one(['APPEND', key, value]),
    'HSET in MULTI': () => redis.all('MULTI', ['HSET', key, 'f', value], 'EXEC'),
    'a script': () => redis.one(['EVAL', "redis.call('SET', KEYS[1], ARGV[1])", '1', key, value]),
    'a value that no cache accepts': () =>
      new RedisClient(t, node.respPort).one(['SET', key, 'x'.repeat(highestLimits.valueBytesMax + 1)]),
    PUT: () => fetch(`${url}/keys/${key}`, { method: 'PUT', body: value }),
    'a batch': () =>
      fetch(`${url}/batch`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ commands: [{ type: 'set', key, value }] }),
      }),
    'the SDK': async () => t.rejects((await connect({})).set(keyOn('n2'), value), tooLarge),
    'the SDK over HTTP': async () =>
      t.rejects((await connect({ transport: 'post' })).set(keyOn('n2'), value), tooLarge),
  }
  for (const [at, [name, write]] of Object.entries(writes).entries()) {
    await write()
    t.equal(node.oversizedWrites.count, at + 1, name)
    const latest = name.startsWith('the SDK') ? { key: keyOn('n2'), count: at - 7 } : { key, count: at + 1 }
    t.strictSame(node.oversizedWrites.list(() => true)[0], { cache: 'default', ...latest }, `${name}: the key`)
  }

  await redis.one(['SET', keyOn('n2'), value.slice(1)])
  await t.rejects((await connect({ valueBytesMax: 1_024 })).take(keyOn('n2')), tooLarge)
  t.equal(node.oversizedWrites.count, 10, 'a reply that is too large for its client does not count')
  t.equal(coordinator.oversizedWrites.count, 0)
  t.strictSame(node.resp?.refusedCommands, {})
  t.match(await (await fetch(`${node.clientUrl}/metrics`)).text(), '\nringhold_oversized_writes_total 10\n')
  t.match((await called(['doctor', '--seeds', node.clientUrl], {})).stdout, '10 writes were refused as too large')
})

test('an oversized write is reported with its cache, and with its key if the caller may read that cache', async (t) => {
  const tokens = join(t.testdir(), 'tokens')
  writeFileSync(tokens, `${lineOf('owner', 'owner-token', ['write'])}\n${lineOf('other', 'other-token', ['none'])}`)
  const caches = new Map([['db1', { valueBytesMax: 100, groupByHashTag: true }]])
  const node = await addNode(t, [], 'n1', { respPort: 0, tokens, caches })
  const [half, large] = ['x'.repeat(50), 'x'.repeat(101)]
  await new RedisClient(t, node.respPort).all(
    ...['AUTH owner-token', 'SELECT 1', `SET {a}1 ${half}`, `SET {b}1 ${half}`, `SET {c}1 ${half}`],
    ...['RENAME {a}1 {b}2', `MSET other 1 {c}2 ${half}`, ['SET', 'secret\x1b[2J', large], 'SELECT 0'],
  )
  const get = async (path: string, token: string) =>
    (await fetch(node.clientUrl + path, { headers: { authorization: `Bearer ${token}` } })).text()
  const keysFor = async (token: string): Promise<unknown> => JSON.parse(await get('/v1/stats', token)).oversizedKeys
  const keys = ['secret\x1b[2J', '{ringhold:group}c', '{ringhold:group}b']
  t.strictSame(
    await keysFor('owner-token'),
    keys.map((key) => ({ cache: 'db1', key, count: 1 })),
  )
  t.strictSame(await keysFor('other-token'), [{ cache: 'db1', count: 3 }])
  for (const path of ['/metrics', '/v1/stats', '/v1/caches']) t.notMatch(await get(path, 'other-token'), 'secret', path)
  const doctor = async (token: string) =>
    (await called(['doctor', '--seeds', node.clientUrl], { RINGHOLD_TOKEN: token })).stdout
  const shown = await doctor('owner-token')
  t.match(shown, /nodes started: .*"secret.+\[2J" in cache "db1" \(1\)/)
  t.notOk(shown.includes('\x1b[2J'), 'a key cannot control the terminal')
  t.match(await doctor('other-token'), 'nodes started: cache "db1" (3)\n')

  const headers = { authorization: 'Bearer other-token' }
  await fetch(`${node.clientUrl}/v1/caches/db1/keys/forbidden`, { method: 'PUT', headers, body: large })
  const redis = new RedisClient(t, node.respPort)
  await redis.all('AUTH other-token', 'SELECT 1')
  await redis.one(['SET', 'forbidden', 'x'.repeat(highestLimits.valueBytesMax + 1)])
  t.equal(node.oversizedWrites.count, 5)
  t.strictSame(await keysFor('other-token'), [{ cache: 'db1', count: 3 }], 'a write without permission names no cache')
})

test('beyond the limit, the keys of the latest oversized writes are kept', async (t) => {
  const writes = new OversizedWrites({ warn: () => {} })
  const record = (key: string, cache = 'c') => writes.record({ interface: 'http' }, { cache, key })
  for (let at = 0; at < oversizedKeysMax; at++) record(`k${at}`)
  record('k0')
  record('x'.repeat(60_000))
  record('k', 'Not a cache')
  const keys = writes.list(() => true).map(({ key }) => key)
  t.strictSame([keys.length, keys[0], keys[1], keys.at(-1)], [oversizedKeysMax, 'x'.repeat(512), 'k0', 'k2'])
})

test('the first oversized write of each interface is logged', async (t) => {
  const lines: unknown[] = []
  const writes = new OversizedWrites({ warn: (fields: unknown) => void lines.push(fields) })
  for (const kind of ['http', 'http', 'redis'] as const)
    writes.record({ interface: kind, name: 'cart', address: '::1' }, { cache: 'shop', key: 'secret' })
  t.strictSame(lines, [
    { interface: 'http', client: 'cart', address: '::1', cache: 'shop' },
    { interface: 'redis', client: 'cart', address: '::1', cache: 'shop' },
  ])
})
