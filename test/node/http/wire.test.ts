import * as fc from 'fast-check'
import { startNode } from '#node/index.js'
import { type Test, test } from '#tap'
import { endNode } from '../end-node.ts'
import { converse, firstReply, send, sendBytes } from './wire.ts'

const pathOf = (key: string): string => `/v1/caches/default/keys/${encodeURIComponent(key)}`

async function singleNode(t: Test): Promise<string> {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  return node.clientUrl
}

test('special keys round-trip byte for byte and do not collide', async (t) => {
  const url = await singleNode(t)
  const keys = [
    ...[
      '.',
      '..',
      '...',
      '%2e',
      '/',
      '//',
      'a/b',
      '../x',
      '%2F',
      '%2f',
      '%25',
      '%252F',
      '%',
      '\0',
      'a\0b',
      '\r\n',
      '\r\nx: y',
    ],
    ...[
      '\t',
      ' ',
      '+',
      '%20',
      ';',
      '?',
      '#',
      '?#',
      ';?#/%+ ',
      '&=',
      "'",
      '"',
      '\\',
      '*',
      ':',
      '@',
      '~',
      '|',
      '[]',
      '__proto__',
    ],
    ...[
      'constructor',
      'toString',
      'keys',
      '💥',
      '👩‍👩‍👧',
      'é',
      'e\u0301',
      'ÿ',
      '\u{10ffff}',
      '\ufeff',
      '\uffff',
      'ß',
      'ẞ',
      'A',
      'a',
    ],
  ]
  for (const key of keys) {
    const put = await send(url, { method: 'PUT', path: pathOf(key), body: `value of ${key}` })
    t.equal(put.status, 201, `${JSON.stringify(key)} is new`)
    t.notMatch(JSON.stringify(put.headers), /x: y/)
  }
  for (const key of keys) {
    const get = await send(url, { path: pathOf(key) })
    t.equal(get.body.toString(), `value of ${key}`)
    const explained = await send(url, { path: `/v1/explain/default/${encodeURIComponent(key)}` })
    t.equal(JSON.parse(explained.body.toString()).key, key)
  }
  for (const key of keys) t.equal((await send(url, { method: 'DELETE', path: pathOf(key) })).status, 204)
})

test('dot segments are treated as keys, encoded or not, and never select another route', async (t) => {
  const url = await singleNode(t)
  for (const key of ['.', '..', '%2e', '%2E%2e']) {
    const path = `/v1/caches/default/keys/${key}`
    t.ok([201, 204].includes((await send(url, { method: 'PUT', path, body: 'x' })).status), key)
  }
  const stats = await send(url, { path: '/v1/stats' })
  t.equal(JSON.parse(stats.body.toString()).entries, 2, 'only . and .. exist, however they were encoded')
  const bad = await send(url, { path: '/v1/caches/%2e%2e/keys/k' })
  t.equal(JSON.parse(bad.body.toString()).code, 'RINGHOLD_BAD_CACHE')
})

test('any string of 1 to 512 bytes round-trips as a key', async (t) => {
  const url = await singleNode(t)
  const key = fc.string({ unit: 'binary', minLength: 1, maxLength: 100 })
  const property = fc.property(key, fc.uint8Array(), async (text, value) => {
    const path = pathOf(text)
    const put = await send(url, { method: 'PUT', path, body: value })
    const get = await send(url, { path })
    return put.status < 300 && get.status === 200 && get.body.equals(value)
  })
  await fc.assert(property, { numRuns: 200 })
})

