/** Tests that a client stays with its own fleet when addresses change hands, and finds it again after a whole restart. */
import type { AddressInfo } from 'node:net'
import { withClient } from '#cli/fleet/with-cache.js'
import type { CacheNode } from '#node/index.js'
import { Ringhold, type RingholdError, type RingholdOptions } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode, agree, settle } from './in-process-fleet.ts'
import { inTurn, type Relay, startRelay } from './relays.ts'

const keys = Array.from({ length: 30 }, (_, at) => `price:${at}`)
const transports = ['stream', 'post'] as const

/** Returns the URL at which a node listens, which is not the one that it advertises. */
function socketOf(node: CacheNode | undefined): string {
  return `http://127.0.0.1:${(node?.clientServer.address() as AddressInfo | undefined)?.port}`
}

/** Starts a node that advertises a relay's address, and points the relay at it. */
async function nodeAt(t: Test, address: Relay, name: string, others: readonly CacheNode[] = []): Promise<CacheNode> {
  const node = await addNode(t, others, name, { url: address.url })
  address.point(socketOf(node))
  return node
}

/** Starts the nodes n1, n2, … at the given addresses. */
async function fleetAt(t: Test, addresses: readonly Relay[]): Promise<CacheNode[]> {
  const nodes: CacheNode[] = []
  for (const address of addresses) nodes.push(await nodeAt(t, address, `n${nodes.length + 1}`, nodes))
  await agree(nodes)
  await settle(nodes)
  return nodes
}

/** Starts a fleet of one with the default name, whose node has the same name and address as a node of the client's. */
async function impostorOf(t: Test, name: string, { url }: Relay): Promise<CacheNode> {
  const node = await addNode(t, [], name, { url })
  await using client = await Ringhold.connect({ nodes: socketOf(node), routing: 'forwarded', timeoutMs: patienceMs })
  await client.setMany(keys.map((key) => [key, 'staging']))
  return node
}

async function keysOn(node: CacheNode): Promise<string[]> {
  return (
    (await (await fetch(`${socketOf(node)}/v1/caches/default/keys?limit=1000`)).json()) as { keys: string[] }
  ).keys.sort()
}

async function clientOf(t: Test, seeds: readonly Relay[], options: Partial<RingholdOptions> = {}) {
  const client = await Ringhold.connect({ nodes: seeds.map(({ url }) => url), timeoutMs: patienceMs, ...options })
  t.teardown(() => client.destroy())
  const changes: RingholdError[] = []
  client.on('error', (error) => error.code === 'RINGHOLD_FLEET_CHANGED' && changes.push(error))
  return { client, changes }
}

function relays(t: Test, count: number): Promise<[Relay, Relay, ...Relay[]]> {
  return Promise.all(Array.from({ length: count }, () => startRelay(t))) as Promise<[Relay, Relay]>
}

test("nothing runs on a node of another fleet that has taken a member's name and address", async (t) => {
  const [own, reused] = await relays(t, 2)
  await fleetAt(t, [own, reused])
  const impostor = await impostorOf(t, 'n2', reused)
  const clients = await Promise.all(transports.map((transport) => clientOf(t, [reused, own], { transport })))
  for (const { client } of clients) await client.setMany(keys.map((key) => [key, 'shop']))
  // The client's own fleet goes on listing n2 at this address, as it does until it notices a crash.
  reused.point(socketOf(impostor))
  for (const { client, changes } of clients) {
    t.strictSame(new Set(await client.getMany(keys)), new Set(['shop']))
    await Promise.all(keys.map((key) => client.increment(`visits:${key}`)))
    for (let round = 0; round < 8; round++) t.equal(await client.count({ prefix: 'visits:' }), keys.length)
    await client.subscribe('news', () => undefined)
    t.equal(client.stats().pubsub.url, own.url)
    t.match(client.stats(), { routing: 'direct' })
    t.strictSame(changes, [])
  }
  t.strictSame(await keysOn(impostor), [...keys].sort())
})

