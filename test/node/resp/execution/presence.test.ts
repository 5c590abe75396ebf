/** Tests the delayed writes of clients that have closed their connection. */
import tap, { type Test, test } from 'tap'
import { lateAfterMs } from '#node/replication/commands/writes.js'
import { Arrivals, GoneWrites, goneWritesMax, Presence } from '#node/resp/execution/presence.js'
import { until } from '#support/until.js'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { RedisClient, type Value } from '../redis-client.ts'
import { Interceptor } from './interceptor.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)

/** Sends commands, of which `count` start at once, and delays those until they are late and `later` has run. */
async function delayed(
  t: Test,
  { commands, count, later, closes }: { commands: string[]; count: number; later: string[]; closes: boolean },
): Promise<Value[]> {
  const port = new Interceptor(t, node, () => 'hold')
  const client = new RedisClient(t, node.respPort)
  const replies = client.all(...commands)
  await port.held(count)
  if (closes) await new Promise<void>((ended) => client.socket.end(ended))
  const heldAt = node.clock.now()
  await until(() => node.clock.now() > heldAt + 2 * lateAfterMs, 'the writes are late')
  port.rule = undefined
  await redis.one('PING')
  await redis.all(...later)
  port.release()
  return replies
}

test('a late write of a client that has gone loses to a later write, unless it only adds', async (t) => {
  const commands = ['SET a old', 'DEL b', 'GETSET c old', 'MSET d old e old', 'INCR f']
  const replies = await delayed(t, { commands, count: 6, later: ['DEL a', 'MSET b new c new d new f 5'], closes: true })
  t.match(replies, [/OK/, 0, /^-ERR the command was not executed/, /OK/, 6])
  t.strictSame(await redis.one('MGET a b c d e'), [null, 'new', 'new', 'new', 'old'])
})

test('a late write of a client that has gone does not undo a flush', async (t) => {
  await delayed(t, { commands: ['SET flushed old'], count: 1, later: ['FLUSHDB'], closes: true })
  t.equal(await redis.one('GET flushed'), null)
})

test('a late write runs if its client is still waiting for it', async (t) => {
  const commands = ['SET g late', 'GETSET h late']
  t.strictSame(await delayed(t, { commands, count: 2, later: ['MSET g new h new'], closes: false }), ['+OK', 'new'])
  t.strictSame(await redis.one('MGET g h'), ['late', 'late'])
})

test('the late writes of a half-closed client do not lose to its own earlier ones', async (t) => {
  const commands = ['SET own 1', 'INCR own', 'SET own 3', 'DEL own', 'DEL own', 'SET own 4', 'FLUSHDB', 'SET own 5']
  const replies = await delayed(t, { commands: [...commands, 'GET own'], count: 1, later: [], closes: true })
  t.strictSame(replies, ['+OK', 2, '+OK', 1, 0, '+OK', '+OK', '+OK', '5'])
})

test('input that is read just after a stall counts as received before it', async (t) => {
  let version = 0
  const arrivals = new Arrivals({ version: () => ++version })
  const versions = [0, 100, 2_000, 2_050, 2_150].map((now) => arrivals.observe(now).version)
  t.strictSame(versions, [1, 2, 2, 2, 5])
})

test("a write that completes during a stall still counts as its client's own", async (t) => {
  let version = 0
  const arrivals = new Arrivals({ version: () => ++version })
  const connection = { hasGone: false, readToEnd: (done: () => void) => done() }
  const presence = new Presence(arrivals, connection, () => 0)
  arrivals.tick(100)
  presence.wrote(50)
  presence.observe(2_000, true)
  connection.hasGone = true
  presence.gone()
  t.match(await new Promise((decided) => presence.decide(50, decided)), { version: 50 })
  t.equal(await new Promise((decided) => presence.decide(51, decided)), 'lost')
})

test("beyond the limit of gone clients' writes, all older versions count as theirs", async (t) => {
  const writes = new GoneWrites()
  for (let count = 1; count <= goneWritesMax; count++) writes.add(2 * count, 0)
  const last = 2 * goneWritesMax
  const members = (): boolean[] => [2, 3, last, last + 1, last + 2].map((version) => writes.has(version))
  t.strictSame(members(), [true, false, true, false, false])
  writes.add(last + 2, 0)
  t.strictSame(members(), [true, true, true, false, true])
})