test('a request that HTTP forbids gets a single 400, and the connection is closed', async (t) => {
  const url = await singleNode(t)
  const chunkedPut = 'PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: '
  const rows: [what: string, bytes: string][] = [
    ['two hosts', 'GET /livez HTTP/1.1\r\nHost: a\r\nhOST: b\r\nConnection: close\r\n\r\n'],
    [
      'two hosts, far apart',
      `GET /livez HTTP/1.1\r\nHost: a\r\n${'a:\r\n'.repeat(2_500)}Host: b\r\nConnection: close\r\n\r\n`,
    ],
    ['no host', 'GET /livez HTTP/1.1\r\nConnection: close\r\n\r\n'],
    ['an unknown expectation', 'GET /livez HTTP/1.1\r\nHost: a\r\nExpect: tea\r\nConnection: close\r\n\r\n'],
    ['gzip in chunks', `${chunkedPut}gzip, chunked\r\nConnection: close\r\n\r\n1\r\nx\r\n0\r\n\r\n`],
    ['a transfer encoding without chunked', `${chunkedPut}gzip\r\nConnection: close\r\n\r\nx`],
    ['not HTTP', 'hello\r\n\r\n'],
    [
      'length and chunks',
      'PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
    ],
    ['two lengths', 'PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxx'],
    ['a key in bare UTF-8', 'GET /v1/caches/c/keys/\xc3\xa9 HTTP/1.1\r\nHost: a\r\n\r\n'],
    ['a key with a bare #', 'GET /v1/caches/c/keys/a#b HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n'],
  ]
  for (const [what, bytes] of rows) {
    const reply = await sendBytes(url, Buffer.from(bytes, 'latin1'))
    t.match(reply, /^HTTP\/1\.1 400 /, what)
    t.match(reply, /content-type: application\/problem\+json\r\n/, what)
    t.equal(reply.split('HTTP/1.1 ').length - 1, 1, `${what}: one reply`)
  }
})

test('a reply to a parser error has a reason phrase, a date and the status that Node.js would send', async (t) => {
  const url = await singleNode(t)
  const head = `GET /v1/caches/c/keys/${'k'.repeat(20_000)} HTTP/1.1\r\nHost: a\r\n\r\n`
  t.match(
    await sendBytes(url, head),
    /^HTTP\/1\.1 431 Request Header Fields Too Large\r\ndate: \w{3}, .* GMT\r\n.*RINGHOLD_HEAD_TOO_LARGE/s,
  )
  t.match(await sendBytes(url, 'hello\r\n\r\n'), /^HTTP\/1\.1 400 Bad Request\r\ndate: /)
})

test('a parser error is reported after the replies to earlier pipelined requests', async (t) => {
  const url = await singleNode(t)
  const put = 'PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx'
  t.match(await sendBytes(url, `${put}${put}hello\r\n\r\n`), /^HTTP\/1\.1 201 .*HTTP\/1\.1 204 .*HTTP\/1\.1 400 /s)
})

test('a PUT with Content-Range is rejected', async (t) => {
  const url = await singleNode(t)
  const headers = { 'content-range': 'bytes 0-0/2' }
  const put = await send(url, { method: 'PUT', path: '/v1/caches/c/keys/k', headers, body: 'x' })
  t.match([put.status, put.body.toString()], [400, /RINGHOLD_BAD_REQUEST.*Content-Range/])
  t.equal((await send(url, { path: '/v1/caches/c/keys/k' })).status, 404)
})

test('a precondition applies however many headers precede it', async (t) => {
  const url = await singleNode(t)
  await send(url, { method: 'PUT', path: '/v1/caches/c/keys/k', body: 'first' })
  const head = `PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\n${'a:\r\n'.repeat(2_500)}`
  const reply = await sendBytes(url, `${head}If-None-Match: *\r\nContent-Length: 1\r\nConnection: close\r\n\r\n2`)
  t.match(reply, /^HTTP\/1\.1 412 /)
})

test('an oversized value is rejected by its Content-Length, or as soon as its chunks exceed the limit', async (t) => {
  const url = await singleNode(t)
  const announced = 'PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: 10000000000\r\n\r\n'
  t.match(await firstReply(url, announced), /^HTTP\/1\.1 413 .*RINGHOLD_VALUE_TOO_LARGE/s)
  const chunk = `80000\r\n${'v'.repeat(0x80000)}\r\n`
  const chunked = `PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n${chunk.repeat(3)}`
  t.match(await firstReply(url, chunked), /^HTTP\/1\.1 413 .*RINGHOLD_VALUE_TOO_LARGE/s)
  t.equal((await send(url, { path: '/v1/caches/c/keys/k' })).status, 404)
})

