import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { test } from '#tap'
import { SmallNet, type SmallNetOptions, type SmallNode } from '../small-net.ts'

function fleet(names: string[], options: SmallNetOptions = {}): SmallNet {
  const net = new SmallNet(names, options)
  net.setView(net.all)
  net.run(100)
  return net
}

test('a plain HTTP command is forwarded to the coordinator, and returns its outcome', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const key = net.keyOf('c', ['a', 'b'])
  const box = net.node('c').set(key, 'x')
  net.run(10)
  t.match(box.answer, { by: 'a', outcome: { type: 'created', copies: 2 } })
  const read = net.node('b').get(key)
  net.run(10)
  t.match(read.answer, { by: 'a', outcome: { type: 'hit' } })
  t.equal(net.node('a').counters.hits, 1)
  t.equal(net.node('b').counters.forwarded, 1)
})

test('a command from a ring-aware client is forwarded only by the owners of its key', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const key = net.keyOf('c', ['a', 'b'])
  t.match(net.node('c').get(key, 'direct').answer, { code: 'RINGHOLD_WRONG_OWNER', facts: { owner: 'a' } })
  const box = net.node('b').get(key, 'direct')
  net.run(10)
  t.match(box.answer, { by: 'a', outcome: { type: 'miss' } })
})

test('a token fails back even if no write tells its coordinator of the takeover', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const [a, b] = [net.node('a'), net.node('b')]
  a.isDown = true
  b.get(net.keyOf('b', ['a', 'b']))
  net.run(50)
  t.equal(b.engine.status.tokens.provisional, 1)
  a.isDown = false
  net.run(2 * settings.failbackIntervalMs)
  t.equal(b.engine.status.tokens.provisional, 0)
})

test('a replica takes over a token when its coordinator is unreachable, and later fails back', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const [a, b, c] = ['a', 'b', 'c'].map((name) => net.node(name)) as [
    ReturnType<SmallNet['node']>,
    ReturnType<SmallNet['node']>,
    ReturnType<SmallNet['node']>,
  ]
  const key = net.keyOf('c', ['a', 'b'])
  const first = c.set(key, 'before')
  net.run(10)
  t.match(first.answer, { by: 'a' })
  a.isDown = true
  const box = c.set(key, 'provisional')
  net.run(50)
  t.match(box.answer, { outcome: { type: 'replaced', copies: 1 } })
  t.equal(b.engine.status.tokens.provisional, 1)
  t.match(
    b.get(key, 'direct').answer,
    { by: 'b', outcome: { type: 'hit' } },
    'the replica serves later commands immediately',
  )
  a.isDown = false
  net.run(1_000)
  t.equal(b.engine.status.tokens.provisional, 0, 'the token has failed back')
  t.equal(a.storedValue(key), 'provisional', 'the missed write was delivered as a hint')
  const read = c.get(key)
  net.run(20)
  t.match(read.answer, { by: 'a', outcome: { type: 'hit' } })
})

test('a node that became an owner after the coordinator failed does not take over alongside the earlier replica', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const key = net.keyOf('c', ['a', 'b'])
  const set = net.node('c').set(key, 'x')
  net.run(10)
  t.match(set.answer, { by: 'a' })
  net.node('a').isDown = true
  net.setView({ a: 'suspect', b: 'leaving', c: 'alive' }, ['b', 'c'])
  const box = net.node('c').get(key)
  net.run(500)
  t.equal(net.node('c').engine.status.tokens.provisional, 0)
  t.equal(box.answer, undefined)
  net.setView({ a: 'dead', b: 'leaving', c: 'alive' }, ['b', 'c'])
  net.run(100)
  t.match(box.answer, { by: 'c' })
})

test('a replica does not take over from a coordinator that has not yet claimed the token from its holder', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  net.fate = ({ to, request }) => (to === 'c' && request.type === 'claim' ? 'lost' : 1)
  net.setView({ a: 'alive', b: 'alive', c: 'leaving' })
  const key = net.keyOf('b', ['a', 'b'])
  const [token, b] = [net.node('b').engine.ring.token(key), net.node('b')]
  net.run(100)
  t.equal(net.node('c').engine.ownershipOf(token), 'held')
  net.node('a').isDown = true
  const box = b.get(key, 'direct')
  net.run(500)
  t.equal(b.engine.ownershipOf(token), 'none')
  net.fate = () => 1
  net.setView({ a: 'dead', b: 'alive', c: 'leaving' }, ['b', 'c'])
  net.run(200)
  t.match(box.answer, { by: 'b', outcome: { type: 'miss' } })
  t.equal(net.node('c').engine.ownershipOf(token), 'none')
})

