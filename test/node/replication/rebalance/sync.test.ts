/**
 * Tests rebalancing ("sync"), in which a node that has become the coordinator of a ring token pulls the token's entries
 * from other nodes.
 */
import { encodeTag, packTags } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import { PullQueue } from '#node/replication/rebalance/pull-queue.js'
import { TokenSet } from '#node/replication/token-set.js'
import { tagHash } from '#node/store/tag-log.js'
import { test } from '#tap'
import { Peers } from '../peers.ts'
import { SmallNet } from '../small-net.ts'

const keys = Array.from({ length: 400 }, (_, index) => `key-${index}`)
const isSynced = (peers: Peers) => () =>
  [...peers.nodes.values()].every(({ parts }) => parts.completeness.syncingTokens === 0)

test('a new coordinator pulls the entries of the previous one, each key once', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1 })
  peers.claim()
  for (const [index, key] of keys.entries()) peers.put('a', key, { version: index + 1 })
  peers.start('b')
  peers.ring(['a', 'b'])
  peers.claim()
  const b = peers.node('b')
  const mine = keys.filter((key) => b.core.ring.coordinator(peers.place(key).token) === 'b')
  t.ok(mine.length > 100, 'the ring assigns keys to the new node')
  t.equal(b.parts.completeness.syncingTokens, new Set(mine.map((key) => peers.place(key).token)).size)
  t.ok(b.parts.sync.entriesLeft >= mine.length)
  t.ok(peers.runUntil(isSynced(peers), 1_000), 'the sync completes within a second')
  for (const key of mine) t.equal(peers.version('b', key), keys.indexOf(key) + 1)
  t.equal(peers.recordsSent, mine.length)
  t.equal(b.parts.sync.entriesLeft, 0)
})

test('a page with a malformed record is requested again', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1 })
  peers.claim()
  for (const key of keys) peers.put('a', key, { version: 1 })
  const { peerRequests } = peers.node('a').parts
  const serve = peerRequests.serve.bind(peerRequests)
  let pages = 0
  peerRequests.serve = (request, from) => {
    const reply = serve(request, from)
    return reply.type === 'records' && pages++ === 0 ? { ...reply, records: reply.records.subarray(0, -1) } : reply
  }
  peers.start('b')
  peers.ring(['a', 'b'])
  peers.claim()
  t.ok(peers.runUntil(isSynced(peers), 1_000))
  const mine = keys.filter((key) => peers.node('b').core.ring.coordinator(peers.place(key).token) === 'b')
  t.strictSame([pages, peers.node('b').store.entries], [2, mine.length])
})

test('during a sync, a key is fetched on demand from every source whose digest differs', async (t) => {
  const peers = new Peers({
    names: ['a', 'b', 'c'],
    copies: 1,
    pageLatencyMs: 80,
    settings: { pageBytesMax: 250 },
  })
  const key = keys.find((name) => peers.node('c').core.ring.coordinator(peers.place(name).token) === 'c') as string
  peers.put('a', key, { version: 5 })
  peers.put('b', key, { version: 9 })
  // Add enough other keys that the background transfer does not deliver the test key.
  for (const name of keys) peers.put('a', `other-${name}`, { version: 1 })
  peers.claim()
  peers.run(3)
  const { sync, completeness } = peers.node('c').parts
  let isFetched: boolean | undefined
  if (!completeness.isSyncing(peers.place(key).token)) t.fail('the token has already synced')
  sync.fetchKey(peers.place(key), (answered) => {
    isFetched = answered
  })
  peers.run(100)
  t.equal(isFetched, true)
  t.equal(peers.version('c', key), 9)
})

test('after a crash, a stray does not replace a newer entry that was invalidated but is not freed yet', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'] })
  peers.latencyMsOf = ({ type }) => (type === 'list' ? 80 : 1)
  peers.claim()
  const ownersOf = (key: string) => peers.node('a').core.ring.owners(peers.place(key).token).join()
  const candidates = keys.filter((key) => ownersOf(key) === 'c,b')
  const { store, parts } = peers.node('b')
  for (const key of candidates) {
    peers.put('a', key, { version: 4 })
    const entry = { value: Buffer.from('new'), contentType: 'text/plain', version: 5, expiresAt: undefined }
    store.apply(peers.place(key), { type: 'entry', ...entry, tags: packTags(['page']) }, peers.now)
  }
  store.invalidate({ cache: peers.place('').cache, tag: tagHash(encodeTag('page')), version: 6 }, peers.now)
  peers.ring(['a', 'b'])
  peers.claim()
  const fetched = candidates.filter((key) => parts.completeness.isSyncing(peers.place(key).token))
  t.ok(fetched.length > 20)
  for (const key of fetched) parts.sync.fetchKey(peers.place(key), () => {})
  t.ok(peers.runUntil(isSynced(peers), 10_000))
  t.same(
    fetched.filter((key) => peers.version('b', key) === 4),
    [],
  )
})

