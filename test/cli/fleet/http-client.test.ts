import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import {
  type AddressInfo,
  createServer as createTcpServer,
  type LookupFunction,
  type Server,
  type Socket,
} from 'node:net'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { promisify } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Agent, EnvHttpProxyAgent, ProxyAgent, setGlobalDispatcher } from 'undici'
import { isLoopback } from '#cli/fleet/http-client.js'
import { failureReasonOf, fetchJson, followEvents } from '#cli/fleet/node-api.js'
import { surveyFleet } from '#cli/fleet/survey.js'
import { isFree } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'

const options = { timeoutMs: patienceMs, token: undefined }
const empty: RequestListener = (_request, response) => response.end('{}')

async function urlOf(t: Test, server: Server, port = 0): Promise<string> {
  const sockets: Socket[] = []
  await once(server.on('connection', (socket) => sockets.push(socket)).listen(port, '127.0.0.1'), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function outcomeAt(url: string, timeoutMs = patienceMs): Promise<unknown> {
  return fetchJson({ url }, '/', { ...options, timeoutMs }).catch(failureReasonOf)
}

test('every spelling of a loopback address counts as one, and no similar name does', async (t) => {
  const local = [
    '127.0.0.1',
    '127.9.8.7',
    '127.1',
    'LOCALHOST.',
    'a.localhost',
    '0.0.0.0',
    '[::]',
    '[0::1]',
    '[::ffff:127.0.0.1]',
  ]
  const others = ['127.0.0.1.test', 'localhost.test', 'mylocalhost', '192.0.2.1', '[::11]', '[::ffff:7.240.0.1]']
  t.strictSame(
    [...local, ...others].filter((host) => isLoopback(new URL(`http://${host}`))),
    local,
  )
})

test('only requests to other machines use the proxy, and none uses the global fetch', async (t) => {
  const targets: unknown[] = []
  const proxy = createServer(({ url }, response) => {
    targets.push(url)
    response.end('{"isProxied":true}')
  }).on('connect', ({ url }, socket) => {
    targets.push(url)
    socket.end('HTTP/1.1 503 Service Unavailable\r\n\r\n')
  })
  // Node.js does the same at start-up with NODE_USE_ENV_PROXY=1.
  setGlobalDispatcher(new ProxyAgent(await urlOf(t, proxy)))
  t.capture(globalThis, 'fetch', () => Promise.reject(new Error('mocked')))
  t.strictSame(await outcomeAt(await urlOf(t, createServer(empty))), {})
  t.strictSame(await outcomeAt('http://node.test:7001'), { isProxied: true })
  t.match(await outcomeAt('https://node.test:7001'), /^the proxy responded with status 503; .*NO_PROXY/)
  t.strictSame(targets, ['http://node.test:7001/', 'node.test:7001'])
})

test('an agent that a preloaded module has installed is used with its options', async (t) => {
  t.intercept(process, 'env', { value: { NODE_OPTIONS: '--require ./agent.cjs' } })
  const { port } = new URL(await urlOf(t, createServer(empty)))
  const lookup: LookupFunction = (_host, _options, done) => done(null, [{ address: '127.0.0.1', family: 4 }])
  for (const Class of [Agent, EnvHttpProxyAgent]) {
    setGlobalDispatcher(new Class({ connect: { lookup } }))
    t.strictSame(await outcomeAt(`http://node.test:${port}`), {}, Class.name)
  }
})

test('a node is reached on a port that fetch refuses', async (t) => {
  const ports = [10_080, 6_665, 6_666, 6_668, 6_669, 6_566]
  const port = ports[(await Promise.all(ports.map(isFree))).indexOf(true)]
  t.ok(port)
  t.strictSame(await outcomeAt(await urlOf(t, createServer(empty), port)), {})
})

test('the timeout covers the handshake, the headers and the body', async (t) => {
  const silent = await urlOf(t, createTcpServer())
  const endless = await urlOf(
    t,
    createServer((_request, response) => response.write('{')),
  )
  for (const url of [silent.replace('http', 'https'), silent, endless]) t.equal(await outcomeAt(url, 50), 'timed out')
})

test('an aborted request closes the connection that it is opening, and leaves that of another request', async (t) => {
  const sockets: Socket[] = []
  const silent = createTcpServer((socket) => sockets.push(socket.on('error', () => {}).resume()))
  const address = await urlOf(t, silent)
  setGlobalDispatcher(new EnvHttpProxyAgent())
  t.intercept(process, 'env', { value: { http_proxy: address } })
  // The first hangs in the TLS handshake, and the second in the proxy's tunnel.
  for (const url of [address.replace('http', 'https'), 'http://node.test:7001']) {
    const begin = async () => {
      const [stop, count] = [new AbortController(), sockets.length]
      const request = fetchJson({ url }, '/', { timeoutMs: 10 * patienceMs, signal: stop.signal })
      const ended = t.rejects(request, { name: 'AbortError' })
      return { stop, ended, socket: await until(() => sockets[count], 'the request connects') }
    }
    for (const { stop, ended, socket } of [await begin(), await begin()]) {
      t.equal(socket.closed, false)
      stop.abort()
      await ended
      await until(() => socket.closed, 'its connection is closed')
    }
  }
})

test('a redirect is reported instead of followed', async (t) => {
  const location = await urlOf(t, createServer(empty))
  const url = await urlOf(
    t,
    createServer((_request, response) => response.writeHead(307, { location }).end()),
  )
  t.match(await outcomeAt(url), /a redirect \(status 307\)/)
})

test('a signal ends an event stream, also after a garbage collection', async (t) => {
  const url = await urlOf(
    t,
    createServer((_request, response) => response.write('data: {}\n\n')),
  )
  const stop = new AbortController()
  const events = (await followEvents({ url }, { ...options, signal: stop.signal }))[Symbol.asyncIterator]()
  t.strictSame((await events.next()).value, {})
  await nextIteration()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  stop.abort()
  await t.rejects(events.next(), { name: 'AbortError' })
})

test('a request names the CLI in its User-Agent header', async (t) => {
  const echo = createServer(({ headers }, response) => response.end(JSON.stringify(headers)))
  t.has(await outcomeAt(await urlOf(t, echo)), { 'user-agent': 'ringhold-cli' })
})

test('a port that responds in another protocol gets the advice to check the address', async (t) => {
  const redis = createTcpServer((socket) => socket.once('data', () => socket.write('-ERR unknown command\r\n')))
  await t.rejects(surveyFleet([await urlOf(t, redis)], options), { message: /HPE_.*not a Redis port/s })
})

test('requests work with a version of undici that has moved its private files', async (t) => {
  const hook =
    "export const resolve = (name, context, next) => next(name.replace('undici/lib/', 'undici/gone/'), context)"
  const program = `
    import { register } from 'node:module'
    register(${JSON.stringify(`data:text/javascript,${hook}`)})
    const { httpClient } = await import(${JSON.stringify(import.meta.resolve('#cli/fleet/http-client.js'))})
    const { body } = await (await httpClient())(process.argv[1], { headers: {}, signal: new AbortController().signal })
    console.log(await body.text())`
  const words = ['--input-type=module', '--eval', program, await urlOf(t, createServer(empty))]
  t.equal((await promisify(execFile)(process.execPath, words, { env: {} })).stdout, '{}\n')
})