test('a provisional coordinator that leaves hands the token to the next replica', async (t) => {
  const net = fleet(['a', 'b', 'c', 'd'], { copies: 3 })
  const [b, c] = [net.node('b'), net.node('c')]
  const key = net.keyOf('d', ['a', 'b', 'c'])
  const token = b.engine.ring.token(key)
  net.node('a').isDown = true
  b.set(key, 'x', {}, 'direct')
  net.run(20)
  t.equal(b.engine.ownershipOf(token), 'provisional')
  net.setView({ a: 'alive', b: 'leaving', c: 'alive', d: 'alive' }, ['b', 'c', 'd'])
  const box = c.get(key, 'direct')
  net.run(50)
  t.match(box.answer, { by: 'c', outcome: { type: 'hit' } })
  t.same([b.engine.ownershipOf(token), c.engine.ownershipOf(token)], ['none', 'provisional'])
})

test('a refused connection does not cause a failover if the coordinator has been in contact since', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const [key, other] = [net.keyOf('c', ['a', 'b']), net.keyOf('c', ['a', 'b'], 1)]
  net.fate = ({ to, request }) => (to === 'a' && request.type.startsWith('command') ? 'refused' : 1)
  net.node('a').set(other, 'x')
  const box = net.node('b').get(key, 'direct')
  net.run(5)
  net.fate = () => 1
  t.equal(net.node('b').engine.status.tokens.provisional, 0)
  net.run(100)
  t.match(box.answer, { by: 'a', outcome: { type: 'miss' } })
})

test('a replica does not take over from a coordinator that refuses only its connections', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  net.fate = ({ from, to }) => (from === 'b' && to === 'a' ? 'refused' : 1)
  const box = net.node('b').set(net.keyOf('b', ['a', 'b']), 'x')
  net.run(settings.plainTimeoutMs + 100)
  t.match(box.answer, { code: 'RINGHOLD_OWNER_UNREACHABLE', executed: 'no' })
  t.equal(net.node('b').engine.status.tokens.provisional, 0)
})

test('a silent coordinator causes a failover only if a witness confirms the silence, even if it is a suspect', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const key = net.keyOf('c', ['a', 'b'])
  net.fate = ({ to }) => (to === 'a' ? 'lost' : 1)
  const box = net.node('c').get(key)
  net.run(settings.plainTimeoutMs + 100)
  t.match(box.answer, { code: 'RINGHOLD_OWNER_TIMEOUT' })
  t.equal(net.node('b').engine.status.tokens.provisional, 0)
  net.setView({ ...net.all, a: 'suspect' }, ['b', 'c'])
  const again = net.node('c').get(key)
  net.run(900)
  const b = net.node('b')
  t.equal(b.engine.status.tokens.provisional, 0)
  b.perform(b.engine.unresponsive('a', net.now, b.moment))
  net.run(1_500)
  t.match(again.answer, { outcome: { type: 'miss' } })
  t.equal(net.node('b').engine.status.tokens.provisional, 1)
})

test("a plain HTTP client's write succeeds if its reply, or its first attempt, arrives after the deadline", async (t) => {
  for (const late of ['reply', 'request']) {
    const net = fleet(['a', 'b', 'c'])
    const key = net.keyOf('c', ['a', 'b'])
    let delays = 1
    net.fate = ({ request, isReply }) =>
      request.type.startsWith('command') && Boolean(isReply) === (late === 'reply') && delays-- > 0 ? 1_200 : 1
    const box = net.node('c').set(key, 'x', { condition: { type: 'absent' } })
    net.run(1_400)
    t.match(box.answer, { by: 'a', outcome: { type: 'created', copies: 2 } }, late)
  }
})

test("an SDK's conditional write whose reply is lost is left to the SDK to retry", async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const key = net.keyOf('c', ['a', 'b'])
  net.fate = ({ to, request, isReply }) => (request.type.startsWith('command') && isReply && to === 'c' ? 'lost' : 1)
  const box = net.node('c').execute(
    Object.assign(
      NodeCommand.of({
        type: 'set',
        cache: 'default',
        key: Buffer.from(key),
        value: Buffer.from('x'),
        contentType: 'text/plain',
        condition: { type: 'absent' },
      }),
      { client: 7, sequence: 1 },
    ),
  )
  net.run(settings.commandTimeoutMs + settings.replicaTimeoutMs + 100)
  t.match(box.answer, { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'unknown' })
  t.equal(net.sent.filter(({ request }) => request.type.startsWith('command')).length, 1)
  t.equal(net.node('a').storedValue(key), 'x')
})

test('a command forwarded to a node with a different ring is retried until the rings agree or it times out', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const key = net.keyOf('c', ['a', 'b'])
  const third = net.node('c')
  net.add('d')
  const ring = net.node('d')
  ring.view({ a: 'dead', b: 'alive', c: 'alive', d: 'alive' })
  third.view({ ...net.all, d: 'left', a: 'dead' })
  const box = third.set(key, 'x')
  net.run(300)
  t.equal(box.answer, undefined, 'the new coordinator has not seen the ring change yet')
  net.setView({ ...net.all, d: 'left', a: 'dead' }, ['b'])
  net.run(400)
  t.match(box.answer, { outcome: { type: 'created' } })
})

