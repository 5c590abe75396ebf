/** Tests merged commands, watches and newer options on keys whose coordinator has version 0.7.0. */

import { Ringhold } from '#sdk/index.js'
import t, { test } from '#tap'
import { RollingFleet } from '../end-to-end/rolling-fleet.ts'
import { releasedNode, releases } from '../long/released-build.ts'
import { RedisClient, type Words } from '../node/resp/redis-client.ts'

const env = { RINGHOLD_RESP_PORT: '0' }
/** The node of version 0.7.0, which is the last without sections. */
const program = await releasedNode(releases.withBursts)
const fleet = await RollingFleet.start(t, { env, program })
await fleet.whole()
for (const index of [0, 1]) await fleet.replace(index, { env })
const port = await fleet.nodes[0]?.respPort()
const client = await Ringhold.connect({ nodes: fleet.urls, connectTimeoutMs: 30_000 })
const { ring } = client
await client.close()

/** Returns a name for which the nodes own the entry, in this order. */
function nameOn(owners: string, start: string, prefix = ''): string {
  const names = Array.from({ length: 500 }, (_, at) => start + at)
  return names.find((name) =>
    ring
      ?.owners(ring.token(prefix + name))
      .join()
      .startsWith(owners),
  ) as string
}

/** Pipelines transactions and scripts that count on a key, and returns their results. */
async function count(redis: RedisClient, key: string): Promise<unknown[]> {
  const pair: Words[] = ['MULTI', `INCR ${key}`, 'EXEC', ['EVAL', "return redis.call('INCR', KEYS[1])", '1', key]]
  const replies = await redis.all(...new Array<Words[]>(10).fill(pair).flat())
  return replies.flat().filter((reply) => reply !== '+OK' && reply !== '+QUEUED')
}

const wrongOf = (counts: unknown[]) => counts.filter((each, at) => each !== at + 1).slice(0, 3)

test('an old coordinator runs waiting commands once each, and what it cannot do is refused and counted', async (t) => {
  const redis = new RedisClient(t, port)
  await redis.one('SELECT 16')
  for (const key of [nameOn('node-3', 'key'), `{${nameOn('node-3', 'tag', '{ringhold:group}')}}`]) {
    t.strictSame(wrongOf(await count(redis, key)), [])
    const refused = /^-ERR .* needs version 0\.8\.0/
    t.match(await redis.all(`SET ${key} 0 IFEQ 20`, `DELIFEQ ${key} 20`), [refused, refused])
    const replies = await redis.all(`WATCH ${key}`, 'MULTI', `INCR ${key}`, 'SET other 1', 'EXEC')
    t.match([replies[0], replies[4]], [refused, [21, /OK/]])
    t.match(await redis.all(`DEL ${key}`, `HSET ${key} f 1`, `HSCAN ${key} 0 NOVALUES`), [1, 1, refused])
    t.match(await redis.all(`DEL ${key}`, `ZADD ${key} 1 m`, `ZSCAN ${key} 0 NOSCORES`), [1, 1, refused])
  }
  const { refusedCommands } = (await (await fetch(`${fleet.urls[0]}/v1/stats`)).json()) as { refusedCommands: object }
  t.strictSame(refusedCommands, { 'set:ifeq': 2, delifeq: 2, watch: 2, 'hscan:novalues': 2, 'zscan:noscores': 2 })
})

test('when an old node takes over after a crash, merged commands count once, and a watch aborts', async (t) => {
  const watcher = new RedisClient(t, port)
  const watched = nameOn('node-2,node-3', 'watched')
  t.equal(await watcher.one(`WATCH ${watched}`), '+OK')
  let crashed: Promise<unknown> | undefined
  const counters = [...'abcdefgh'].map(async (start) => {
    const [redis, key] = [new RedisClient(t, port), nameOn('node-2,node-3', start)]
    const counts: unknown[] = []
    for (let round = 0; round < 20; round++) {
      counts.push(...(await count(redis, key)))
      if (round === 10) crashed ??= fleet.nodes[1]?.end('SIGKILL')
    }
    return wrongOf(counts)
  })
  t.strictSame((await Promise.all(counters)).flat(), [])
  await crashed
  t.strictSame((await watcher.all('MULTI', `INCR ${watched}`, 'EXEC', `GET ${watched}`)).slice(2), [null, null])
})
