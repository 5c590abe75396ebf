/** Tests a rolling upgrade while applications with the oldest and the current SDK use the fleet. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Ringhold } from '@ringhold/sdk'
import { type Test, test } from 'tap'
import { patienceMs, until } from '#support/until.js'
import { Application, type Client } from '../end-to-end/application.ts'
import { RollingFleet } from '../end-to-end/rolling-fleet.ts'
import { releasedBuild, releases } from './released-build.ts'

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

test('a rolling upgrade from the oldest supported version loses no data and fails no call', {
  timeout: 10 * patienceMs,
}, async (t) => {
  const [released, oldest] = await Promise.all([releasedBuild(t), releasedBuild(t, releases.first)])
  const old = (await import(pathToFileURL(join(oldest, 'sdk/dist/index.js')).href)) as { Ringhold: typeof Ringhold }
  const fleet = await RollingFleet.start(t, { program: join(released, 'services/cache-node/dist/main.js') })
  const { urls: nodes } = fleet
  await fleet.whole()
  const before: Client = await old.Ringhold.connect({ nodes, timeoutMs })
  await using today = await Ringhold.connect({ nodes, timeoutMs })
  await using byPost = await Ringhold.connect({ nodes, timeoutMs, transport: 'post' })
  const previous = (await import(pathToFileURL(join(released, 'sdk/dist/index.js')).href)) as typeof old
  await using withLeases = await previous.Ringhold.connect({ nodes, timeoutMs })
  for (let at = 0; at < entries.length; at += batchSize) {
    const filled = () => before.setMany(entries.slice(at, at + batchSize)).then(() => true)
    await until(filled, 'the fleet is filled: nodes that have just started may still be slow')
  }
  const uses = [new Application(before, 'before', entries), new Application(today, 'today', entries)]
  for (const at of nodes.keys()) {
    await today.set('tagged', 1, { tags: ['list'] })
    await today.invalidateTag('list')
    t.equal(await today.get('tagged'), undefined, `tags work before node ${at + 1} is upgraded`)
    await checkLoads(t, `before node ${at + 1} is upgraded`, [today, withLeases])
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
  await checkLoads(t, 'after the upgrade', [byPost, withLeases])
  const read = await today.getMany(entries.map(([key]) => key))
  t.strictSame(
    read,
    entries.map(([, value]) => value),
  )
  t.match(await today.increment('count'), { value: 1 })
  t.match(await byPost.increment('count'), { value: 2 })
  await before.close()
})
