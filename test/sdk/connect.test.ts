import { createServer, type Server } from 'node:net'
import { Ringhold, type RingholdError } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import type { Test } from '#tap'
import { settlesAtOnce, settlesBeforeTimers } from './event-order.ts'
import { fakeFleet, testEachTransport } from './fake-fleet.ts'

/** Returns the URL of a local port that accepts connections but never responds. */
async function silentUrl(t: Test): Promise<string> {
  const server: Server = createServer(() => undefined)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  server.unref()
  return `http://127.0.0.1:${(server.address() as { port: number }).port}`
}

/** Returns the URL of a local port that refuses connections. */
async function deadUrl(): Promise<string> {
  const [port] = await freePorts(1)
  return `http://127.0.0.1:${port}`
}

testEachTransport(
  'if no seed is reachable, connect rejects within its timeout and gives the reason for each seed',
  async (t, transport) => {
    const [dead, silent] = [await deadUrl(), await silentUrl(t)]
    const other = await fakeFleet(t, 1)
    const node = other.node('node-1')
    node.hook = (_request, response) => {
      response.end('<html>')
      return true
    }
    const connecting = Ringhold.connect({ transport, nodes: [dead, silent, node.url], connectTimeoutMs: 300 })
    t.ok(await settlesBeforeTimers(connecting, 450))
    const error: RingholdError = await connecting.then(
      () => t.fail('connected'),
      (reason) => reason,
    )
    t.match(error, { code: 'RINGHOLD_NO_NODES', retryable: true })
    t.ok(error.message.includes(`${silent} (no response within 300 ms)`), error.message)
    t.ok(error.message.includes(`${node.url} (the topology response is not valid JSON)`))
    t.match(error.message, new RegExp(`${dead} \\(could not connect: .*ECONNREFUSED`))
  },
)

testEachTransport('connect rejects as soon as every seed has refused the connection', async (t, transport) => {
  const nodes = [await deadUrl(), await deadUrl(), await deadUrl()]
  // A client that waited for this timeout would make the test hang.
  const connectTimeoutMs = 10 * patienceMs
  await t.rejects(Ringhold.connect({ transport, nodes, connectTimeoutMs }), { code: 'RINGHOLD_NO_NODES' })
})

testEachTransport('one responding seed is enough to connect', async (t, transport) => {
  const fleet = await fakeFleet(t, 3)
  const silent = await Promise.all(Array.from({ length: 8 }, () => silentUrl(t)))
  const nodes = [...silent, await deadUrl(), fleet.node('node-2').url]
  await using cache = await Ringhold.connect({ transport, nodes, connectTimeoutMs: patienceMs })
  t.equal(cache.status, 'ready')
  t.equal(cache.topology?.members.length, 3)
})

testEachTransport('a seed that answers an unconditional request with 304 is not used', async (t, transport) => {
  const fleet = await fakeFleet(t, 2)
  const [first, second] = fleet.urls as [string, string]
  fleet.node('node-1').hook = (_request, response) => {
    response.writeHead(304).end()
    return true
  }
  await t.rejects(Ringhold.connect({ transport, nodes: first }), { code: 'RINGHOLD_NO_NODES', message: /304/ })
  await using cache = await Ringhold.connect({ transport, nodes: [first, second] })
  t.equal(cache.status, 'ready')
})

testEachTransport('a seed that has no ring yet is not used', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  fleet.node('node-1').status = 'joining'
  await t.rejects(Ringhold.connect({ transport, nodes: fleet.urls }), {
    code: 'RINGHOLD_NO_NODES',
    message: /no ring yet/,
  })
})

testEachTransport('a topology whose ring checksum does not match its members is rejected', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  fleet.node('node-1').hook = (_request, response) => {
    response.end(JSON.stringify({ ...fleet.node('node-1').topology(), ring: '0123456789abcdef' }))
    return true
  }
  await t.rejects(Ringhold.connect({ transport, nodes: fleet.urls }), {
    message: /does not match its member list/,
  })
})

testEachTransport(
  'a client created with new connects on its first call, and concurrent first calls share one topology fetch',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 3)
    // Automatic routing also requests the topology, in a survey, if no node has answered a call after 100 ms.
    await using cache = new Ringhold({ transport, nodes: fleet.urls, routing: 'direct' })
    const events: string[] = []
    cache.on('ready', () => events.push('ready')).on('ring', ({ joined }) => events.push(...joined))
    t.equal(cache.status, 'idle')
    t.equal(cache.ownerOf('a'), undefined)
    await Promise.all(Array.from({ length: 50 }, (_, index) => cache.set(`key-${index}`, index)))
    t.equal(fleet.requests('GET', '/v1/topology'), 1)
    t.strictSame(events, ['ready', 'node-1', 'node-2', 'node-3'])
    t.equal(cache.status, 'ready')
  },
)

testEachTransport(
  'a call of a client that cannot connect rejects with RINGHOLD_NO_NODES, and a later one tries again',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 1)
    const node = fleet.node('node-1')
    const { port } = node
    await node.crash()
    await using cache = new Ringhold({ transport, nodes: fleet.urls })
    await t.rejects(cache.get('a'), { code: 'RINGHOLD_NO_NODES' })
    const next = cache.get('a')
    t.ok(await settlesAtOnce(next), 'calls fail fast for a second after the failure')
    await t.rejects(next, { code: 'RINGHOLD_NO_NODES' })
    await node.listen(port)
    await t.rejects(cache.get('a'), { code: 'RINGHOLD_NO_NODES' }, 'but each call starts another topology fetch')
    await until(() => cache.status === 'ready', 'the connection')
    t.equal(await cache.get('a'), undefined)
  },
)

testEachTransport('a client sends only its commands and topology requests', async (t, transport) => {
  const fleet = await fakeFleet(t, 3)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, checkIntervalMs: 20 })
  await cache.set('a', 1)
  await until(() => fleet.requests('GET', '/v1/topology') > 3, 'topology polls')
  const others = fleet.members
    .flatMap(({ seen }) => seen)
    .filter(({ method, url }) => url !== '/v1/topology' && method !== 'PUT')
  t.strictSame(others, [])
})
