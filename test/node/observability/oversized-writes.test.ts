import { Ringhold } from '@ringhold/sdk'
import { highestLimits } from '@ringhold/sdk/protocol'
import { test } from 'tap'
import { OversizedWrites } from '#node/observability/oversized-writes.js'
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
    MSET: () => redis.one(['MSET', key, value, 'other', value]),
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
  }

  await redis.one(['SET', keyOn('n2'), value.slice(1)])
  await t.rejects((await connect({ valueBytesMax: 1_024 })).take(keyOn('n2')), tooLarge)
  t.equal(node.oversizedWrites.count, 10, 'a reply that is too large for its client does not count')
  t.equal(coordinator.oversizedWrites.count, 0)
  t.strictSame(node.resp?.refusedCommands, {})
  t.match(await (await fetch(`${node.clientUrl}/metrics`)).text(), '\nringhold_oversized_writes_total 10\n')
  t.match((await called(['doctor', '--seeds', node.clientUrl], {})).stdout, '10 writes were refused as too large')
})

test('the first oversized write of each interface is logged', async (t) => {
  const lines: unknown[] = []
  const writes = new OversizedWrites({ warn: (fields: unknown) => void lines.push(fields) })
  for (const kind of ['http', 'http', 'redis'] as const)
    writes.record({ interface: kind, name: 'cart', address: '::1' })
  t.strictSame(lines, [
    { interface: 'http', client: 'cart', address: '::1' },
    { interface: 'redis', client: 'cart', address: '::1' },
  ])
})
