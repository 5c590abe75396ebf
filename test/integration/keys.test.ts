/** Tests listing, counting and clearing the keys of a cache, through the SDK and HTTP, against an in-process fleet. */
import { BentoDriver } from '#sdk/adapters/bentocache.js'
import { KeyvRinghold } from '#sdk/adapters/keyv.js'
import { test } from '#tap'
import { directOnly, Ringhold } from './client.ts'
import { addNode, settle, startFleet } from './in-process-fleet.ts'

const users = Array.from({ length: 300 }, (_, at) => `user:${at}`)

async function listed(keys: AsyncIterable<string>): Promise<string[]> {
  const found: string[] = []
  for await (const key of keys) found.push(key)
  return found.sort()
}

test('keys are listed, counted and cleared for the whole fleet, from any node', async (t) => {
  const nodes = await startFleet(t, 3)
  await settle(nodes)
  const client = await Ringhold.connect({ nodes: nodes.map(({ clientUrl }) => clientUrl), timeoutMs: 30_000 })
  t.teardown(() => client.destroy())
  const space = client.cache('shop')
  await space.setMany([...users, 'été', 'a/b?c'].map((key) => [key, { key }]))
  await client.set('elsewhere', 1)

  t.strictSame(await listed(space.keys()), [...users, 'été', 'a/b?c'].sort())
  t.strictSame(await listed(space.keys({ prefix: 'ét' })), ['été'])
  t.equal(await space.count(), 302)
  t.equal(await space.count({ prefix: 'user:1' }), 111)
  for await (const [key, value] of space.entries({ prefix: 'user:29' })) t.strictSame(value, { key })

  const base = `${nodes[1]?.clientUrl}/v1/caches/shop`
  const found: string[] = []
  let cursor = ''
  do {
    const reply = await fetch(`${base}/keys?limit=50&prefix=user:&cursor=${cursor}`.replace(/&cursor=$/, ''))
    const page = (await reply.json()) as { keys: string[]; cursor?: string }
    t.ok(page.keys.length <= 50)
    found.push(...page.keys)
    cursor = page.cursor ?? ''
  } while (cursor !== '')
  t.strictSame(found.sort(), [...users].sort())

  await space.clear({ prefix: 'user:1' })
  t.equal(await space.count(), 191)

  await t.test('an empty or misspelled prefix is rejected instead of clearing the whole cache', async (t) => {
    const nothing = process.env.NO_SUCH_VARIABLE
    await t.rejects(space.clear({ prefix: nothing }), { code: 'RINGHOLD_BAD_OPTION' })
    await t.rejects(space.clear({ prefix: '' }), { code: 'RINGHOLD_BAD_OPTION' })
    const rows: [path: string, status: number, code: string][] = [
      ['keys?prefix=', 400, 'RINGHOLD_BAD_OPTION'],
      ['keys/', 400, 'RINGHOLD_BAD_KEY'],
      ['keys?prefiks=user:', 400, 'RINGHOLD_BAD_REQUEST'],
    ]
    for (const [path, status, code] of rows) {
      const reply = await fetch(`${base}/${path}`, { method: 'DELETE' })
      t.match([reply.status, await reply.json()], [status, { code }], path)
    }
    t.equal(await space.count(), 191)
  })

  await t.test('a prefix of up to 447 bytes finds shortened keys, and a longer one is rejected', async (t) => {
    const long = client.cache('long')
    const start = 'x'.repeat(447)
    const keys = [
      start,
      `${start}a`,
      start + 'a'.repeat(200),
      start + 'b'.repeat(200),
      'x'.repeat(446) + 'y'.repeat(200),
    ]
    await long.setMany(keys.map((key) => [key, 1]))
    const refusal = { code: 'RINGHOLD_BAD_OPTION', message: /first 447 bytes.*shorter prefix/ }
    for (const prefix of [`${start}a`, `${start}*`, '😀'.repeat(112), 'x'.repeat(20_000)]) {
      await t.rejects(long.clear({ prefix, failOpen: true }), refusal)
      await t.rejects(long.count({ prefix }), refusal)
      await t.rejects(long.keys({ prefix }).next(), refusal)
      await t.rejects(long.entries({ prefix }).next(), refusal)
    }
    t.equal(await long.count({ prefix: start }), 4)
    await long.clear({ prefix: start })
    t.strictSame(await long.getMany(keys), [undefined, undefined, undefined, undefined, 1])
  })

  await t.test('Keyv and BentoCache, which hide errors, can clear a namespace of any length', async (t) => {
    const cache = client.cache('namespaces')
    await cache.set('x'.repeat(100) + '!'.repeat(600), 1)
    for (const namespace of ['x'.repeat(447), 'x'.repeat(20_000), '😀'.repeat(112)]) {
      const keyv = Object.assign(new KeyvRinghold(cache), { namespace })
      for (const store of [keyv, new BentoDriver({ cache, prefix: namespace })]) {
        for (const key of ['!', '!'.repeat(200)]) await store.set(key, '1')
        t.equal(await cache.count(), 3)
        await store.clear()
        t.equal(await cache.count(), 1)
      }
    }
  })

  await t.test('an invalid page limit or cursor is rejected', async (t) => {
    for (const query of ['limit=0', 'limit=10001', 'limit=x', 'cursor=nowhere', 'cursor=99999']) {
      const reply = await fetch(`${base}/keys?${query}`)
      t.match([reply.status, await reply.json()], [400, { code: 'RINGHOLD_BAD_REQUEST' }], query)
    }
  })

  await t.test('getEntry with a node name returns the local copy on that node', directOnly, async (t) => {
    const held = await Promise.all(['n1', 'n2', 'n3'].map((node) => space.getEntry('user:2', { node })))
    t.strictSame(held.map((entry) => entry?.role).sort(), ['coordinator', 'replica', undefined])
    for (const entry of held) if (entry) t.match(entry, { ...(await space.getEntry('user:2')) })
    await t.rejects(space.getEntry('user:2', { node: 'n4' }), { code: 'RINGHOLD_BAD_OPTION' })
  })

  await space.clear()
  t.equal(await space.count(), 0)
  t.equal(await client.get('elsewhere'), 1)
})

