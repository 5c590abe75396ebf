/** Holds 10,000 subscribers over HTTP on one real node. It reads the node's memory from /proc, and so needs Linux. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { NodeProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'

const [count, batch, messages] = [10_000, 200, 5]
const mib = 2 ** 20
/** The formula of docs/configuration.md. */
const residentBytesMax = 1.15 * 16 * mib + 224 * mib + count * 80 * 1_024

test('a node serves 10,000 event streams beside other requests, and ends them when it stops', async (t) => {
  const node = new NodeProcess({ env: { RINGHOLD_MEMORY: '16MiB' } })
  const received = new Map<Socket, string>()
  t.teardown(() => {
    node.signal('SIGKILL')
    for (const socket of received.keys()) socket.destroy()
  })
  const { client } = await node.ready()
  const subscribe = () => {
    const socket = connect(Number(new URL(client).port), '127.0.0.1').setEncoding('utf8')
    socket.on('data', (chunk) => received.set(socket, (received.get(socket) ?? '') + chunk))
    socket.write('GET /v1/channels/news HTTP/1.1\r\nhost: a\r\n\r\n')
    return once(socket, 'data')
  }
  while (received.size < count) await Promise.all(Array.from({ length: batch }, subscribe))

  for (let at = 0; at < messages; at++) {
    const reply = await fetch(`${client}/v1/channels/news`, { method: 'POST', body: `${at}` })
    t.strictSame(await reply.json(), { receivers: count })
  }
  t.equal((await fetch(`${client}/v1/caches/default/keys/k`, { method: 'PUT', body: 'v' })).status, 201)
  const peakBytes = 1_024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${node.child.pid}/status`, 'utf8'))?.[1])
  t.ok(peakBytes <= residentBytesMax, `the peak RSS is ${Math.round(peakBytes / mib)} MiB`)

  const bodies = () => new Set(Array.from(received.values(), (text) => text.match(/(?<="text":")\d+/g)?.join()))
  await until(() => [...bodies()].join(' ') === '0,1,2,3,4', 'every subscriber has every message', { everyMs: 200 })
  node.signal('SIGTERM')
  t.equal(await node.ended, 0)
  await until(() => [...received.keys()].every(({ closed }) => closed), 'all streams have ended', { everyMs: 100 })
})