test('writes and deletes made during a sync win over the pulled entries', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1 })
  for (const key of keys) peers.put('a', key, { version: 10 })
  peers.start('b')
  peers.ring(['b'])
  peers.claim()
  peers.put('b', 'key-1', { version: 20 })
  peers.putTombstone('b', 'key-2', 21)
  t.ok(peers.runUntil(isSynced(peers), 1_000))
  t.equal(peers.version('b', 'key-1'), 20)
  t.equal(peers.version('b', 'key-2'), -21)
  t.equal(peers.version('b', 'key-3'), 10)
})

test('a key that is written and then expires or is evicted during a sync does not revert to an older version', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1, pageLatencyMs: 80, settings: { pageBytesMax: 250 } })
  for (const key of keys) peers.put('a', key, { version: 10 })
  peers.start('b')
  peers.ring(['b'])
  peers.claim()
  const { parts, store } = peers.node('b')
  const [expiring, evicted] = keys.filter((key) => peers.version('b', key) === undefined).slice(-2) as [string, string]
  let fetched = 0
  for (const key of [expiring, evicted]) parts.sync.fetchKey(peers.place(key), () => fetched++)
  peers.run(200)
  t.equal(fetched, 2)
  const asked = peers.sent.length
  for (const key of [expiring, evicted]) parts.sync.fetchKey(peers.place(key), () => fetched++)
  t.equal(fetched, 4, 'a key is fetched once')
  t.equal(peers.sent.length, asked)
  peers.put('b', expiring, { version: 20, ttlMs: 50 })
  peers.put('b', evicted, { version: 21 })
  store.evict(peers.place(evicted), 21, peers.now)
  t.ok(peers.runUntil(isSynced(peers), 120_000))
  t.equal(peers.version('b', expiring), undefined)
  t.equal(peers.version('b', evicted), undefined)
  t.equal(peers.version('b', keys[0] as string), 10)
})

test('a fetch reply that arrives after the sync has completed does not restore a key evicted since', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1 })
  const key = 'key-1'
  peers.put('a', key, { version: 10 })
  peers.start('b')
  peers.ring(['b'])
  peers.latencyMsOf = ({ type }) => (type === 'fetch' ? 200 : 1)
  peers.claim()
  const { parts, store } = peers.node('b')
  let isFetched: boolean | undefined
  parts.sync.fetchKey(peers.place(key), (answered) => {
    isFetched = answered
  })
  t.ok(peers.runUntil(isSynced(peers), 100), 'the sync completes before the fetch reply arrives')
  t.equal(peers.version('b', key), 10)
  peers.put('b', key, { version: 20 })
  store.evict(peers.place(key), 20, peers.now)
  t.ok(peers.runUntil(() => isFetched !== undefined, 1_000))
  t.equal(isFetched, true)
  t.equal(peers.version('b', key), undefined)
})

test("one peer's old tombstone does not let another peer's entry pass the version floor", async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'], copies: 1 })
  const key = 'key-1'
  const place = peers.place(key)
  const { parts, store } = peers.node('c')
  peers.putTombstone('a', key, 5)
  peers.put('b', key, { version: 10 })
  store.floors.dropRecord(place.token, 0, 20, peers.now + 600_000)
  parts.completeness.markCompleteUpTo(place.token, 20)
  peers.ring(['c'])
  peers.latencyMsOf = ({ type }) => (type === 'fetch' ? 1 : 80)
  peers.claim()
  let isFetched: boolean | undefined
  parts.sync.fetchKey(place, (answered) => {
    isFetched = answered
  })
  t.ok(peers.runUntil(() => isFetched === true, 1_000))
  t.equal(peers.version('c', key), undefined)
})

test('a sync transfers tombstones and entries with their remaining lifetime', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1 })
  peers.putTombstone('a', 'gone', 7, 5_000)
  peers.put('a', 'short', { version: 8, ttlMs: 4_000 })
  peers.run(1_000)
  peers.start('b')
  peers.ring(['b'])
  peers.claim()
  t.ok(peers.runUntil(isSynced(peers), 1_000))
  t.equal(peers.version('b', 'gone'), -7)
  t.equal(peers.version('b', 'short'), 8)
  peers.run(3_000 + 100)
  t.equal(peers.version('b', 'short'), undefined, 'the TTL is not restarted')
  peers.run(1_000)
  t.equal(peers.version('b', 'gone'), undefined)
})

