/**
 * Tests how a node's role for a token (coordinator or replica) decides which entries a full store evicts, and how it
 * reports those evictions.
 */

import * as fc from 'fast-check'
import type { ByteStore } from '#node/store/byte-store.js'
import type { Change, EvictedEntry, KeyLocation } from '#node/store/store.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { sampledRuns } from '../../sample.ts'
import { writeEntry } from './entries.ts'
import { smallStore, smallStoreBytes } from './small-store.ts'

const at = (key: string, token: number): KeyLocation => ({ token, cache: 'default', key: Buffer.from(key) })
const value = new Uint8Array(64 * 1024)
const entry = (version = 1): Change & { type: 'entry' } => {
  return { type: 'entry', value, contentType: 'a/b', version, expiresAt: undefined }
}
/** An upper bound on the number of entries with `value` that fit in the store. */
const capacity = Math.floor(smallStoreBytes / value.length)
const isEven = (token: number): boolean => token % 2 === 0
const keyOf = ({ location: place }: EvictedEntry): string => Buffer.from(place.key).toString()

function fill(store: ByteStore, name: string, { count, token }: { count: number; token: number }): void {
  for (let index = 0; index < count; index++) store.apply(at(`${name}${index}`, token), entry(index + 1), 0)
}

function held(store: ByteStore, name: string, { count, token }: { count: number; token: number }): number {
  let found = 0
  for (let index = 0; index < count; index++) if (store.version(at(`${name}${index}`, token), 0)) found++
  return found
}

test('until its coordinated tokens are set, a store evicts any entry and lists no evictions', async (t) => {
  const store = smallStore()
  fill(store, 'k', { count: capacity * 2, token: 1 })
  t.ok(store.stats(0).evictions > capacity * 0.9)
  t.same(store.takeEvicted(), { evicted: [], unlisted: 0 })
})

test('the replica count of a cache stays correct through writes, deletes, evictions and role changes', async (t) => {
  const store = smallStore()
  const replicas = () => store.stats(0).caches.get('default')?.replicas
  fill(store, 'a', { count: 10, token: 1 })
  fill(store, 'b', { count: 20, token: 2 })
  t.equal(replicas(), 0)
  store.setCoordinatedTokens(isEven)
  while (store.cleanUp());
  t.equal(replicas(), 10)
  fill(store, 'c', { count: 5, token: 3 })
  store.apply(at('a0', 1), { type: 'tombstone', version: 99, keptUntil: 1_000 }, 0)
  store.evict(at('c1', 3), 2, 0)
  t.equal(replicas(), 13)
  for (const change of [entry(200), { ...entry(201), value: new Uint8Array(3) }]) store.apply(at('a1', 1), change, 0)
  t.equal(replicas(), 13)
  store.setCoordinatedTokens((token) => !isEven(token))
  while (store.cleanUp());
  t.equal(replicas(), 20)
  store.drop([2])
  while (store.cleanUp());
  store.sweep(0, 1_000)
  t.equal(replicas() ?? 0, 0)
})

test('role changes in a full store are incremental, even if compaction must free memory for them', async (t) => {
  const store = smallStore()
  const small = (index: number): Change => ({ ...entry(index + 1), value: new Uint8Array(100 + (index % 400)) })
  for (let index = 0; index < 80_000; index++) store.apply(at(`k${index}`, index % 16_384), small(index), 0)
  t.ok(store.stats(0).evictions > 1_000, 'the store is full')
  store.setCoordinatedTokens((token) => token % 5 !== 0)
  let most = 0
  let slices = 0
  for (let before = store.stats(0).compactedBytes; store.cleanUp(); slices++) {
    const { compactedBytes } = store.stats(0)
    most = Math.max(most, compactedBytes - before)
    before = compactedBytes
  }
  t.ok(slices > 50, `${slices} slices`)
  // In one step of background cleanup, compaction moves about 480 kB (12 × 40 kB). It moves another 1 MiB if the store
  // has no free segment.
  t.ok(most > 0 && most < 1_500_000, `compaction moves ${most} bytes in a slice at most`)
})

