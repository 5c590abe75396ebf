/** Tests a rolling upgrade while applications with every released SDK and the current one use the fleet. */
import { Ringhold } from '@ringhold/sdk'
import { type Test, test } from 'tap'
import { freePorts } from '#support/free-ports.js'
import { startProcess } from '#support/node-process.js'
import { patienceMs, until } from '#support/until.js'
import { Application, type Client } from '../end-to-end/application.ts'
import { RollingFleet } from '../end-to-end/rolling-fleet.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { releasedNode, releasedSdk, releases } from './released-build.ts'

const entries = Array.from({ length: 3_000 }, (_, at) => [`key-${at}`, { at, text: 'x'.repeat(at % 300) }] as const)
const batchSize = 500
/** The test does not measure latency, and cores may be shared. */
const timeoutMs = 30_000

/** Checks that both clients store loaded values on all nodes, unless the other client deletes the key meanwhile. */
async function checkLoads(t: Test, stage: string, clients: readonly [Ringhold, Ringhold]): Promise<void> {
  for (const [at, client] of clients.entries()) {
    const other = clients[1 - at] as Ringhold
    const keys = Array.from({ length: 20 }, (_, index) => `load ${stage} ${at} ${index}`)
    const load = async (key: string, index: number) => {
      if (index % 2 === 1) await other.delete(key)
      return index
    }
    await Promise.all(keys.map((key, index) => client.getOrSet(key, () => load(key, index), { tags: ['loaded'] })))
    t.strictSame(
      await other.getMany(keys),
      keys.map((_, index) => (index % 2 === 1 ? undefined : index)),
      stage,
    )
    await client.clear({ prefix: 'load ' })
    t.equal(await other.count({ prefix: 'load ' }), 0, stage)
  }
}

test('a node refuses a peer of version 0.3.0, and logs what to do', async (t) => {
  const program = await releasedNode(releases.withScripts)
  const [peerPort] = await freePorts(1)
  const current = startProcess(t, { env: { RINGHOLD_NAME: 'current', RINGHOLD_PEER_PORT: `${peerPort}` } })
  await current.ready()
  startProcess(t, { program, env: { RINGHOLD_NAME: 'old', RINGHOLD_SEEDS: `http://127.0.0.1:${peerPort}` } })
  await until(() => current.output.includes('the peer is older'), 'the node has logged the old peer', { everyMs: 100 })
  t.match(current.output, /the peer is older than version 0\.4\.0; stop that node/)
})

test('a node shares scripts with the previous version, and a script publishes once whichever runs it', async (t) => {
  const program = await releasedNode(releases.previous)
  const old = startProcess(t, { program, env: { RINGHOLD_NAME: 'old', RINGHOLD_RESP_PORT: '0' } })
  const seeds = (await old.ready()).peer
  const current = startProcess(t, { env: { RINGHOLD_NAME: 'current', RINGHOLD_RESP_PORT: '0', RINGHOLD_SEEDS: seeds } })
  const [viaOld, viaCurrent] = [new RedisClient(t, await old.respPort()), new RedisClient(t, await current.respPort())]
  await using sdk = await Ringhold.connect({ nodes: [(await current.ready()).client], timeoutMs })
  const keyOn = (name: string): Promise<string> =>
    until(() => [...'abcdefghijklmnop'].find((key) => sdk.ring?.coordinator(sdk.ring.token(key)) === name), name)
  const [onCurrent, onOld] = [await keyOn('current'), await keyOn('old')]
  const script = "redis.call('PUBLISH', 'news', redis.call('INCR', KEYS[1])) return 'done'"
  const call = (client: RedisClient, key: string) => client.one(['EVAL', script, '1', key])
  const subscriber = new RedisClient(t, await current.respPort())
  await subscriber.one('SUBSCRIBE news')
  await until(async () => (await viaOld.one('PUBLISH news ready')) === 1, 'the old node knows the subscriber')
  t.strictSame(await subscriber.next(), ['message', 'news', 'ready'])
  for (const key of [onOld, onCurrent]) {
    for (const [at, client] of [viaCurrent, viaOld].entries()) {
      t.equal(await call(client, key), 'done')
      t.strictSame(await subscriber.next(), ['message', 'news', `${at + 1}`])
    }
  }
  for (const [at, client] of [viaCurrent, viaOld].entries()) {
    const sha = await client.one(['SCRIPT', 'LOAD', `return ${at}`])
    t.equal(await (client === viaOld ? viaCurrent : viaOld).one(`EVALSHA ${sha} 0`), at)
  }
})

test('a rolling upgrade from the oldest supported version loses no data and fails no call', {
  timeout: 10 * patienceMs,
}, async (t) => {
  const First = await releasedSdk(releases.first)
  const WithTags = await releasedSdk(releases.withTags)
  const WithRedis = await releasedSdk(releases.withRedis)
  const WithScripts = await releasedSdk(releases.withScripts)
  const Previous = await releasedSdk(releases.previous)
  const fleet = await RollingFleet.start(t, { program: await releasedNode(releases.previous) })
  const { urls: nodes } = fleet
  await fleet.whole()
  const options = { nodes, timeoutMs, connectTimeoutMs: timeoutMs }
  const before: Client = await First.connect(options)
  await using today = await Ringhold.connect(options)
  await using byPost = await Ringhold.connect({ ...options, transport: 'post' })
  await using withLeases = await WithTags.connect(options)
  await using withRedis = await WithRedis.connect(options)
  await using withScripts = await WithScripts.connect(options)
  await using previous = await Previous.connect(options)
  for (let at = 0; at < entries.length; at += batchSize) {
    const filled = () => before.setMany(entries.slice(at, at + batchSize)).then(() => true)
    await until(filled, 'the fleet is filled: nodes that have just started may still be slow')
  }
  const clients = { before, withLeases, withRedis, withScripts, previous, today }
  const uses = Object.entries(clients).map(([name, client]) => new Application(client, name, entries))
  for (const at of nodes.keys()) {
    await today.set('tagged', 1, { tags: ['list'] })
    await today.invalidateTag('list')
    t.equal(await today.get('tagged'), undefined, `tags work before node ${at + 1} is upgraded`)
    await checkLoads(t, `before node ${at + 1} is upgraded`, [today, withLeases])
    // Upgraded nodes have a secret, and RINGHOLD_INSECURE lets them accept the old nodes, which have none.
    await fleet.replace(at, { env: { RINGHOLD_SECRET: 'the-secret-of-the-fleet', RINGHOLD_INSECURE: '1' } })
    for (const client of Object.values(clients)) {
      const read = await client.getMany(entries.map(([key]) => key).slice(0, 1_000))
      t.equal(read.filter((value) => value !== undefined).length, 1_000, `after node ${at + 1}`)
    }
  }
  for (const use of uses) {
    await use.stop()
    t.strictSame(use.faults, [], `${use.calls} calls`)
  }
  await checkLoads(t, 'after the upgrade', [byPost, withLeases])
  await checkLoads(t, 'after the upgrade, with the previous SDK', [today, previous])
  await checkLoads(t, 'after the upgrade, with the SDK of 0.3.0', [today, withScripts])
  await checkLoads(t, 'after the upgrade, with the SDK of 0.2.0', [today, withRedis])
  const read = await today.getMany(entries.map(([key]) => key))
  t.strictSame(
    read,
    entries.map(([, value]) => value),
  )
  t.match(await today.increment('count'), { value: 1 })
  t.match(await byPost.increment('count'), { value: 2 })
  await before.close()
})
