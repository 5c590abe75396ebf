import { dataParts } from '#node/replication/data-parts.js'
import { hedgedValueBytesMax } from '#node/replication/hedging/replica-reads.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { test } from '#tap'
import type { Sent, SmallNet, SmallNetOptions, SmallNode } from '../small-net.ts'
import { fleet, textOf } from '../three-nodes.ts'

function hedge(net: SmallNet, replica: SmallNode, key: string): string | undefined {
  const box = replica.get(key, 'hedge')
  net.run(1)
  return textOf(box.answer)
}

/** Pauses a node. Requests to it are lost, as if its sockets were full. */
function pause(net: SmallNet, node: SmallNode): void {
  node.isPaused = true
  net.fate = ({ to }) => (to === node.name ? 'lost' : 1)
}

function resume(net: SmallNet, node: SmallNode): void {
  node.isPaused = false
  net.fate = () => 1
}

test('a replica answers hedged reads from its own copy, and other nodes decline them', async (t) => {
  const { net, a, b, c, key } = fleet()
  pause(net, a)
  t.equal(hedge(net, b, key), 'old')
  t.equal(hedge(net, b, net.keyOf('a', ['a', 'b'], 1)), 'miss')
  t.equal(hedge(net, c, key), 'held')
  t.equal(b.counters.replicaReads, 2)
})

test('a replica that has missed a write declines until it has caught up', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ request }) => (request.type === 'apply' ? 'lost' : 1)
  const write = a.set(key, 'new')
  net.run(settings.replicaTimeoutMs + 40)
  t.match(write.answer, { outcome: { copies: 1 } })
  t.equal(hedge(net, b, key), 'held')
  net.run(2_000)
  t.equal(hedge(net, b, key), 'held', 'while the hint is undelivered')
  net.fate = () => 1
  net.run(1_500)
  t.equal(hedge(net, b, key), 'new')
})

test('a replica that its coordinator cannot reach declines until the withdrawal of its permit can have arrived', async (t) => {
  const { net, a, b, key } = fleet()
  b.perform(b.engine.missedWritesNotice('a', b.moment))
  b.get(key)
  net.run(2_000)
  t.equal(hedge(net, b, key), 'held', 'a reply of the coordinator does not show that its requests arrive')
  a.set(key, 'new')
  net.run(10)
  t.equal(hedge(net, b, key), 'held')
  net.run(1_000)
  t.equal(hedge(net, b, key), 'new')
})

test('a coordinator probes a replica that refuses its hints, although it has sent it no write', async (t) => {
  const { net, a, key } = fleet()
  net.fate = ({ from, to }) => (from === 'a' && to === 'b' ? 'refused' : 1)
  net.run(10)
  a.perform(a.engine.unresponsive('b', net.now, a.moment))
  const write = a.set(key, 'new')
  net.run(1_000)
  t.match(write.answer, { outcome: { copies: 1 } })
  t.equal(a.probed[0], 'b')
})

test('a coordinator probes a replica that misses a write, although the requests of that replica arrive', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ to, isReply }) => (to === 'b' && !isReply ? 'lost' : 1)
  const write = a.set(key, 'new')
  while (write.answer === undefined) {
    b.get(key)
    net.run(20)
  }
  t.match(write.answer, { outcome: { copies: 1 } })
  t.strictSame(a.probed, ['b'])
})

test('a coordinator probes a replica that leaves its hints unanswered, although its requests arrive', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ to, isReply }) => (to === 'b' && !isReply ? 'lost' : 1)
  a.perform(a.engine.unresponsive('b', net.now, a.moment))
  const write = a.set(key, 'new')
  net.run(10)
  t.match(write.answer, { outcome: { copies: 1 } })
  for (const endAt = net.now + 5_000; net.now < endAt; net.run(20)) b.get(key)
  t.equal(a.probed[0], 'b')
})

test('a coordinator that is cut off acknowledges no write, and builds on the value of its replica afterwards', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ from, to }) => (from === 'a' || to === 'a' ? 'lost' : 1)
  a.mayBeCutOff = true
  const inFlight = a.set(key, 'unreplicated')
  net.run(800)
  t.equal(inFlight.answer, undefined)
  a.mayBeCutOff = false
  a.perform(a.engine.cutOff(a.moment))
  b.perform(b.engine.unresponsive('a', net.now, b.moment))
  const write = b.set(key, 'new')
  net.run(500)
  t.match(inFlight.answer, { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'unknown' })
  t.match(write.answer, { by: 'b' })
  net.fate = () => 1
  const read = a.get(key)
  net.run(1_500)
  t.equal(textOf(read.answer), 'new')
})

