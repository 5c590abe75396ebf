/** Compares the adapters for Keyv, BentoCache and unstorage with those libraries' in-memory stores. */
import { createRequire } from 'node:module'
import { ringholdDriver as bentoDriver } from '@ringhold/sdk/bentocache'
import { KeyvRinghold } from '@ringhold/sdk/keyv'
import { ringholdDriver as storageDriver } from '@ringhold/sdk/unstorage'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import * as fc from 'fast-check'
import Keyv5 from 'keyv'
import Keyv6 from 'keyv6'
import LowestKeyv6 from 'keyv6-lowest'
import { createStorage } from 'unstorage'
import memory from 'unstorage/drivers/memory'
import { expect, test, vi } from 'vitest'
import { compare, longDurationsMs, oddKeys } from './comparison.js'
import { emptyCache } from './support.js'

/** Each store under test has two namespaces or mounts. This generator picks the one that an operation uses. */
const side = fc.constantFrom(0, 1)
const value = fc.constantFrom('text', '', '1', 0, false, { list: [1, null] }, 'é\0'.repeat(2_000))
const ttl = fc.constantFrom(undefined, 0, Number.NaN, Number.POSITIVE_INFINITY, -5_000, ...longDurationsMs)
const listOf = (item) => fc.array(item, { maxLength: 4 })
const sorted = (list) => list.map((item) => JSON.stringify(item)).sort()

const keyvSetups = [
  ['5', Keyv5, {}],
  ['5', Keyv5, { useKeyPrefix: false }],
  ['5', Keyv5, { ttl: 3_600_000 }],
  ['6', Keyv6, {}],
  ['6', Keyv6, { serialization: false, checkExpired: false }],
]

test.each(keyvSetups)('Keyv %s behaves as with its own store, setup %#', async (version, Keyv, options) => {
  const key = fc.constantFrom(...oddKeys, 'shop:a', 'shop::a', 'shops:a')
  const both = (store) => ['shop', 'shops'].map((namespace) => new Keyv({ ...options, namespace, store: store() }))
  // Keyv 5's own store keeps an expired entry until it is read, and until then `delete` reports that it existed.
  const written = async (keyv, result) => [
    await result,
    version === '5' && sorted(await Array.fromAsync(keyv.iterator())),
  ]
  await compare(
    () => {
      const cache = emptyCache()
      return { own: both(() => new Map()), adapter: both(() => new KeyvRinghold(cache)) }
    },
    {
      set: [(keyvs, at, ...args) => written(keyvs[at], keyvs[at].set(...args)), side, key, value, ttl],
      setMany: [
        (keyvs, at, entries) => written(keyvs[at], keyvs[at].setMany(entries)),
        side,
        listOf(fc.record({ key, value, ttl })),
      ],
      get: [(keyvs, at, key) => keyvs[at].get(key), side, key],
      getMany: [(keyvs, at, keys) => keyvs[at].getMany(keys), side, listOf(key)],
      has: [(keyvs, at, key) => keyvs[at].has(key), side, key],
      hasMany: [(keyvs, at, keys) => keyvs[at].hasMany(keys), side, listOf(fc.constantFrom(...oddKeys))],
      delete: [(keyvs, at, key) => keyvs[at].delete(key), side, key],
      deleteMany: [(keyvs, at, keys) => keyvs[at].deleteMany(keys), side, listOf(key)],
      clear: [(keyvs, at) => keyvs[at].clear(), side],
      iterator: [async (keyvs, at) => sorted(await Array.fromAsync(keyvs[at].iterator())), side],
    },
  )
})

test('Keyv 6 clears a namespace with one command, and reports each key of deleteMany', async () => {
  const cache = emptyCache()
  const [outer, inner] = ['a', 'a:b'].map((namespace) => new Keyv6({ store: new KeyvRinghold(cache), namespace }))
  for (const keyv of [outer, inner]) await keyv.setMany(['x', 'y'].map((key) => ({ key, value: 1 })))
  const deletes = vi.spyOn(cache, 'delete')
  await outer.clear()
  expect(deletes).not.toHaveBeenCalled()
  expect(await outer.get('x')).toBe(undefined)
  expect(await inner.deleteMany(['x', 'absent', 'y'])).toEqual([true, false, true])
})

