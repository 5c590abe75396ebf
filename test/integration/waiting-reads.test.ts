/** Tests how the nodes count a `getOrSet` that waits for another client's load. */
import { Ringhold } from '@ringhold/sdk'
import { test } from '#tap'
import { called } from '../cli/ringhold.ts'
import { settle, startFleet } from './in-process-fleet.ts'

test("a call that waits for another client's load counts as one read", async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const url = nodes[0].clientUrl
  const options = { nodes: [url], timeoutMs: 20_000, hedgeAfterMs: 0 }
  await using loader = await Ringhold.connect(options)
  await using direct = await Ringhold.connect(options)
  await using forwarded = await Ringhold.connect({ ...options, routing: 'forwarded' })

  const counted = async (name) => {
    const run = async (command) => JSON.parse((await called([command, '--json'], { RINGHOLD_NODES: url })).stdout)
    const [recent, total] = [await run('misses'), await run('caches')].map(({ caches }) =>
      caches.find((cache) => cache.name === name),
    )
    t.strictSame([total.hits, total.misses], [recent.hits, recent.misses], 'the statistics agree')
    return recent
  }

  /** Loads ten keys, while each of two other clients has `calls` calls waiting. Returns what the nodes have counted. */
  const load = async (name, value, calls) => {
    for (let at = 0; at < 10; at++) {
      const key = `k${at}`
      const waiters = []
      await loader.cache(name).getOrSet(key, async () => {
        for (const client of [direct, forwarded]) {
          for (let call = 0; call < calls; call++) waiters.push(client.cache(name).getOrSet(key, () => value))
          // This read follows theirs on the same connection, and counts in another cache.
          await client.get(key)
        }
        return value
      })
      await Promise.all(waiters)
    }
    return counted(name)
  }

  const served = await load('served', 'a row', 4)
  t.strictSame([served.hits, served.misses, served.advice], [80, 10, undefined], 'it is a hit if the load is stored')
  const unserved = await load('unserved', undefined, 1)
  t.strictSame([unserved.hits, unserved.causes.never], [0, 30], 'it is a miss if the client must load the key itself')

  for (let at = 0; at < 10; at++) {
    const key = `k${at}`
    await loader.cache('unawaited').getOrSet(key, async () => {
      await direct.cache('unawaited', { nearCache: {} }).get(key)
      await forwarded.cache('unawaited').lookup(key)
      await fetch(`${url}/v1/caches/unawaited/keys/${key}`, { method: 'HEAD', headers: { 'ringhold-include': 'tags' } })
      return 'a row'
    })
  }
  t.hasStrict(await counted('unawaited'), { hits: 0, misses: 40 }, 'reads that do not wait for the load remain misses')
})
