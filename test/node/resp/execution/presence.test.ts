/** Tests the delayed writes of clients that have closed their connection. */

import { Stalls } from '#node/observability/stalls.js'
import { lateAfterMs } from '#node/replication/commands/late-writes.js'
import { overtaken } from '#node/resp/execution/key-steps.js'
import { Arrivals, GoneWrites, goneWritesMax, Presence } from '#node/resp/execution/presence.js'
import { until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { RedisClient, roundTtls, type Value } from '../redis-client.ts'
import { Interceptor } from './interceptor.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)

/** Sends commands, of which `count` start at once, and delays those until they are late and `later` has run. */
async function delayed(
  t: Test,
  { commands, count, later, closes }: { commands: string[]; count: number; later: string[]; closes: boolean },
): Promise<Value[]> {
  // Just after a stall, new commands count as sent before it, and so before earlier writes and flushes of these tests.
  await redis.one('PING')
  await until(() => node.slowLog.stalls.observe(node.clock.now()) === undefined, 'no stall is recent')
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

const refused = `-${overtaken.message}`

test('a late write of a client that has gone is refused only if it would overwrite a later write', async (t) => {
  const commands = ['SET a old', 'DEL b', 'GETSET c old', 'MSET d old e old', 'INCR f', 'SETNX n old', 'HDEL o x']
  const later = ['DEL a', 'MSET b new c new d new f 5 n new', 'HSET o x 1 y 2']
  const replies = await delayed(t, { commands, count: 8, later, closes: true })
  t.strictSame(replies, [refused, 1, refused, `${refused} The other keys may have been changed.`, 6, 0, 1])
  t.strictSame(await redis.one('MGET a b c d e n'), [null, null, 'new', 'new', 'old', 'new'])
})

test('a late write that has run does not let the next one undo a later write', async (t) => {
  const commands = ['DEL i', 'SET i old', 'INCR j', 'SET j 0', 'RENAME k moved', 'SET k old']
  const replies = await delayed(t, { commands, count: 2, later: ['DEL i', 'MSET j 5 k new'], closes: true })
  t.strictSame(replies, [0, refused, 6, refused, '+OK', refused])
  t.strictSame(await redis.one('MGET i j k moved'), [null, '6', null, 'new'])
})

test('late counts run with their EXPIRE, in a pipeline, a transaction and a script', async (t) => {
  const script = "redis.call('EXPIRE',KEYS[1],3600)return(redis.call('INCR',KEYS[1]))"
  const commands = [
    ...['HINCRBY p n 1', 'HSET p by late', 'EXPIRE p 3600'],
    ...['MULTI', 'SET q 0 NX', 'INCR q', 'EXPIRE q 3600', 'EXEC'],
    `EVAL ${script} 1 r`,
  ]
  const replies = await delayed(t, { commands, count: 3, later: ['HSET p n 5', 'MSET q 5 r 5'], closes: true })
  t.strictSame([...replies.slice(0, 3), ...replies.slice(-2)], [6, refused, 1, [null, 6, 1], 6])
  t.strictSame(roundTtls(await redis.all('HLEN p', 'TTL p', 'TTL q', 'TTL r')), [1, 3_600, 3_600, 3_600])
})

test('a late transaction or script that would overwrite a later write is refused as a whole', async (t) => {
  const script = "redis.call('HSET',KEYS[1],'a',1)return(redis.call('HINCRBY',KEYS[1],'b',1))"
  const commands = ['MULTI', 'SET s 0 EX 3600 NX', 'INCR s', 'EXEC', `EVAL ${script} 1 u`]
  const replies = await delayed(t, { commands, count: 2, later: ['DEL s u'], closes: true })
  t.strictSame(replies.slice(-2), [[refused, refused], refused])
  t.equal(await redis.one('EXISTS s u'), 0)
})

test('late writes that have waited for one key are judged one by one', async (t) => {
  const commands = ['INCR m', 'MULTI', 'INCR m', 'EXEC', 'SET m 0', 'MULTI', 'INCR m', 'EXEC', 'DEL m']
  const replies = await delayed(t, { commands, count: 1, later: ['SET m 5'], closes: true })
  t.strictSame(replies, [6, '+OK', '+QUEUED', [7], refused, '+OK', '+QUEUED', [8], 1])
})

test('a late count does not create the key whose SET with a TTL was refused', async (t) => {
  const commands = ['SET x 0 EX 3600 NX', 'INCR x', 'GETEX x EX 3600', 'SET y 0 EX 3600', 'INCR y', 'INCR z']
  const replies = await delayed(t, { commands, count: 3, later: ['DEL x y z'], closes: true })
  t.strictSame(replies, [refused, refused, null, refused, refused, 1])
})

test('a later change of only the TTL does not stop a late write, and does not hide a later write', async (t) => {
  await redis.one('MSET v old w old from late to old')
  const later = ['GETEX v EX 3600', 'SET w new', 'EXPIRE w 3600', 'PERSIST v', 'EXPIRE to 3600']
  const commands = ['SET v late', 'SET w late', 'RENAME from to']
  t.strictSame(await delayed(t, { commands, count: 2, later, closes: true }), ['+OK', refused, '+OK'])
  t.strictSame(await redis.one('MGET v w to'), ['late', 'new', 'late'])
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

test("the writes of RENAME count as its client's own", async (t) => {
  const commands = ['SET staging 1', 'RENAME staging live', 'SET staging 2', 'RENAME staging live', 'SET live 3']
  const replies = await delayed(t, { commands, count: 1, later: [], closes: true })
  t.strictSame(new Set(replies), new Set(['+OK']))
  t.strictSame(await redis.one('MGET staging live'), [null, '3'])
})

test('input that is read just after a stall counts as received before it', async (t) => {
  let version = 0
  const stalls = new Stalls()
  const arrivals = new Arrivals({ version: () => ++version }, stalls)
  const read = (now: number): number => arrivals.observe(now).version
  const tickAndRead = (now: number): number => {
    stalls.ticked(now, now + 100, Number.POSITIVE_INFINITY)
    return read(now)
  }
  t.strictSame([tickAndRead(0), tickAndRead(100)], [1, 2])
  t.strictSame([read(2_000), tickAndRead(2_001), read(2_050)], [2, 2, 2], 'before and after the overdue tick')
  t.strictSame([tickAndRead(2_101), read(2_150)], [6, 7])
  t.strictSame([tickAndRead(3_000), tickAndRead(4_000)], [7, 8], 'the time advances while stalls follow each other')
  t.strictSame([read(4_140), read(4_280), tickAndRead(4_400)], [10, 11, 12], 'a busy node has not stalled')
})

test("a write that completes during a stall still counts as its client's own", async (t) => {
  let version = 0
  const stalls = new Stalls()
  const arrivals = new Arrivals({ version: () => ++version }, stalls)
  const connection = { hasGone: false, readToEnd: (done: () => void) => done() }
  const presence = new Presence(arrivals, connection, () => 0)
  stalls.ticked(100, 200, 10)
  arrivals.tick(100)
  presence.wrote(50)
  presence.observe(2_000, true)
  connection.hasGone = true
  presence.gone()
  t.match(await new Promise((decided) => presence.decide(50, decided)), { version: 50 })
  t.equal(await new Promise((decided) => presence.decide(51, decided)), 'overtaken')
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
