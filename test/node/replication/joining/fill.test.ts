import { dataParts } from '#node/replication/data-parts.js'
import { fillRoundsMax, joinStallMsMax } from '#node/replication/joining/fill.js'
import { followLeaseMs } from '#node/replication/joining/followers.js'
import { RetainedAccount } from '#node/replication/retained-account.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import type { PeerRequest } from '#node/replication/wire/messages.js'
import { test } from '#tap'
import { type Fate, SmallNet } from '../small-net.ts'

/**
 * Starts to fill node b from node a, which holds the keys 'k' and 'other'. `fates` decides what happens to each type of
 * request. Confirming the stream is slow, so the fill runs for a while after the entries have arrived.
 */
function filling(fates: Partial<Record<PeerRequest['type'], Fate>> = {}, factor = 2) {
  const net = new SmallNet(['a'], { parts: dataParts, copies: factor })
  const a = net.node('a')
  net.setView(net.all)
  for (const key of ['k', 'other']) a.set(key, 'old')
  const b = net.add('b')
  net.fate = ({ request, isReply }) => (isReply ? 1 : (fates[request.type] ?? (request.type === 'follow' ? 100 : 1)))
  net.setView({ a: 'alive', b: 'joining' })
  b.fill()
  const until = (holds: () => boolean): number => {
    const since = net.now
    for (; !holds(); net.run(1)) if (net.now > 60_000) throw new Error(`this never held: ${holds}`)
    return net.now - since
  }
  const sent = (type: PeerRequest['type']) => net.sent.filter(({ request }) => request.type === type).length
  const copies = (key: string) =>
    net.sent.filter(
      ({ request }) =>
        request.type === 'pull' && request.cursor === undefined && request.tokens.has(a.engine.ring.token(key)),
    ).length
  return { net, a, b, fates, until, sent, copies }
}

test('a follower gets the entries and later changes, and no write waits for it', async (t) => {
  const { a, b, until, copies } = filling()
  until(() => b.storedValue('k') === 'old' && b.storedValue('other') === 'old')
  t.match(a.set('k', 'new').answer, { outcome: { type: 'replaced', copies: 1 } })
  t.match(a.remove('other').answer, { outcome: { type: 'deleted' } })
  until(() => b.isFilled)
  t.strictSame([b.storedValue('k'), b.storedValue('other'), copies('k')], ['new', undefined, 1])
})

test('a follower that falls too far behind copies the ring tokens of further writes again', async (t) => {
  const { a, b, until, sent, copies } = filling()
  until(() => b.storedValue('k') === 'old')
  const quarter = 'x'.repeat(new RetainedAccount(defaultReplicationSettings.retainedBytesMax).shareBytes / 4)
  for (let write = 0; write < 6; write++) a.set('large', quarter)
  a.set('k', 'new')
  until(() => b.isFilled)
  t.equal(sent('apply'), 4)
  t.strictSame([b.storedValue('k'), copies('k'), copies('other')], ['new', 2, 1])
})

test('a node enters the ring without a ring token whose stream keeps breaking, and is ready once it has it', async (t) => {
  const { net, a, b, fates, until, copies } = filling({ apply: 'refused' })
  until(() => a.set('k', 'new') && b.isFilled)
  t.strictSame([copies('k'), b.storedValue('k'), b.storedValue('other')], [fillRoundsMax, undefined, 'old'])
  fates.apply = 1
  net.setView(net.all)
  t.ok(until(() => b.engine.hasFirstCopies) < joinStallMsMax)
  t.equal(b.storedValue('k'), 'new')
})