test('after the restart of a fleet of one, the next call succeeds, and the client reports the change', async (t) => {
  const address = await startRelay(t)
  const before = await nodeAt(t, address, 'n1')
  const options = { nearCache: {}, failOpen: true, checkIntervalMs: patienceMs }
  const clients = await Promise.all(transports.map((transport) => clientOf(t, [address], { transport, ...options })))
  for (const { client } of clients) {
    await client.set('a', 'old')
    await client.get('a')
  }
  await before.cut()
  await nodeAt(t, address, 'n1')
  for (const { client, changes } of clients) {
    t.match(await client.set('b', 1), { stored: true })
    t.equal(await client.get('a'), undefined)
    t.equal(changes.length, 1)
  }
})

test('a fleet that restarts at new addresses is found through its seed, and subscriptions report a gap', async (t) => {
  const addresses = await relays(t, 5)
  const [service] = addresses
  const before = await fleetAt(t, addresses.slice(1, 3))
  service.point(socketOf(before[0]))
  const { client, changes } = await clientOf(t, [service])
  const seen: unknown[] = []
  await client.set('a', 1)
  await client.subscribe('news', ({ value }) => seen.push(value), { onGap: () => seen.push('gap') })
  for (const address of addresses.slice(0, 3)) address.point('silent')
  await Promise.all(before.map((node) => node.cut()))
  const after = await fleetAt(t, addresses.slice(3))
  service.point(socketOf(after[1]))
  await until(() => seen.includes('gap'), 'the subscription is back')
  await client.setMany(keys.map((key) => [key, 1]))
  await client.publish('news', 'again')
  await until(() => seen.includes('again'), 'the message arrives')
  t.strictSame(await keysOn(after[0] as CacheNode), [...keys].sort())
  t.equal(changes.length, 1)
  t.equal(client.nodeUrl('n1'), addresses[3]?.url)
})

test('a client that slept through a rolling restart ignores a seed that another fleet has taken', async (t) => {
  const addresses = await relays(t, 5)
  const [service, reused] = addresses
  const nodes = await fleetAt(t, addresses.slice(1, 3))
  const { client, changes } = await clientOf(t, [reused, service], { checkIntervalMs: patienceMs })
  await using writer = await Ringhold.connect({ nodes: reused.url, timeoutMs: patienceMs })
  await writer.setMany(keys.map((key) => [key, 'shop']))
  for (const at of [0, 1]) {
    await nodes[at]?.stop()
    nodes[at] = await nodeAt(t, addresses[3 + at] as Relay, `n${at + 1}`, [nodes[1 - at] as CacheNode])
    await agree(nodes)
    await settle(nodes)
  }
  reused.point(socketOf(await impostorOf(t, 'n1', reused)))
  service.point(socketOf(nodes[0]))
  t.strictSame(new Set(await client.getMany(keys)), new Set(['shop']))
  t.strictSame(changes, [])
})

test('a client that has taken another fleet during an outage returns when its own reappears', async (t) => {
  const [own, reused] = await relays(t, 2)
  const [node] = await fleetAt(t, [own, reused])
  const impostor = await impostorOf(t, 'staging-1', reused)
  const { client, changes } = await clientOf(t, [reused], { checkIntervalMs: 50 })
  await client.set(keys[0] as string, 'shop')
  own.point('closed')
  reused.point(socketOf(impostor))
  await until(() => changes.length === 1, 'the client takes the only fleet at its seed')
  own.point(socketOf(node))
  await until(() => changes.length === 2, 'the client returns')
  t.equal(await client.get(keys[0] as string), 'shop')
  t.match(changes[1]?.message, /left the fleet of staging-1 for the fleet of n1, n2/)
})

