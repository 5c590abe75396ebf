/** Tests how the replication engine behaves when its queues and tables are full. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { EvictionNotices } from '#node/replication/rebalance/evictions.js'
import { FetchedKeys } from '#node/replication/rebalance/pull-filter.js'
import { RetainedAccount } from '#node/replication/retained-account.js'
import type { ReplicationSettings } from '#node/replication/settings.js'
import { test } from '#tap'
import { retainedBytesFor } from './bare-parts.ts'
import { Peers } from './peers.ts'
import { SmallNet } from './small-net.ts'

const overloaded = { code: 'RINGHOLD_OVERLOADED', executed: 'no', retryable: true }

/** Returns node `a` of a two-node fleet, and a function that finds its nth key with the given owners. */
function pair(settings: Partial<ReplicationSettings>, owners: readonly string[]) {
  const net = new SmallNet(['a', 'b'], { settings })
  net.setView(net.all)
  net.run(100)
  return { net, a: net.node('a'), key: (nth: number) => net.keyOf('a', owners, nth) }
}

const succeeded = ({ answer }: { answer: unknown }): boolean =>
  answer !== undefined && !(answer instanceof RingholdError)

test('a command that would exceed the byte limit for waiting commands is rejected, but smaller ones are not', async (t) => {
  const { net, a, key } = pair({ waitingBytesMax: 1_000 }, ['b', 'a'])
  const first = a.set(key(0), 'x'.repeat(600))
  t.match(a.set(key(1), 'x'.repeat(600)).answer, overloaded)
  const small = a.set(key(2), 'x')
  net.run(10)
  const retried = a.set(key(1), 'x'.repeat(600))
  net.run(10)
  t.ok([first, small, retried].every(succeeded))
})

test('deletes and other commands do not crowd each other out while they wait for another node', async (t) => {
  const { net, a, key } = pair({ waitingMax: 2, extraDeletesMax: 3 }, ['b', 'a'])
  for (const order of ['reads first', 'deletes first']) {
    const read = () => [0, 1].map((nth) => a.get(key(nth)))
    const remove = () => [2, 3, 4].map((nth) => a.remove(key(nth)))
    const admitted = order === 'reads first' ? [...read(), ...remove()] : [...remove(), ...read()]
    t.match(a.get(key(5)).answer, overloaded, order)
    t.match(a.remove(key(5)).answer, overloaded, order)
    net.run(10)
    t.ok(admitted.every(succeeded), order)
  }
})

test('when too many writes wait for replicas, sets are refused and deletes still succeed', async (t) => {
  const { net, a, key } = pair({ writesMax: 2, extraDeletesMax: 1 }, ['a', 'b'])
  a.set(key(0), 'old')
  net.run(10)
  const admitted = [a.set(key(1), 'x'), a.set(key(2), 'x')]
  t.match(a.set(key(3), 'x').answer, overloaded)
  admitted.push(a.remove(key(0)))
  t.match(a.remove(key(1)).answer, overloaded)
  net.run(10)
  t.ok(admitted.every(succeeded))
  for (const node of net.nodes.values()) {
    t.strictSame(
      [0, 1, 2, 3].map((nth) => node.storedValue(key(nth))),
      [undefined, 'x', 'x', undefined],
    )
  }
})

test('an old value does not return during a sync when the table of fetched keys is full', async (t) => {
  const settings = { retainedBytesMax: retainedBytesFor(0), pageBytesMax: 250 }
  const peers = new Peers({ names: ['a'], copies: 1, pageLatencyMs: 80, settings })
  const keys = Array.from({ length: 400 }, (_, at) => `key-${at}`)
  peers.claim()
  for (const key of keys) peers.put('a', key, { version: 10 })
  const { parts, store } = peers.start('b')
  peers.ring(['b'])
  peers.claim()
  const key = keys.findLast((name) => peers.version('b', name) === undefined) as string
  const place = peers.place(key)
  const fetch = (): void => {
    let isFetched = false
    parts.sync.fetchKey(place, (answered) => {
      isFetched = answered
    })
    t.ok(peers.runUntil(() => isFetched, 200))
  }
  fetch()
  t.equal(peers.version('b', key), 10)
  peers.put('b', key, { version: 20 })
  store.evict(place, 20, peers.now)
  // The store remembers evicted versions only until later evictions displace them.
  t.capture(store, 'evictionThreshold', () => undefined)
  t.ok(parts.completeness.isSyncing(place.token))
  fetch()
  t.equal(peers.version('b', key), undefined, 'a second fetch does not restore the old value')
  t.ok(peers.runUntil(() => parts.completeness.syncingTokens === 0, 120_000))
  t.strictSame(
    keys.filter((name) => peers.version('b', name) !== 10),
    [key],
    'the sync brings every key except this one',
  )
})

test('a full table of fetched keys recognizes every key, and rarely one that was not fetched', async (t) => {
  const fetched = new FetchedKeys({ retained: new RetainedAccount(retainedBytesFor(1_000)), storeBytes: 0 })
  const places = Array.from({ length: 10_100 }, (_, at) => ({ token: 7, cache: 'c', key: Buffer.from(`key-${at}`) }))
  const added = places.splice(0, 100)
  for (const place of added) fetched.add(place)
  t.equal(added.filter((place) => fetched.has(place)).length, 14)
  t.ok(added.every((place) => fetched.has(place) || fetched.mayHaveOverflowed(place)))
  t.ok(places.filter((place) => fetched.mayHaveOverflowed(place)).length < 20)
  fetched.forget(7)
  const next = { token: 8, cache: 'c', key: Buffer.from('next') }
  fetched.add(next)
  t.ok(fetched.has(next), 'a token that has finished syncing frees its memory')
})

test('eviction notices that exceed the queue limit for a peer are dropped', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const { parts } = peers.node('a')
  const evictions = new EvictionNotices({ ...parts, formerOwnersOf: () => [] })
  for (let at = 0; at < 20_000; at++)
    evictions.queueNotice('b', { cache: 'c', key: Buffer.from(`key-${at}`), version: 1 })
  for (let round = 0; round < 10; round++) {
    evictions.tick()
    peers.run(20)
  }
  t.ok(evictions.isQuiet)
  t.equal(peers.sent.flatMap(({ request }) => (request.type === 'evict' ? request.keyVersions : [])).length, 16_384)
})
