/**
 * Tests that evictions propagate from a coordinator to its replicas, and that repair does not restore evicted entries.
 */
import type { EvictionNotices } from '#node/replication/rebalance/evictions.js'
import { type Test, test } from '#tap'
import { Peers } from '../peers.ts'

const value = 'x'.repeat(16_000)
const place = (peers: Peers, key: string): string => {
  const { core } = peers.node('a')
  return core.ring.coordinator(peers.place(key).token) as string
}
const isRepaired = (peers: Peers) => () =>
  [...peers.nodes.values()].every(({ parts }) => parts.progress.countUnderReplicated() === 0)

function write(peers: Peers, key: string, version: number): void {
  const coordinator = place(peers, key)
  for (const owner of peers.node(coordinator).core.ring.owners(peers.place(key).token).reverse()) {
    peers.put(owner, key, { version, value })
  }
}

/**
 * Makes node a evict version 3 of a key amid so many other entries that the store can neither list it nor remember its
 * version. All listed entries are older, so they tell the node nothing about the key.
 */
function evictUnlisted(t: Test, peers: Peers, key: string): void {
  const { store } = peers.node('a')
  const location = peers.place(key)
  const versions: number[] = []
  const fill = (version: number) =>
    peers.put('a', `filling-${versions.push(version) - 1}`, { version, value: value.slice(0, 3_000) })
  // The key stays out of the store until the list is full.
  store.evict(location, 3, peers.now)
  while (store.evictions < 17_000) fill(1)
  peers.put('a', key, { version: 3, value })
  while (peers.version('a', key) !== undefined) fill(1)
  while (store.evictionThreshold(location) !== undefined) fill(4)
  for (const [at, version] of versions.entries()) store.evict(peers.place(`filling-${at}`), version, peers.now)
  const takes = t.capture(store, 'takeEvicted', store.takeEvicted)
  peers.node('a').parts.evictions.tick()
  const { evicted, unlisted } = (takes.calls[0] as { returned: ReturnType<typeof store.takeEvicted> }).returned
  takes.restore()
  t.ok(unlisted > 0 && evicted.every(({ version }) => version < 3), 'the list has overflowed, and lacks the key')
}

test('replicas evict the entries that their coordinator evicts', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  for (let index = 0; index < 2_500; index++) {
    write(peers, `key-${index}`, index + 1)
    if (index % 10 === 0) peers.run(20)
  }
  peers.run(1_000)
  let held = 0
  for (let index = 0; index < 2_500; index++) {
    const there = ['a', 'b'].filter((name) => peers.version(name, `key-${index}`) !== undefined)
    if (there.length === 1) t.fail(`key-${index} is only on ${there}`)
    held += there.length
  }
  t.ok(held > 2 * 800, `${held} copies remain`)
})

test('repair does not send entries back and forth when the memory of every node is full', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'] })
  peers.claim()
  let version = 0
  let bytesWritten = 0
  const load = (ms: number): void => {
    for (const end = peers.now + ms; peers.now < end;) {
      for (let count = 0; count < 2; count++) {
        version++
        write(peers, `key-${(version * 7) % 6_000}`, version)
        bytesWritten += value.length
      }
      peers.run(20)
    }
  }
  load(40_000)
  const sent = (): number => [...peers.nodes.values()].reduce((sum, { parts }) => sum + parts.repair.bytesSent, 0)
  const before = { sent: sent(), copies: peers.recordsSent, written: bytesWritten }
  load(60_000)
  const share = (sent() - before.sent) / (bytesWritten - before.written)
  t.ok(share < 0.02, `repair sent ${(share * 100).toFixed(2)} % of what was written`)
  t.ok(peers.recordsSent - before.copies < 100, `${peers.recordsSent - before.copies} copies`)
  t.ok(peers.runUntil(isRepaired(peers), 30_000))
})

test('if the list of evictions overflows, replicas evict the unlisted entries after the next repair', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  const key = ['k1', 'k2', 'k3', 'k4', 'k5'].find((name) => place(peers, name) === 'a') as string
  write(peers, key, 3)
  t.ok(peers.runUntil(isRepaired(peers), 5_000))
  peers.node('a').core.clock.accept(3)
  evictUnlisted(t, peers, key)
  peers.run(15_000)
  t.equal(peers.version('b', key), undefined)
  t.equal(peers.version('a', key), undefined)
  write(peers, key, 4)
  peers.run(15_000)
  t.equal(peers.version('b', key), 4, 'a new write to the key is kept')
})

test('a replica gets a second eviction notice if a delayed record restores the evicted entry', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  const key = ['k1', 'k2', 'k3', 'k4', 'k5'].find((name) => place(peers, name) === 'a') as string
  write(peers, key, 3)
  t.ok(peers.runUntil(isRepaired(peers), 5_000))
  peers.node('a').core.clock.accept(3)
  evictUnlisted(t, peers, key)
  t.ok(
    peers.runUntil(() => peers.version('b', key) === undefined, 30_000),
    'once',
  )
  peers.put('b', key, { version: 3, value })
  t.ok(
    peers.runUntil(() => peers.version('b', key) === undefined, 30_000),
    'evicted a second time',
  )
})

test('a tombstone held only by a replica reaches the coordinator, even if the coordinator evicted the entry', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  const key = ['k1', 'k2', 'k3', 'k4', 'k5'].find((name) => place(peers, name) === 'a') as string
  write(peers, key, 3)
  t.ok(peers.runUntil(isRepaired(peers), 5_000))
  peers.node('a').core.clock.accept(9)
  evictUnlisted(t, peers, key)
  peers.putTombstone('b', key, 5)
  peers.run(15_000)
  t.equal(peers.version('a', key), -5)
  t.equal(peers.version('b', key), -5)
})