test('a new replica declines until it has applied the entries that it was sent', async (t) => {
  const { net, a, b, c, key } = fleet()
  // The replica holds one entry of the token, so it lists the coordinator's keys and then fetches the others.
  const token = a.engine.ring.token(key)
  let other = 0
  while (a.engine.ring.token(`other-${other}`) !== token) other++
  net.fate = ({ from, request }) => (from === 'c' && request.type === 'fetch' ? 'lost' : 1)
  net.setView({ ...net.all, b: 'dead' }, ['a', 'c'])
  b.isPaused = true
  net.run(20)
  a.set(`other-${other}`, 'new')
  for (let waitedMs = 0; waitedMs < 8_000; waitedMs += 500) {
    net.run(500)
    t.equal(hedge(net, c, key), 'held')
  }
  net.fate = () => 1
  net.run(2 * settings.compareIntervalMs)
  t.equal(hedge(net, c, key), 'old')
})

test('a permit expires unless its coordinator renews it', async (t) => {
  const permitMs = 2_000
  const { net, a, b, key } = fleet({ settings: { permitMs } })
  net.run(2 * permitMs)
  t.equal(hedge(net, b, key), 'old')
  pause(net, a)
  net.run(permitMs)
  t.equal(hedge(net, b, key), 'held')
})

test('a replica declines after its own stall, and while requests from peers are waiting', async (t) => {
  const { net, b, key } = fleet()
  b.hasBacklog = true
  t.equal(hedge(net, b, key), 'held')
  b.hasBacklog = false
  pause(net, b)
  net.run(settings.stallMs + 50)
  resume(net, b)
  t.equal(hedge(net, b, key), 'held')
  net.run(2_100)
  t.equal(hedge(net, b, key), 'old')
})

test('a replica declines a large value, and a key that it has evicted', async (t) => {
  const { net, a, b, key } = fleet()
  for (const [bytes, isAnswered] of [
    [hedgedValueBytesMax, true],
    [hedgedValueBytesMax + 1, false],
  ] as const) {
    a.set(key, 'x'.repeat(bytes))
    net.run(10)
    t.equal(hedge(net, b, key) !== 'held', isAnswered)
  }
  const place = { token: b.engine.ring.token(key), cache: 'default', key: Buffer.from(key) }
  t.ok(b.store.evict(place, b.store.version(place, net.now) as number, net.now))
  t.equal(hedge(net, b, key), 'held')
})

test('a replica answers a read that omits the value, however large that is', async (t) => {
  const { net, a, b, key } = fleet()
  a.set(key, 'x'.repeat(hedgedValueBytesMax + 1))
  net.run(10)
  const read = b.execute({ type: 'get', cache: 'default', key: Buffer.from(key), omitsValue: true }, 'hedge')
  net.run(1)
  t.equal(textOf(read.answer), '')
})

test('after a ring change, a write that bypasses the former replica waits until that replica has lost its permit', async (t) => {
  const { net, a, b } = fleet()
  net.add('d')
  net.fate = ({ to, request }) => (to === 'b' && request.type === 'permit' ? 100 : 1)
  net.setView(net.all, ['a', 'c', 'd'])
  const before = b.engine.ring
  let nth = 0
  const isMoved = (key: string) => before.owners(before.token(key)).join() === 'a,b'
  while (!isMoved(net.keyOf('a', ['a', 'd'], nth))) nth++
  const key = net.keyOf('a', ['a', 'd'], nth)
  const write = a.set(key, 'new')
  net.run(90)
  t.equal(write.answer, undefined)
  t.equal(hedge(net, b, key), 'miss', 'the former replica still has the old ring')
  net.run(20)
  t.match(write.answer, { outcome: { copies: 2 } })
  t.equal(hedge(net, b, key), 'held')
})

test('a forwarded read is hedged after a delay, and goes to the replica first while the coordinator is silent', async (t) => {
  for (const name of ['b', 'c']) {
    const { net, a, key } = fleet()
    const node = net.node(name)
    pause(net, a)
    const first = node.get(key)
    net.run(settings.hedgeAfterMs - 1)
    t.equal(first.answer, undefined)
    net.run(settings.tickIntervalMs + 5)
    t.match(first.answer, { by: 'b', isHedged: true })
    const second = node.get(key)
    net.run(3)
    t.equal(textOf(second.answer), 'old')
    t.equal(node.counters.hedgedReads, 2)
    const counts = net.node('b').counters.cacheReads.of('default')
    t.strictSame([counts.hits, counts.recent.hits], [2, 1], "the first read is the coordinator's to count")
    net.run(5_000)
    t.equal(node.engine.status.waiting, 0)
  }
})