test('a full store evicts the entries that it coordinates, even if its replica entries are older', async (t) => {
  const store = smallStore()
  store.setCoordinatedTokens(isEven)
  fill(store, 'replica', { count: capacity / 2, token: 1 })
  fill(store, 'own', { count: capacity * 3, token: 2 })
  t.equal(held(store, 'replica', { count: capacity / 2, token: 1 }), capacity / 2, 'all replica entries remain')
  const { evicted, unlisted } = store.takeEvicted()
  t.equal(unlisted, 0)
  t.equal(evicted.length, store.stats(0).evictions)
  for (const { role, location: place, version } of evicted) {
    if (role !== 'coordinator' || place.token !== 2) t.fail('a replica was evicted')
    if (store.version(place, 0) !== undefined) t.fail('an entry listed as evicted is still stored')
    if (`own${version - 1}` !== Buffer.from(place.key).toString()) t.fail('the listed version is wrong')
  }
})

test('replica entries are evicted last, oldest first, and are listed with their role', async (t) => {
  const store = smallStore()
  store.setCoordinatedTokens(isEven)
  fill(store, 'own', { count: 20, token: 2 })
  fill(store, 'replica', { count: capacity + 20, token: 1 })
  t.equal(held(store, 'own', { count: 20, token: 2 }), 0)
  const { evicted } = store.takeEvicted()
  const roles = evicted.map(({ role }) => role)
  t.same(roles.slice(0, 20), Array(20).fill('coordinator'), 'coordinated entries are evicted first')
  const replicas = evicted.slice(20)
  t.ok(replicas.length > 0 && replicas.every(({ role }) => role === 'replica'))
  t.same(
    replicas.map(keyOf),
    replicas.map((_, index) => `replica${index}`),
  )
})

test('the eviction list can be drained in batches, and evictions that overflow it are counted', async (t) => {
  const store = smallStore()
  store.setCoordinatedTokens(() => true)
  const small = { value: new Uint8Array(900), contentType: 'a/b', expiresAt: undefined }
  const count = 40_000
  for (let index = 0; index < count; index++) writeEntry(store, at(`k${index}`, 1), { ...small, version: index + 1 }, 0)
  const { evictions } = store.stats(0)
  const first = store.takeEvicted(10)
  t.equal(first.evicted.length, 10)
  const rest = store.takeEvicted()
  t.equal(first.unlisted + rest.unlisted + 10 + rest.evicted.length, evictions)
  t.equal(10 + rest.evicted.length, 16_384)
  t.same(store.takeEvicted(), { evicted: [], unlisted: 0 })
})

test('evict removes only the given version, and does not add it to the eviction list', async (t) => {
  const store = smallStore()
  store.setCoordinatedTokens(isEven)
  store.apply(at('k', 1), entry(5), 0)
  store.apply(at('buried', 1), { type: 'tombstone', version: 5, keptUntil: 1_000 }, 0)
  t.equal(store.evict(at('k', 1), 4, 0), false)
  t.equal(store.evict(at('k', 1), 6, 0), false)
  t.equal(store.evict(at('other', 1), 5, 0), false)
  t.equal(store.evict(at('buried', 1), 5, 0), false)
  t.equal(store.version(at('buried', 1), 0), 5, 'a tombstone stays')
  t.equal(store.evict(at('k', 1), 5, 0), true)
  t.equal(store.version(at('k', 1), 0), undefined)
  t.equal(store.missReason(at('k', 1), 0), 'evicted')
  t.equal(store.stats(0).evictions, 1)
  t.same(store.takeEvicted().evicted, [])
  t.same(store.digest(1).entries, 1, 'only the tombstone remains')
})

