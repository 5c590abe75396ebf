import { once } from 'node:events'
import { createServer, Socket } from 'node:net'
import { join } from 'node:path'
import { setEnvironmentData, Worker } from 'node:worker_threads'
import { lineOf } from '@ringhold/cache-node/internal/tokens'
import { createTestFleet, type TestFleetOptions } from '#node/testing/test-fleet.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'

test('a test fleet keeps serving when a node is killed, restarted or frozen', {
  timeout: 5 * patienceMs,
}, async (t) => {
  await using fleet = await createTestFleet()
  t.strictSame(Object.keys(fleet.nodes).sort(), ['node-1', 'node-2', 'node-3'])
  const probes = await Promise.all(fleet.urls.map(async (url) => (await fetch(`${url}/readyz`)).status))
  t.strictSame(probes, [200, 200, 200])
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs })
  const keys = Array.from({ length: 100 }, (_, at) => `key-${at}`)
  await cache.setMany(keys.map((key) => [key, key]))

  await fleet.kill('node-2')
  t.equal(fleet.urls.length, 2)
  t.strictSame(await cache.getMany(keys), keys, 'nothing is lost')
  await fleet.start('node-2')
  t.equal(fleet.urls.length, 3)
  t.strictSame(await cache.getMany(keys), keys)

  await fleet.freeze('node-1')
  await fleet.freeze('node-1')
  const asked = fetch(`${fleet.nodes['node-1']}/livez`)
  const answered = asked.then(() => 'answered')
  t.equal(await Promise.race([answered, cache.getMany(keys).then(() => 'others')]), 'others')
  fleet.thaw('node-1')
  fleet.thaw('node-1')
  t.equal((await asked).status, 200)
})

