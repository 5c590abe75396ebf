/** Tests how `getOrSetMany` matches values to keys, and which callers a failed load affects. */

import type { Cache, LoadedValues } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { Ringhold, streamOnly } from './client.ts'
import { addNode } from './in-process-fleet.ts'

const keys = ['9', '2', '5']
const rowsOf = (keys: readonly string[]) => keys.map((key) => `row ${key}`)
const drain = (keys: string[]) => [...keys.splice(0, 2), ...keys.splice(0, 2)]
const never = () => new Promise<never>(() => {})

const loaders: Record<string, (keys: string[]) => LoadedValues<string>> = {
  'sorts its keys': (keys) => new Map(keys.sort().map((key) => [key, `row ${key}`])),
  'removes its keys': (keys) => Object.fromEntries(drain(keys).map((key) => [key, `row ${key}`])),
  'returns a Map by number': (keys) => new Map(keys.map((key) => [Number(key), `row ${key}`])),
  'returns a Map with extra keys': (keys) =>
    new Map<string | number, string>([...keys.map((key) => [key, `row ${key}`] as const), [9, 'x'], [1, 'y']]),
}

test('batch loads', async (t) => {
  const node = await addNode(t, [], 'n1')
  await using client = await Ringhold.connect({ nodes: node.clientUrl, timeoutMs: patienceMs })
  let caches = 0
  const newCache = () => client.cache(`cache-${caches++}`)

  for (const [name, load] of Object.entries(loaders)) {
    const cache = newCache()
    let calls = 0
    const values = await cache.getOrSetMany(keys, (missing) => {
      calls++
      return load(missing)
    })
    const actual = [values, await cache.getMany(keys), calls]
    t.strictSame(actual, [rowsOf(keys), rowsOf(keys), 1], `each key gets its row from a loader that ${name}`)
  }

  await t.test('an array is refused with the cure, also by the compiler, and nothing is stored', async (t) => {
    const cache = newCache()
    const refusal = { code: 'RINGHOLD_BAD_VALUE', message: /not an array.*new Map\(rows\.map/ }
    // @ts-expect-error
    await t.rejects(cache.getOrSetMany(keys, rowsOf), refusal)
    // A database driver often types its rows as `any`.
    const query = async () => Array.from(keys, (key) => JSON.parse(key))
    // @ts-expect-error
    await t.rejects(cache.getOrSetMany<ReturnType<typeof JSON.parse>>(keys, query), refusal)
    t.equal(await cache.count(), 0)
  })

  const fail = () => {
    throw new Error('the first caller fails')
  }
  /** Calls that fail for a reason of their own. `gate` resolves when the other callers have joined the load. */
  const failing: Record<string, (cache: Cache, gate: () => Promise<number>) => Promise<unknown>> = {
    'batch throws': (cache, gate) => cache.getOrSetMany(['k', 'bad'], () => gate().then(fail)),
    'batch returns no Map': (cache, gate) => cache.getOrSetMany(['k', 'bad'], () => gate() as never),
    'shorter timeout passes': (cache, gate) => cache.getOrSet('k', () => gate().then(never), { loadTimeoutMs: 200 }),
    'signal is aborted': (cache, gate) => {
      const abort = new AbortController()
      const load = () =>
        gate()
          .then(() => abort.abort())
          .then(fail)
      return cache.getOrSet('k', load, { signal: abort.signal })
    },
  }
  for (const [name, call] of Object.entries(failing)) {
    await t.test(`other callers load the key again, once, if the first caller's ${name}`, async (t) => {
      const cache = newCache()
      let others: Promise<unknown[]> | undefined
      let loads = 0
      const gate = async () => {
        others = Promise.all([cache.getOrSet('k', () => ++loads), cache.getOrSetMany(['k'], () => ({ k: ++loads }))])
        await cache.get('k')
        return 0
      }
      await t.rejects(call(cache, gate))
      t.strictSame(await others, [1, [1]])
    })
  }

  await t.test('callers of a failing source do not wait for each other in turn', streamOnly, async (t) => {
    const cache = newCache()
    let loads = 0
    const load = async () => {
      // Two loads are shared in this client, and the third holds the lease.
      if (++loads > 3) await until(() => loads === 6, 'the remaining callers load at the same time')
      return fail()
    }
    await Promise.all(Array.from({ length: 6 }, () => t.rejects(cache.getOrSetMany(['k'], load), /first caller/)))
  })
})