test.each([
  // Vitest cannot load the ES module of this release.
  ['5', createRequire(import.meta.url)('keyv-lowest')],
  ['6', LowestKeyv6],
])('the lowest version of Keyv %s stores, lists and clears its namespace', async (_version, Keyv) => {
  const cache = emptyCache()
  const [shop, other] = ['shop', 'other'].map((namespace) => new Keyv({ store: new KeyvRinghold(cache), namespace }))
  await Promise.all([shop.set('a', { list: [1] }, 3_600_000), shop.set('b', 2), other.set('a', 3)])
  expect(await shop.get(['a', 'b', 'c'])).toEqual([{ list: [1] }, 2, undefined])
  expect([await shop.delete('b'), await shop.has('b'), await shop.has('a')]).toEqual([true, false, true])
  expect(await Array.fromAsync(shop.iterator())).toEqual([['a', { list: [1] }]])
  await shop.clear()
  expect([await shop.get('a'), await other.get('a')]).toEqual([undefined, 3])
})

const bentoOf = (store) => new BentoCache({ default: 'store', stores: { store } })

test('BentoCache behaves as with its memory driver', async () => {
  const key = fc.constantFrom(...oddKeys)
  const both = (store) => {
    const bento = bentoOf(store)
    return [bento.namespace('shop'), bento.namespace('shops')]
  }
  await compare(
    () => ({
      own: both(bentostore().useL1Layer(memoryDriver())),
      adapter: both(bentostore().useL2Layer(bentoDriver({ cache: emptyCache() }))),
    }),
    {
      set: [(caches, at, item) => caches[at].set(item), side, fc.record({ key, value, ttl })],
      setForever: [(caches, at, item) => caches[at].setForever(item), side, fc.record({ key, value })],
      getOrSet: [
        (caches, at, { value, ...item }) => caches[at].getOrSet({ ...item, factory: () => value }),
        side,
        fc.record({ key, value, ttl }),
      ],
      get: [(caches, at, key) => caches[at].get({ key }), side, key],
      has: [(caches, at, key) => caches[at].has({ key }), side, key],
      pull: [(caches, at, key) => caches[at].pull(key), side, key],
      delete: [(caches, at, key) => caches[at].delete({ key }), side, key],
      deleteMany: [(caches, at, keys) => caches[at].deleteMany({ keys }), side, listOf(key)],
      clear: [(caches, at) => caches[at].clear(), side],
    },
  )
})

test('unstorage behaves as with its memory driver', async () => {
  const mount = fc.constantFrom('one', 'two')
  const key = fc.tuple(mount, fc.constantFrom(...oddKeys, 'a/b/c')).map((parts) => parts.join(':'))
  const base = fc.constantFrom(undefined, 'one', 'two', 'one:a')
  // Exclude negative TTLs. unstorage's memory driver ignores TTLs, so it gives no reference result for them.
  const options = ttl.filter((ms) => !(ms < 0)).map((ms) => ({ ttl: ms && ms / 1_000 }))
  const mounted = (driver) => createStorage().mount('one', driver('app')).mount('two', driver('/apps/'))
  await compare(
    () => {
      const cache = emptyCache()
      return { own: mounted(() => memory()), adapter: mounted((base) => storageDriver({ cache, base })) }
    },
    {
      setItem: [(storage, ...args) => storage.setItem(...args), key, value, options],
      setItems: [(storage, items) => storage.setItems(items), listOf(fc.record({ key, value, options }))],
      setItemRaw: [(storage, key, bytes) => storage.setItemRaw(key, bytes), key, fc.uint8Array()],
      getItem: [(storage, key) => storage.getItem(key), key],
      getItems: [(storage, keys) => storage.getItems(keys), listOf(key)],
      getItemRaw: [(storage, key) => storage.getItemRaw(key), key],
      hasItem: [(storage, key) => storage.hasItem(key), key],
      removeItem: [(storage, key) => storage.removeItem(key), key],
      getKeys: [async (storage, base) => sorted(await storage.getKeys(base)), base],
      clear: [(storage, base) => storage.clear(base), base],
    },
  )
})