test('a read that needs the coordinator waits for it, however slow it is', async (t) => {
  for (const name of ['b', 'c']) {
    const { net, key } = fleet()
    net.fate = ({ to }) => (to === 'a' ? 4 * settings.hedgeAfterMs : 1)
    const reads = [1, 2].map(() => {
      const command = NodeCommand.of({ type: 'get', cache: 'default', key: Buffer.from(key) })
      command.needsCoordinator = true
      const read = net.node(name).execute(command as never)
      net.run(2 * settings.hedgeAfterMs)
      return read
    })
    net.run(20 * settings.hedgeAfterMs)
    for (const { answer } of reads) t.match(answer, { by: 'a' })
    t.equal(net.node(name).counters.hedgedReads, 0)
  }
})

test('a read that the replica declines is answered by the slow coordinator', async (t) => {
  const { net, b, c, key } = fleet()
  b.hasBacklog = true
  net.fate = ({ from }) => (from === 'a' ? 200 : 1)
  const reads = [c.get(key)]
  net.run(100)
  reads.push(c.get(key))
  net.run(250)
  t.match(reads, [{ answer: { by: 'a' } }, { answer: { by: 'a' } }])
})

test('hedges for a coordinator that is slow but not silent are limited by a budget', async (t) => {
  const { net, c, key } = fleet()
  net.fate = ({ from }) => (from === 'a' ? 200 : 1)
  for (let ms = 0; ms < 1_000; ms++) {
    c.get(key)
    // These writes keep replies from the coordinator arriving.
    if (ms % 10 === 0) c.set(key, 'old')
    net.run(1)
  }
  const before = c.counters.hedgedReads
  for (let ms = 0; ms < 1_000; ms++) {
    c.get(key)
    if (ms % 10 === 0) c.set(key, 'old')
    net.run(1)
  }
  t.ok(
    c.counters.hedgedReads > before + 10 && c.counters.hedgedReads < before + 130,
    `${c.counters.hedgedReads - before}`,
  )
})

test('hedges for a silent coordinator are unlimited only while the replica answers them', async (t) => {
  for (const isDeclining of [false, true]) {
    const { net, a, b, c, key } = fleet()
    pause(net, a)
    b.hasBacklog = isDeclining
    for (let ms = 0; ms < 800; ms++) {
      c.get(key)
      net.run(1)
    }
    const { hedgedReads } = c.counters
    t.ok(isDeclining ? hedgedReads < 200 : hedgedReads === 800, `${hedgedReads} hedges`)
  }
})

test('with hedging off, a node neither hedges nor permits it', async (t) => {
  const { net, a, b, c, key } = fleet({ settings: { hedgeAfterMs: 0 } })
  pause(net, a)
  const read = c.get(key)
  net.run(500)
  t.equal(read.answer, undefined)
  t.equal(hedge(net, b, key), 'held')
  t.strictSame(c.probed, [])
})

test('a replica takes over once the probes have failed, and the coordinator asks it before serving again', async (t) => {
  const { net, a, b, key } = fleet()
  pause(net, a)
  const write = b.set(key, 'new')
  net.run(300)
  t.strictSame(b.probed, ['a'])
  const since = net.now
  net.run(1_000)
  t.equal(write.answer, undefined)
  b.perform(b.engine.unresponsive('a', since, b.moment))
  net.run(settings.tickIntervalMs + 100)
  t.match(write.answer, { by: 'b', outcome: { copies: 1 } })
  resume(net, a)
  const read = a.get(key)
  t.equal(read.answer, undefined, 'the coordinator is fenced')
  net.run(100)
  t.equal(textOf(read.answer), 'new')
  t.equal(b.engine.status.tokens.provisional, 0)
})

test('a stall without a takeover costs one round trip, and fails no write', async (t) => {
  const { net, a, key } = fleet()
  const write = a.set(key, 'new')
  a.isPaused = true
  net.fate = () => 'lost'
  net.run(settings.stallMs + 100)
  const claims = net.sent.filter(({ request }) => request.type === 'claim').length
  resume(net, a)
  a.tick()
  t.equal(write.answer, undefined)
  net.run(3)
  t.equal(textOf(write.answer), 'replaced')
  t.equal(textOf(a.get(key).answer), 'new')
  t.equal(net.sent.filter(({ request }) => request.type === 'claim').length, claims)
})