test('a fenced or joining node rejects commands, including forwarded ones', async (t) => {
  const net = fleet(['a', 'b'])
  const key = net.keyOf('b', ['a', 'b'])
  net.node('a').readiness = 'fenced'
  t.match(net.node('a').get(key).answer, { code: 'RINGHOLD_NOT_READY' })
  const box = net.node('b').get(key)
  net.run(settings.plainTimeoutMs + 100)
  t.match(box.answer, { code: 'RINGHOLD_RING_UNSETTLED' })
})

test('with three copies, the third owner takes over when the first two are unreachable', async (t) => {
  const net = fleet(['a', 'b', 'c', 'd'], { copies: 3 })
  const key = net.keyOf('d', ['a', 'b', 'c'])
  net.node('a').isDown = true
  net.node('b').isDown = true
  const box = net.node('d').set(key, 'x')
  net.run(300)
  t.match(box.answer, { by: 'c', outcome: { type: 'created', copies: 1 } })
  t.equal(net.node('c').engine.status.tokens.provisional, 1)
})

test('a coordinator that makes contact while the next owner is being tried is retried instead of replaced', async (t) => {
  const net = fleet(['a', 'b', 'c', 'd'], { copies: 3 })
  const [a, b, c] = ['a', 'b', 'c'].map((name) => net.node(name)) as [SmallNode, SmallNode, SmallNode]
  const [key, other] = [net.keyOf('d', ['a', 'b', 'c']), net.keyOf('d', ['a', 'b', 'c'], 1)]
  net.setView({ ...net.all, b: 'suspect' }, ['c'])
  net.fate = ({ to, request }) => (request.type.startsWith('command') ? (to === 'a' ? 'refused' : 30) : 1)
  const box = c.get(key, 'direct')
  net.run(10)
  net.fate = () => 1
  a.set(other, 'x')
  b.isDown = true
  net.run(30)
  t.equal(c.engine.status.tokens.provisional, 0)
  net.run(200)
  t.match(box.answer, { by: 'a', outcome: { type: 'miss' } })
})

test('a forwarded write that the forwarding node executes again after a failover does not overwrite later writes', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const [a, b, c] = ['a', 'b', 'c'].map((name) => net.node(name)) as [SmallNode, SmallNode, SmallNode]
  const key = net.keyOf('c', ['a', 'b'])
  // A one-way partition: messages from the replica reach the coordinator, but not the other way round.
  net.fate = ({ from, to }) => (from === 'a' && to === 'b' ? 'lost' : 1)
  const first = b.set(key, 'first')
  net.run(600)
  t.equal(a.storedValue(key), 'first')
  const second = c.set(key, 'second')
  net.run(100)
  t.match(second.answer, { by: 'a', outcome: { type: 'replaced' } })
  net.setView({ ...net.all, a: 'suspect' }, ['b', 'c'])
  b.perform(b.engine.unresponsive('a', net.now, b.moment))
  net.run(1_500)
  t.match(first.answer, { by: 'b', outcome: { copies: 1 } }, 'the replica has taken over')
  t.equal(b.storedValue(key), 'first')
  net.fate = () => 1
  net.setView(net.all)
  net.run(2_000)
  t.same([a.storedValue(key), b.storedValue(key)], ['second', 'second'])
})

test('a command is not started after its caller has disconnected', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const key = net.keyOf('c', ['a', 'b'])
  const content = { value: Buffer.from('x'), contentType: 'text/plain' }
  const command = NodeCommand.of({ type: 'set', cache: 'default', key: Buffer.from(key), ...content })
  const caller = { destroyed: false }
  command.caller = caller
  net.fate = ({ to }) => (to === 'a' ? 'lost' : 1)
  const box = net.node('c').execute(command)
  net.run(500)
  caller.destroyed = true
  net.fate = () => 1
  net.run(settings.plainTimeoutMs)
  t.match(box.answer, { executed: 'unknown' }, 'an earlier attempt may have been executed')
  t.equal(net.node('a').storedValue(key), undefined)
  t.match(net.node('a').execute(command).answer, { executed: 'no' })
})

test('a forwarded read gets more time while peers are replying late, but a write without a deadline does not', async (t) => {
  const net = fleet(['a', 'b'])
  const [own, other] = [net.keyOf('b', ['b', 'a']), net.keyOf('b', ['a', 'b'])]
  net.fate = ({ isReply }) => (isReply ? 1.2 * settings.commandTimeoutMs : 1)
  const first = net.node('b').get(other, 'direct')
  net.node('b').set(own, 'its replica replies late')
  net.run(1.3 * settings.commandTimeoutMs)
  t.match(first.answer, { code: 'RINGHOLD_OWNER_TIMEOUT' })
  const second = net.node('b').get(other, 'direct')
  const write = net.node('b').set(other, 'x', {}, 'direct')
  net.run(1.3 * settings.commandTimeoutMs)
  t.match(second.answer, { by: 'a', outcome: { type: 'miss' } })
  t.match(write.answer, { code: 'RINGHOLD_OWNER_TIMEOUT' })
})
