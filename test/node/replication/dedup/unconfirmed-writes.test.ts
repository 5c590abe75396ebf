/** Tests the retry of an increment that reached no replica before its coordinator was cut off. */
import { watermarkKeptMs } from '#node/replication/dedup/sequence-watermarks.js'
import { UnconfirmedWrites } from '#node/replication/dedup/unconfirmed-writes.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { test } from '#tap'
import { fleet, textOf } from '../three-nodes.ts'

/** Lets the node a execute an increment whose replication is delayed by `delayMs`, and cuts that node off. */
function cutOffDuringIncrement(delayMs: number | 'lost') {
  const { net, a, b } = fleet()
  const key = net.keyOf('a', ['a', 'b'], 1)
  const increment = (sequence: number) =>
    Object.assign(NodeCommand.of({ type: 'increment', cache: 'default', key: Buffer.from(key), by: 1n }), {
      client: 1,
      sequence,
    })
  net.fate = ({ from, to }) => (from === 'a' ? delayMs : to === 'a' ? 'lost' : 1)
  a.execute(increment(1))
  net.fate = ({ from, to }) => (from === 'a' || to === 'a' ? 'lost' : 1)
  a.perform(a.engine.cutOff(a.moment))
  net.run(1_000)
  const takeOver = (): void => {
    b.perform(b.engine.unresponsive('a', net.now, b.moment))
    b.execute(increment(2))
    net.run(100)
  }
  return { net, a, b, key, increment, takeOver }
}

test('a retry has an unknown outcome only if a takeover has overwritten its first attempt', async (t) => {
  for (const isTakenOver of [true, false]) {
    const { net, a, increment, takeOver } = cutOffDuringIncrement('lost')
    if (isTakenOver) takeOver()
    net.fate = () => 1
    net.run(3_000)
    a.execute(increment(3))
    net.run(100)
    const retry = a.execute(increment(1))
    net.run(100)
    t.match(retry.answer, isTakenOver ? { executed: 'unknown' } : { outcome: { value: 1n } })
  }
})

test('a replica that has taken over does not count a late write that its value lacks as executed', async (t) => {
  const { net, b, key, increment, takeOver } = cutOffDuringIncrement(1_200)
  takeOver()
  net.run(200)
  b.execute(increment(1))
  net.run(1_000)
  t.equal(textOf(b.get(key).answer), '2')
})

test('a node that keeps being cut off forgets each unconfirmed write by its own age', async (t) => {
  const context = { now: 0, store: { version: () => 2 } }
  const unconfirmed = new UnconfirmedWrites(context)
  const locationOf = (number: number) => NodeCommand.of({ type: 'get', cache: 'default', key: Buffer.of(number) })
  const add = (number: number) =>
    unconfirmed.add({ location: locationOf(number), change: { version: 1 }, dedupNumber: number })
  add(1)
  add(2)
  unconfirmed.checkKey(locationOf(1))
  context.now = watermarkKeptMs - 1
  add(3)
  unconfirmed.tick()
  t.ok(unconfirmed.isOverwritten(1))
  context.now++
  unconfirmed.tick()
  for (const number of [2, 3]) unconfirmed.checkKey(locationOf(number))
  t.strictSame(
    [1, 2, 3].filter((number) => unconfirmed.isOverwritten(number)),
    [3],
  )
})
