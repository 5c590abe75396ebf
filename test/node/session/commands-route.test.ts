import { test } from '#tap'
import { send } from '../http/wire.ts'
import { bytesOf, commands, FrameRecorder, helloBytes } from './frames.ts'
import { streamNode } from './stream-node.ts'

const headers = { 'content-type': 'application/vnd.ringhold.frames' }
const path = '/v1/commands'

function repliesIn(body: Uint8Array) {
  const listener = new FrameRecorder()
  listener.receive(body)
  return listener.frames
}

test('frames in a request body are answered by frames in the reply', async (t) => {
  const { url, rest } = await streamNode(t)
  const body = Buffer.concat([helloBytes(), bytesOf([commands.set('a', 'v'), commands.get('a'), commands.get('b')])])
  const reply = await send(url, { method: 'POST', path, headers, body })
  t.match(reply, {
    status: 200,
    headers: {
      ...headers,
      'ringhold-ring': rest.ring.checksum,
      'cache-control': 'no-store',
      'keep-alive': 'timeout=72',
    },
  })
  t.match(repliesIn(reply.body), [
    { said: /^hello/ },
    { said: 'created' },
    { said: 'hit', value: 'v' },
    { said: 'miss' },
  ])
})

test('a reply that is too large to buffer arrives complete', async (t) => {
  const { url } = await streamNode(t)
  const value = 'x'.repeat(1_000_000)
  const list = [commands.set('a', value), ...Array.from({ length: 20 }, () => commands.get('a'))]
  const reply = await send(url, { method: 'POST', path, headers, body: Buffer.concat([helloBytes(), bytesOf(list)]) })
  t.equal(repliesIn(reply.body).filter((heard) => heard.value === value).length, 20)
})

test('a wrong content type, an oversized or truncated body, and too many commands are rejected', async (t) => {
  const { url } = await streamNode(t)
  const post = (body: Uint8Array, more = {}) =>
    send(url, { method: 'POST', path, headers: { ...headers, ...more }, body })
  for (const type of ['text/plain', 'application/json']) {
    const other = await post(helloBytes(), { 'content-type': type })
    t.match(
      { status: other.status, ...JSON.parse(String(other.body)) },
      { status: 415, detail: /vnd\.ringhold\.frames/ },
      type,
    )
  }
  t.equal((await post(Buffer.alloc(4_194_305))).status, 413)
  for (const body of [Buffer.alloc(0), helloBytes()]) t.equal((await post(body)).status, 200)
  const cut = await post(Buffer.concat([helloBytes(), bytesOf([commands.get('a')]).subarray(0, 8)]))
  t.match(repliesIn(cut.body), [{}, { said: 'RINGHOLD_BAD_REQUEST', detail: /ended in the middle of the frame/ }])
  const many = await post(
    Buffer.concat([helloBytes(), bytesOf(Array.from({ length: 1_001 }, () => commands.get('a')))]),
  )
  t.match(repliesIn(many.body).at(-1), { said: 'RINGHOLD_BAD_REQUEST', detail: /1000 commands/ })
})

test('a chunked body is cut off at the size limit, and the commands beyond it are not executed', async (t) => {
  const { url } = await streamNode(t)
  const post = async (list: Parameters<typeof bytesOf>[0]) => {
    const body = Buffer.concat([helloBytes(), bytesOf(list)])
    const reply = await send(url, {
      method: 'POST',
      path,
      headers: { ...headers, 'transfer-encoding': 'chunked' },
      body,
    })
    return repliesIn(reply.body)
      .map(({ said }) => said)
      .slice(1)
  }
  const replies = await post([...'abcdef'].map((key) => commands.set(key, 'x'.repeat(1_000_000))))
  t.strictSame(replies, ['created', 'created', 'created', 'created', 'RINGHOLD_VALUE_TOO_LARGE'])
  t.strictSame(await post([...'def'].map((key) => commands.get(key))), ['hit', 'miss', 'miss'])
})

test('every form of the wait preference is understood, and any other preference gets a warning', async (t) => {
  const { url } = await streamNode(t)
  const warningOf = async (prefer: string) => {
    const reply = await send(url, { method: 'POST', path, headers: { ...headers, prefer }, body: helloBytes() })
    return reply.headers['ringhold-warning']
  }
  for (const prefer of ['wait=1', 'wait=5', 'Wait=1', 'wait=0', 'respond-async, wait="2"'])
    t.equal(await warningOf(prefer), undefined, prefer)
  for (const prefer of ['wait=soon', 'await=1']) t.match(await warningOf(prefer), /"prefer" was ignored/, prefer)
})
