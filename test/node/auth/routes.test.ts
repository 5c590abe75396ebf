/** Tests every route of a node with every kind of access token. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openPaths } from '#node/auth/authorizer.js'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import { startNode } from '#node/index.js'
import { type Test, test } from '#tap'
import { endNode } from '../end-node.ts'
import { send } from '../http/wire.ts'
import { keyRoute as key, routesOf } from './route-list.ts'

const secrets = ['a secret of this very test']

async function guarded(t: Test, extra: readonly string[] = []): Promise<{ node: CacheNode; tokens: string }> {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-tokens-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const tokens = join(folder, 'tokens')
  const scopes = ['none', 'read', 'write', 'admin']
  writeFileSync(tokens, [...scopes.map((scope) => lineOf(scope, `token-${scope}`, [scope])), ...extra].join('\n'))
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent', secrets, tokens })
  t.teardown(() => endNode(node))
  return { node, tokens }
}

interface RequiredScope {
  /** The lowest scope that the route accepts. With 'none', it accepts any valid access token. */
  readonly scope: 'none' | 'read' | 'write' | 'admin'
  readonly body?: object
}

const any: RequiredScope = { scope: 'none' }

/**
 * The scope that each route requires. A route that is missing here fails the test, so that no new route goes unchecked.
 */
const needs: Readonly<Record<string, RequiredScope>> = {
  [`GET ${key}`]: { scope: 'read' },
  [`HEAD ${key}`]: { scope: 'read' },
  [`GET ${key}/fields`]: { scope: 'read' },
  [`GET ${key}/members`]: { scope: 'read' },
  [`PUT ${key}`]: { scope: 'write' },
  [`DELETE ${key}`]: { scope: 'write' },
  [`PATCH ${key}`]: { scope: 'write', body: { ttlMs: 60_000 } },
  [`POST ${key}/increment`]: { scope: 'write', body: {} },
  [`POST ${key}/get-and-touch`]: { scope: 'write', body: { ttlMs: 60_000 } },
  [`POST ${key}/take`]: { scope: 'write' },
  [`POST ${key}/operations`]: { scope: 'write', body: { type: 'memberSet.add', members: ['a'] } },
  [`POST ${key}/limit`]: { scope: 'write', body: { limit: 1, periodMs: 60_000 } },
  'GET /v1/caches/:cache/keys': { scope: 'read' },
  'GET /v1/keys': { scope: 'read' },
  'GET /v1/misses': any,
  'GET /v1/misses/:cache/prefixes': { scope: 'read' },
  'GET /v1/key-sizes': { scope: 'read' },
  'GET /v1/caches/:cache/count': { scope: 'read' },
  'DELETE /v1/caches/:cache/keys': { scope: 'write' },
  'POST /v1/caches/:cache/tags/:tags/invalidate': { scope: 'write' },
  // Each command in a batch is authorized separately.
  'POST /v1/caches/:cache/batch': { scope: 'none', body: { commands: [{ type: 'delete', key: 'k' }] } },
  'POST /v1/commands': any,
  'GET /v1/stream': any,
  'GET /v1/topology': any,
  'GET /v1/stats': any,
  'GET /v1/slowlog': any,
  'GET /v1/clients': { scope: 'admin' },
  'DELETE /v1/members/:name': { scope: 'admin' },
  'GET /v1/caches': any,
  'GET /v1/events': any,
  'POST /v1/channels/:channel': { scope: 'write' },
  'GET /v1/channels/:channel': { scope: 'read' },
  'GET /v1/channels': { scope: 'read' },
  'GET /v1/explain/:cache/:key': any,
  'GET /metrics': any,
}

test('every route rejects a missing, wrong or insufficient access token without changing anything', async (t) => {
  const { node } = await guarded(t)
  const routes = await routesOf(node)
  t.ok(routes.length > 25)
  const path = '/v1/caches/default/keys/k'
  const headers = { authorization: 'Bearer token-write' }
  for (const { method, url } of routes) {
    const name = `${method} ${url}`
    if (openPaths.has(url)) {
      const { status } = await send(node.clientUrl, { method, path: url, headers: { host: 'evil.example' } })
      t.ok(status === 200 || status === 404, name)
      continue
    }
    const need = needs[name] ?? needs[name.replace(/^HEAD/, 'GET')]
    if (need === undefined) {
      t.fail(`${name} is not in the table of this test`)
      continue
    }
    t.equal((await send(node.clientUrl, { method: 'PUT', path, headers, body: '1' })).status < 300, true)
    const body = need.body && JSON.stringify(need.body)
    const ask = async (authorization?: string) => {
      const fields = { ...(authorization && { authorization }), ...(body && { 'content-type': 'application/json' }) }
      const target = url.replace(':cache', 'default').replace(':key', 'k').replace(':tags', 'tag')
      const { status, headers } = await send(node.clientUrl, {
        method,
        path: target,
        headers: fields,
        ...(body && { body }),
      })
      return status === 401 || status === 403 ? `${status} ${headers['www-authenticate']}` : status
    }
    for (const wrong of [undefined, 'Bearer', 'Basic dG9rZW4tYWRtaW46', 'token-admin'])
      t.equal(await ask(wrong), '401 Bearer', `${name} with ${wrong}`)
    t.equal(await ask('Bearer token-unknown'), '401 Bearer error="invalid_token"', name)
    // Skip the event streams, whose replies never end. http/channels.test.ts checks the permissions for channels.
    if (url === '/v1/events' || url.startsWith('/v1/channels')) continue
    const scopes = ['none', 'read', 'write', 'admin']
    const insufficient = `403 Bearer error="insufficient_scope", scope="${need.scope}"`
    for (const scope of scopes.slice(0, scopes.indexOf(need.scope)))
      t.equal(await ask(`Bearer token-${scope}`), insufficient, `${name} with ${scope}`)
    t.equal((await send(node.clientUrl, { path, headers })).body.toString(), '1', `nothing has changed by ${name}`)
    const status = await ask(`Bearer token-${need.scope}`)
    t.type(status, 'number', `${name} with ${need.scope}: ${status}`)
  }
})