test('a stopped node hands over its entries and subscribers', { timeout: 5 * patienceMs }, async (t) => {
  await using fleet = await createTestFleet({ nodes: 2, env: { RINGHOLD_COPIES: '1' } })
  await using client = await Ringhold.connect({ nodes: fleet.nodes['node-1'] as string, timeoutMs: patienceMs })
  const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`)
  await client.setMany(keys.map((key) => [key, key]))
  const seen: unknown[] = []
  await client.subscribe('news', ({ value }) => seen.push(value), { onGap: () => seen.push('gap') })
  await fleet.stop('node-1')
  t.strictSame(Object.keys(fleet.nodes), ['node-2'])
  t.strictSame(await client.getMany(keys), keys)
  await client.publish('news', 1)
  await until(() => seen.includes(1), 'the message has arrived')
  t.strictSame(seen, [1])
})

test('closing a fleet terminates all threads, including frozen ones', { timeout: 5 * patienceMs }, async (t) => {
  const fleet = await createTestFleet({ nodes: 2, env: { RINGHOLD_COPIES: '1' } })
  const { urls } = fleet
  t.match(await (await fetch(`${urls[0]}/v1/topology`)).json(), { copies: 1 })
  await fleet.freeze('node-2')
  await fleet.close()
  t.strictSame(fleet.urls, [])
  await until(async () => {
    const answers = await Promise.allSettled(urls.map((url) => fetch(url)))
    return answers.every(({ status }) => status === 'rejected')
  }, 'all ports are closed')
  t.strictSame(
    process.getActiveResourcesInfo().filter((name) => /worker|MessagePort/i.test(name)),
    [],
  )
})

test('invalid options and node names are rejected', { timeout: 5 * patienceMs }, async (t) => {
  const wrong: TestFleetOptions[] = [{ nodes: 0 }, { nodes: 1.5 }, { nodes: 17 }]
  for (const options of wrong) await t.rejects(createTestFleet(options), { code: 'RINGHOLD_BAD_OPTION' })
  await using fleet = await createTestFleet({ nodes: 1 })
  await t.rejects(fleet.kill('node-9'), { code: 'RINGHOLD_BAD_OPTION', message: /running nodes: node-1/ })
  await t.rejects(fleet.start('node-1'), { code: 'RINGHOLD_BAD_OPTION' })
})

test('closing a fleet terminates a node that is still starting', { timeout: 5 * patienceMs }, async (t) => {
  const fleet = await createTestFleet({ nodes: 1, env: { RINGHOLD_MEMORY: undefined as unknown as string } })
  t.teardown(() => fleet.close())
  const rejected = t.rejects(fleet.start('node-2'), { code: 'RINGHOLD_INTERNAL' })
  await fleet.close()
  await rejected
  t.strictSame(fleet.urls, [])
})

test('a fleet starts although it requires an access token and the test blocks all connections', async (t) => {
  const tokens = join(t.testdir({ tokens: lineOf('shop', 'rh_example', ['write']) }), 'tokens')
  const connections = t.capture(Socket.prototype, 'connect', () => {
    throw new Error('the network is mocked')
  })
  await using fleet = await createTestFleet({
    nodes: 1,
    env: { RINGHOLD_TOKENS: tokens, RINGHOLD_SECRET: 's'.repeat(32) },
  })
  connections.restore()
  t.equal((await fetch(`${fleet.urls[0]}/v1/stats`)).status, 401)
})

test('a start goes on if a node is killed while the fleet waits for its answer', async (t) => {
  await using fleet = await createTestFleet({ nodes: 1 })
  const { postMessage } = Worker.prototype
  const asked = new Promise<void>((resolve) => {
    const messages = t.capture(Worker.prototype, 'postMessage', function (this: Worker, message, ports) {
      messages.restore()
      resolve(fleet.freeze('node-1'))
      postMessage.call(this, message, ports)
    })
  })
  const started = fleet.start('node-2')
  await asked
  await fleet.kill('node-1')
  await t.resolves(started)
})

test('a start reports a node that exits by itself while the fleet waits for its answer', async (t) => {
  const { postMessage } = Worker.prototype
  t.capture(Worker.prototype, 'postMessage', function (this: Worker, message, ports) {
    void this.terminate()
    postMessage.call(this, { ...message, names: [] }, ports)
  })
  await t.rejects(createTestFleet({ nodes: 1 }), { code: 'RINGHOLD_INTERNAL', message: /exited unexpectedly/ })
})

test('after a crash of all nodes, each returns on those of its ports that are free', {
  timeout: 5 * patienceMs,
}, async (t) => {
  await using fleet = await createTestFleet({ nodes: 2, env: { RINGHOLD_RESP_PORT: '0' } })
  await using cache = await Ringhold.connect({ nodes: fleet.urls, failOpen: true, connectTimeoutMs: patienceMs })
  cache.on('error', () => {})
  const { nodes, redisUrls } = fleet
  for (const name in nodes) await fleet.kill(name)
  const other = createServer().listen(Number(new URL(redisUrls['node-2'] as string).port), '127.0.0.1')
  t.teardown(() => other.close())
  await once(other, 'listening')
  await Promise.all(Object.keys(nodes).map((name) => fleet.start(name)))
  t.strictSame([fleet.nodes, fleet.redisUrls['node-1']], [nodes, redisUrls['node-1']])
  t.not(fleet.redisUrls['node-2'], redisUrls['node-2'])
  await until(async () => (await cache.set('key', 1)).stored, 'the client has reconnected')
})

test('a node returns although its port is taken between the check and its start', {
  timeout: 5 * patienceMs,
}, async (t) => {
  // In a marked thread, the server with which the thread checks the port stays open.
  const folder = t.testdir({
    'keep-port.cjs': `if (require('node:worker_threads').getEnvironmentData('keepsPort')) {
      const { prototype } = require('node:net').Server
      const { close } = prototype
      prototype.close = (done) => ((prototype.close = close), done())
    }`,
  })
  const NODE_OPTIONS = `--require ${JSON.stringify(join(folder, 'keep-port.cjs'))}`
  await using fleet = await createTestFleet({ nodes: 1, env: { NODE_OPTIONS } })
  await fleet.kill('node-1')
  setEnvironmentData('keepsPort', true)
  const started = fleet.start('node-1')
  setEnvironmentData('keepsPort', false)
  await started
  t.equal((await fetch(`${fleet.urls[0]}/readyz`)).status, 200)

  await fleet.kill('node-1')
  setEnvironmentData('keepsPort', true)
  await fleet.start('node-1').finally(() => setEnvironmentData('keepsPort', false))
  t.equal((await fetch(`${fleet.urls[0]}/readyz`)).status, 200, 'also if that happens at every check')
})

test('closing a fleet during a restart leaves no node running', async (t) => {
  const fleet = await createTestFleet({ nodes: 1 })
  t.teardown(() => fleet.close())
  await fleet.kill('node-1')
  await Promise.all([t.rejects(fleet.start('node-1'), { code: 'RINGHOLD_INTERNAL' }), fleet.close()])
  t.strictSame(fleet.urls, [])
})

test('closing a fleet ends a start that is waiting for the first node', async (t) => {
  const fleet = await createTestFleet({ nodes: 1 })
  t.teardown(() => fleet.close())
  await fleet.kill('node-1')
  // The fleet closes when the first node has just reported its ports, and the second one is about to start.
  const { emit } = Worker.prototype
  const closed = new Promise<void>((resolve) => {
    const events = t.capture(Worker.prototype, 'emit', function (this: Worker, name, ...rest) {
      const hadListeners = emit.call(this, name, ...rest)
      if (name !== 'message') return hadListeners
      events.restore()
      resolve(fleet.close())
      return hadListeners
    })
  })
  const [, second] = await Promise.allSettled([fleet.start('node-1'), fleet.start('node-2')])
  await closed
  t.match(second, { reason: { code: 'RINGHOLD_INTERNAL' } })
  t.strictSame(fleet.urls, [])
})
