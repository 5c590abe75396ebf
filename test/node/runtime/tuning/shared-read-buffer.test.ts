import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { useSharedReadBuffer } from '#node/runtime/tuning/shared-read-buffer.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'

/** Opens a loopback connection, and returns its server side (`near`) and client side (`far`). */
async function connection(t: Test): Promise<{ near: Socket; far: Socket }> {
  const server = createServer({ allowHalfOpen: true })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const far = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [near] = (await once(server, 'connection')) as [Socket]
  t.teardown(() => {
    near.destroy()
    far.destroy()
    server.close()
  })
  return { near, far }
}

/** Collects a socket's input, keeping 'data' events apart from reads into the shared buffer. */
function listen(socket: Socket) {
  const heard = { data: '', lent: '', memory: new Set<ArrayBufferLike>(), isEnded: false }
  socket.on('data', (chunk: Buffer) => {
    heard.data += chunk.toString('latin1')
  })
  socket.on('end', () => {
    heard.isEnded = true
  })
  const isLent = useSharedReadBuffer(socket, (chunk) => {
    heard.lent += Buffer.from(chunk).toString('latin1')
    heard.memory.add(chunk.buffer)
  })
  return { heard, isLent }
}

test('all accepted sockets read into one shared buffer', async (t) => {
  const memory = new Set<ArrayBufferLike>()
  for (const name of ['a', 'b']) {
    const { near, far } = await connection(t)
    const { heard, isLent } = listen(near)
    t.equal(isLent, true, 'this Node.js version supports the shared buffer')
    for (const part of ['1', '2']) {
      far.write(name + part)
      await until(() => heard.lent.endsWith(part), 'the data arrives')
    }
    t.match(heard, { lent: `${name}1${name}2`, data: '' })
    for (const each of heard.memory) memory.add(each)
  }
  t.equal(memory.size, 1)
})

test('small reads of the same size share one view, which shows the bytes of each', async (t) => {
  const { near, far } = await connection(t)
  const reads: { view: Uint8Array; text: string }[] = []
  useSharedReadBuffer(near, (view) => reads.push({ view, text: Buffer.from(view).toString() }))
  for (const [at, text] of ['one', 'three', 'two'].entries()) {
    far.write(text)
    await until(() => reads[at]?.text === text, 'the data arrives')
  }
  t.equal(reads[0]?.view, reads[2]?.view)
})

test('bytes read earlier still arrive as data events, and nothing is lost or reordered', async (t) => {
  const { near, far } = await connection(t)
  far.write('before')
  near.read(0)
  await until(() => near.readableLength === 6, 'the first bytes are buffered')
  const { heard } = listen(near)
  far.write('after')
  await until(() => heard.lent.length === 5, 'the later bytes arrive')
  t.match(heard, { data: 'before', lent: 'after' })
})

test('a paused socket delivers nothing until it is resumed, and its end event comes last', async (t) => {
  const { near, far } = await connection(t)
  const { heard } = listen(near)
  far.write('first')
  await until(() => heard.lent === 'first', 'the first bytes arrive')
  near.pause()
  far.end('x'.repeat(100_000))
  const other = await connection(t)
  const { heard: otherHeard } = listen(other.near)
  other.far.write('later')
  await until(() => otherHeard.lent === 'later', 'later bytes arrive on another connection')
  t.match(heard, { lent: 'first', isEnded: false })
  near.resume()
  await until(() => heard.isEnded, 'the socket ends')
  t.equal(heard.lent.length, 100_005)
})

test('a stream that is not a socket keeps emitting data events', async (t) => {
  const stream = new PassThrough()
  t.equal(
    useSharedReadBuffer(stream, () => t.fail('the shared buffer must not be used')),
    false,
  )
  stream.end('all')
  t.equal(String(await once(stream, 'data')), 'all')
})
