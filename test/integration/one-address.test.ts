/** Tests how a client chooses between direct routing and forwarding through one address, and moves between the two. */

import type { CacheNode } from '#node/index.js'
import { Ringhold, type RingholdOptions } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode, agree, settle, sharedFleet } from './in-process-fleet.ts'
import { inTurn, type Relay, startRelay, type Target } from './relays.ts'

const keys = Array.from({ length: 30 }, (_, at) => `user:${at}`)
const transports = ['stream', 'post'] as const

/** Returns a fleet of three behind a load balancer. Each node's own address is a relay with the given target. */
async function hiddenFleet(t: Test, target: Target, nodes?: readonly CacheNode[]) {
  const members = nodes ?? (await sharedFleet(3))
  const addresses = await Promise.all(members.map(() => startRelay(t, target)))
  const balancer = await startRelay(
    t,
    inTurn(() => members.map(({ clientUrl }) => clientUrl)),
  )
  const addressMap = Object.fromEntries(members.map(({ config }, at) => [config.name, addresses[at]?.url]))
  const open = (at: number) => (addresses[at] as Relay).point(members[at]?.clientUrl as string)
  const clientOf = (options: Partial<RingholdOptions> = {}) => {
    const client = new Ringhold({ nodes: balancer.url, addressMap, timeoutMs: patienceMs, ...options })
    t.teardown(() => client.destroy())
    return client
  }
  return { addresses, balancer, open, clientOf }
}

function warningsOf(t: Test): string[] {
  const warnings: string[] = []
  t.capture(process, 'emitWarning', (message: string | Error) => void warnings.push(String(message)))
  return warnings
}

for (const transport of transports) {
  test(`the first call succeeds although the members' addresses drop packets (${transport})`, async (t) => {
    const warnings = warningsOf(t)
    const { clientOf, balancer } = await hiddenFleet(t, 'silent')
    // The client tries the members for a part of its shorter timeout. The call would not outlast the connect timeout.
    const client = clientOf({ transport, timeoutMs: 4_000, connectTimeoutMs: 10 * patienceMs })
    t.match(await client.increment(`first:${transport}`, 1, { timeoutMs: patienceMs }), { value: 1 })
    t.equal(client.stats().routing, 'forwarded')
    await client.destroy()
    await until(() => warnings.length > 0, 'the warning')
    t.match(warnings, [new RegExp(`through ${balancer.url}.*RINGHOLD_URL.*addressMap`)])
  })

  test(`no first call fails open while the client finds its route (${transport})`, async (t) => {
    warningsOf(t)
    const { clientOf } = await hiddenFleet(t, 'closed')
    const [writer, counter] = [clientOf({ transport, failOpen: true }), clientOf({ transport, failOpen: true })]
    await writer.setMany(keys.map((key) => [key, 1]))
    t.equal(await counter.count(), keys.length)
    t.equal(writer.stats().failedOpen + counter.stats().failedOpen, 0)
  })

  test(`writes keep their order while the routing changes in both directions (${transport})`, async (t) => {
    const warnings = warningsOf(t)
    const { clientOf, open, addresses } = await hiddenFleet(t, 'closed')
    const client = clientOf({ transport, checkIntervalMs: 50 })
    let rounds = 0
    const writeUntil = async (routing: string) => {
      const wrong: unknown[] = []
      await until(async () => {
        const round = ++rounds
        const results = keys.slice(0, 6).map(async (key) => {
          const calls = [client.set(key, -round), client.set(key, round), client.increment(`count:${key}`)]
          const [value] = await Promise.all([client.get(key), ...calls])
          if (value !== round) wrong.push({ key, value, round })
        })
        await Promise.all(results)
        return client.stats().routing === routing
      }, `routing is ${routing}`)
      t.strictSame(wrong, [])
    }
    await writeUntil('forwarded')
    for (const at of addresses.keys()) open(at)
    await writeUntil('direct')
    for (const address of addresses) address.point('closed')
    await writeUntil('forwarded')
    t.strictSame(await client.getMany(keys.slice(0, 6).map((key) => `count:${key}`)), Array(6).fill(rounds))
    t.equal(warnings.length, 1, 'the client warns once')
  })

  test(`addresses that lead to any member work too (${transport})`, async (t) => {
    warningsOf(t)
    const { clientOf, balancer, addresses } = await hiddenFleet(t, 'closed')
    for (const address of addresses) address.point(balancer.url)
    for (const options of [{}, { addressMap: () => balancer.url }, { routing: 'direct' as const }]) {
      const client = clientOf({ transport, ...options })
      await client.setMany(keys.map((key) => [key, key]))
      t.strictSame(await client.getMany(keys), keys)
    }
  })

  test(`counts stay exact when the node behind the load balancer crashes (${transport})`, async (t) => {
    const nodes: CacheNode[] = []
    for (const name of ['n1', 'n2', 'n3']) nodes.push(await addNode(t, nodes, name))
    await agree(nodes)
    await settle(nodes)
    const { clientOf, balancer } = await hiddenFleet(t, 'closed', nodes)
    balancer.point(inTurn(() => [0, 0, 1].map((at) => nodes[at]?.clientUrl as string)))
    const client = clientOf({ transport, routing: 'forwarded' })
    for (let round = 0; round < 20; round++) {
      const calls = keys.map((key) => client.increment(key))
      await Promise.all([...calls, round === 5 && Promise.race(calls).then(() => nodes[0]?.cut())])
    }
    t.strictSame(await client.getMany(keys), Array(keys.length).fill(20))
  })
}

test('one member that cannot be reached does not change the routing, but two of three do', async (t) => {
  warningsOf(t)
  const { clientOf, open, addresses } = await hiddenFleet(t, 'closed')
  open(0)
  const few = clientOf({ nodes: addresses[0]?.url as string })
  await few.setMany(keys.map((key) => [key, 1]))
  await until(() => few.stats().routing === 'forwarded', 'the client forwards')
  const configured = clientOf({ nodes: addresses.map(({ url }) => url), connectTimeoutMs: patienceMs })
  await configured.setMany(keys.map((key) => [key, 1]))
  t.equal(configured.stats().routing, 'direct', 'seeds that fail count as nodes that are down')
  open(1)
  const most = clientOf()
  await most.setMany(keys.map((key) => [key, 1]))
  t.equal(most.stats().routing, 'direct')
})

test('`routing` forces either mode without a warning, and forwarding turns the near cache off', async (t) => {
  const warnings = warningsOf(t)
  const { clientOf, open, addresses } = await hiddenFleet(t, 'closed')
  await t.rejects(clientOf({ routing: 'direct', timeoutMs: 1_000 }).get('a'), { code: 'RINGHOLD_TIMEOUT' })
  for (const at of addresses.keys()) open(at)
  const [client, writer] = [clientOf({ routing: 'forwarded', nearCache: {} }), clientOf()]
  for (const value of [1, 2]) {
    await writer.setMany(keys.map((key) => [key, value]))
    t.strictSame(await Promise.all(keys.map((key) => client.get(key))), Array(keys.length).fill(value))
  }
  t.match(client.stats(), { routing: 'forwarded', nearCache: { hits: 0 }, nodes: { n1: { requests: 0 } } })
  t.strictSame(warnings, [])
  t.throws(() => clientOf({ routing: 'proxy' as 'auto' }), { code: 'RINGHOLD_BAD_OPTION' })
})
