/** Tests the ordering of pipelined HTTP requests, which are sent on one connection without waiting for replies. */

import type { CacheNode } from '#node/node.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { startFleet } from '../../../integration/in-process-fleet.ts'
import { fill } from '../../memory/small-accounts.ts'
import { send, sendBytes } from '../wire.ts'

const pathOf = (key: string): string => `/v1/caches/default/keys/${key}`
const ask = (method: string, key: string, more = ''): string =>
  `${method} ${pathOf(key)} HTTP/1.1\r\nHost: a\r\n${more}\r\n`
const put = (key: string, value: string): string => `${ask('PUT', key, `Content-Length: ${value.length}\r\n`)}${value}`
const last = ask('GET', 'last', 'Connection: close\r\n')
const statusesIn = (replies: string): string[] =>
  [...replies.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => status as string)

async function twoNodes(t: Test): Promise<[string, string]> {
  return (await startFleet(t, 2)).map(({ clientUrl }) => clientUrl) as [string, string]
}

test('pipelined requests for one key take effect in order, whether or not they are forwarded', async (t) => {
  for (const url of await twoNodes(t)) {
    for (let at = 0; at < 20; at++) {
      const key = `k${at}`
      const requests = [
        put(key, 'a'),
        ask('GET', key),
        put(key, 'b'),
        ask('GET', key),
        ask('DELETE', key),
        ask('GET', key),
      ]
      const replies = await sendBytes(url, [...requests, put(key, 'c'), ask('DELETE', `%6b${at}`), last].join(''))
      t.strictSame(statusesIn(replies), ['201', '200', '204', '200', '204', '404', '201', '204', '404'], key)
      t.match(replies, /\r\n\r\naHTTP.*\r\n\r\nbHTTP/s)
      t.equal((await send(url, { path: pathOf(key) })).status, 404)
    }
  }
})

test('a rejected request does not block later requests for its key', async (t) => {
  const [url] = await twoNodes(t)
  const refused = [
    put('k', 'x'.repeat(1_048_577)),
    put('k', 'a').replace('Host', 'Content-Encoding: gzip\r\nHost'),
    put('k', 'a').replace('Host', 'ttl-ms: 0\r\nHost'),
    ask('DELETE', 'k?x=y'),
  ]
  const replies = await sendBytes(url, [...refused, put('k', 'b'), ask('GET', 'k'), last].join(''))
  t.strictSame(statusesIn(replies), ['413', '415', '400', '400', '201', '200', '404'])
})

test('a write waits for an earlier read of the same key, and requests for other keys do not', async (t) => {
  const [node] = (await startFleet(t, 1)) as [CacheNode]
  const { clientUrl: url, accounts } = node
  await send(url, { method: 'PUT', path: pathOf('large'), body: Buffer.alloc(20_000, 'x') })
  const release = fill(accounts.output)
  const replies = sendBytes(url, [ask('GET', 'large'), put('large', 'new'), put('other', 'v'), last].join(''))
  await until(async () => (await send(url, { path: pathOf('other') })).status === 200, 'the other key to be written')
  t.equal((await send(url, { method: 'HEAD', path: pathOf('large') })).headers['content-length'], '20000')
  release()
  t.strictSame(statusesIn(await replies), ['200', '204', '201', '404'])
  t.match(await replies, /\r\n\r\nx{20000}HTTP/)
  t.equal((await send(url, { path: pathOf('large') })).body.toString(), 'new')
})
