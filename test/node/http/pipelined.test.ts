/** Tests pipelined requests for large values, including connections that break before all replies are sent. */
import { connect } from 'node:net'
import type { CacheNode } from '#node/node.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { sharedFleet, startFleet } from '../../integration/in-process-fleet.ts'
import { areUnused } from '../memory/small-accounts.ts'
import { bytesOf, commands, helloBytes } from '../session/frames.ts'
import { send } from './wire.ts'

const path = '/v1/caches/default/keys/large'
const get = `GET ${path} HTTP/1.1\r\nhost: a\r\n\r\n`
const frames = Buffer.concat([helloBytes(), bytesOf([commands.get('large')])])
const posted = `POST /v1/commands HTTP/1.1\r\nhost: a\r\ncontent-type: application/vnd.ringhold.frames\r\ncontent-length: ${frames.length}\r\n\r\n${frames.toString('latin1')}`

const rows: [name: string, requests: string][] = [
  ['plain reads', get.repeat(100)],
  ['frames', `${get}${posted.repeat(20)}`],
]

const valueBytes = 500_000
const value = Buffer.alloc(valueBytes, 'x')

for (const [name, requests] of rows) {
  test(`a client that reads gets all pipelined replies: ${name}`, async (t) => {
    const [node] = (await sharedFleet(1)) as [CacheNode]
    await send(node.clientUrl, { method: 'PUT', path, body: value })
    const socket = connect(Number(new URL(node.clientUrl).port), '127.0.0.1')
    t.teardown(() => socket.destroy())
    socket.write(Buffer.from(`${requests}${get.replace('host: a', 'host: a\r\nconnection: close')}`, 'latin1'))
    let heard = 0
    for await (const chunk of socket) heard += chunk.length
    const asked = requests.split(' HTTP/1.1').length
    t.ok(heard > asked * valueBytes, `${heard} bytes in ${asked} replies`)
  })

  test(`the buffers of current and queued replies are returned when the connection breaks: ${name}`, async (t) => {
    const [node] = (await startFleet(t, 1)) as [CacheNode]
    const { accounts } = node
    await send(node.clientUrl, { method: 'PUT', path, body: value })
    const socket = connect(Number(new URL(node.clientUrl).port), '127.0.0.1')
    socket.on('error', () => {})
    t.teardown(() => socket.destroy())
    let heard = 0
    socket.on('data', (chunk) => {
      heard += chunk.length
      socket.pause()
    })
    socket.write(Buffer.from(requests, 'latin1'))
    await until(() => heard > 0 && accounts.pool.borrowedBytes > 0, 'replies to be waiting')
    socket.destroy()
    await until(() => areUnused(accounts), 'all buffers to be returned')
    const { status, body } = await send(node.clientUrl, { path })
    t.equal(status, 200)
    t.equal(body.length, valueBytes)
  })
}