test('existing entries change their role incrementally', async (t) => {
  const store = smallStore()
  store.setCoordinatedTokens(() => false)
  const half = capacity / 2
  fill(store, 'a', { count: half, token: 1 })
  fill(store, 'b', { count: half - 10, token: 2 })
  store.setCoordinatedTokens(isEven)
  let slices = 1
  while (store.cleanUp()) slices++
  t.ok(slices > 3, `${slices} slices`)
  fill(store, 'new', { count: half, token: 4 })
  t.equal(held(store, 'a', { count: half, token: 1 }), half, 'entries that are still replicas are kept')
  const roles = store.takeEvicted().evicted.map(({ role }) => role)
  t.ok(roles.length > 0 && roles.every((role) => role === 'coordinator'))
  const kept = held(store, 'new', { count: half, token: 4 })
  store.setCoordinatedTokens((token) => !isEven(token))
  while (store.cleanUp());
  fill(store, 'more', { count: half, token: 3 })
  t.equal(held(store, 'new', { count: half, token: 4 }), kept, 'entries that became replicas are kept')
})

test('writes and eviction respect a role change before the background cleanup has applied it', async (t) => {
  const store = smallStore()
  const half = capacity / 2
  fill(store, 'a', { count: half, token: 1 })
  store.setCoordinatedTokens(isEven)
  fill(store, 'own', { count: capacity * 2, token: 2 })
  t.equal(held(store, 'a', { count: half, token: 1 }), half)
  for (const { role } of store.takeEvicted().evicted) if (role === 'replica') t.fail('a replica was evicted')
})

test('dropping a token counts no evictions or expirations, and keeps other tokens', async (t) => {
  const store = smallStore()
  store.setCoordinatedTokens(isEven)
  for (const token of [1, 2, 3]) fill(store, `t${token}-`, { count: 10, token })
  store.apply(at('buried', 3), { type: 'tombstone', version: 5, keptUntil: 1_000 }, 0)
  t.equal(store.drop([3]), 11)
  t.same(store.digest(3), { entries: 0, low: 0, high: 0 })
  t.equal(store.missReason(at('t3-1', 3), 0), undefined)
  t.match(store.stats(0), { entries: 20, tombstones: 0, evictions: 0, expirations: 0 })
  t.same(store.takeEvicted().evicted, [])
  t.equal(store.apply(at('t3-1', 3), entry(1), 0), 'applied', 'even an old version is accepted again')
})

const change = fc.record({
  key: fc.nat(60),
  token: fc.nat(3),
  version: fc.integer({ min: 1, max: 40 }),
  isTombstone: fc.boolean(),
})

test('digests depend only on the contents, not on the order or repetition of changes', async (t) => {
  const shuffled = fc
    .uniqueArray(change, { minLength: 1, maxLength: 80, selector: ({ key, version }) => key * 100 + version })
    .chain((changes) => fc.tuple(fc.constant(changes), fc.shuffledSubarray(changes, { minLength: changes.length })))
  const property = fc.property(shuffled, fc.array(fc.nat(79)), ([changes, others], again) => {
    const [one, other] = [smallStore(), smallStore()]
    const repeated = again.flatMap((index) => others[index] ?? [])
    for (const each of changes) applyTo(one, each)
    for (const each of [...others, ...repeated]) applyTo(other, each)
    for (let token = 0; token < 4; token++) {
      if (JSON.stringify(one.digest(token)) !== JSON.stringify(other.digest(token))) return false
    }
    return true
  })
  await holds(t, 'equal changes, equal digests', property, sampledRuns(150))

  function applyTo(
    store: ByteStore,
    { key, version, isTombstone }: { key: number; version: number; isTombstone: boolean },
  ) {
    // Derive the token from the key, because a key always belongs to the same token.
    const place = at(`k${key}`, key % 4)
    const small = { ...entry(version), value: Uint8Array.of(version) }
    store.apply(place, isTombstone ? { type: 'tombstone', version, keptUntil: 1_000 } : small, 0)
  }
})