test('only one of two identical sources is pulled from, and the other replaces it if it dies', async (t) => {
  const peers = new Peers({
    names: ['a', 'b'],
    pageLatencyMs: 80,
    settings: { pageBytesMax: 250, requestTimeoutMs: 200 },
  })
  for (const key of keys) for (const name of ['a', 'b']) peers.put(name, key, { version: 3, value: 'x'.repeat(200) })
  peers.start('c')
  peers.ring(['c'])
  peers.claim()
  peers.run(300)
  t.notOk(isSynced(peers)(), 'the sync is in progress')
  peers.node('a').isCutOff = true
  peers.run(500)
  peers.status('a', 'dead')
  t.ok(peers.runUntil(isSynced(peers), 120_000))
  for (const key of keys) if (peers.version('c', key) !== 3) t.fail(`${key} is lost`)
  t.ok(peers.recordsSent < keys.length * 1.5, `${peers.recordsSent} records were sent for ${keys.length} entries`)
})

test('if the previous holder dies during a sync, the entries are pulled from a replica', async (t) => {
  const peers = new Peers({ names: ['a', 'b'], pageLatencyMs: 80, settings: { pageBytesMax: 250 } })
  for (const [index, key] of keys.entries()) {
    peers.put('a', key, { version: 3, value: 'x'.repeat(200) })
    // Make the two old owners differ slightly, as they would if writes were in flight while the new node took over
    // their ring tokens.
    peers.put('b', key, { version: index % 10 === 0 ? 2 : 3, value: 'x'.repeat(200) })
  }
  const { parts, holder, core } = peers.start('c')
  peers.ring(['c'])
  const tokens = TokenSet.of(keys.map((key) => peers.place(key).token))
  const digestsOf = (name: string) => [...tokens].map((token) => ({ token, ...peers.node(name).store.digest(token) }))
  for (const token of tokens) holder.tokens.add(token)
  core.now = peers.now
  parts.sync.claimed(tokens, new Map([['a', digestsOf('a')]]))
  parts.sync.addFallbackSource('b', digestsOf('b'))
  peers.run(300)
  t.notOk(isSynced(peers)(), 'the sync is in progress')
  peers.node('a').isCutOff = true
  peers.status('a', 'dead')
  const asked: boolean[] = []
  for (const key of keys) parts.sync.fetchKey(peers.place(key), (isFetched) => asked.push(isFetched))
  t.ok(peers.runUntil(isSynced(peers), 120_000))
  for (const key of keys) t.ok((peers.version('c', key) ?? 0) >= 2, key)
  t.same([asked.length, asked.includes(false)], [keys.length, false])
})

test('nodes that sent no digests are queried if the previous holder dies or restarts empty during a sync', async (t) => {
  for (const how of ['dies', 'comes back'] as const) {
    const peers = new Peers({ names: ['a', 'b'], pageLatencyMs: 80, settings: { pageBytesMax: 250 } })
    for (const key of keys) for (const name of ['a', 'b']) peers.put(name, key, { version: 3, value: 'x'.repeat(200) })
    const { parts, holder, core, store } = peers.start('c')
    peers.ring(['c'])
    const tokens = TokenSet.of(keys.map((key) => peers.place(key).token))
    const held = [...tokens].map((token) => ({ token, ...peers.node('a').store.digest(token) }))
    for (const token of tokens) holder.tokens.add(token)
    core.now = peers.now
    parts.sync.claimed(tokens, new Map([['a', held]]))
    peers.run(300)
    t.notOk(isSynced(peers)(), 'the sync is in progress')
    if (how === 'dies') {
      peers.node('a').isCutOff = true
      peers.status('a', 'dead')
    } else {
      peers.start('a')
      peers.ring(['c'])
    }
    const missing = keys.filter((key) => peers.version('c', key) === undefined).at(-1) as string
    let isFetched: boolean | undefined
    parts.sync.fetchKey(peers.place(missing), (answered) => {
      isFetched = answered
    })
    peers.runUntil(() => isFetched !== undefined, 2_000)
    t.equal(isFetched, true, how)
    t.equal(store.version(peers.place(missing), peers.now), 3, `${how}: a key fetched on demand is present`)
    t.ok(peers.runUntil(isSynced(peers), 120_000))
    for (const key of keys) t.equal(peers.version('c', key), 3, `${how}: ${key}`)
  }
})

