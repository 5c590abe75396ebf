import { once } from 'node:events'
import fastify from 'fastify'
import { type Body, bodyReaderOf } from '#node/http/keys/body.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { areUnused, fill, smallAccounts } from '../../memory/small-accounts.ts'

/** Starts a server whose only route never releases its body. */
async function serve(t: { teardown(run: () => unknown): void }) {
  const accounts = smallAccounts()
  const app = fastify({ forceCloseConnections: true })
  const readBody = bodyReaderOf(app, accounts)
  app.addContentTypeParser('*', (request: Parameters<typeof readBody>[0]) => readBody(request, 1_048_576))
  app.put('/echo', async ({ body }) => Buffer.from((body as Body).bytes))
  app.put('/hang', ({ body }, { raw }) => void app.server.emit('body', body, raw))
  t.teardown(() => app.close())
  return { app, accounts, url: await app.listen({ host: '127.0.0.1', port: 0 }) }
}

const body = Buffer.alloc(40_000, 7)

test('a complete upload waits for a buffer, which returns with the response', async (t) => {
  const { accounts, url } = await serve(t)
  const release = fill(accounts.input)
  const reply = fetch(`${url}/echo`, { method: 'PUT', body })
  await until(() => accounts.input.waiting.size === 1, 'the upload waits')
  release()
  t.ok(body.equals(Buffer.from(await (await reply).arrayBuffer())))
  await until(() => areUnused(accounts), 'the buffer has returned')
})

test('the body of an abandoned request returns to the pool, and cannot be read afterwards', async (t) => {
  const { app, accounts, url } = await serve(t)
  const client = new AbortController()
  const reply = fetch(`${url}/hang`, { method: 'PUT', body, signal: client.signal })
  const [received, response] = await once(app.server, 'body')
  t.equal(accounts.pool.borrowedBytes, body.length)
  client.abort()
  await Promise.all([t.rejects(reply), once(response, 'close')])
  t.ok(areUnused(accounts))
  t.throws(() => received.bytes, { code: 'RINGHOLD_BAD_REQUEST' })
})
