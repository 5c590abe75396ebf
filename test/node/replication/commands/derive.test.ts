/** Tests the read-modify-write commands: increment, touch, get-and-touch and take. */

import { type ByteCommand, type Outcome, RingholdError } from '@ringhold/sdk/internal/protocol'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { test } from '#tap'
import { SmallNet, type SmallNode } from '../small-net.ts'
import { recordsIn } from '../wire/apply.ts'

function fleet(names: string[]): SmallNet {
  const net = new SmallNet(names)
  net.setView(net.all)
  net.run(100)
  return net
}

type Other = Extract<ByteCommand, { type: 'increment' | 'touch' | 'get-and-touch' | 'take' }>
type Rest<T> = T extends Other ? Omit<T, 'cache' | 'key'> : never

let sequence = 0

/**
 * Executes a client's command and returns its outcome or its error code. Passing the same sequence `number` again
 * simulates a retry.
 */
function run(net: SmallNet, node: SmallNode, key: string, rest: Rest<Other>, number = ++sequence): Outcome | string {
  const command = NodeCommand.of({ cache: 'default', key: Buffer.from(key), ...rest } as Other)
  command.client = 1
  command.sequence = number
  const box = node.execute(command)
  net.run(10)
  if (box.answer === undefined) throw new Error('The command received no reply')
  return box.answer instanceof RingholdError ? box.answer.code : box.answer.outcome
}

test('increment creates a counter, enforces its range and keeps its TTL', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  const key = net.keyOf('a', ['a', 'b'])
  const created = { type: 'counted', value: 6n, created: true, copies: 2, ttlMs: 1_000 }
  t.match(run(net, a, key, { type: 'increment', by: 1n, initial: 5n, ttlMs: 1_000 }), created)
  const counted = run(net, a, key, { type: 'increment', by: -2n, ttlMs: 9_000, min: 0n })
  t.match(counted, { value: 4n, created: false })
  t.ok((counted as { ttlMs: number }).ttlMs < 1_000)
  t.equal(run(net, a, key, { type: 'increment', by: -5n, min: 0n }), 'RINGHOLD_OUT_OF_RANGE')
  t.equal(run(net, a, key, { type: 'increment', by: 2n ** 63n - 1n }), 'RINGHOLD_OUT_OF_RANGE')
  t.strictSame([a.storedValue(key), net.node('b').storedValue(key)], ['4', '4'])
  for (const text of ['4.5', '', 'four', '1'.repeat(30)]) {
    a.set(key, text)
    net.run(5)
    t.equal(run(net, a, key, { type: 'increment', by: 1n }), 'RINGHOLD_NOT_A_NUMBER')
  }
})

test('concurrent increments are pipelined, and a retried increment counts once, even after a crash', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const [a, b] = [net.node('a'), net.node('b')]
  const key = net.keyOf('a', ['a', 'b'])
  const increment = { type: 'increment', cache: 'default', key: Buffer.from(key), by: 1n } as const
  const boxes = Array.from({ length: 200 }, () => a.execute(increment))
  net.run(5)
  t.equal(boxes.filter(({ answer }) => answer !== undefined && 'outcome' in answer).length, 200)
  t.equal(a.storedValue(key), '200')
  const first = run(net, a, key, { type: 'increment', by: 5n }, 7_777)
  t.match(first, { value: 205n })
  run(net, a, key, { type: 'increment', by: 1n })
  t.match(run(net, a, key, { type: 'increment', by: 5n }, 7_777), { value: 205n, created: false })
  a.isDown = true
  net.setView({ a: 'dead', b: 'alive', c: 'alive' }, ['b', 'c'])
  net.run(100)
  t.match(run(net, b, key, { type: 'increment', by: 5n }, 7_777), { value: 205n, created: false })
  t.equal(b.storedValue(key), '206')
})

test('touch changes the TTL and version, take deletes the key, and a retried take returns the same value', async (t) => {
  const net = fleet(['a', 'b'])
  const [a, b] = [net.node('a'), net.node('b')]
  const key = net.keyOf('a', ['a', 'b'])
  for (const type of ['touch', 'get-and-touch', 'take'] as const) t.match(run(net, a, key, { type }), { type: 'miss' })
  a.set(key, 'x', { ttlMs: 500 })
  net.run(5)
  t.match(run(net, a, key, { type: 'touch', ttlMs: 5_000 }), { type: 'replaced', copies: 2 })
  net.run(1_000)
  const hit = { type: 'hit', value: Buffer.from('x'), contentType: 'text/plain' }
  t.match(run(net, a, key, { type: 'get-and-touch' }), { ...hit, ttlMs: undefined })
  net.run(10_000)
  t.equal(b.storedValue(key), 'x')
  t.match(run(net, a, key, { type: 'take' }, 9_999), hit)
  t.strictSame([a.storedValue(key), b.storedValue(key)], [undefined, undefined])
  t.match(run(net, a, key, { type: 'take' }, 9_999), hit)
  t.match(run(net, a, key, { type: 'take' }), { type: 'miss' })
})

test('a replica that receives a counter late can deduplicate all increments included in its value', async (t) => {
  const net = fleet(['a', 'b'])
  const [a, b] = [net.node('a'), net.node('b')]
  const key = net.keyOf('a', ['a', 'b'])
  const increment = { type: 'increment', by: 1n } as const
  net.fate = () => 'lost'
  a.set(key, '0')
  net.run(600)
  const first = run(net, a, key, increment, 5_555)
  run(net, a, key, increment)
  net.fate = () => 1
  net.run(2_000)
  a.isDown = true
  net.setView({ a: 'dead', b: 'alive' }, ['b'])
  net.run(100)
  t.same(run(net, b, key, increment, 5_555), first)
  t.equal(b.storedValue(key), '2')
})

test('get-and-touch sends the value to the replica only once', async (t) => {
  const net = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  net.node('a').set(key, 'x')
  net.run(5)
  const before = net.sent.length
  run(net, net.node('a'), key, { type: 'get-and-touch' })
  const [copy] = net.sent.slice(before).flatMap(({ request }) => recordsIn(request))
  t.equal(copy?.type, 'entry')
  t.equal(copy?.idempotencyKey?.savedReply, undefined)
})

test('a retried take whose saved value was dropped fails, and does not take the new value', async (t) => {
  const net = fleet(['a'])
  const a = net.node('a')
  const value = 'x'.repeat(65_536)
  for (let at = 0; at <= defaultReplicationSettings.retainedBytesMax / value.length; at++) {
    a.set('key', value)
    run(net, a, 'key', { type: 'take' }, 20_000 + at)
  }
  a.set('key', 'new')
  t.strictSame(run(net, a, 'key', { type: 'take' }, 20_000), 'RINGHOLD_OWNER_TIMEOUT')
  t.equal(a.storedValue('key'), 'new')
})
