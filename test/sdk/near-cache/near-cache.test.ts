import { Ringhold, type RingholdOptions } from '#sdk/index.js'
import { staleMsMax } from '#sdk/transport/invalidation-stream.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, settle, startFleet } from '../../integration/in-process-fleet.ts'

type Options = Omit<RingholdOptions, 'nodes'>

test('a near cache', { timeout: 5 * patienceMs }, async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  const connect = async (options: Options) => {
    const client = await Ringhold.connect({ nodes: urls, timeoutMs: 30_000, ...options })
    t.teardown(() => client.destroy())
    return client
  }
  const near = await connect({ nearCache: {} })
  const other = await connect({})
  const asked = () => near.stats().requests

  await t.test('serves every kind of repeated read without a request', async (t) => {
    await near.set('user', { name: 'Ada', roles: ['admin'] }, { ttlMs: 60_000 })
    // Retry, because on a busy machine the near cache may have to revalidate with the node.
    await until(async () => {
      const entry = await near.getEntry('user')
      const before = asked()
      t.strictSame(await near.get('user'), { name: 'Ada', roles: ['admin'] })
      t.equal((await near.getEntry('user'))?.version, entry?.version)
      t.match(await near.lookup('user'), { found: true, ttlMs: Number })
      t.equal(await near.has('user'), true)
      t.strictSame(await near.getOrSet('user', () => t.fail('the load function was called')), {
        name: 'Ada',
        roles: ['admin'],
      })
      return asked() === before
    }, 'reads without a request')
    t.equal(Buffer.from((await near.getBytes('user'))?.value ?? []).toString(), '{"name":"Ada","roles":["admin"]}')
  })

  await t.test('returns a value and its TTL when the node cannot watch the key', async (t) => {
    const unwatched = await connect({ nearCache: {}, transport: 'post' })
    await other.set('unwatched', Buffer.from('bytes'), { ttlMs: 600_000 })
    const result = await unwatched.lookup('unwatched')
    t.match(result, { found: true })
    t.ok(result.found && (result.ttlMs ?? 0) > 300_000, "the TTL matches the node's", { result })
  })

  await t.test('keeps an array with more elements than a call can take as arguments', async (t) => {
    await near.set('long', new Array(400_000).fill(0))
    await until(async () => {
      const before = asked()
      t.equal((await near.get<number[]>('long'))?.length, 400_000)
      return asked() === before
    }, 'the near cache serves it')
  })

  await t.test('serves getMany, and fetches only the keys that it lacks', async (t) => {
    const keys = ['a', 'b', 'absent', 'c', 'a']
    await near.setMany([
      ['a', 1],
      ['b', { two: 2 }],
      ['c', 3],
    ])
    const expected = [1, { two: 2 }, undefined, 3, 1]
    t.strictSame(await near.getMany(keys), expected)
    await until(async () => {
      const before = asked()
      t.strictSame(await near.getMany(keys), expected)
      return asked() === before + 1
    }, 'a request for only one key')
    await other.set('b', 'new')
    await until(async () => (await near.getMany(keys))[1] === 'new', 'the invalidation')
    t.strictSame(await near.getMany([]), [])
  })

  await t.test('counts its hits in the progress of getMany', async (t) => {
    await near.set('cached', 1)
    for (const keys of [['cached'], ['cached', 'absent']]) {
      await until(async () => {
        const before = asked()
        const progress: unknown[] = []
        await near.getMany(keys, { onProgress: (each) => progress.push(each) })
        await until(() => progress.length > 0, 'the progress is reported')
        t.strictSame(progress, [{ done: keys.length, total: keys.length }])
        return asked() === before + keys.length - 1
      }, 'a hit')
    }
  })

  await t.test('serves a call that has a signal, unless the signal is aborted', async (t) => {
    await near.set('signalled', 1)
    await until(async () => {
      const before = asked()
      await near.get('signalled', { signal: new AbortController().signal })
      return asked() === before
    }, 'a hit')
    const reason = new Error('the page was left')
    await t.rejects(near.get('signalled', { signal: AbortSignal.abort(reason) }), reason)
    await t.rejects(near.getMany(['signalled'], { signal: AbortSignal.abort(reason) }), reason)
  })

  await t.test('returns one shared, deeply frozen object, but a copy of bytes', async (t) => {
    await near.set('object', { list: [{ deep: 1 }] })
    await near.set('bytes', Buffer.from([1, 2, 3]))
    const first = await near.get<{ list: object[] }>('object')
    await until(async () => (await near.get('object')) === first, 'the same object')
    t.ok(first && [first, first.list, first.list[0]].every(Object.isFrozen))
    for (let time = 0; time < 3; time++) {
      const bytes = await near.get<Buffer>('bytes')
      t.ok(Buffer.isBuffer(bytes))
      t.strictSame([...(bytes ?? [])], [1, 2, 3])
      bytes?.fill(0)
    }
  })

  await t.test("reflects the client's own writes immediately, even before they resolve", async (t) => {
    for (let count = 1; count < 10; count++) {
      await near.set('own', count)
      t.equal(await near.get('own'), count)
      const written = near.set('own', -count)
      t.equal(await near.get('own'), -count)
      await written
      t.equal(await near.get('own'), -count)
    }
    await near.delete('own')
    t.equal(await near.get('own'), undefined)
    await near.set('own', 1)
    await near.get('own')
    await near.clear()
    t.equal(await near.get('own'), undefined)
  })

  await t.test('is invalidated when another client writes, deletes or clears', async () => {
    const sees = (value: unknown) => until(async () => (await near.get('shared')) === value, `it is ${value}`)
    await near.set('shared', 0)
    await near.get('shared')
    await other.set('shared', 1)
    await sees(1)
    await other.increment('shared')
    await sees(2)
    await other.delete('shared')
    await sees(undefined)
    await other.set('shared', 3)
    await sees(3)
    await other.clear()
    await sees(undefined)
  })

  await t.test('drops the entries that have an invalidated tag, and keeps serving the others', async (t) => {
    const mine = near.cache('tagged', { nearCache: {} })
    const theirs = other.cache('tagged')
    const keys = ['hit', 'spared', 'untagged']
    await theirs.set('spared', 2, { tags: ['other'] })
    await theirs.set('untagged', 3)
    for (const invalidator of [theirs, mine]) {
      // Retry, because on a busy machine the near cache may have to revalidate with the node.
      await until(async () => {
        await theirs.set('hit', 1, { tags: ['first', 'größe'] })
        await until(async () => (await mine.getMany(keys))[0] === 1, 'the value is cached')
        await invalidator.invalidateTag(['unused', 'größe'])
        if (invalidator === mine) t.equal(await mine.get('hit'), undefined)
        await until(async () => (await mine.get('hit')) === undefined, 'the invalidation')
        const before = asked()
        t.strictSame(await mine.getMany(['spared', 'untagged']), [2, 3])
        return asked() === before
      }, 'the other entries need no request')
    }
  })

  await t.test('is not disturbed by changes to the same key in another cache', async (t) => {
    await near.set('twin', 1, { tags: ['twin'] })
    await until(async () => {
      await near.get('twin')
      for (const client of [near, other]) {
        await client.cache('elsewhere').set('twin', 2)
        await client.cache('elsewhere').invalidateTag('twin')
        await client.cache('elsewhere').clear()
      }
      const before = asked()
      t.equal(await near.get('twin'), 1)
      return asked() === before
    }, 'a read without a request')
  })

  await t.test('serves no value beyond its TTL', async (t) => {
    const hits = () => near.stats().nearCache.hits
    await until(async () => {
      await other.set('short', 1, { ttlMs: 300 })
      await near.get('short')
      const before = hits()
      return (await near.get('short')) === 1 && hits() > before
    }, 'the near cache serves it')
    const expiredMs = performance.now() + 300
    await until(() => performance.now() > expiredMs, 'the TTL has passed')
    const before = hits()
    await until(async () => (await near.get('short')) === undefined, 'it has expired on the node')
    t.equal(hits(), before)
  })

  await t.test('revalidates by version after nearCache.ttlMs, without transferring the value again', async (t) => {
    const impatient = near.cache('impatient', { nearCache: { ttlMs: 1 } })
    await impatient.set('page', 'x'.repeat(10_000))
    await impatient.get('page')
    const { unchanged } = near.stats().nearCache
    await until(async () => {
      t.equal((await impatient.get<string>('page'))?.length, 10_000)
      return near.stats().nearCache.unchanged > unchanged
    }, 'a revalidation')
  })

  await t.test('stays within bytesMax', async (t) => {
    const small = near.cache('small', { nearCache: { bytesMax: 10_000 } })
    const before = near.stats().nearCache.bytes
    for (let key = 0; key < 20; key++) {
      await small.set(`key-${key}`, 'x'.repeat(1_000))
      t.equal((await small.get<string>(`key-${key}`))?.length, 1_000)
    }
    t.ok(near.stats().nearCache.bytes - before <= 10_000)
  })

  await t.test('rejects invalid options, and options that differ for the same cache', async (t) => {
    t.equal(near.cache('named', { nearCache: {} }).name, 'named')
    near.cache('named', { nearCache: {} })
    t.throws(() => near.cache('named', { nearCache: { ttlMs: 5 } }), { code: 'RINGHOLD_BAD_OPTION' })
    for (const nearCache of [true, { bytesMax: 0 }, { ttl: 5 }, { bytesMax: '1MiB' }]) {
      t.throws(() => near.cache('wrong', { nearCache: nearCache as object }), { code: 'RINGHOLD_BAD_OPTION' })
    }
    t.throws(() => near.cache('wrong', { nearCache: { ttlMs: -1 } }), { code: 'RINGHOLD_BAD_TTL' })
  })

  await t.test('caches nothing if the transport cannot deliver invalidations', async (t) => {
    const posting = await connect({ transport: 'post', nearCache: {} })
    await posting.set('posted', 1)
    for (let time = 0; time < 3; time++) t.equal(await posting.get('posted'), 1)
    t.match(posting.stats().nearCache, { hits: 0, misses: 3, entries: 0 })
  })

  await t.test('serves no reads after the client is closed', async (t) => {
    const closing = await connect({ nearCache: {} })
    await closing.set('last', 1)
    await closing.get('last')
    await closing.close()
    await t.rejects(closing.get('last'), { code: 'RINGHOLD_CLOSED' })
  })
})

