import { EventEmitter, once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { selfChecks } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { pino } from 'pino'
import { queuedBytesMax } from '#node/memory/sizes.js'
import { Admission, harmlessWaitMs, queuedMsMax, type RequestHandler, startsPerIteration } from '#node/net/admission.js'
import { newListener } from '#node/net/listener.js'
import { sliceMs } from '#node/net/time-slice.js'
import { test } from '#tap'

class FakeSocket extends EventEmitter {
  writable = true

  close(): void {
    this.writable = false
    this.emit('close')
  }
}

/** Numbers fake requests and records their fate in virtual time. No request ever finishes. */
class Requests {
  now = 0
  startMs = sliceMs / 16
  readonly admission = new Admission(() => this.now)
  readonly started: number[] = []
  readonly refused: number[] = []
  #sent = 0

  send(count: number, request: object = {}, response: object = {}): void {
    for (const id of range(this.#sent, count)) {
      const req = { url: '/v1/caches/a', headers: {}, rawHeaders: [], socket: new FakeSocket(), ...request }
      this.admission.enter({ req, ...response } as unknown as ServerResponse, {
        start: () => {
          this.now += this.startMs
          this.started.push(id)
        },
        refuse: () => this.refused.push(id),
      })
    }
    this.#sent += count
  }

  /** Returns the requests that start at the end of this event-loop iteration. */
  async next(): Promise<number[]> {
    const { length } = this.started
    await nextIteration()
    return this.started.slice(length)
  }

  async drain(): Promise<void> {
    do await nextIteration()
    while (this.admission.queued > 0)
  }
}

function range(from: number, length: number): number[] {
  return Array.from({ length }, (_, at) => from + at)
}

/** Sends 1,000 requests, which use up the starts of the current iteration and leave a long queue. */
function busy(): Requests {
  const requests = new Requests()
  requests.send(1_000)
  return requests
}

test('an iteration starts a limited number of requests, oldest first, and unfinished ones hold up nothing', async (t) => {
  const requests = new Requests()
  requests.send(200)
  t.equal(requests.started.length, startsPerIteration)
  await requests.next()
  t.equal((await requests.next()).length, startsPerIteration)
  requests.startMs = 0
  await requests.next()
  t.strictSame(requests.started, range(0, 200), 'cheap requests may use a whole time slice')
})

test('a request that has waited too long is refused, and later ones still start', async (t) => {
  const requests = busy()
  requests.startMs = 0
  requests.now += queuedMsMax / 2
  requests.send(2)
  requests.now += queuedMsMax / 2
  t.strictSame(await requests.next(), [1_000, 1_001])
  t.strictSame(requests.refused, range(startsPerIteration, 1_000 - startsPerIteration))
  t.equal(requests.admission.refused, requests.refused.length)
})

test('a standing queue that the node can serve in time starves no request, even after a pause', async (t) => {
  const requests = new Requests()
  requests.send(500)
  for (let iteration = 0; iteration < 400; iteration++) {
    if (iteration === 200) requests.now += 300
    requests.send((await requests.next()).length)
  }
  await requests.drain()
  t.strictSame(requests.refused, [])
})

test('deletes overtake other requests, but take only half of the starts', async (t) => {
  const requests = busy()
  requests.send(100, { method: 'DELETE' })
  requests.send(100)
  await requests.next()
  requests.send(100)
  const deletes = (await requests.next()).filter((id) => id >= 1_000 && id < 1_100)
  t.equal(deletes.length, startsPerIteration / 2)
  await requests.drain()
})

test('other routes and pipelined requests bypass the queue, and requests of gone clients are dropped', async (t) => {
  const requests = busy()
  const [socket, gone] = [new FakeSocket(), new FakeSocket()]
  requests.send(1, { socket })
  requests.send(1, { socket: gone })
  for (const url of ['/readyz', '/v1/topology']) requests.send(1, { url })
  requests.send(2, { socket }, { socket: null })
  gone.writable = false
  await requests.drain()
  t.strictSame(
    requests.started.filter((id) => id >= 1_000),
    [1_002, 1_003, 1_000, 1_004, 1_005],
  )
})

test('a full queue starts its oldest request, or refuses it under overload', async (t) => {
  const bytes = 16_000
  const fitting = Math.floor(queuedBytesMax / bytes)
  for (const large of [
    { headers: { 'content-length': String(bytes) } },
    { headers: { 'transfer-encoding': 'chunked' } },
    { rawHeaders: ['cookie', 'x'.repeat(bytes)] },
  ]) {
    const calm = new Requests()
    calm.startMs = 0
    calm.send(2 * fitting, large)
    t.strictSame([calm.started.slice(0, fitting), calm.refused], [range(0, fitting), []])
    const late = busy()
    late.now += 2 * harmlessWaitMs
    late.send(2 * fitting, large)
    t.equal(late.refused[0], startsPerIteration)
    t.ok(1_000 + 2 * fitting - late.started.length - late.refused.length <= fitting, 'the rest fits into the queue')
    await Promise.all([calm.drain(), late.drain()])
  }
})

test('every request leaves the queue at most once, and returns its place, its bytes and its listener', async (t) => {
  const step = fc.record({
    action: fc.constantFrom('send', 'delete', 'upload', 'pipeline', 'end', 'close', 'wait', 'iterate'),
    at: fc.nat(),
  })
  const { failures } = selfChecks
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), async (steps) => {
    const requests = new Requests()
    const sockets: FakeSocket[] = []
    /** The socket of each request. */
    const senders: FakeSocket[] = []
    const send = (count: number, request: object) => {
      for (const socket of range(0, count).map(() => new FakeSocket())) {
        sockets.push(socket)
        senders.push(socket)
        requests.send(1, { socket, ...request })
      }
    }
    send(2 * startsPerIteration, {})
    for (const { action, at } of steps) {
      const socket = sockets.at(-1 - (at % startsPerIteration)) as FakeSocket
      if (action === 'send') send(20, {})
      else if (action === 'delete') send(20, { method: 'DELETE' })
      else if (action === 'upload') send(40, { headers: { 'transfer-encoding': 'chunked' } })
      else if (action === 'pipeline') {
        senders.push(socket)
        requests.send(1, { socket }, { socket: null })
      } else if (action === 'end') socket.writable = false
      else if (action === 'close') socket.close()
      else if (action === 'wait') requests.now += at % queuedMsMax
      else await requests.next()
    }
    await requests.drain()
    const answered = [...requests.started, ...requests.refused]
    const distinct = new Set(answered)
    return (
      distinct.size === answered.length &&
      senders.every((socket, id) => distinct.has(id) || !socket.writable) &&
      sockets.every((socket) => socket.listenerCount('close') === 0) &&
      requests.admission.queuedBytes === 0 &&
      selfChecks.failures === failures
    )
  })
  await t.resolves(fc.assert(property))
})

