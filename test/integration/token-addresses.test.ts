/** Tests where a client sends its access token, and what a framework gets from a store whose access token is wrong. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import Fastify from 'fastify'
import flexible from 'rate-limiter-flexible'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import * as limits from '#sdk/adapters/rate-limit.js'
import { sessionStore } from '#sdk/adapters/session.js'
import { Ringhold, type RingholdOptions } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { addNode } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

async function securedNode(t: Test, url?: string): Promise<{ node: CacheNode; socket: string }> {
  const tokens = join(stateFolder(t), 'tokens')
  writeFileSync(tokens, lineOf('app', 'app', ['write']))
  const node = await addNode(t, [], 'n1', { tokens, secrets: ['a secret of this very test'], ...(url && { url }) })
  return { node, socket: `http://127.0.0.1:${(node.clientServer.address() as AddressInfo).port}` }
}

/** Starts a server that is no node of the fleet, and returns the Authorization header of each request. */
async function otherServer(t: Test, status: number, body: string) {
  const seen: (string | undefined)[] = []
  const server = createServer(({ headers }, response) => {
    seen.push(headers.authorization)
    response.writeHead(status).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  return { seen, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

function clientOf(t: Test, options: RingholdOptions): Ringhold {
  const client = new Ringhold({ token: 'app', timeoutMs: patienceMs, ...options })
  t.teardown(() => client.destroy())
  return client
}

function useEveryPath(client: Ringhold): Promise<unknown> {
  return Promise.all([client.set('a', 1), client.count(), client.publish('news', 1)])
}

const replies = { 200: '{}', 401: 'Log in', 421: '{"code":"RINGHOLD_OTHER_FLEET"}' }
for (const [status, body] of Object.entries(replies)) {
  test(`another server at an advertised address, which answers ${status}, gets no access token`, async (t) => {
    const other = await otherServer(t, Number(status), body)
    const { socket } = await securedNode(t, other.url)
    for (const transport of ['stream', 'post'] as const) await useEveryPath(clientOf(t, { nodes: socket, transport }))
    t.strictSame(new Set(other.seen), new Set([undefined]))
  })
}

test('an advertised address gets the access token only until it changes hands', async (t) => {
  const [address, other] = [await startRelay(t), await otherServer(t, 404, '')]
  const { node, socket } = await securedNode(t, address.url)
  address.point(socket)
  const refusals = t.capture(node.authorizer.audit, 'refused')
  const client = clientOf(t, { nodes: socket })
  await useEveryPath(client)
  t.strictSame([client.stats().routing, refusals()], ['direct', []], 'a probe is no failed authentication')
  address.point(other.url)
  await client.get('a')
  await useEveryPath(client)
  t.strictSame(new Set(other.seen), new Set([undefined]))
})

test('with forced forwarding, a client contacts only its configured address, even while that fails', async (t) => {
  const other = await otherServer(t, 404, '')
  const service = await startRelay(t, (await securedNode(t, other.url)).socket)
  const client = clientOf(t, { nodes: service.url, routing: 'forwarded', checkIntervalMs: 20 })
  await useEveryPath(client)
  service.point('closed')
  await until(() => client.stats().refreshFailures > 1, 'failed topology fetches')
  t.strictSame(other.seen, [])
})

test('the error of a call or a store reaches the visitor with a 5xx status, and keeps its code', async (t) => {
  const { socket } = await securedNode(t)
  const client = clientOf(t, { nodes: socket, token: 'wrong' })
  const express = limits.expressRateLimitStore(client, { prefix: 'rate-limit:' })
  const limiter = new (limits.flexibleRateLimiter(client, flexible))({ points: 5, duration: 1 })
  const large = { cookie: {}, cart: 'x'.repeat(2_000_000) }
  const calls = [
    () => promisify(sessionStore(clientOf(t, { nodes: socket })).set)('a', large),
    () => client.get('a'),
    () => promisify(sessionStore(client).get)('a'),
    () => new Promise((_, reject) => new (limits.fastifyRateLimitStore(client))({}).incr('a', reject, 1_000, 5)),
    () => limits.nestThrottlerStorage(client).increment('a', 1_000, 5, 0, 'b'),
    ...(['get', 'increment', 'decrement', 'resetKey', 'resetAll'] as const).map((name) => () => express[name]('a')),
    ...(['consume', 'get', 'delete'] as const).map((name) => () => limiter[name]('a')),
    () => limiter.block('a', 1),
  ]
  const app = Fastify()
  for (const [at, call] of calls.entries()) app.get(`/${at}`, call)
  for (const at of calls.keys()) {
    const reply = await app.inject(`/${at}`)
    const code = at === 0 ? 'RINGHOLD_VALUE_TOO_LARGE' : 'RINGHOLD_UNAUTHORIZED'
    t.strictSame([reply.statusCode, reply.json().code], [500, code])
  }
})