test('a replica does not take over without a permit, or if it has heard from the coordinator since the probes', async (t) => {
  for (const reason of ['no permit', 'contact']) {
    const { net, a, b, key } = fleet({ settings: { permitMs: 1_000 } })
    const since = net.now - 100
    pause(net, a)
    if (reason === 'no permit') net.run(1_000)
    b.perform(b.engine.unresponsive('a', reason === 'contact' ? since : net.now, b.moment))
    b.set(key, 'new')
    net.run(200)
    t.equal(b.engine.status.tokens.provisional, 0, reason)
  }
})

test('after a short stall, a read waits for a write that a replica may already have shown', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ request, isReply }) => (request.type === 'apply' && isReply ? 62 : 1)
  a.set(key, 'new')
  a.isPaused = true
  net.run(59)
  t.equal(hedge(net, b, key), 'new')
  a.isPaused = false
  const read = a.get(key)
  net.run(5)
  t.equal(textOf(read.answer), 'new')
})

test('a read that its hedge has answered is not retried when the fetch of its key fails afterwards', async (t) => {
  let failFetch: (() => void) | undefined
  const parts: SmallNetOptions['parts'] = (shared, memory) => {
    const data = dataParts(shared, memory)
    if (shared.context.self !== 'c') return data
    // Every token that c takes over stays unsynced until the test fails the fetch.
    shared.completeness.isSyncing = () => isSyncing
    data.sync.fetchKey = (_location, done) => {
      failFetch = () => done(false)
    }
    return data
  }
  let isSyncing = false
  const { net, c } = fleet({ parts })
  const key = net.keyOf('c', ['a', 'b'])
  // The coordinator is slow, and the replica's answer to the hedge is slower.
  net.fate = ({ from, request, isReply }) => {
    if (request.type === 'commands') return isReply ? 200 : 1
    return request.type === 'command' && isReply && from === 'b' ? 300 : 1
  }
  const read = c.get(key)
  net.run(settings.hedgeAfterMs + 40)
  t.equal(c.counters.hedgedReads, 1)
  isSyncing = true
  net.setView({ a: 'dead', b: 'dead', c: 'alive' }, ['c'])
  const { id } = net.sent.findLast(({ request }) => request.type === 'commands') as Sent
  c.perform(c.engine.requestCompleted(id, { type: 'refused' }, c.moment))
  net.run(400)
  t.match(read.answer, { by: 'b', isHedged: true })
  t.ok(failFetch)
  failFetch?.()
  t.equal(c.engine.status.waiting, 0)
})

test('a replica learns of missed writes from the replies to its own replication', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ from, to, isReply }) => (from === 'a' && to === 'b' && !isReply ? 'refused' : 1)
  a.remove(key)
  net.run(10)
  t.equal(hedge(net, b, key), 'old')
  b.set(net.keyOf('b', ['b', 'a']), 'value')
  net.run(10)
  t.equal(hedge(net, b, key), 'held')
})

test('no write is acknowledged without a replica that cannot be told, until it has stopped answering', async (t) => {
  for (const fate of ['lost', 'refused'] as const) {
    const { net, a, key } = fleet()
    net.fate = ({ to }) => (to === 'b' ? fate : 1)
    a.hasUnawareReplica = true
    const writes = [a.set(key, 'new')]
    net.run(settings.replicaTimeoutMs + 100)
    writes.push(a.set(net.keyOf('a', ['a', 'b'], 1), 'new'))
    net.run(settings.replicaTimeoutMs + 100)
    t.match(writes, [{ answer: undefined }, { answer: undefined }], fate)
    a.hasUnawareReplica = false
    net.run(20)
    t.match(writes, [{ answer: { outcome: { copies: 1 } } }, { answer: { outcome: { copies: 1 } } }], fate)
  }
})

test('the reply to a forwarded command, which may have been held, is no round trip', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ request }) => (request.type.startsWith('command') ? 1 : 'lost')
  const since = net.now
  b.get(key)
  net.run(10)
  t.strictSame(
    [b.engine.peers.hasContactSince('a', since), b.engine.peers.hasRoundTripSince('a', since)],
    [true, false],
  )
  net.fate = () => 1
  a.set(key, 'new')
  net.run(10)
  t.ok(a.engine.peers.hasRoundTripSince('b', since))
})