test('an upgrade gets a challenge too, and a challenge has an error code only if an access token was sent', async (t) => {
  const { node } = await guarded(t, ['anonymous none'])
  const ask = async (path: string, headers: Record<string, string> = {}) => {
    const reply = await send(node.clientUrl, { path, headers })
    return [reply.status, reply.headers['www-authenticate']]
  }
  const upgrade = { connection: 'Upgrade', upgrade: 'ringhold/1' }
  t.strictSame(await ask('/v1/stream', { ...upgrade, authorization: 'bearer x' }), [
    401,
    'Bearer error="invalid_token"',
  ])
  t.strictSame(await ask('/v1/stream', { ...upgrade, authorization: 'Basic eDo=' }), [401, 'Bearer'])
  t.strictSame(await ask('/v1/caches/default/keys/k'), [403, 'Bearer'])
  t.strictSame(await ask('/v1/stats', { origin: 'http://other.example' }), [403, undefined])
})

test('each command of a batch is authorized separately', async (t) => {
  const { node } = await guarded(t, [lineOf('shop', 'token-shop', ['read', 'stock:write', '1000/s'])])
  const types = ['get', 'set', 'delete', 'increment', 'touch', 'get-and-touch', 'take']
  const commands = types.map((type) => ({
    type,
    key: type,
    ...(type === 'set' && { value: 1 }),
    ...(type.endsWith('touch') && { ttlMs: 1_000 }),
  }))
  const ask = async (cache: string) => {
    const headers = { authorization: 'Bearer token-shop', 'content-type': 'application/json' }
    const path = `/v1/caches/${cache}/batch`
    const reply = await send(node.clientUrl, { method: 'POST', path, headers, body: JSON.stringify({ commands }) })
    return (JSON.parse(reply.body.toString()) as { outcomes: { status: number }[] }).outcomes.map(
      ({ status }) => status,
    )
  }
  t.strictSame(await ask('default'), [404, 403, 403, 403, 403, 403, 403])
  t.strictSame(await ask('stock'), [404, 201, 404, 201, 404, 404, 404])
})

test('a listing of all caches counts against the rate limit, whether or not it finds keys', async (t) => {
  const { node } = await guarded(t, [lineOf('slow', 'token-slow', ['read', '1/s'])])
  const headers = { authorization: 'Bearer token-slow' }
  const asked = Array.from({ length: 8 }, () => send(node.clientUrl, { path: '/v1/keys?prefix=absent', headers }))
  const statuses = (await Promise.all(asked)).map(({ status }) => status)
  t.strictSame([...new Set(statuses)].sort(), [200, 429])
})

test('a listing of all caches fails if one that the access token cannot read appears during the scan', async (t) => {
  const { node } = await guarded(t, [lineOf('shop', 'token-shop', ['stock:read'])])
  const list = () => send(node.clientUrl, { path: '/v1/keys', headers: { authorization: 'Bearer token-shop' } })
  t.equal((await list()).status, 200)
  const localKeys = node.scans.localKeys.bind(node.scans)
  const scans = t.capture(node.scans, 'localKeys', async (...all: Parameters<typeof localKeys>) => {
    const headers = { authorization: 'Bearer token-write' }
    await send(node.clientUrl, { method: 'PUT', path: '/v1/caches/vault/keys/k', headers, body: '1' })
    return localKeys(...all)
  })
  t.strictSame([(await list()).status, (await list()).status], [403, 403])
  t.equal(scans().length, 1, 'once the cache exists, the request is refused without a scan')
})

test('a web page cannot reach a node through DNS rebinding or a cross-origin request', async (t) => {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent', hosts: ['cache.example.com'] })
  t.teardown(() => endNode(node))
  const ask = async (headers: Record<string, string>, path = '/v1/caches/default/keys/k') =>
    JSON.parse((await send(node.clientUrl, { path, headers })).body.toString())
  t.match(await ask({ host: 'evil.example' }), { status: 421, code: 'RINGHOLD_WRONG_HOST' })
  t.match(await ask({ host: 'cache.example.com:80' }), { status: 404 })
  t.match(await ask({ origin: 'http://evil.example' }), { status: 403, code: 'RINGHOLD_FORBIDDEN' })
  t.match(await ask({ origin: node.clientUrl }), { status: 404 })
  t.match(await ask({ host: 'evil.example', origin: 'null' }, '/readyz'), { status: 'ready' })
  const upgrade = { connection: 'Upgrade', upgrade: 'ringhold/1', host: 'evil.example' }
  t.match(await ask(upgrade, '/v1/stream'), { status: 421 })
})
