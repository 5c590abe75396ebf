import { once } from 'node:events'
import { connect } from 'node:net'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { AcceptBurst, acceptBurst, burstMsMax, burstsMax } from '#node/net/accept-burst.js'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { RedisClient } from '../resp/redis-client.ts'

/**
 * Simulates one event-loop iteration for each character of `iterations`, where `+` accepts a connection. An iteration
 * lasts `busyMs`, or 10 ms during a burst. Returns `w` for each iteration in which open connections work, and `-` for
 * each in which they wait.
 */
async function scheduleOf(iterations: string, busyMs: number): Promise<string> {
  let now = 0
  let schedule = ''
  const burst = new AcceptBurst(() => now)
  for (const each of iterations) {
    if (each === '+') burst.accepted()
    schedule += burst.isActive ? '-' : 'w'
    now += burst.isActive ? 10 : busyMs
    await nextIteration()
  }
  return schedule
}

test('open connections wait while connections are queued, until the backlog is empty', async (t) => {
  t.equal(await scheduleOf('+++++...', 100), 'ww----ww')
  t.equal(await scheduleOf('+.+.+.+.', 100), 'wwwwwwww', 'single connections start no burst')
  t.equal(await scheduleOf('++++++++', 1), 'wwwwwwww', 'a node that is not busy needs no burst')
})

test('open connections keep half of the time, however many connections arrive', async (t) => {
  t.equal(await scheduleOf('+'.repeat(14), 30), 'ww---w---w---w')
  const longest = '-'.repeat(burstMsMax / 10)
  t.equal(await scheduleOf('+'.repeat(2 * longest.length + 4), 5_000), `ww${longest}w${longest}w`)
})

test('bursts stop if they cannot empty the backlog, and resume once it has been empty', async (t) => {
  const overload = '+'.repeat(2 * burstsMax + 6)
  const schedule = `ww${'-w'.repeat(burstsMax)}wwww`
  t.equal(await scheduleOf(`${overload}.${overload}`, 10), `${schedule}w${schedule}`)
})

test('streams and Redis connections wait for the end of a burst, and replication and gossip do not', async (t) => {
  const first = await addNode(t, [], 'n1', { respPort: 0 })
  const nodes = [first, await addNode(t, [first], 'n2')]
  await agree(nodes)
  await settle(nodes)
  const client = await Ringhold.connect({ nodes: [first.clientUrl], timeoutMs: 30_000, hedgeAfterMs: 0 })
  t.teardown(() => client.close())
  const redis = new RedisClient(t, first.respPort)
  await client.set('stream', 'value')

  // Begin a burst that lasts until the test ends it.
  const { restore } = t.capture(acceptBurst, 'accepted')
  await until(() => !acceptBurst.isActive, 'no burst is active')
  await nextIteration()
  await nextIteration()
  acceptBurst.isActive = true
  const answered: string[] = []
  const calls = Promise.all([
    client.get('stream').finally(() => answered.push('stream')),
    redis.one('PING').finally(() => answered.push('redis')),
  ])
  const written = await fetch(`${first.clientUrl}/v1/caches/default/keys/http`, { method: 'PUT', body: 'value' })
  t.equal(written.headers.get('ringhold-copies'), '2', 'a write on a new connection is replicated')
  const { bytesReceived } = first.gossip
  await until(() => first.gossip.bytesReceived > bytesReceived, 'gossip has arrived')
  t.strictSame(answered, [])

  restore()
  acceptBurst.accepted()
  t.strictSame(await calls, ['value', '+PONG'])
})

test('every port of a node reports its new connections', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const calls = t.capture(acceptBurst, 'accepted')
  for (const port of [new URL(node.clientUrl).port, new URL(node.peerUrl).port, node.respPort]) {
    const socket = connect(Number(port), '127.0.0.1')
    await once(socket, 'connect')
    t.ok(await until(() => calls().length > 0, `port ${port} has reported the connection`))
    socket.destroy()
  }
})
