/** Tests hot values on real nodes. sim/sdk/hot-values.test.ts has their rules, and the faults between the nodes. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { queryObjects } from 'node:v8'
import { lineOf } from '#node/auth/token-list.js'
import { json, Ringhold, typedJson } from '#sdk/index.js'
import { idleCachesMax } from '#sdk/loading/key-table.js'
import { Loads } from '#sdk/loading/singleflight.js'
import { defaultAdmission } from '#sdk/near-cache/hot-values.js'
import { InFlightMap } from '#sdk/protocol/index.js'
import { systemRuntime } from '#sdk/time/timers.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { fleetOf } from '../cli/backup/backup-fleet.ts'
import { endNode } from '../node/end-node.ts'
import { assertPrivateCopies, damage } from '../sdk/private-copies.ts'
import { addNode, sharedFleet } from './in-process-fleet.ts'

const rowOf = (id) => ({ id, text: 'x'.repeat(defaultAdmission.bytesMin), parts: [{ id }] })
const servedBy = (client) => client.stats().hotValues.served

async function connect(t, nodes, options = {}) {
  const timeouts = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  const client = await Ringhold.connect({ nodes: nodes.map(({ clientUrl }) => clientUrl), ...timeouts, ...options })
  t.teardown(() => client.destroy())
  return client
}

/** Reads a key twice more than it takes to make it hot, and returns the results. */
async function readOften(cache, key = 'row') {
  const values = []
  while (values.length < defaultAdmission.reads + 2) values.push(await cache.get(key))
  return values
}

test('nothing is kept over POST, through one address, with a near cache or with a custom codec', async (t) => {
  const nodes = await sharedFleet(1)
  const codec = { contentType: 'application/x-own', encode: JSON.stringify, decode: () => 'decoded' }
  await (await connect(t, nodes)).set('row', rowOf(1))
  const rows = [{ transport: 'post' }, { routing: 'forwarded' }, { nearCache: { ttlMs: 0 } }, { codec }]
  for (const [options, entries] of [...rows.map((row) => [row, 0]), [{ codec: json }, 1], [{ codec: typedJson }, 1]]) {
    const client = await connect(t, nodes, options)
    t.strictSame((await readOften(client)).at(-1), rowOf(1))
    t.match(client.stats().hotValues, { entries, served: 2 * entries }, JSON.stringify(options))
  }
})

test('a schema validates each copy, and may change it', async (t) => {
  const client = await connect(t, await sharedFleet(1))
  await client.set('row', rowOf(1))
  const inputs = []
  const validate = (value) => {
    inputs.push(structuredClone(value))
    damage(value)
    return { value }
  }
  const values = await readOften(
    client.cache('default', { schema: { '~standard': { version: 1, vendor: 'a', validate } } }),
  )
  assertPrivateCopies(inputs, rowOf(1))
  t.strictSame([inputs.length, servedBy(client), await client.get('row')], [values.length, 2, rowOf(1)])
})

test('a value that cannot be decoded fails every read', async (t) => {
  const client = await connect(t, await sharedFleet(1))
  await client.set('row', `{${'x'.repeat(defaultAdmission.bytesMin)}`, { contentType: 'application/json' })
  for (let read = 0; read < 2 * defaultAdmission.reads; read++)
    await t.rejects(client.get('row'), { code: 'RINGHOLD_BAD_REPLY' })
})

test('10,000 handles share one table', async (t) => {
  const client = await connect(t, await sharedFleet(1))
  await client.set('row', rowOf(1))
  await readOften(client)
  const { bytes } = client.stats().hotValues
  await Promise.all(Array.from({ length: 10_000 }, () => client.cache('default').get('row')))
  t.strictSame(client.stats().hotValues, { served: 10_002, entries: 1, bytes })
})

test('a client keeps the empty maps of only some caches, and still shares the loads of the others', async (t) => {
  const loads = new Loads(systemRuntime)
  const keys = Array.from({ length: 3 * idleCachesMax }, (_, at) => ({ cache: `cache-${at}`, key: 'a' }))
  const before = queryObjects(InFlightMap)
  const readers = keys.map((key) => loads.enter(key))
  for (const reader of readers) loads.leave(reader)
  t.equal(queryObjects(InFlightMap) - before, idleCachesMax)
  const again = keys.map((key) => loads.enter(key))
  t.ok(keys.every((key, at) => loads.enter(key).readers === again[at].readers))
})

test('a restored backup replaces a hot value', async (t) => {
  const { client, run } = await fleetOf(t, 1)
  const file = join(t.testdir(), 'backup.jsonl.gz')
  await client.set('row', rowOf(1))
  await run('backup', file)
  await client.set('row', rowOf(2))
  t.strictSame([(await readOften(client)).at(-1), servedBy(client)], [rowOf(2), 2])
  t.match(await run('restore', file, '--overwrite'), { code: 0 })
  t.strictSame(await client.get('row'), rowOf(1))
})

test('no hot value outlives a restart of the whole fleet', async (t) => {
  const node = await addNode(t, [], 'n1')
  const client = await connect(t, [node])
  client.on('error', () => {})
  await client.set('row', rowOf(1))
  await readOften(client)
  await endNode(node)
  await addNode(t, [], 'n1', { port: Number(new URL(node.clientUrl).port) })
  t.equal(await client.get('row'), undefined)
  t.match(client.stats().hotValues, { served: 2, entries: 0 })
})

test('a revoked access token gets no hot value', async (t) => {
  const [token, other] = ['a', 'b'].map((letter) => `rh_${letter.repeat(43)}`)
  const tokens = join(t.testdir({ tokens: lineOf('shop', token, ['admin']) }), 'tokens')
  const client = await connect(t, [await addNode(t, [], 'n1', { tokens })], { token })
  await client.set('row', rowOf(1))
  await readOften(client)
  t.equal(servedBy(client), 2)
  writeFileSync(tokens, lineOf('other', other, ['admin']))
  const codeOf = () =>
    client.get('row').then(
      () => undefined,
      ({ code }) => code,
    )
  await until(async () => (await codeOf()) !== undefined, 'the node has read the file')
  t.equal(await codeOf(), 'RINGHOLD_UNAUTHORIZED')
})
