import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { keyPath } from '@ringhold/sdk/internal/protocol'
import { AcceptBacklog, iterationsToRead, sampledConnections, waitedMsMin } from '#node/net/accept-backlog.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { send } from '../http/wire.ts'

/**
 * Simulates one event-loop iteration for each character of `iterations`, where `+` accepts a connection. Each iteration
 * lasts a tenth of `waitedMsMin`. Returns whether the node then considers its TCP accept backlog long.
 */
async function isLongAfter(iterations: string): Promise<boolean> {
  let now = 0
  const backlog = new AcceptBacklog(() => now)
  for (const each of iterations) {
    if (each === '+') backlog.accepted()
    now += waitedMsMin / 10
    await turn()
  }
  return backlog.isLong
}

test('the backlog counts as long while every iteration accepts a connection, however short the iterations are', async (t) => {
  t.notOk(await isLongAfter('+'.repeat(10)), 'a short burst')
  t.ok(await isLongAfter('+'.repeat(11)))
  t.ok(await isLongAfter('+'.repeat(1_000)), 'a sustained burst')
  t.notOk(await isLongAfter('+++++.'.repeat(20)), 'many short bursts with gaps between them')
})

test('the backlog stays long until the last accepted connection has been read', async (t) => {
  t.ok(await isLongAfter(`${'+'.repeat(20)}..`))
  t.notOk(await isLongAfter('+'.repeat(20) + '.'.repeat(iterationsToRead)))
})

test('a backlog of abandoned connections is closed unread, and then clients can connect again', async (t) => {
  let [now, accepted, dropped] = [0, 0, 0]
  const backlog = new AcceptBacklog(() => now)
  const server = createServer((socket) => {
    accepted++
    now += waitedMsMin
    socket.resume()
  }).on('drop', () => dropped++)
  backlog.watch(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  const { port } = server.address() as AddressInfo
  const count = 4 * sampledConnections
  // The clients connect and leave while this process is blocked. The first half are TCP health checks.
  const clients = `for (let i = 0; i < ${2 * count}; i++) {
    const socket = net.connect(${port}, '127.0.0.1').end(i < ${count} ? '' : 'GET', () => socket.destroy())
  }`
  execFileSync(process.execPath, ['-e', clients])
  await until(() => accepted + dropped === 2 * count && !backlog.isLong, 'the backlog is empty')
  t.ok(dropped >= count / 4 && dropped < count, `${dropped} connections were dropped`)
  accepted = 0
  await once(connect(port, '127.0.0.1').end(), 'close')
  t.equal(accepted, 1)
})

test('a write that its client abandons in the backlog has no effect, although no timer is late', async (t) => {
  const { clientUrl } = await addNode(t, [], 'n1')
  const { port, host, hostname } = new URL(clientUrl)
  const [abandoned, awaited] = [keyPath('default', 'abandoned'), keyPath('default', 'awaited')]
  await send(clientUrl, { method: 'PUT', path: awaited, body: 'x' })
  // Each iteration takes a tenth of `waitedMsMin`, as on a node that is busy with other requests.
  let working = setImmediate(function work() {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, waitedMsMin / 10)
    working = setImmediate(work)
  })
  t.teardown(() => clearImmediate(working))
  const open = (request: string) => {
    const socket = connect(Number(port), hostname)
    socket.write(request)
    t.teardown(() => socket.destroy())
    return socket
  }
  const put = (path: string) => `PUT ${path} HTTP/1.1\r\nHost: ${host}\r\nContent-Length: 1\r\n\r\ny`
  for (let ahead = 0; ahead < 30; ahead++) open('')
  open(put(abandoned)).end()
  t.match(String(await once(open(put(awaited)), 'data')), /^HTTP\/1\.1 2/)
  t.equal((await send(clientUrl, { path: abandoned })).status, 404)
})
