/** Tests the numbers of copies that writes report while a ring token has two coordinators, or changes hands. */
import type { ByteCommand } from '@ringhold/sdk/internal/protocol'
import { NodeCommand } from '#node/replication/node-command.js'
import { test } from '#tap'
import { SmallNet, type SmallNode } from '../small-net.ts'

const ifAbsent = { condition: { type: 'absent' } } as const
const stored = (copies: number) => ({ outcome: { version: Number, copies } })

function fleet(names: string[]) {
  const net = new SmallNet(names)
  net.setView(net.all)
  net.run(100)
  return { net, a: net.node('a'), b: net.node('b') }
}

/** Lets b take a key over from a, which does not notice. All of b's later requests to fail back are lost. */
function failOver(net: SmallNet, key: string): void {
  net.node('a').isDown = true
  net.node('b').get(key)
  net.run(10)
  net.node('a').isDown = false
  net.fate = ({ request }) => (request.type === 'announce' ? 'lost' : 1)
}

/** Sends a client's conditional write with an idempotency key. */
function lock(node: SmallNode, key: string, client: number) {
  const content = { value: Buffer.from(`${client}`), contentType: 'text/plain' }
  const command: ByteCommand = { type: 'set', cache: 'default', key: Buffer.from(key), ...content, ...ifAbsent }
  return node.execute(Object.assign(NodeCommand.of(command), { client, sequence: 1 }))
}

test('a replica that has taken over stores the writes of the coordinator, but does not confirm them', async (t) => {
  const { net, a, b } = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  failOver(net, key)
  const write = a.set(key, '1')
  net.run(10)
  t.match(write.answer, stored(1))
  t.equal(b.storedValue(key), '1')
})

test('of two callers that take one lock at two coordinators, only one gets two copies, even by retrying', async (t) => {
  const { net, a, b } = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  net.run(1_000)
  failOver(net, key)
  const first = [lock(a, key, 1), lock(b, key, 2)]
  net.run(100)
  t.match(first, [{ answer: stored(1) }, { answer: stored(1) }])
  t.equal(b.engine.ownershipOf(b.engine.ring.token(key)), 'none', 'the ring token has failed back')
  const retried = [1, 2].map((client) => lock(a, key, client))
  net.run(100)
  const copiesOf = (client: string) => (a.storedValue(key) === client ? 2 : 1)
  t.match(retried, [{ answer: stored(copiesOf('1')) }, { answer: stored(copiesOf('2')) }])
})

test('a replica that has taken over reports one copy, even if a new replica confirms both coordinators', async (t) => {
  const { net, a, b } = fleet(['a', 'b'])
  const c = net.add('c')
  net.setView(net.all, ['c'])
  const key = Array.from({ length: 20 }, (_, nth) => net.keyOf('c', ['a', 'c'], nth)).find(
    (key) => a.engine.ring.coordinator(a.engine.ring.token(key)) === 'a',
  ) as string
  failOver(net, key)
  net.setView(net.all, ['a', 'b'])
  const writes = [lock(a, key, 1), lock(b, key, 2)]
  net.run(10)
  t.ok(c.storedValue(key))
  t.match(writes, [{ answer: stored(2) }, { answer: stored(1) }])
})

test('a handover waits for a write and for a retry in flight, and the next coordinator confirms both', async (t) => {
  for (const isRetry of [false, true]) {
    const { net, a, b } = fleet(['a', 'b'])
    const key = net.keyOf('a', ['a', 'b'])
    if (isRetry) lock(a, key, 1)
    net.run(10)
    net.fate = ({ request }) => (request.type === 'apply' ? 200 : 1)
    const write = lock(a, key, 1)
    net.setView({ a: 'leaving', b: 'alive' })
    const read = b.get(key, 'forwarded')
    net.run(300)
    t.equal(read.answer, undefined, 'the next coordinator waits')
    net.run(200)
    t.match(write.answer, stored(2))
    t.match(read.answer, { by: 'b', outcome: { type: 'hit' } })
  }
})
