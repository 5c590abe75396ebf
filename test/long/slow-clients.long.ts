import { connect, type Socket } from 'node:net'
import { Ringhold } from '#sdk/index.js'
import { startProcess } from '#support/node-process.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'

const slowCount = 5_000

test('5,000 connections that never complete a request are closed, while other clients are served', {
  timeout: 3 * patienceMs,
}, async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_NAME: 'n1' } })
  const { client: url } = await node.ready()
  const port = Number(new URL(url).port)
  const client = await Ringhold.connect({ nodes: url, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  await client.set('first', 0)
  t.teardown(() => client.destroy())

  const sockets: Socket[] = []
  const lifetimesMs: number[] = []
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
  })
  for (let at = 0; at < slowCount; at++) {
    const socket = connect(port, '127.0.0.1')
    sockets.push(socket)
    socket.on('error', () => {})
    socket.resume()
    socket.once('connect', () => {
      const begunAt = performance.now()
      // Half of the clients send an incomplete request, and the other half send nothing.
      if (at % 2 === 0) socket.write('GET /v1/stats HTTP/1.1\r\nhost: localhost\r\nx-slow: ')
      socket.once('close', () => lifetimesMs.push(performance.now() - begunAt))
    })
    if (at % 100 === 99) await new Promise((resolve) => setTimeout(resolve, 10))
  }
  let calls = 0
  let failures = 0
  await until(async () => {
    const writes = Array.from({ length: 10 }, () => client.set(`k${calls++ % 1_000}`, calls))
    await Promise.all(writes).catch(() => failures++)
    return lifetimesMs.length === slowCount
  }, 'the node has closed every slow connection')
  t.equal(failures, 0, 'no call of the other client fails')
  const longestMs = Math.round(Math.max(...lifetimesMs))
  t.comment(
    `${calls} concurrent calls, none failed; closed after ${Math.round(Math.min(...lifetimesMs))} to ${longestMs} ms`,
  )
})