test('a connection that closes returns its place and its bytes at once', async (t) => {
  const requests = busy()
  const { admission } = requests
  const before = [admission.queued, admission.queuedBytes]
  const socket = new FakeSocket()
  requests.send(1, { socket })
  t.notSame([admission.queued, admission.queuedBytes], before)
  socket.close()
  t.strictSame([admission.queued, admission.queuedBytes], before)
  await requests.drain()
  t.strictSame([requests.started, requests.refused], [range(0, 1_000), []])
})

test('a refused upload gets 503, is logged, and leaves its connection usable', async (t) => {
  const requests = new Requests()
  const log: string[] = []
  const logger = pino({ level: 'warn' }, { write: (line) => log.push(line) })
  const app = newListener({ self: 'n1', logger, admission: requests.admission })
  app.get('/*', async () => 'served')
  await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => app.close())
  app.server.prependOnceListener('request', () => requests.send(startsPerIteration))
  app.server.once('request', () => {
    requests.now += queuedMsMax
  })
  const socket = connect((app.server.address() as AddressInfo).port, '127.0.0.1')
  const body = 'x'.repeat(2 ** 20)
  socket.write(`PUT /v1/caches/a HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
  await once(socket, 'readable')
  socket.write('GET /v1/caches/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
  t.match(await text(socket), /^HTTP\/1\.1 503 .*retry-after: 1.*RINGHOLD_OVERLOADED.*HTTP\/1\.1 200 .*served$/s)
  t.equal(requests.admission.refused, 1)
  t.match(log, [/"refusedTotal":1,.*faster than the node can serve/])
})

test('a refused upload with Connection: close may finish before the node closes the connection', async (t) => {
  const { admission } = new Requests()
  t.capture(admission, 'enter', (response: ServerResponse, handler: RequestHandler) => handler.refuse(response))
  const app = newListener({ self: 'n1', logger: pino({ level: 'silent' }), admission })
  await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => app.close())
  const socket = connect({ port: (app.server.address() as AddressInfo).port, host: '127.0.0.1', allowHalfOpen: true })
  const body = 'x'.repeat(2 ** 20)
  socket.write(`PUT /v1/caches/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n`)
  const [[served]] = await Promise.all([once(app.server, 'connection'), once(socket, 'readable')])
  t.ok(served.writable, 'the connection is still open after the reply')
  socket.end(body)
  t.match(await text(socket), /^HTTP\/1\.1 503 .*RINGHOLD_OVERLOADED/s)
})