test('backup sources are not contacted while the previous holder is available', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const [key, evicted] = ['key', 'evicted']
  for (const name of ['a', 'b']) peers.put(name, key, { version: 3 })
  peers.put('b', evicted, { version: 2 })
  const { parts, holder, core } = peers.start('c')
  peers.ring(['c'])
  const tokens = TokenSet.of([key, evicted].map((name) => peers.place(name).token))
  const digestsOf = (name: string) => [...tokens].map((token) => ({ token, ...peers.node(name).store.digest(token) }))
  for (const token of tokens) holder.tokens.add(token)
  core.now = peers.now
  parts.sync.claimed(tokens, new Map([['a', digestsOf('a')]]))
  parts.sync.addFallbackSource('b', digestsOf('b'))
  t.ok(peers.runUntil(isSynced(peers), 5_000))
  t.notOk(peers.sent.some(({ to, from }) => from === 'c' && to === 'b'))
})

test('a sync completes when its only source is declared dead', async (t) => {
  const peers = new Peers({ names: ['a'], pageLatencyMs: 80, settings: { pageBytesMax: 250 } })
  for (const key of keys) peers.put('a', key, { version: 3 })
  peers.start('b')
  peers.ring(['b'])
  peers.claim()
  peers.run(100)
  peers.node('a').isCutOff = true
  const unsettled = keys.find((key) => peers.node('b').parts.completeness.isSyncing(peers.place(key).token)) as string
  let isFetched: boolean | undefined
  peers.node('b').parts.sync.fetchKey(peers.place(unsettled), (answered) => {
    isFetched = answered
  })
  peers.run(1_100)
  t.equal(isFetched, false, 'a pending fetch reports failure')
  peers.status('a', 'dead')
  t.ok(peers.runUntil(isSynced(peers), 1_000))
})

test('a sync starts again from the beginning when its source restarts', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1, pageLatencyMs: 80, settings: { pageBytesMax: 250 } })
  for (const key of keys) peers.put('a', key, { version: 3, value: 'x'.repeat(200) })
  peers.start('b')
  peers.ring(['b'])
  peers.claim()
  peers.run(200)
  const before = peers.node('a').store
  peers.start('a')
  // Refill the restarted node, as if it had received the entries from another node in a different order.
  for (const key of keys) peers.put('a', key, { version: 3, value: 'x'.repeat(200) })
  t.not(peers.node('a').store, before)
  peers.ring(['b'])
  t.ok(peers.runUntil(isSynced(peers), 60_000))
  for (const key of keys) if (peers.version('b', key) !== 3) t.fail(`${key} is lost`)
})

test('releasing a token cancels its sync', async (t) => {
  const peers = new Peers({ names: ['a'], copies: 1, pageLatencyMs: 80, settings: { pageBytesMax: 250 } })
  for (const key of keys) peers.put('a', key, { version: 3 })
  peers.start('b')
  peers.ring(['b'])
  peers.claim()
  peers.run(50)
  const { parts, holder } = peers.node('b')
  t.ok(parts.completeness.syncingTokens > 0)
  const tokens = TokenSet.of(holder.tokens)
  holder.tokens.clear()
  parts.sync.released(tokens)
  t.equal(parts.completeness.syncingTokens, 0)
  peers.ring(['a'])
  t.equal(parts.sync.entriesLeft, 0)
  const sent = peers.recordsSent
  peers.run(200)
  t.ok(peers.recordsSent - sent <= 300, 'only pages already in flight are delivered')
})

test('newly acquired tokens are pulled in the order in which key scans visit them', async (t) => {
  const queue = new PullQueue()
  for (const token of [9_000, 7, 300]) {
    queue.add({ source: 'a', purpose: 'sync', by: 'pages', digest: { token, entries: 2_000, low: 0, high: 0 } })
  }
  const nextBatch = () => queue.take(new TokenSet()).map(({ digest }) => digest.token)
  t.same([nextBatch(), nextBatch()], [[7, 300], [9_000]])
})

test('an increment during a sync builds on the counter and the tags of the previous coordinator', async (t) => {
  const net = new SmallNet(['a', 'b'], { copies: 1, parts: dataParts })
  net.setView(net.all)
  net.run(200)
  const [a, b, key, tags] = [net.node('a'), net.node('b'), net.keyOf('a', ['a']), packTags(['kept'])]
  const place = { token: a.engine.ring.token(key), cache: 'default', key: Buffer.from(key) }
  a.set(key, '41', { tags })
  net.fate = ({ request }) => (request.type === 'claim' ? 1 : 100)
  net.setView({ a: 'leaving', b: 'alive' })
  net.run(100)
  t.strictSame([b.engine.ownershipOf(place.token), b.storedValue(key)], ['held', undefined])
  const increment = b.execute({ type: 'increment', ...place, by: 1n })
  net.run(500)
  t.match(increment.answer, { outcome: { value: 42n } })
  t.strictSame([...(b.store.read(place, net.now)?.tags ?? [])], [...(tags as Uint8Array)])
})
