/** Tests large values that travel between nodes for Redis clients. */

import type { CacheNode } from '#node/index.js'
import { tickMs } from '#node/memory/account.js'
import { pipelineBytesMax } from '#node/resp/execution/pipeline.js'
import { until } from '#support/until.ts'
import tap, { test } from '#tap'
import { addNode, agree, settle } from '../../../integration/in-process-fleet.ts'
import { smallAccounts } from '../../memory/small-accounts.ts'
import { deafSocket, listenerOn, RedisClient } from '../redis-client.ts'

const mebibyte = 2 ** 20
const settings = { respPort: 0, caches: new Map([['default', { valueBytesMax: 8 * mebibyte }]]) }
const nodes: CacheNode[] = []
for (const name of ['n1', 'n2']) nodes.push(await addNode(tap, nodes, name, settings))
await agree(nodes)
await settle(nodes)
const [near, far] = nodes as [CacheNode, CacheNode]
const redis = new RedisClient(tap, near.respPort)
const keysOf = (name: string): string[] =>
  Array.from({ length: 64 }, (_, at) => `k${at}`).filter((key) => near.ring.coordinator(near.ring.token(key)) === name)
const [local = ''] = keysOf('n1')
const [remote = '', other = ''] = keysOf('n2')

test('values stay intact when the buffers of their requests and messages are freed', async (t) => {
  const [a = '', b = '', c = ''] = ['ab', 'cd', 'ef'].map((text) => text.repeat(1.5 * mebibyte))
  const writes = await redis.all(['MSET', local, a, remote, b], 'MULTI', ['SET', other, c], 'PING', 'EXEC')
  t.strictSame(writes, ['+OK', '+OK', '+QUEUED', '+QUEUED', ['+OK', '+PONG']])
  for (const client of [redis, new RedisClient(t, far.respPort)]) {
    const values = (await client.all(`MGET ${local} ${remote}`, `GET ${other}`)).flat()
    t.strictSame(
      values.map((value, at) => value === [a, b, c][at]),
      [true, true, true],
    )
  }
})

test('forwarded values for clients that do not read wait for memory, and other clients still get theirs', async (t) => {
  const value = 'x'.repeat(mebibyte)
  await redis.one(['SET', remote, value])
  const accounts = smallAccounts()
  const { port } = await listenerOn(t, near, { accounts })
  const { output } = accounts
  let peakBytes = 0
  const stalledClients = (): number => {
    peakBytes = Math.max(peakBytes, output.sharedBytes)
    return new Set([...output.debtors, ...output.waiting]).size
  }
  // The clients begin one after the other, because on a slow machine so many concurrent reads would all time out.
  for (let count = 1; count <= 36; count++) {
    ;(await deafSocket(t, port)).write(`GET ${remote}\r\n`.repeat(8))
    await until(() => stalledClients() >= count, `client ${count} holds a buffer or waits for one`, { everyMs: 1 })
  }
  t.ok(output.waiting.size >= 6, 'several clients wait for a buffer')
  const ticker = setInterval(() => accounts.tick(), tickMs)
  t.teardown(() => clearInterval(ticker))
  const reply = await new RedisClient(t, port).one(`GET ${remote}`)
  t.ok(reply === value, String(reply).slice(0, 99))
  t.ok(peakBytes <= accounts.output.bytesMax + pipelineBytesMax, `${peakBytes} bytes were held`)
})