test('a node that has found the fleet empty is ready once it has the writes that came before its ring', async (t) => {
  const net = new SmallNet(['a'], { parts: dataParts })
  const [a, b] = [net.node('a'), net.add('b')]
  net.setView({ a: 'alive', b: 'joining' })
  b.fill()
  net.run(10)
  t.ok(b.isFilled)
  const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`)
  for (const key of keys) a.set(key, 'early')
  net.setView(net.all)
  while (net.now < joinStallMsMax && !(b.engine.status.tokens.claiming === 0 && b.engine.hasFirstCopies)) net.run(1)
  t.ok(net.now < joinStallMsMax)
  t.strictSame(
    keys.filter((key) => b.storedValue(key) === undefined),
    [],
  )
})

test('both sides end a stream that is not confirmed', async (t) => {
  const { net, a, b, fates, until, sent } = filling()
  until(() => b.engine.hasFollowed)
  fates.follow = 'lost'
  net.run(followLeaseMs - 500)
  a.set('k', 'new')
  net.run(100)
  t.equal(b.storedValue('k'), 'new')
  net.run(1_000)
  a.set('k', 'newest')
  net.run(100)
  t.strictSame([b.storedValue('k'), sent('apply')], [undefined, 1])
})

test('a node whose copies make no progress enters the ring, and reports ready in the end', async (t) => {
  const { net, b, until } = filling({ pull: 'lost', list: 'lost' })
  const seconds = (ms: number) => Math.floor(ms / 1_000)
  t.equal(seconds(until(() => b.isFilled)), seconds(joinStallMsMax))
  net.setView(net.all)
  const waitedMs = until(() => b.engine.hasFirstCopies)
  t.ok(waitedMs >= joinStallMsMax && waitedMs < 3 * joinStallMsMax, `${waitedMs} ms`)
  t.equal(b.storedValue('k'), undefined)
})

test('a node stores nothing until every peer knows it, because it would miss their invalidations', async (t) => {
  const { net, b, until, sent } = filling()
  net.add('c').view({ a: 'alive', c: 'joining' })
  const view = { a: 'alive', b: 'joining', c: 'joining' } as const
  net.setView(view, ['a', 'b'])
  net.run(1_000)
  t.equal(sent('pull'), 0)
  net.setView(view)
  until(() => b.isFilled)
  t.equal(b.storedValue('k'), 'old')
})

test('with one copy, a deleted entry does not come back if its holder crashes at the end of the fill', async (t) => {
  const { net, a, b, fates, until } = filling({}, 1)
  const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`)
  const copied = () => keys.filter((key) => b.storedValue(key) !== undefined)
  for (const key of keys) a.set(key, 'old')
  until(() => b.isFilled)
  fates.apply = 'lost'
  fates.claim = 'lost'
  for (const key of keys) a.remove(key)
  net.setView(net.all, ['b'])
  net.run(100)
  t.ok(copied().length > 0)
  net.setView({ a: 'dead', b: 'alive' }, ['b'])
  t.strictSame(copied(), [])
})

test('with one copy, a new node keeps its own writes if their former holder dies while it claims them again', async (t) => {
  const { net, b, fates, until } = filling({}, 1)
  until(() => b.isFilled)
  fates.claim = 50
  net.setView(net.all)
  until(() => b.engine.status.tokens.held > 0)
  const keys = Array.from({ length: 1_000 }, (_, at) => `key-${at}`)
  const key = keys.find((each) => b.engine.ownershipOf(b.engine.ring.token(each)) === 'held') as string
  const write = b.set(key, 'new')
  until(() => write.answer !== undefined)
  t.ok(b.engine.status.tokens.claiming > 0, 'the join has not ended')
  fates.claim = 'lost'
  b.incarnation++
  net.setView(net.all, ['b'])
  t.equal(b.engine.ownershipOf(b.engine.ring.token(key)), 'claiming')
  net.setView({ a: 'dead', b: 'alive' }, ['b'])
  t.equal(b.storedValue(key), 'new')
})

test('with one copy, a new node keeps the writes that waited for it, but not what was streamed before', async (t) => {
  const { net, a, b, fates, until } = filling({}, 1)
  until(() => b.isFilled)
  fates.claim = 'lost'
  net.setView(net.all, ['b'])
  const { ring } = b.engine
  const deleted = net.keyOf('b', ['b'])
  let awaited = ''
  for (let at = 0; ring.token(awaited) !== ring.token(deleted); at++) awaited = `beside-${at}`
  a.set(deleted, 'old')
  until(() => b.storedValue(deleted) === 'old')
  fates.apply = 'lost'
  a.remove(deleted)
  net.run(40)
  fates.apply = 1
  net.setView(net.all)
  const write = a.set(awaited, 'new')
  until(() => write.answer !== undefined)
  t.match(write.answer, { outcome: { copies: 2 } })
  net.setView({ a: 'dead', b: 'alive' }, ['b'])
  t.strictSame([b.storedValue(awaited), b.storedValue(deleted)], ['new', undefined])
})