test('a load balancer with one node of another fleet does not move the client there', async (t) => {
  const [hidden, service] = await relays(t, 2)
  const node = await addNode(t, [], 'n1', { url: hidden.url })
  const impostor = await impostorOf(t, 'n1', hidden)
  service.point(socketOf(node))
  const { client, changes } = await clientOf(t, [service], { routing: 'forwarded', checkIntervalMs: 20 })
  // The client still connects during the teardown, when the stopped nodes no longer have an address.
  const backends = [impostor, impostor, impostor, node].map(socketOf)
  service.point(inTurn(() => backends))
  const { refreshes } = client.stats()
  await until(async () => {
    await client.set('session', 1)
    return client.stats().refreshes > refreshes + 3
  }, 'some topology fetches')
  t.strictSame([changes, await keysOn(impostor)], [[], [...keys].sort()])
})

test('a call on a whole cache works as the first one after a restart of the fleet', async (t) => {
  const address = await startRelay(t)
  const before = await nodeAt(t, address, 'n1')
  const cases = (['auto', 'forwarded'] as const).flatMap((routing) =>
    [true, false].map(async (failOpen) => {
      const { client } = await clientOf(t, [address], { routing, checkIntervalMs: patienceMs })
      await client.invalidateTag('prices')
      return { client, failOpen }
    }),
  )
  const clients = await Promise.all(cases)
  await before.cut()
  await nodeAt(t, address, 'n1')
  for (const { client, failOpen } of clients) {
    await client.invalidateTag('prices', { failOpen })
    t.match(client.stats(), { failedOpen: 0 })
  }
})

for (const connections of ['are closed', 'stay open']) {
  test(`if its address moves and connections ${connections}, a forwarded client follows, and a direct one reports it`, async (t) => {
    const [blue, green] = [await addNode(t, [], 'blue'), await addNode(t, [], 'green')]
    let target = socketOf(blue)
    const service = await startRelay(t, () => target)
    const direct = await clientOf(t, [service], { checkIntervalMs: 50 })
    const forwarded = await clientOf(t, [service], { checkIntervalMs: 50, routing: 'forwarded' })
    await forwarded.client.set('fleet', 'blue')
    const errors: RingholdError[] = []
    direct.client.on('error', (error) => errors.push(error))
    target = socketOf(green)
    if (connections === 'are closed') service.point(target)
    await until(() => errors.length > 0 && forwarded.changes.length > 0, 'both clients notice')
    t.match(errors, [{ code: 'RINGHOLD_OTHER_FLEET', facts: { node: service.url } }])
    t.strictSame([await direct.client.get('fleet'), await forwarded.client.get('fleet')], ['blue', undefined])
  })
}

test("one foreign node behind a load balancer gets no call while the client's own nodes are down", async (t) => {
  const [own, foreign] = [await addNode(t, [], 'n1'), await addNode(t, [], 'n1')]
  const service = await startRelay(t, socketOf(own))
  const { client, changes } = await clientOf(t, [service], { routing: 'forwarded', failOpen: true })
  const backends = [socketOf(foreign), 'closed']
  service.point(inTurn(() => backends))
  await until(async () => (await client.set('a', 1)).stored || client.status === 'away', 'the client gives up')
  t.strictSame([changes, await keysOn(foreign)], [[], []])
})

test('a command of the CLI fails instead of moving to another fleet', async (t) => {
  const address = await startRelay(t)
  const before = await nodeAt(t, address, 'n1')
  const access = { seeds: [address.url], requestOptions: { timeoutMs: patienceMs }, tls: undefined }
  const restore = withClient(access, async (client) => {
    await client.set('a', 1)
    await before.cut()
    await nodeAt(t, address, 'n1')
    await client.set('b', 1)
  })
  await t.rejects(restore, { code: 'RINGHOLD_FLEET_CHANGED' })
})

test('a fleet with another name is never taken', async (t) => {
  const address = await startRelay(t)
  await nodeAt(t, address, 'n1')
  const { client, changes } = await clientOf(t, [address])
  const other = await addNode(t, [], 'n1', { url: address.url, fleet: 'staging' })
  address.point(socketOf(other))
  await t.rejects(client.set('a', 1), { code: 'RINGHOLD_NO_NODES', executed: 'no' })
  t.strictSame([changes, await keysOn(other)], [[], []])
})
