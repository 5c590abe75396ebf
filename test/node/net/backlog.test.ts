import { once } from 'node:events'
import { connect } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { keyPath } from '@ringhold/sdk/protocol'
import { test } from 'tap'
import { AcceptBacklog, iterationsToRead, waitedMsMin } from '#node/net/accept-backlog.js'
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
