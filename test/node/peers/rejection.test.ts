import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { exchangeFailureOf, withReadiness } from '#node/peers/rejection.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { ConnectTimeout } from '#sdk/transport/upgrade.js'
import { test } from '#tap'

const errorWith = (code: string, syscall?: string) =>
  Object.assign(new Error(code), { code }, syscall !== undefined && { syscall })

test('a failed connection counts as answered unless it was never opened, or closed without a response', async (t) => {
  const rows: [Error, boolean][] = [
    [new ConnectTimeout(4_000), false],
    [errorWith('EHOSTUNREACH', 'connect'), false],
    [errorWith('ENETUNREACH', 'connect'), false],
    [errorWith('ECONNRESET', 'connect'), false],
    [errorWith('ECONNRESET', 'read'), false],
    [errorWith('ECONNRESET'), false],
    [errorWith('EPIPE', 'write'), false],
    [errorWith('HPE_INVALID_CONSTANT'), true],
    [new Error('the upgrade request was answered with status 404'), true],
    [new RingholdError('RINGHOLD_NOT_READY'), true],
  ]
  for (const [problem, expected] of rows)
    t.equal(exchangeFailureOf(problem, 'http://127.0.0.1:7101').isAnswered ?? false, expected, problem.message)
})

test('with TLS, a closed connection is silence only if the readiness probe gets no response either', async (t) => {
  let response = ''
  const server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(response)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const ready = 'HTTP/1.1 200 OK\r\n\r\n'
  const rows = [
    ['ECONNRESET', '', 'silence'],
    ['EPIPE', '', 'silence'],
    ['ECONNRESET', ready, 'rejected by a ready node'],
    ['EPIPE', ready, 'rejected by a ready node'],
    ['ECONNRESET', 'HTTP/1.1 503 Unavailable\r\nringhold-readiness: joining\r\n\r\n', 'rejected'],
    ['ECONNRESET', 'HTTP/1.1 404 Not Found\r\n\r\n', 'rejected'],
    ['CERT_HAS_EXPIRED', '', 'rejected'],
    ['CERT_HAS_EXPIRED', ready, 'rejected by a ready node'],
  ] as const
  for (const [code, probeResponse, expected] of rows) {
    response = probeResponse
    const { refusal, isAnswered } = await withReadiness(exchangeFailureOf(errorWith(code), url), url)
    const rejection = refusal && (refusal.isUnready ? 'rejected' : 'rejected by a ready node')
    t.equal(rejection ?? (isAnswered ? 'answered' : 'silence'), expected, `${code}, ${JSON.stringify(response)}`)
  }
})