test('a count agrees with a listing beside expired, stale, missing, invalidated and deleted entries', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  await using client = await Ringhold.connect({ nodes: nodes.map(({ clientUrl }) => clientUrl), timeoutMs: 30_000 })
  const keysOf = (kind: string) => users.slice(0, 40).map((user) => `${kind}:${user}`)
  const store = (kind: string, options = {}) =>
    client.setMany(
      keysOf(kind).map((key) => [key, 1]),
      options,
    )
  await store('cleared')
  await client.clear()
  await store('plain')
  await store('tagged', { tags: ['kept'] })
  await store('fresh', { ttlMs: 600_000, staleMs: 600_000 })
  await store('expired', { ttlMs: 1 })
  await store('stale', { ttlMs: 1, staleMs: 600_000 })
  await store('invalidated', { tags: ['gone'] })
  await store('deleted')
  await client.getOrSetMany(keysOf('missing'), () => new Map(), { missingTtlMs: 600_000 })
  await client.invalidateTag('gone')
  await client.deleteMany(keysOf('deleted'))
  const expected = ['fresh', 'plain', 'tagged'].flatMap(keysOf).sort()
  t.strictSame(await listed(client.keys()), expected)
  t.equal(await client.count(), expected.length)
  t.strictSame(
    await listed(client.keys({ includeStale: true })),
    [...expected, ...keysOf('stale'), ...keysOf('missing')].sort(),
  )
})

test('entries that expired while the machine was suspended are not listed', async (t) => {
  const node = await addNode(t, [], 'n1')
  await using client = await Ringhold.connect({ nodes: [node.clientUrl], timeoutMs: 30_000 })
  await client.set('stays', 1)
  await client.set('expires', 1, { ttlMs: 60_000 })
  node.clock.skip(61_000)
  t.strictSame((await node.scans.keys({ cache: 'default' })).keys, ['stays'])
})
