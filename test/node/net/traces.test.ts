import { Writable } from 'node:stream'
import { pino } from 'pino'
import { newListener } from '#node/net/listener.js'
import { commandLog } from '#node/net/traces.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { send } from '../http/wire.ts'

const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'

/** Starts a listener with a failing route, and captures its log lines. */
async function listening(t: Test, level: string) {
  const lines: Record<string, unknown>[] = []
  const log = new Writable({
    write(line, _encoding, done) {
      lines.push(JSON.parse(String(line)))
      done()
    },
  })
  const app = newListener({ self: 'n', logger: pino({ level }, log) })
  app.get('/fail', () => {
    throw new Error('broken')
  })
  t.teardown(() => app.close())
  return { lines, url: await app.listen({ host: '127.0.0.1', port: 0 }) }
}

test('the error log of a request includes its traceparent, if that is well formed', async (t) => {
  const { lines, url } = await listening(t, 'error')
  const sent = [traceparent, `cc${traceparent.slice(2)}-more`, `ff${traceparent.slice(2)}`, 'a\\nb']
  for (const headers of [...sent.map((traceparent) => ({ traceparent })), {}])
    await send(url, { path: '/fail', headers })
  const traces = lines.filter(({ msg }) => msg === 'a request failed').map((line) => line.traceparent)
  t.strictSame(traces, [traceparent, traceparent, undefined, undefined, undefined])
})

test('a command is logged with its traceparent, unless that is invalid', async (t) => {
  const logged: unknown[] = []
  const log = commandLog(pino({ level: 'debug' }, { write: (line) => void logged.push(JSON.parse(line).traceparent) }))
  for (const sent of [`cc${traceparent.slice(2)}-more`, traceparent.replace('00f067aa0ba902b7', '0'.repeat(16))])
    log?.(sent, { type: 'get', cache: 'default', key: Buffer.from('k') })()
  t.strictSame(logged, [traceparent])
})

test('at level debug, each traced request is logged without its key', async (t) => {
  const { lines, url } = await listening(t, 'debug')
  const path = '/v1/caches/sessions/keys/secret?copy=secret'
  await send(url, { path })
  await send(url, { path, headers: { traceparent } })
  const line = await until(() => lines.find(({ msg }) => msg === 'request completed'), 'it is logged')
  t.match(line, { traceparent, method: 'GET', path: '/v1/caches/sessions', status: 404, ms: Number })
  t.equal(lines.filter(({ msg }) => msg === 'request completed').length, 1)
  t.notMatch(JSON.stringify(lines), 'secret')
})
