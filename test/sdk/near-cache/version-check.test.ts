/** Tests that only the node process which has sent a value confirms its version. */
import type { CacheNode } from '#node/index.js'
// The entry point is a bundle, in which a planted bug could not patch a module.
import { Ringhold } from '#sdk/client.js'
import { defaultAdmission } from '#sdk/near-cache/hot-values.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, settle, startFleet } from '../../integration/in-process-fleet.ts'
import { writeEntry } from '../../node/store/entries.ts'

/** Stores a name on one node, always with the same version, and padded so that it can become hot. */
function plant({ store, ring, clock }: CacheNode, name: string): void {
  const value = Buffer.from(name.padEnd(defaultAdmission.bytesMin))
  const entry = { value, contentType: 'text/plain', version: 1, expiresAt: undefined }
  writeEntry(store, { token: ring.token('key'), cache: 'default', key: Buffer.from('key') }, entry, clock.now())
}

const nameIn = async (client: Ringhold) => (await client.get<string>('key'))?.trim()

/** Reads the key until a node has confirmed the kept value, and returns the name in it. */
function confirmedNameIn(client: Ringhold) {
  return until(async () => {
    const name = await nameIn(client)
    const { hotValues, nearCache } = client.stats()
    return hotValues.served + nearCache.unchanged > 0 && name
  }, 'the client keeps the value')
}

for (const [kept, given] of Object.entries({ 'ttlMs 0': { nearCache: { ttlMs: 0 } }, 'hot values': {} })) {
  const options = { timeoutMs: patienceMs, hedgeAfterMs: patienceMs, ...given }

  test(`with ${kept}, a new coordinator does not confirm the value of the old one`, async (t) => {
    const nodes = await startFleet(t, 2)
    await settle(nodes)
    for (const node of nodes) plant(node, node.config.name)
    await using client = await Ringhold.connect({ nodes: nodes.map(({ clientUrl }) => clientUrl), ...options })
    const first = await confirmedNameIn(client)
    await nodes.find(({ config }) => config.name === first)?.stop()
    t.equal(await nameIn(client), nodes.find(({ config }) => config.name !== first)?.config.name)
  })

  test(`with ${kept}, a new node at the same address does not confirm the value of the old one`, async (t) => {
    const before = await addNode(t, [], 'node')
    await settle([before])
    plant(before, 'before')
    await using client = await Ringhold.connect({ nodes: before.clientUrl, ...options })
    client.on('error', () => {})
    t.equal(await confirmedNameIn(client), 'before')
    const port = Number(new URL(before.clientUrl).port)
    await before.stop()
    const after = await addNode(t, [], 'node', { port })
    await settle([after])
    plant(after, 'after')
    t.equal(await nameIn(client), 'after')
  })
}
