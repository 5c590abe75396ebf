import { test } from 'tap'
import { dataParts } from '#node/replication/data-parts.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { SmallNet } from './small-net.ts'

function fleet(names: readonly string[]): SmallNet {
  const net = new SmallNet(names, { parts: dataParts })
  net.setView(net.all)
  net.run(5_000)
  return net
}

test('replication is idle once the nodes have claimed their tokens and compared digests', async (t) => {
  const net = new SmallNet(['a', 'b'], { parts: dataParts })
  net.setView(net.all)
  t.notOk(net.node('a').engine.isIdle, 'the node is still claiming tokens')
  net.run(5_000)
  for (const { engine } of net.nodes.values()) t.ok(engine.isIdle)
})

test('replication is not idle until all owners have a write', async (t) => {
  const net = fleet(['a', 'b'])
  const { engine } = net.node('a')
  net.node('a').set(net.keyOf('a', ['a', 'b']), 'x')
  t.notOk(engine.isIdle)
  net.run(3)
  t.ok(engine.isIdle)
})

test('replication stays idle during a read', async (t) => {
  const net = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  net.node('a').set(key, 'x')
  net.run(3)
  net.node('a').get(key)
  t.ok(net.node('a').engine.isIdle)
})

test('replication is not idle while the node holds a hint for an unreachable owner', async (t) => {
  const net = fleet(['a', 'b'])
  net.fate = ({ to }) => (to === 'b' ? 'lost' : 1)
  net.node('a').set(net.keyOf('a', ['a', 'b']), 'x')
  net.run(settings.replicaTimeoutMs + 3 * settings.tickIntervalMs)
  t.equal(net.node('a').engine.status.hints, 1)
  t.notOk(net.node('a').engine.isIdle)
  net.fate = () => 1
  net.run(1_000)
  t.ok(net.node('a').engine.isIdle)
})

test('replication is not idle after a ring change until rebalancing ends', async (t) => {
  const net = fleet(['a', 'b'])
  net.add('c')
  net.setView(net.all)
  for (const { engine } of net.nodes.values()) t.notOk(engine.isIdle)
  net.run(5_000)
  for (const { engine } of net.nodes.values()) t.ok(engine.isIdle)
})