test('clearing a prefix invalidates a near-cached value that the node has evicted', {
  timeout: 5 * patienceMs,
}, async (t) => {
  const node = await addNode(t, [], 'small', { memoryBytesMax: 16 * 2 ** 20 })
  await settle([node])
  const options = { nodes: [node.clientUrl], timeoutMs: 30_000 }
  await using near = await Ringhold.connect({ ...options, nearCache: { ttlMs: 3_600_000 } })
  await using other = await Ringhold.connect(options)
  await other.set('user:1', 'Ada')
  await until(async () => (await near.get('user:1')) === 'Ada' && near.stats().nearCache.hits > 0, 'it is cached')
  const filler = Buffer.alloc(250_000)
  let fillers = 0
  await until(async () => {
    for (let batch = 0; batch < 64; batch++) {
      await other.set(`filler:${++fillers}`, filler)
      for (let reads = 0; reads < 3; reads++) await other.has(`filler:${fillers}`)
      // Keep reading through the near cache. An idle near cache revalidates its values with the node, which would
      // defeat this test.
      await near.get('user:1')
    }
    return (await other.count({ prefix: 'user:' })) === 0
  }, 'the node has evicted it')
  await other.clear({ prefix: 'user:' })
  const staleUntil = performance.now() + staleMsMax
  await until(
    async () => (await near.get('user:1')) === undefined || performance.now() > staleUntil,
    'the invalidation or its deadline',
  )
  t.equal(await near.get('user:1'), undefined)
})
