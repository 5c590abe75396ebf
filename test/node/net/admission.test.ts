import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { pino } from 'pino'
import { test } from 'tap'
import { keyToRead } from '#node/http/keys/exchange.js'
import {
  Admission,
  localReadsPerStart,
  overloadedRetryMs,
  queuedBytesMax,
  queuedMsMax,
  type RequestHandler,
  refusalsPerServed,
  shedPerIterationMax,
  startsPerIteration,
  startsWhileAccepting,
} from '#node/net/admission.js'
import { newListener } from '#node/net/listener.js'
import { sliceMs } from '#node/net/time-slice.js'
import { until } from '#support/until.js'

const localRead = { method: 'GET', url: '/v1/caches/local' }

/** Numbers fake requests and records their fate in virtual time. No request ever finishes. */
class Requests {
  now = 0
  startMs = sliceMs / 16
  readonly backlog = { isLong: false, isStale: false }
  readonly admission = new Admission({
    backlog: this.backlog,
    isLocalRead: (method, url) => method === 'GET' && url === localRead.url,
    now: () => this.now,
  })
  readonly started: number[] = []
  readonly refused: number[] = []
  #sent = 0

  send(count: number, request: object = {}, response: object = {}): void {
    for (const id of range(this.#sent, count)) {
      const req = { url: '/v1/caches/a', headers: {}, rawHeaders: [], socket: { writable: true }, ...request }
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
    while ((await this.next()).length > 0);
  }
}

function range(from: number, length: number): number[] {
  return Array.from({ length }, (_, at) => from + at)
}

/** Sends 1,000 requests, which overload the node and use up the starts of the current iteration. */
async function overloaded(): Promise<Requests> {
  const requests = new Requests()
  requests.send(1_000 - startsPerIteration)
  requests.now += 200
  await requests.next()
  requests.send(startsPerIteration)
  return requests
}

/** Returns a node that has just refused late requests, has a long queue, and has used up this iteration's starts. */
async function shedding(): Promise<Requests> {
  const requests = await overloaded()
  requests.now += queuedMsMax / 2
  requests.send(1_000)
  requests.now += queuedMsMax / 2
  await requests.next()
  requests.send(startsPerIteration)
  requests.started.length = requests.refused.length = 0
  return requests
}

test('an iteration starts a limited number of requests, oldest first, and unfinished ones hold up nothing', async (t) => {
  const requests = new Requests()
  requests.send(200)
  t.equal(requests.started.length, startsPerIteration)
  await requests.next()
  t.equal((await requests.next()).length, startsPerIteration)
  requests.backlog.isLong = true
  t.equal((await requests.next()).length, startsWhileAccepting)
  requests.backlog.isLong = false
  requests.startMs = 0
  await requests.next()
  t.strictSame(requests.started, range(0, 200), 'cheap requests may use a whole time slice')
})

test('under overload the newest requests start first, and late ones are refused', async (t) => {
  const requests = await overloaded()
  t.equal(requests.started.at(-1), 999)
  requests.send(2)
  t.strictSame((await requests.next()).slice(0, 2), [1_001, 1_000])
  t.strictSame(requests.refused, [])
  requests.now += queuedMsMax
  requests.send(1)
  t.strictSame(await requests.next(), [])
  t.equal(requests.started.at(-1), 1_002)
  t.strictSame(
    [...requests.started, ...requests.refused].sort((a, b) => a - b),
    range(0, 1_003),
  )
  t.notOk(requests.admission.isOverloaded)
})

test('after a refusal, the excess is refused at once, except local reads and deletes', async (t) => {
  const requests = await shedding()
  requests.send(2)
  requests.send(2, localRead)
  requests.send(1, { ...localRead, method: 'PUT' })
  requests.send(1, { method: 'DELETE' })
  requests.send(1, { url: '/readyz' })
  t.strictSame(requests.refused, [2_032, 2_033, 2_036])
  t.strictSame(requests.started, [2_034, 2_035, 2_038])
  await requests.drain()
  t.ok(requests.started.includes(2_037))
})

test('only GET and HEAD of a key can be a local read', async (t) => {
  const path = '/v1/caches/a/keys'
  for (const method of ['GET', 'HEAD']) t.equal(keyToRead(method, `${path}/a%2Fb`), 'a/b')
  t.equal(keyToRead('PUT', `${path}/a`), undefined)
  for (const url of [path, `${path}/a/fields`, `${path}/%ff`]) t.equal(keyToRead('GET', url), undefined, url)
})

test('load shedding spares a short queue, and ends when the node has refused nothing for a while', async (t) => {
  const requests = await shedding()
  requests.startMs = 0
  await requests.next()
  await requests.drain()
  requests.now += queuedMsMax / 2
  requests.send(2 * startsPerIteration)
  await requests.next()
  t.ok(requests.admission.isShedding)
  requests.now += queuedMsMax / 2
  requests.send(2_000)
  await requests.drain()
  t.strictSame(requests.refused, [])
})

test('frequent bursts below the capacity do not prolong load shedding', async (t) => {
  const requests = await shedding()
  await requests.drain()
  for (let round = 0; round < 5; round++) {
    requests.now += queuedMsMax / 2
    requests.send(1)
    await requests.next()
    requests.refused.length = 0
    requests.send(200)
    await requests.next()
    await requests.drain()
  }
  t.strictSame(requests.refused, [])
})

test('a pool of connections recovers from a pause while new connections keep arriving', async (t) => {
  for (const poolSize of [20, 100]) {
    const requests = new Requests()
    requests.backlog.isLong = true
    let answered = poolSize
    for (let iteration = 0; iteration < 1_000; iteration++) {
      if (iteration === 100) requests.now += queuedMsMax
      requests.started.length = requests.refused.length = 0
      requests.send(answered)
      await requests.next()
      answered = requests.started.length + requests.refused.length
    }
    t.strictSame([answered, requests.admission.isShedding], [startsWhileAccepting, false])
    await requests.drain()
  }
})

test('an iteration answers a limited number of requests at once, and queues the others', async (t) => {
  const requests = await shedding()
  requests.send(10)
  requests.send(shedPerIterationMax, localRead)
  requests.send(10)
  t.strictSame([requests.started.length, requests.refused.length], [shedPerIterationMax - 10, 10])
  await requests.next()
  await requests.drain()
})

test('an overloaded node accepts connections first, until it sheds load and while they time out', async (t) => {
  const requests = await overloaded()
  requests.backlog.isLong = true
  await requests.next()
  t.equal((await requests.next()).length, 1)
  requests.send(startsWhileAccepting / 4, { method: 'DELETE' })
  await requests.next()
  t.ok(requests.started.includes(1_000), 'deletes do not wait for that')
  requests.now += queuedMsMax / 2
  requests.send(100)
  requests.now += queuedMsMax / 2
  await requests.next()
  t.equal((await requests.next()).length, startsWhileAccepting)
  requests.backlog.isStale = true
  t.equal((await requests.next()).length, 1)
  await requests.drain()
})

test('refusals and local reads do not starve other requests', async (t) => {
  const requests = await shedding()
  requests.backlog.isLong = true
  await requests.next()
  /** Returns how many requests are started and refused in one iteration. */
  const iteration = async (count: number, request?: object) => {
    requests.started.length = requests.refused.length = 0
    requests.send(count, request)
    await requests.next()
    return [requests.started.length, requests.refused.length]
  }
  t.strictSame(await iteration(0), [startsWhileAccepting, 0])
  t.strictSame(await iteration(50 * (1 + refusalsPerServed)), [50, 50 * refusalsPerServed])
  t.strictSame(await iteration(20 * localReadsPerStart, localRead), [20 * localReadsPerStart + 20, 0])
  await requests.drain()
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
  const requests = await overloaded()
  requests.send(100, { method: 'DELETE' })
  requests.send(100)
  await requests.next()
  requests.send(100)
  const deletes = (await requests.next()).filter((id) => id >= 1_000 && id < 1_100)
  t.equal(deletes.length, startsPerIteration / 2)
  await requests.drain()
})

test('other routes and pipelined requests bypass the queue, and requests of gone clients are dropped', async (t) => {
  const requests = await overloaded()
  const [socket, gone] = [{ writable: true }, { writable: true }]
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
    calm.send(2 * fitting, large)
    t.strictSame([calm.started.slice(0, fitting), calm.refused], [range(0, fitting), []])
    const busy = await overloaded()
    busy.send(2 * fitting, large)
    t.equal(busy.refused[0], startsPerIteration)
    t.ok(1_000 + 2 * fitting - busy.started.length - busy.refused.length <= fitting, 'the rest fits into the queue')
    await Promise.all([calm.drain(), busy.drain()])
  }
})

test('the retries of a command end early only while the node is overloaded', async (t) => {
  const requests = await overloaded()
  const caller = requests.admission.impatientCaller({ destroyed: false })
  t.notOk(caller.destroyed)
  t.ok(requests.admission.impatientCaller({ destroyed: true }).destroyed)
  requests.now += overloadedRetryMs
  t.ok(caller.destroyed)
  await requests.drain()
  t.notOk(caller.destroyed)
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

test('an immediate refusal skips the request handler only where the connection stays in a known state', async (t) => {
  const { admission } = new Requests()
  t.intercept(admission, 'isShedding', { value: true })
  t.capture(admission, 'shed', (_method: string, url: string) => url.endsWith('/shed'))
  t.capture(admission, 'enter', (response: ServerResponse) => setImmediate(() => response.end(`(${response.req.url})`)))
  const app = newListener({ self: 'n1', logger: pino({ level: 'silent' }), admission })
  await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => app.close())
  const head = (start: string, fields = '') => `${start} HTTP/1.1\r\nHost: x\r\n${fields}\r\n`
  /** Sends a request on a connection that has been used before, pipelines a last one, and returns the replies. */
  const repliesTo = async (request: string) => {
    const socket = connect((app.server.address() as AddressInfo).port, '127.0.0.1')
    let received = ''
    socket.on('data', (chunk) => {
      received += chunk
    })
    socket.write(head('PUT /first', 'Content-Length: 0\r\n'))
    await until(() => received.endsWith('(/first)'), 'the first reply has arrived')
    received = ''
    socket.write(request + head('GET /last', 'Connection: close\r\n'))
    await once(socket, 'close')
    return received.match(/(?<=HTTP\/1\.1 )\d+|(?<="code":")\w+|\(\/\w+\)/g)?.join(' ')
  }
  const body = head('GET /inside').repeat(10_000)
  for (const request of [head('GET /shed'), head('PUT /shed', `Content-Length: ${body.length}\r\n`) + body])
    t.equal(await repliesTo(request), '503 RINGHOLD_OVERLOADED 200 (/last)')
  for (const [request, replies] of [
    [head('GET /slow') + head('GET /shed'), '200 (/slow) 200 (/shed)'],
    [head('HEAD /shed'), '200'],
    [head('PUT /shed', 'Expect: 100-continue\r\nContent-Length: 0\r\n'), '100 200 (/shed)'],
    [`${head('PUT /shed', 'Transfer-Encoding: chunked\r\n')}0\r\nA: b\r\n\r\n`, '200 (/shed)'],
    [head('GET /shed', 'A: b\r\n'.repeat(100)), '200 (/shed)'],
  ] as const)
    t.equal(await repliesTo(request), `${replies} 200 (/last)`)

  // Only the normal path checks the connection limit, and stops reading from a client that does not read.
  const socket = connect((app.server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {})
  t.teardown(() => socket.destroy())
  socket.write(head('GET /shed'))
  const [[served], [reply]] = await Promise.all([once(app.server, 'connection'), once(socket, 'data')])
  t.match(String(reply), /^HTTP\/1\.1 200/, 'the first request of a connection takes the normal path')
  socket.pause().write(head('GET /shed').repeat(200_000))
  await until(() => served.isPaused(), 'the server has stopped reading')
  t.ok(served.writableLength < 2 ** 20, `${served.writableLength} bytes wait to be sent`)
  served.destroy()
})
