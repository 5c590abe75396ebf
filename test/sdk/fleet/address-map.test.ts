import { type AddressMap, Ringhold, type RingholdError } from '#sdk/index.js'
import { until } from '#support/until.ts'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'

testEachTransport(
  'addressMap overrides node URLs by name, by advertised URL, or with a function',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 2)
    const real = new Map(fleet.members.map(({ name, url }) => [name, url]))
    for (const node of fleet.members) node.url = `http://${node.name}.internal:7001`
    const byFunction: AddressMap = ({ name, url }) => (url.includes('internal') ? real.get(name) : undefined)
    const byUrl = Object.fromEntries(fleet.members.map(({ name, url }) => [url, real.get(name) as string]))
    for (const addressMap of [Object.fromEntries(real), byUrl, byFunction]) {
      await using cache = await Ringhold.connect({ transport, nodes: [...real.values()], addressMap })
      for (const key of ['a', 'b', 'c', 'd']) t.equal((await cache.set(key, 1)).stored, true)
      t.equal(cache.nodeUrl('node-1'), real.get('node-1'))
      t.equal(cache.topology?.members[0]?.url, 'http://node-1.internal:7001')
    }
  },
)

testEachTransport(
  'if addressMap throws for one node, the error is emitted and the node is reached through the others',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 3)
    const node = fleet.owner('a')
    const addressMap = ({ name }: { name: string }) => {
      if (name === node.name) throw new Error('no idea')
      return undefined
    }
    await using cache = new Ringhold({ transport, nodes: fleet.urls, addressMap })
    const errors: RingholdError[] = []
    cache.on('error', (error) => errors.push(error))
    t.equal((await cache.set('a', 1)).stored, true)
    t.equal(node.store.size, 1)
    await until(() => errors.length > 0, 'the event')
    t.match(errors[0], { code: 'RINGHOLD_BAD_OPTION', message: new RegExp(`${node.name} has no usable address`) })
  },
)

testEachTransport('if no node has a usable address, the error lists the nodes', async (t, transport) => {
  const fleet = await fakeFleet(t, 2)
  await using cache = await Ringhold.connect({
    transport,
    nodes: fleet.urls,
    addressMap: () => 'nowhere',
    routing: 'direct',
  })
  await t.rejects(cache.get('a'), {
    code: 'RINGHOLD_NO_NODES',
    message: /node-1 \(no usable address\), node-2 \(no usable address\)/,
  })
})
