import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { allowanceBytes, overdraftsMax } from '#node/memory/account.js'
import { nodeStepsMax, stepsMax } from '#node/resp/fair-share.js'
import { defaultRespTimeouts } from '#node/resp/timeouts.js'
import { until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { fill, smallAccounts, tick } from '../memory/small-accounts.ts'
import { Interceptor } from './execution/interceptor.ts'
import { encoded, listenerOn, RedisClient } from './redis-client.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0, memoryBytesMax: 64 * 2 ** 20 })
const gets = (prefix: number): string[] => Array.from({ length: stepsMax }, (_, at) => `GET ${prefix}:${at}`)

async function connect(t: Test, port: number | undefined, length: number): Promise<RedisClient[]> {
  const clients = Array.from({ length }, () => new RedisClient(t, port))
  await Promise.all(clients.map((client) => client.one('PING')))
  return clients
}

test('many pipelines share the commands in flight, and each one makes progress', async (t) => {
  const listener = await listenerOn(t, node, {})
  const clients = await connect(t, listener.port, 64)
  const port = new Interceptor(t, node, () => 'hold')
  const replies = Promise.all(clients.map((client, at) => client.all(...gets(at))))
  await until(() => new Set(port.keys.map((key) => key.split(':')[0])).size === 64, 'every client has started')
  const { length } = await port.held(nodeStepsMax)
  t.ok(length <= 2 * nodeStepsMax, `${length} commands are in flight`)
  port.rule = undefined
  port.release()
  t.equal((await replies).flat().filter((reply) => reply === null).length, 64 * stepsMax)
})

test('commands stop counting once they are answered or their connection is reset', async (t) => {
  const listener = await listenerOn(t, node, {})
  const clients = await connect(t, listener.port, 32)
  const leaving = clients.splice(0, nodeStepsMax / stepsMax)
  const port = new Interceptor(t, node, () => 'hold')
  for (const client of leaving) void client.all(...gets(0))
  await port.held(nodeStepsMax)
  for (const client of leaving) client.socket.resetAndDestroy()
  await until(() => listener.stats.connections === clients.length, 'the node has seen the resets')
  t.throws(() => port.release(), /after its deadline/)
  for (const client of clients) {
    const replies = client.all(...gets(0))
    t.equal((await port.held(stepsMax)).length, stepsMax)
    port.release()
    await replies
  }
})

test('the node reads only a little from each of many clients that start large writes at once', async (t) => {
  const listener = await listenerOn(t, node, {})
  // The channel reports the sockets of all servers in this process, including the fleets of other test files.
  const accepted: Socket[] = []
  const onAccepted = (event: unknown) => void accepted.push((event as { socket: Socket }).socket)
  subscribe('net.server.socket', onAccepted)
  const clients = await connect(t, listener.port, 500)
  unsubscribe('net.server.socket', onAccepted)
  const clientPorts = new Set(clients.map(({ socket }) => socket.localPort))
  const sockets = accepted.filter(
    ({ localPort, remotePort }) => localPort === listener.port && clientPorts.has(remotePort),
  )
  const port = new Interceptor(t, node, () => 'hold')
  const value = 'x'.repeat(150_000)
  const replies = Promise.all(clients.map((client) => client.one(['SET', 'large', value])))
  const hasStopped = (socket: Socket) => socket.bytesRead > (socket.isPaused() ? 1_000 : value.length)
  await until(() => sockets.every(hasStopped), 'the node has stopped reading')
  const bytes = sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0)
  t.equal(sockets.length, 500)
  t.ok(
    bytes < node.accounts.input.bytesMax + overdraftsMax * value.length + 500 * allowanceBytes,
    `${bytes} bytes were read`,
  )
  t.equal(await new RedisClient(t, listener.port).one('PING'), '+PONG')
  port.rule = undefined
  port.release()
  t.strictSame(new Set(await replies), new Set(['+OK']))
})

test('a pipeline that takes more than one read is executed although its client closes at once', async (t) => {
  const [writer, reader] = (await connect(t, node.respPort, 2)) as [RedisClient, RedisClient]
  writer.socket.write(`APPEND log ${'x'.repeat(400)}\r\n`.repeat(70), () => writer.socket.destroy())
  await t.resolves(until(async () => (await reader.one('STRLEN log')) === 28_000, 'all commands have run'))
})

test('clients that wait for the node are not disconnected, unlike one that stalls in a transaction', async (t) => {
  const accounts = smallAccounts()
  const listener = await listenerOn(t, node, { accounts })
  const [medium, stalled, ...others] = (await connect(t, listener.port, 400)) as [
    RedisClient,
    RedisClient,
    ...RedisClient[],
  ]
  const port = new Interceptor(t, node, (key) => (key === 'large' ? 'hold' : undefined))
  const large = ['SET', 'large', 'x'.repeat(1_000_000)]
  // The first writes are read completely, and fill the shared memory. The later ones get the overdrafts, or wait for one.
  const replies: Promise<unknown>[] = []
  for (const client of others.slice(0, 12)) {
    replies.push(client.one(large))
    if (replies.length <= 3) await port.held(replies.length)
    if (replies.length === 1) await stalled.all('MULTI', ['ECHO', 'x'.repeat(500_000)])
  }
  await port.held(5)
  t.equal(await medium.one(['SET', 'medium', 'x'.repeat(allowanceBytes / 4)]), '+OK')
  tick(accounts)
  await stalled.closed
  port.rule = undefined
  port.release()
  t.strictSame(new Set(await Promise.all(replies)), new Set(['+OK']))
})

test('a crowded node executes the pipelines of clients that close at once', async (t) => {
  const timeouts = { ...defaultRespTimeouts, heldRepliesMs: Number.POSITIVE_INFINITY }
  const listener = await listenerOn(t, node, { accounts: smallAccounts(), timeouts })
  const clients = await connect(t, listener.port, 384)
  const port = new Interceptor(t, node, () => 'hold')
  const pipeline = Array.from({ length: 40 }, (_, at) => encoded(['SET', `k${at}`, 'x'.repeat(1_200)])).join('')
  for (const { socket } of clients) socket.write(pipeline, () => socket.destroy())
  const step = (): boolean => {
    port.release()
    return listener.stats.connections === 0
  }
  await port.held(nodeStepsMax)
  await until(step, 'all connections have ended', { everyMs: 1 })
  t.equal(listener.stats.commands, 41 * clients.length)
})

test('a crowded node holds back the first replies of a blocked pipeline only for a limited time', async (t) => {
  const timeouts = { ...defaultRespTimeouts, heldRepliesMs: Number.POSITIVE_INFINITY, checkMs: 1 }
  const accounts = smallAccounts()
  const listener = await listenerOn(t, node, { accounts, timeouts })
  const port = new Interceptor(t, node, () => 'hold')
  fill(accounts.input)
  const client = new RedisClient(t, listener.port)
  const first = client.raw(['PING', ...gets(0), ...gets(1), ...gets(2), 'PING'].map(encoded).join(''), 1)
  await port.held()
  await connect(t, listener.port, 1)
  t.equal(client.socket.bytesRead, 0)
  timeouts.heldRepliesMs = 1
  t.strictSame(await first, ['+PONG'])
})
