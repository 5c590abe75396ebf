import tap, { test } from 'tap'
import { BufferPools } from '#node/net/buffer-pools.js'
import { ConnectionLimit } from '#node/net/connection-limit.js'
import { DeferredResult } from '#node/replication/commands/command-result.js'
import { defaultRespTimeouts, readAheadBytesMax } from '#node/resp/connection.js'
import { resendsMax, retryMsMax } from '#node/resp/execution/attempts.js'
import type { Backend } from '#node/resp/execution/backend.js'
import { type CommandView, RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.js'
import { addNode } from '../../integration/in-process-fleet.ts'
import { deafSocket, encoded, listenerOn, RedisClient } from './redis-client.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)
const megabyte = 'x'.repeat(2 ** 20)
const backend: Backend = {
  self: 'n1',
  caches: new Map(),
  scans: node.scans,
  begin: (command, sink) => node.executor.begin(command, 'plain', sink),
  tokenOf: (key) => node.ring.tokenOfRange(key),
  isAlone: () => true,
  now: () => node.clock.now(),
  onFault: (error) => tap.error(error),
}

test('metrics count the connections, commands, errors and reads of Redis clients', async (t) => {
  await redis.all('GET missing', 'HGET a b')
  const metrics = await (await fetch(`${node.clientUrl}/metrics`)).text()
  const expected = ['resp_connections 1', 'resp_commands_total 2', 'resp_errors_total 1', 'gets_total{result="miss"} 1']
  for (const line of expected) t.match(metrics, `\nringhold_${line}\n`)
})

test('a connection that sends HTTP is closed before its commands run', async (t) => {
  for (const head of ['POST / HTTP/1.1', 'GET /k HTTP/1.0', 'Host: localhost', 'host:localhost'])
    t.strictSame(await new RedisClient(t, node.respPort).raw(`${head}\r\nSET page 1\r\n`), ['closed'])
  t.equal(await redis.one('GET page'), null)
})

test('earlier commands are answered before a protocol error or the end of the input closes the connection', async (t) => {
  const broken = new RedisClient(t, node.respPort)
  t.match(await broken.raw('APPEND p 1\r\n*x\r\nPING\r\n', 3), [1, /^-ERR Protocol error/, /^closed$/])
  const oversized = await deafSocket(t, node.respPort)
  t.error(await new Promise((written) => oversized.write(encoded(['SET', 'p', megabyte.repeat(10)]), written)))
  t.match(await new RedisClient(t, oversized).raw(''), [/^-ERR Protocol error: invalid bulk length/])
  const ending = new RedisClient(t, node.respPort)
  const replies = ending.all('APPEND p 2', 'KEYS p')
  ending.socket.end()
  t.strictSame(await replies, [2, ['p']])
  await ending.closed
})

test('connections beyond the limits are refused, an overloaded node sheds commands, and INFO counts both', async (t) => {
  const logger = { warn: () => {} }
  const connectionLimit = new ConnectionLimit({ port: 'Redis', openFiles: node.openFiles, logger, connectionsMax: 1 })
  const { port } = await listenerOn(t, node, { connectionLimit, overload: { tick: () => {}, sheds: () => true } })
  const client = new RedisClient(t, port)
  t.match(await client.all('PING', 'SET shed 1'), [/PONG/, /^-TRYAGAIN RINGHOLD_OVERLOADED/])
  t.strictSame(await new RedisClient(t, port).raw(''), ['-ERR max number of clients reached'])
  t.match(
    await client.one('INFO stats'),
    /commands_processed:3\r\nrejected_connections:1\r\n.*total_error_replies:1\r/s,
  )
  const limited = await listenerOn(t, node, { addressLimit: { connectionsMax: 1, onRefused: () => {} } })
  for (const reply of ['+PONG', 'closed']) t.equal(await new RedisClient(t, limited.port).one('PING'), reply)
})

test('a client that does not read gets backpressure, and is disconnected in the end', async (t) => {
  await redis.one(['SET', 'large', megabyte])
  const timeouts = { ...defaultRespTimeouts, stuckMs: Number.POSITIVE_INFINITY, checkMs: 1 }
  const listener = await listenerOn(t, node, { timeouts })
  const socket = await deafSocket(t, listener.port)
  socket.write(encoded('GET large').repeat(500))
  const echo = encoded(['ECHO', megabyte])
  for (let sent = 1; sent < readAheadBytesMax / echo.length - 1; sent++)
    await new Promise((written) => socket.write(echo, written))
  t.ok(
    listener.unsentBytes > 0 && listener.unsentBytes < 3 * megabyte.length,
    'the node reads on, but executes nothing',
  )
  const rest = new Promise((ended) => socket.write(echo.repeat(40), ended))
  const closed = new Promise((ended) => socket.once('close', ended))
  t.equal(await new RedisClient(t, listener.port).one('PING'), '+PONG')
  timeouts.stuckMs = 200
  await Promise.all([rest, closed])
  t.ok(listener.stats.commands < 100)
})

test('large requests beyond the memory budget wait, and a stalled request is dropped for them', async (t) => {
  const timeouts = {
    ...defaultRespTimeouts,
    stalledMs: Number.POSITIVE_INFINITY,
    requestMs: Number.POSITIVE_INFINITY,
    checkMs: 1,
  }
  const listener = await listenerOn(t, node, { pools: new BufferPools(0), timeouts })
  const request = encoded(['MSET', ...Array.from({ length: 15 }, () => ['large', megabyte]).flat()])
  const stalled = new RedisClient(t, listener.port)
  await new Promise((written) => stalled.socket.write(request.slice(0, -9), written))
  await until(() => stalled.socket.writableLength === 0, 'the node has taken the input')
  const reply = new RedisClient(t, listener.port).raw(request)
  t.equal(await new RedisClient(t, listener.port).one('PING'), '+PONG')
  timeouts.stalledMs = 500
  t.strictSame(await reply, ['+OK'])
  timeouts.requestMs = 1
  await stalled.closed
})

test('a transaction, a client name or a listing beyond its limit gets an error', async (t) => {
  const replies = await redis.all('MULTI', ...new Array(33).fill(['SET', 'queued', megabyte]), 'EXEC', 'EXISTS queued')
  t.match(replies.join(), /QUEUED,-ERR the queued commands exceed.*-EXECABORT.*,0$/)
  t.match(await redis.one(['CLIENT', 'SETNAME', 'x'.repeat(1_025)]), /the limit is 1024/)
  const keys = async () => ({ keys: new Array<string>(1_000).fill('k'.repeat(500)), cursor: '1' })
  const scans = { keys, count: async () => 0, clear: async () => {} }
  const { port } = await listenerOn(t, node, { backend: { ...backend, scans } })
  t.match(await new RedisClient(t, port).one('KEYS *'), /use SCAN/)
})

test('a reply is sent although a later command of its batch is still in flight', async (t) => {
  const { port } = await listenerOn(t, node, { backend: { ...backend, begin: () => new DeferredResult() } })
  t.strictSame(await new RedisClient(t, port).raw('PING\r\nGET unanswered\r\n'), ['+PONG'])
})

test('fleet errors are retried until the deadline, and a write in doubt is never applied twice', async (t) => {
  let skippedMs = 0
  let writes: CommandView[] = []
  let fault: (command: CommandView) => RingholdError | undefined = () => undefined
  const begin: Backend['begin'] = (command, sink) => {
    const error = command.isWrite && writes.push(command) ? fault(command) : undefined
    if (error === undefined) return backend.begin(command, sink)
    const deferred = new DeferredResult()
    setImmediate(() => deferred.fail(error))
    return deferred
  }
  const { port } = await listenerOn(t, node, { backend: { ...backend, begin, now: () => backend.now() + skippedMs } })
  const client = new RedisClient(t, port)
  const replyWith = (command: string, given: typeof fault) => {
    writes = []
    fault = given
    return client.one(command)
  }
  const [notReady, lost] = [new RingholdError('RINGHOLD_NOT_READY'), new RingholdError('RINGHOLD_OWNER_TIMEOUT')]
  t.equal(await replyWith('APPEND r a', () => (writes.length < 3 ? notReady : undefined)), 1)
  const late = (): RingholdError => {
    skippedMs += retryMsMax
    return notReady
  }
  t.match(await replyWith('SET r b', late), /^-TRYAGAIN RINGHOLD_NOT_READY/)
  t.match(await replyWith('INCR i', () => lost), /may have taken effect/)
  t.equal(writes.length, 1, 'a write without an idempotency key is not repeated')
  const forwarded = (command: CommandView): RingholdError => {
    command.reserved = 1
    return lost
  }
  t.match(await replyWith('INCR i', forwarded), /may have taken effect/)
  t.strictSame([writes.length, new Set(writes).size], [1 + resendsMax, 1])
  const appliedThenLost = (command: CommandView): RingholdError | undefined => {
    if (writes.length > 1) return undefined
    backend.begin(command)
    return forwarded(command)
  }
  t.match(await replyWith('APPEND r b', appliedThenLost), /may have taken effect/)
  t.equal(await redis.one('GET r'), 'ab')
})
