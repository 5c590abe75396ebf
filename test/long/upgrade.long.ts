/** Tests a rolling upgrade while applications with the old and the current SDK use the fleet. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Ringhold } from '@ringhold/sdk'
import { type Test, test } from 'tap'
import { patienceMs, until } from '#support/until.js'
import { Application, type Client } from '../fleet/application.ts'
import { RollingFleet } from '../fleet/rolling-fleet.ts'
import { releasedBuild } from './released-build.ts'

const entries = Array.from({ length: 3_000 }, (_, at) => [`key-${at}`, { at, text: 'x'.repeat(at % 300) }] as const)
const batchSize = 500
/** The test does not measure latency, and cores may be shared. */
const timeoutMs = 30_000

test('a rolling upgrade from the oldest supported version loses no data and fails no call', {
  timeout: 10 * patienceMs,
}, async (t) => {
  const released = await releasedBuild(t)
  const old = (await import(pathToFileURL(join(released, 'sdk/dist/index.js')).href)) as { Ringhold: typeof Ringhold }
  const fleet = await RollingFleet.start(t, { program: join(released, 'services/cache-node/dist/main.js') })
  const { urls: nodes } = fleet
  await fleet.whole()
  const before: Client = await old.Ringhold.connect({ nodes, timeoutMs })
  await using today = await Ringhold.connect({ nodes, timeoutMs })
  await using byPost = await Ringhold.connect({ nodes, timeoutMs, transport: 'post' })
  for (let at = 0; at < entries.length; at += batchSize) {
    const filled = () => before.setMany(entries.slice(at, at + batchSize)).then(() => true)
    await until(filled, 'the fleet is filled: nodes that have just started may still be slow')
  }
  const uses = [new Application(before, 'before', entries), new Application(today, 'today', entries)]
  // RELEASED may name a later version, which already supports the newer commands.
  const isFirst = !('increment' in old.Ringhold.prototype)
  if (isFirst) for (const client of [today, byPost]) await rejectsNewCommands(t, client)
  for (const at of nodes.keys()) {
    if (isFirst) await rejectsFleetWideCommands(t, today)
    // Upgraded nodes have a secret, and RINGHOLD_INSECURE lets them accept the old nodes, which have none.
    await fleet.replace(at, { env: { RINGHOLD_SECRET: 'the-secret-of-the-fleet', RINGHOLD_INSECURE: '1' } })
    for (const client of [before, today]) {
      const read = await client.getMany(entries.map(([key]) => key).slice(0, 1_000))
      t.equal(read.filter((value) => value !== undefined).length, 1_000, `after node ${at + 1}`)
    }
  }
  for (const use of uses) {
    await use.stop()
    t.strictSame(use.faults, [], `${use.calls} calls`)
  }
  const read = await today.getMany(entries.map(([key]) => key))
  t.strictSame(
    read,
    entries.map(([, value]) => value),
  )
  t.match(await today.increment('count'), { value: 1 }, 'the upgraded fleet supports the new commands')
  t.match(await byPost.increment('count'), { value: 2 })
  await before.close()
})

const unsupported = { code: 'RINGHOLD_UNSUPPORTED' }

async function rejectsNewCommands(t: Test, client: Ringhold): Promise<void> {
  await t.rejects(client.increment('count'), unsupported, 'increment')
  await t.rejects(client.touch('key-1', { ttlMs: 1 }), unsupported, 'touch')
  await t.rejects(client.getAndTouch('key-1', { ttlMs: 1 }), unsupported, 'getAndTouch')
  await t.rejects(client.take('key-1'), unsupported, 'take')
  await t.rejects(client.getEntry('key-1', { node: 'node-1' }), unsupported, 'getEntry of a node')
  t.equal(await client.getOrSet('loaded', () => 5, { ttlMs: 60_000 }), 5, 'getOrSet loads without a lease')
  await client.update<number>('loaded', (value = 0) => value + 1)
  t.equal(await client.get('loaded'), 6)
  await client.delete('loaded')
}

/** Asserts that commands that need support from every node are rejected while an old node remains. */
async function rejectsFleetWideCommands(t: Test, client: Ringhold): Promise<void> {
  await t.rejects(client.clear(), unsupported, 'clear')
  await t.rejects(client.clear({ prefix: 'key' }), unsupported, 'clear with a prefix')
  await t.rejects(client.keys().next(), unsupported, 'keys')
  await t.rejects(client.count(), unsupported, 'count')
  await t.rejects(client.set('tagged', 1, { tags: ['list'] }), unsupported, 'set with tags')
  await t.rejects(client.invalidateTag('list'), unsupported, 'invalidateTag')
}
