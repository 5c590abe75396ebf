/** The hot values of a real client, 3 ms from the nodes. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { Cache } from '#sdk/cache.js'
import { defaultAdmission } from '#sdk/near-cache/hot-values.js'
import { hash32 } from '#sdk/ring/hash.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { assertPrivateCopies, damage } from '../../sdk/private-copies.ts'
import { freezableValues, typedValues } from '../../sdk/typed-values.ts'
import { checking } from './application.ts'
import { runOutages } from './outages.ts'
import { runPlan } from './run.ts'
import { simulate } from './sdk-world.ts'
import { brokenConnections, gatewayCrash, lostMessages, storedPlans } from './stored-plans.ts'

const times = (length, make) => Array.from({ length }, (_, at) => make(at))
const padding = 'x'.repeat(defaultAdmission.bytesMin)
const rowOf = (id) => ({ id, padding, at: new Date(5), parts: [{ id }] })
const statsOf = ({ engine }) => engine.stats().hotValues

async function warm({ cache }, ...keys) {
  for (let read = 0; read < defaultAdmission.reads; read++) await cache.getMany(keys)
}

/** Reads a key until its value is served as a hot value, however often the key has changed. */
async function heat(client, key) {
  for (let left = 2 + defaultAdmission.skips; (await servedIn(client, () => warm(client, key))) === 0; left--)
    assert.ok(left > 0, 'the value never becomes hot')
}

/** Returns how many reads of `work` the client's hot values have served. */
async function servedIn(client, work) {
  const before = statsOf(client).served
  await work()
  return statsOf(client).served - before
}

