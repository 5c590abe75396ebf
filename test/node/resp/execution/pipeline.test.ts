import type { NodeCommand } from '#node/replication/node-command.js'
import { orderedCommandsMax } from '#node/resp/commands/exec.js'
import { pipelineBytesMax } from '#node/resp/execution/pipeline.js'
import { stepsMax } from '#node/resp/fair-share.js'
import { defaultRespTimeouts } from '#node/resp/timeouts.js'
import { manualBytes } from '#node/runtime/tuning/free.js'
import { until } from '#support/until.ts'
import tap, { test } from '#tap'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { fill, smallAccounts } from '../../memory/small-accounts.ts'
import { listenerOn, RedisClient } from '../redis-client.ts'
import { Interceptor } from './interceptor.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)
const sets = (length: number): string[] => Array.from({ length }, (_, at) => `SET k${at} 1`)

test('a transaction that has begun is completed although its connection is reset, within a time limit', async (t) => {
  const timeouts = { ...defaultRespTimeouts, requestMs: 60_000 }
  const listener = await listenerOn(t, node, { timeouts })
  const port = new Interceptor(t, node)
  let caller: NodeCommand['caller']
  const resetDuringExec = async (count: number): Promise<void> => {
    port.rule = (_, command) => {
      caller = command.caller
      return 'hold'
    }
    const client = new RedisClient(t, listener.port)
    // The client flushes by itself. After a stall of this process, another client's flush would count as later than the
    // transaction, whose writes would then be refused as late (presence.ts).
    await client.all('FLUSHDB', 'MULTI', ...sets(count))
    void client.one('EXEC')
    await port.held()
    client.socket.resetAndDestroy()
    await until(() => listener.stats.connections === 0, 'the node has seen the reset')
    port.rule = undefined
  }
  for (const count of [orderedCommandsMax, 4 * stepsMax]) {
    await resetDuringExec(count)
    port.release()
    await until(() => caller?.destroyed, 'the connection has ended')
    t.equal(await redis.one('DBSIZE'), count)
  }
  timeouts.requestMs = 1
  await resetDuringExec(2)
  await until(() => caller?.destroyed, 'the node has given up')
  t.throws(() => port.release(), /after its deadline/)
})

test('after a large value, writes and misses restore the concurrency of a pipeline', async (t) => {
  const port = new Interceptor(t, node)
  await redis.one(['SET', 'large', 'x'.repeat(1_000_000)])
  for (const small of ['SET small 1', 'GET missing']) {
    await redis.all('GET large', ...new Array<string>(50).fill(small))
    port.rule = () => 'hold'
    const replies = redis.all(...sets(20))
    t.equal((await port.held(20)).length, 20)
    port.rule = undefined
    port.release()
    await replies
  }
})

test('a large MSET or MULTI sends only a few of its values at a time', async (t) => {
  const port = new Interceptor(t, node)
  const pairs = Array.from({ length: 40 }, (_, at) => [`k${at}`, `${at}`.padEnd(pipelineBytesMax / 8, 'x')])
  const transaction = (...options: string[]) => [
    ['MULTI'],
    ...pairs.map((pair) => ['SET', ...pair, ...options]),
    ['EXEC'],
  ]
  for (const commands of [[['MSET', ...pairs.flat()]], transaction(), transaction('NX')]) {
    await redis.one('FLUSHDB')
    port.rule = () => 'hold'
    const replies = new RedisClient(t, node.respPort).all(...commands)
    for (let round = 0; round < 5; round++) {
      await port.held(8)
      await redis.one('PING')
      t.equal((await port.held()).length, 8)
      port.release()
    }
    // On a busy machine, a write can count as late and be sent again.
    port.rule = undefined
    port.release()
    await replies
    t.ok((await redis.all(...pairs.map(([key]) => `GET ${key}`))).every((value, at) => value === pairs[at]?.[1]))
  }
})

test('the buffers of large requests and transactions are released however they end', async (t) => {
  const port = new Interceptor(t, node)
  const before = manualBytes()
  const released = () => until(() => manualBytes() <= before, 'the buffers are released')
  const value = 'x'.repeat(100_000)
  const queued = ['MULTI', ['ECHO', value], ...sets(3_000), ['SET', 'last', value]]
  for (const ending of [['EXEC'], ['DISCARD'], ['RESET'], ['UNKNOWN', ['ECHO', value]], ['QUIT'], []]) {
    const client = new RedisClient(t, node.respPort)
    await client.all(...queued)
    t.ok(manualBytes() > before + 2 * value.length)
    if (ending.length > 0) await client.all(...ending)
    else client.socket.resetAndDestroy()
    await released()
  }
  t.ok((await redis.one('GET last')) === value)
  let held: NodeCommand | undefined
  port.rule = (_, command) => {
    held = command
    return 'hold'
  }
  const client = new RedisClient(t, node.respPort)
  void client.one(['SET', 'held', value])
  await port.held()
  client.socket.resetAndDestroy()
  await released()
  t.equal(held?.value.length, value.length, 'a command in flight keeps its value after its connection has closed')
})

test('a read that is answered before an earlier read of its key is repeated only if the key has changed', async (t) => {
  const port = new Interceptor(t, node)
  const overtake = async (meanwhile: string): Promise<unknown[]> => {
    let reads = 0
    port.rule = (_, { type }) => (type === 'get' && reads++ === 0 ? 'hold' : undefined)
    const replies = new RedisClient(t, node.respPort).all('GET read', 'GET read', 'STRLEN read')
    await until(() => reads === 3, 'all reads have started')
    await redis.one(meanwhile)
    port.release()
    return [...(await replies), reads]
  }
  await redis.one('SET read old')
  t.strictSame(await overtake('SET other 1'), ['old', 'old', 3, 3])
  t.strictSame(await overtake('SET read newer'), ['newer', 'newer', 5, 5])
  t.strictSame(await overtake('DEL read'), [null, null, 0, 5])
})

test('an MGET that repeats a key is answered although its first value has to be read again', async (t) => {
  const value = 'x'.repeat(100_000)
  await redis.one(['SET', 'twice', value])
  const accounts = smallAccounts()
  const listener = await listenerOn(t, node, { accounts })
  fill(accounts.output, { freeOverdrafts: 1 })
  const port = new Interceptor(t, node, () => 'hold')
  for (const order of [
    [0, 0],
    [1, 0],
  ]) {
    port.rule = () => 'hold'
    const reply = new RedisClient(t, listener.port).one('MGET twice twice')
    await port.held(2)
    port.rule = undefined
    for (const index of order) {
      port.release(index)
      await redis.one('PING')
    }
    t.ok(((await reply) as string[]).join() === `${value},${value}`)
  }
})