test('repair delivers a version newer than the evicted one, regardless of later evictions of other keys', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  const names = Array.from({ length: 20 }, (_, index) => `k${index}`)
  const coordinated = names.find((name) => place(peers, name) === 'a') as string
  const replicated = names.find((name) => place(peers, name) === 'b') as string
  for (const key of [coordinated, replicated]) write(peers, key, 3)
  // Fill node a with keys that it coordinates and keys that it replicates, so that it evicts entries in both roles.
  for (let index = 0; index < 2_500; index++) peers.put('a', `filling-${index}`, { version: 100 + index, value })
  for (const key of [coordinated, replicated]) t.equal(peers.version('a', key), undefined)
  for (const key of [coordinated, replicated]) peers.put('b', key, { version: 5, value })
  const isStored = (key: string) => () => peers.version('a', key) === 5
  t.ok(peers.runUntil(isStored(coordinated), 30_000), 'it reaches the coordinator')
  t.ok(peers.runUntil(isStored(replicated), 30_000), 'it reaches the replica')
})

test('a syncing node makes its source drop a value that was superseded by a now expired version', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const key = ['k1', 'k2', 'k3', 'k4', 'k5'].find((name) => place(peers, name) === 'a') as string
  // Set up the state after a network partition: both sides wrote the key, and the clock of node a is ahead.
  peers.put('a', key, { version: 20, ttlMs: 50 })
  peers.put('b', key, { version: 10 })
  peers.run(100)
  t.equal(peers.version('a', key), undefined)
  // Make node a compare digests with node b first, and pull the ring token's entries afterwards. Anti-entropy repair
  // does not examine the same digest mismatch twice. The pull itself must therefore remove node b's old value.
  const { token } = peers.place(key)
  const digests = [{ token, ...peers.node('b').store.digest(token) }]
  t.match(peers.node('a').parts.peerRequests.serve({ type: 'compare', digests }, 'b'), { differing: [{ token }] })
  peers.claim()
  t.ok(peers.runUntil(() => peers.version('b', key) === undefined, 5_000))
  t.equal(peers.version('a', key), undefined)
  t.ok(peers.runUntil(isRepaired(peers), 5_000))
})

test('a node ignores eviction notices for keys that it coordinates', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  const key = ['k1', 'k2', 'k3', 'k4', 'k5'].find((name) => place(peers, name) === 'a') as string
  write(peers, key, 3)
  const keyVersion = { cache: 'default', key: peers.place(key).key, version: 3 }
  t.same(peers.node('a').parts.peerRequests.serve({ type: 'evict', keyVersions: [keyVersion] }, 'b'), { type: 'noted' })
  t.equal(peers.version('a', key), 3)
  peers.node('b').parts.peerRequests.serve({ type: 'evict', keyVersions: [keyVersion] }, 'a')
  t.equal(peers.version('b', key), undefined)
})

test('an eviction notice reaches the right entry although the buffer of its key is reused', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  const [evicted, other] = ['k1', 'k2', 'k3', 'k4', 'k5', 'k6'].filter((name) => place(peers, name) === 'a')
  for (const name of [evicted, other] as string[]) peers.put('b', name, { version: 3 })
  const key = Buffer.from(evicted as string)
  const notices = peers.node('a').parts.evictions as EvictionNotices
  notices.queueNotice('b', { cache: 'default', key, version: 3 })
  key.write(other as string)
  peers.run(50)
  t.equal(peers.version('b', evicted as string), undefined)
  t.equal(peers.version('b', other as string), 3)
})

test('a leaving node drops only the entries that their new coordinator has since overwritten or evicted', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'] })
  peers.status('c', 'leaving')
  peers.ring(['a', 'b'])
  peers.claim()
  const names = ['k1', 'k2', 'k3', 'k4', 'k5', 'k6', 'k7', 'k8', 'k9'].filter((name) => place(peers, name) === 'a')
  const [written, evicted, newer, same] = names as [string, string, string, string]
  const { store, parts } = peers.node('a')
  for (const key of [written, evicted]) peers.put('c', key, { version: 5 })
  peers.put('c', same, { version: 9 })
  peers.put('c', newer, { version: 12 })
  t.capture(store, 'takeEvicted', () => ({
    evicted: [{ location: peers.place(evicted), version: 9, role: 'coordinator' }],
    unlisted: 0,
  }))
  for (const key of [written, newer, same])
    parts.evictions.notifyOverwrite(peers.place(key), { type: 'tombstone', version: 9, keptUntil: peers.now })
  peers.run(50)
  t.equal(peers.version('c', written), undefined)
  t.equal(peers.version('c', evicted), undefined)
  t.equal(peers.version('c', newer), 12)
  t.equal(peers.version('c', same), 9, 'the leaving node keeps its copy of the same version')
})

test('eviction notices are idle if the node has evicted nothing since the previous tick', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  const { evictions } = peers.node('a').parts
  evictions.tick()
  t.ok(evictions.isQuiet)
  for (let index = 0; index < 2_500; index++) write(peers, `key-${index}`, index + 1)
  evictions.tick()
  t.notOk(evictions.isQuiet)
  peers.run(1_000)
  t.ok(evictions.isQuiet)
})