test('hot values', async (t) => {
  const { oracle } = await simulate({ seed: 1, nodes: 2, copies: 2, latencyMs: [3, 3] }, async (world) => {
    const { time, network } = world
    const scenario = (title, run, options = {}) =>
      t.test(title, async (t) => {
        const cache = `cache-${world.applications.length}`
        const connect = (more) => world.connect({ cache, ...more })
        const client = await time.until(connect(options))
        const plain = await time.until(connect({ hotValuesBytesMax: 0 }))
        await time.until(run(t, client, plain.cache, connect))
        t.match(statsOf(plain), { served: 0, entries: 0 }, 'the option 0 turns them off')
        await time.until(Promise.all([client.engine.destroy(), plain.engine.destroy()]))
        t.match(statsOf(client), { entries: 0, bytes: 0 }, 'a closed client has none')
      })

    await scenario('every reading method of every handle gets a copy of one template', async (t, client, plain) => {
      const { cache, state } = client
      await plain.set('row', rowOf(1))
      await warm(client, 'row')
      const other = new Cache(state, cache.name)
      const load = () => t.fail('the loader ran')
      const [bytes, { hits, requests }] = [client.bytes, client.engine.stats()]
      const reads = [
        await other.get('row'),
        ...(await cache.getMany(['row', 'row'])),
        await cache.getOrSet('row', load),
        ...(await other.getOrSetMany(['row'], load)),
        await cache.wrap(load, { key: () => 'row' })(),
      ]
      assertPrivateCopies(reads, rowOf(1))
      t.match(client.engine.stats(), { hits: hits + 6, requests: requests + 6, hotValues: { served: 6, entries: 1 } })
      t.ok(client.bytes - bytes < 6 * padding.length, 'the value was not sent')
      t.equal(await new Cache(state, 'another').get('row'), undefined)
      t.strictSame((await cache.getEntry('row')).value, rowOf(1))
    })

    await scenario('only a large value that is often read unchanged is kept', async (t, client, plain) => {
      const values = {
        tiny: { id: 1 },
        pattern: [/a/, padding],
        bytes: Buffer.alloc(defaultAdmission.binaryBytesMin - 1),
      }
      await plain.setMany(Object.entries({ ...values, rare: rowOf(0), text: padding }))
      for (let round = 0; round < 4; round++) {
        await plain.set('changing', rowOf(round))
        for (let read = 1; read < defaultAdmission.reads; read++) await client.cache.get('changing')
        await warm(client, ...Object.keys(values))
        await client.cache.get('rare')
      }
      t.strictSame(await client.cache.getMany(Object.keys(values)), Object.values(values))
      t.match(statsOf(client), { served: 0, entries: 0 })
      await warm(client, 'text')
      t.strictSame([await client.cache.get('text'), statsOf(client).served], [padding, 1])
    })

    await scenario(
      'a key that changes soon after it has become hot rarely gets a template',
      async (t, client, plain) => {
        const rounds = 2 * (defaultAdmission.skips + 1)
        for (let round = 0; round < rounds; round++) {
          await plain.set('row', rowOf(round))
          await warm(client, 'row')
          await client.cache.get('row')
        }
        t.equal(statsOf(client).served, 2)
        await plain.set('row', rowOf(rounds))
        await t.resolves(heat(client, 'row'), 'a value that stays becomes hot again')
      },
    )

    await scenario('large byte arrays are hot, and each caller gets its own memory', async (t, client, plain) => {
      const size = defaultAdmission.binaryBytesMin
      for (const value of [
        Buffer.alloc(size, 1),
        new Uint8Array(size).fill(2),
        { vector: new Float32Array(99).fill(3) },
      ]) {
        await plain.set('bytes', value)
        await heat(client, 'bytes')
        damage(await client.cache.get('bytes'))
        const copies = [await client.cache.get('bytes'), await client.cache.getOrSet('bytes', () => t.fail())]
        t.doesNotThrow(() => assertPrivateCopies(copies, value))
      }
    })

    await scenario('two keys with the same hash keep their own values', async (t, client, plain) => {
      const byHash = new Map()
      let keys: string[] | undefined
      for (let at = 0; keys === undefined; at++) {
        const [key, hash] = [`row-${at}`, hash32(`row-${at}`, 0)]
        if (byHash.has(hash)) keys = [byHash.get(hash), key]
        byHash.set(hash, key)
      }
      await plain.setMany(keys.map((key) => [key, rowOf(key)]))
      for (const key of [...keys, ...keys]) {
        await heat(client, key)
        t.strictSame(await client.cache.getMany(keys), keys.map(rowOf))
        t.equal(statsOf(client).entries, 1)
      }
    })

    const budget = { hotValuesBytesMax: 20_000 }
    await scenario(
      'a full table keeps its values while they are read, and then takes a new working set',
      async (t, client, plain) => {
        const [first, second] = ['a', 'b'].map((name) => times(40, (at) => `${name}${at}`))
        await plain.setMany([...first, ...second].map((key) => [key, rowOf(key)]))
        await plain.set(
          'pairs',
          times(200, (at) => [at % 10, 1]),
        )
        const servedOf = (keys) => servedIn(client, () => client.cache.getMany(keys))
        await warm(client, 'pairs')
        t.equal(statsOf(client).entries, 0, 'a template that takes over a quarter of the budget is refused')
        await warm(client, ...first)
        const { entries, bytes } = statsOf(client)
        t.ok(entries > 5 && entries < first.length && bytes <= budget.hotValuesBytesMax, `${entries} fit`)
        for (let round = 0; round < 3; round++) await warm(client, ...first, ...second)
        t.strictSame([await servedOf(first), await servedOf(second)], [entries, 0])
        for (let round = 0; round < 2; round++) await warm(client, ...second)
        t.ok((await servedOf(second)) >= entries - 1)
        t.ok(statsOf(client).bytes <= budget.hotValuesBytesMax)
      },
      budget,
    )

    await scenario('a value stays hot through a hedged read and a reconnection', async (t, client, plain) => {
      await plain.set('row', rowOf(1))
      await time.sleep(2_000)
      await warm(client, 'row')
      const read = async () => t.strictSame(await client.cache.get('row'), rowOf(1))
      const owner = client.engine.fleet.ownerOf('row')
      network.cut(client.name, owner)
      t.strictSame([await servedIn(client, read), client.engine.stats().hedgeWins], [0, 1])
      t.equal(statsOf(client).entries, 1)
      await time.sleep(5_000)
      network.heal(client.name, owner)
      await time.sleep(10_000)
      const served = []
      while (served.length < defaultAdmission.reads / 2) served.push(await servedIn(client, read))
      t.strictSame([served[0], served.at(-1)], [0, 1], `only the new connection's own reply counts: ${served}`)
    })

    await scenario(
      'after a delete, 200 callers in each of two clients share one load',
      async (t, client, plain, connect) => {
        const clients = [client, await connect()]
        const loadsFor = async (result) => {
          await plain.set('row', rowOf(0))
          for (const each of clients) await heat(each, 'row')
          await plain.delete('row')
          let loads = 0
          const load = () => time.sleep(20).then(() => ++loads && result)
          const values = await Promise.all(
            clients.flatMap(({ cache }) => times(200, () => cache.getOrSet('row', load))),
          )
          assertPrivateCopies(values, result)
          return loads
        }
        t.equal(await loadsFor(rowOf(1)), 1)
        t.equal(await loadsFor(undefined), clients.length, 'nothing is stored for the other client')
      },
    )

    await scenario('in an outage, 200 callers share one load and never get the template', async (t, client, plain) => {
      await plain.set('row', rowOf(0))
      await warm(client, 'row')
      for (const node of world.seedNames) network.cut(client.name, node)
      let loads = 0
      const load = () => time.sleep(20).then(() => rowOf(++loads))
      assertPrivateCopies(await Promise.all(times(200, () => client.cache.getOrSet('row', load))), rowOf(1))
      t.equal(await client.cache.get('row', { failOpen: true }), undefined)
      for (const node of world.seedNames) network.heal(client.name, node)
    })

    await scenario(
      'callers of a hot value that time out one after another share one load',
      async (t, client, plain) => {
        await plain.set('row', rowOf(0))
        await warm(client, 'row')
        let loads = 0
        const read = () => client.cache.getOrSet('row', () => rowOf(++loads), { timeoutMs: 300 })
        for (const expected of [1, 2]) {
          for (const node of world.seedNames) network.cut(node, client.name)
          const values = await Promise.all(times(10, (at) => time.sleep(20 * at).then(read)))
          t.doesNotThrow(() => assertPrivateCopies(values, rowOf(expected)))
          for (const node of world.seedNames) network.heal(node, client.name)
          await time.sleep(5_000)
        }
      },
    )

    await scenario('a slow reader of a hot value shares a load that ends while it reads', async (t, client, plain) => {
      const validate = (value) => time.sleep(100).then(() => ({ value }))
      const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const
      const [slow, near] = [{ schema }, { nearCache: {} }].map(
        (options) => new Cache(client.state, plain.name, options),
      )
      await plain.set('row', rowOf(0), { ttlMs: 500, staleIfErrorMs: 60_000 })
      await warm(client, 'row')
      await time.sleep(500)
      let loads = 0
      const read = (cache) => cache.getOrSet('row', () => rowOf(++loads), { ttlMs: () => 0, staleIfErrorMs: 60_000 })
      t.strictSame(await Promise.all([read(slow), read(near)]), [rowOf(1), rowOf(1)])
    })

    await scenario('the load of a key that was hot undoes no invalidation', async (t, client, plain) => {
      const tagged = { tags: ['rows'] }
      for (const invalidate of [() => plain.delete('row'), () => plain.invalidateTag('rows')]) {
        await plain.set('row', rowOf(0), tagged)
        await heat(client, 'row')
        await invalidate()
        await client.cache.getOrSet('row', () => invalidate().then(() => rowOf(1)), tagged)
        t.equal(await plain.get('row'), undefined)
      }
    })

    await scenario(
      'every read equals a plain one, whatever callers and writers do',
      async (t, client, plain) => {
        const stale = { ttlMs: 400, staleMs: 400 }
        const writes = {
          set: (cache, value) => cache.set('key', value, { tags: ['tag'] }),
          expiring: (cache, value) => cache.set('key', value, { ttlMs: 400 }),
          stale: (cache, value) => cache.set('key', value, stale),
          text: (cache, value) => cache.set('key', padding + value.length),
          setMany: (cache, value) => cache.setMany([['key', value]]),
          update: (cache, value) => cache.update('key', () => value),
          refresh: (cache, value) => cache.refresh('key', () => value, stale),
          markStale: (cache) => cache.markStale('key'),
          touch: (cache) => cache.touch('key', { ttlMs: 400 }),
          take: (cache) => cache.take('key'),
          delete: (cache) => cache.delete('key'),
          invalidateTag: (cache) => cache.invalidateTag('tag'),
          increment: (cache) => cache.delete('key').then(() => cache.increment('key')),
          wait: () => time.sleep(400),
        }
        const values = fc.oneof({ arbitrary: freezableValues, weight: 3 }, { arbitrary: typedValues, weight: 1 })
        const steps = fc.array(fc.tuple(fc.constantFrom(...Object.keys(writes)), values, fc.boolean()), {
          maxLength: 6,
        })
        const seen = new Set()
        const readsAlike = async (steps) => {
          for (const [write, value, isOwn] of steps) {
            await writes[write](isOwn ? client.cache : plain, [value, padding])
            // No entry expires between the reads that are compared.
            const { ttlMs = Number.POSITIVE_INFINITY } = (await plain.getEntry('key')) ?? {}
            if (ttlMs < 100) await time.sleep(100)
            for (let round = 0; round < 6; round++) {
              const [expected, one, [other]] = await Promise.all([
                plain.get('key'),
                client.cache.get('key'),
                client.cache.getMany(['key']),
              ])
              const loaded = expected === undefined ? [] : [await client.cache.getOrSet('key', () => assert.fail())]
              assertPrivateCopies([one, other, ...loaded], expected, seen)
              damage([one, other, ...loaded])
            }
          }
        }
        await holds(t, 'it has the same fields and objects of its own', fc.property(steps, readsAlike), 60)
        t.ok(statsOf(client).served > 300)
      },
      { isEager: true },
    )

    await scenario('a stale hot value is served by getOrSet, and missed by get', async (t, client, plain) => {
      const options = { ttlMs: 500, staleMs: 60_000 }
      await plain.set('row', rowOf(1), options)
      await warm(client, 'row')
      await time.sleep(500)
      const reload = () => time.sleep(100).then(() => rowOf(2))
      t.strictSame([await client.cache.getOrSet('row', reload, options), statsOf(client).served], [rowOf(1), 1])
      t.equal(await client.cache.get('row'), undefined)
      await time.sleep(200)
      t.strictSame(await client.cache.get('row'), rowOf(2))
    })
  })
  t.strictSame(oracle.breaches, [])
})

test('clients with hot values pass the checks of plain reads under faults', async (t) => {
  const checks = checking['hot values']
  const plans = [brokenConnections, gatewayCrash, lostMessages].map((name) => storedPlans[name].plan)
  for (const run of [
    ...plans.map((plan) => () => runPlan({ ...plan, hasLoads: true }, checks)),
    () => runOutages(4, checks),
  ]) {
    const { oracle, applications } = await run()
    t.strictSame(oracle.breaches, [])
    t.ok(applications.some((application) => statsOf(application).served > 0))
  }
})