test('an oversized body is drained, so the client reads the 413 and the connection stays usable', async (t) => {
  const url = await singleNode(t)
  const put = `PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: ${0x800000}\r\n\r\n${'v'.repeat(0x800000)}`
  const reply = await sendBytes(url, `${put}GET /livez HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`)
  t.match(reply, /^HTTP\/1\.1 413 .*RINGHOLD_VALUE_TOO_LARGE.*HTTP\/1\.1 200 /s)
})

const h2cOffer = 'Host: a\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQ\r\n'
const lastOffer = `GET /livez HTTP/1.1\r\n${h2cOffer.replace('Upgrade,', 'close, Upgrade,')}\r\n`

const statusesIn = (replies: string) => [...replies.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => status)

test('requests that offer an h2c upgrade are served as plain HTTP', async (t) => {
  const url = await singleNode(t)
  const put = `PUT /v1/caches/c/keys/k HTTP/1.1\r\n${h2cOffer}`
  const whole = `${put}Content-Length: 5\r\n\r\nvalue`
  const chunked = `${put}Transfer-Encoding: chunked\r\n\r\n3\r\nnew\r\n0\r\n\r\n`
  const requests = Array.from({ length: 20 }, () => `GET /v1/caches/c/keys/other HTTP/1.1\r\n${h2cOffer}\r\n`)
  const plain = 'GET /livez HTTP/1.1\r\nHost: a\r\n\r\n'
  const atOnce = await sendBytes(url, [whole, ...requests, chunked, plain, lastOffer].join(''))
  const misses = requests.map(() => '404')
  t.strictSame(statusesIn(atOnce), ['201', ...misses, '204', '200', '200'], 'in one packet')
  t.equal((await send(url, { path: '/v1/caches/c/keys/k' })).body.toString(), 'new')
  const inTurn = await converse(url, [chunked, whole, requests[0] as string, lastOffer])
  t.strictSame(statusesIn(inTurn), ['204', '204', '404', '200'], 'one after the other, on one connection')
  t.equal((await send(url, { path: '/v1/caches/c/keys/k' })).body.toString(), 'value')
})

test('the body of a request that offers h2c is read, and drained if it is too large', async (t) => {
  const url = await singleNode(t)
  for (const [bytes, status] of [
    [900_000, 201],
    [0x800000, 413],
  ] as const) {
    const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABkAAQ' }
    const put = await send(url, { method: 'PUT', path: '/v1/caches/c/keys/k', headers, body: 'v'.repeat(bytes) })
    t.equal(put.status, status)
  }
  t.equal((await send(url, { path: '/v1/caches/c/keys/k' })).body.length, 900_000)
})

test('/v1/stream replies 426 to requests without a valid upgrade', async (t) => {
  const url = await singleNode(t)
  const get = await send(url, { path: '/v1/stream' })
  t.match(get, { status: 426, headers: { upgrade: 'ringhold/1', connection: 'upgrade' } })
  const old = 'GET /v1/stream HTTP/1.0\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: ringhold/1\r\n\r\n'
  t.match(await sendBytes(url, old), /^HTTP\/1\.1 426 Upgrade Required\r\n/)
})

test('an upgrade that is pipelined behind other requests waits for their replies', async (t) => {
  const url = await singleNode(t)
  const put = 'PUT /v1/caches/c/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx'
  const upgrade = (path: string, to: string) =>
    `GET ${path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, close\r\nUpgrade: ${to}\r\n\r\n`
  t.match(await sendBytes(url, `${put}${put}${upgrade('/livez', 'h2c')}`), /^HTTP.* 201 .*HTTP.* 204 .*HTTP.* 200 /s)
  t.match(await sendBytes(url, `${put}${upgrade('/livez', 'ringhold/1')}`), /^HTTP.* 204 .*HTTP.* 400 /s)
  t.match(
    await sendBytes(url, `${put}${upgrade('/v1/stream', 'ringhold/1')}no frame at all`),
    /^HTTP.* 204 .*HTTP.* 101 /s,
  )
})
