/** Compares real requests and replies with /openapi.json. `npm test -- contract` does the same with outside tools. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { framesContentType, headerNames, upgradeProtocol } from '@ringhold/sdk/internal/protocol'
import { Check } from 'typebox/schema'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/node.js'
import { test } from '#tap'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { send, type WireReply } from './wire.ts'

type Content = Readonly<Record<string, { readonly schema: { readonly $ref?: string } }>>

interface Operation {
  readonly operationId: string
  readonly parameters: readonly { readonly name: string }[]
  readonly requestBody?: { readonly required: boolean; readonly content: Content }
  readonly responses: Readonly<Record<string, { readonly headers: object; readonly content?: Content }>>
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: {
    readonly schemas: { readonly Problem: object }
    readonly headers: Readonly<Record<string, { readonly schema: { readonly type: string } }>>
  }
}

/** A request, such as `GET /livez`, with the status that it must get. An object as the body is sent as JSON. */
type Row = readonly [request: string, status: number, headers?: Record<string, string>, body?: string | object]

/** The headers that belong to HTTP itself, or that OpenAPI describes in other ways than by name. */
const implicit = /^(accept|authorization|connection|content-length|content-type|date|keep-alive|transfer-encoding)$/

const cache = '/v1/caches/shop'
const key = `${cache}/keys/k`
const never = { 'if-match': '"1"' }
const ttl = { ttlMs: 60_000 }
const stored: Row = [`PUT ${key}`, 201, { 'ttl-ms': '60000', 'cache-tags': 'a', 'content-type': 'text/html' }, '1']
const policy = { limit: 1, periodMs: 60_000, burst: 1, cost: 1 }
const operations = [
  { type: 'hash.set', fields: { a: 'x', b: 2, c: { base64: '/w==' } }, tags: ['t'], renewTtl: true, ...ttl },
  { type: 'hash.increment', field: 'b', by: 0.5 },
  { type: 'hash.get', field: 'c' },
  { type: 'hash.getAll' },
  { type: 'hash.remove', fields: ['a', 'b', 'c'] },
  { type: 'memberSet.add', members: ['a'] },
  { type: 'memberSet.getAll' },
  { type: 'memberSet.count' },
  { type: 'memberSet.remove', members: ['a'], ifPresent: true },
  { type: 'sortedSet.set', scores: { a: 'inf' }, only: 'higher', keepHighest: 5, removeBelow: 0 },
  { type: 'sortedSet.get', member: 'a' },
  { type: 'sortedSet.range', min: 0.5, max: 'inf', descending: true, offset: 0, limit: 5 },
  { type: 'sortedSet.remove', members: ['a'] },
]
const commands = [
  ...operations.map((operation) => ({ ...operation, key: 'typed' })),
  { type: 'limit', key: 'bucket', ...policy },
  { type: 'set', key: 'a', value: { id: 1 }, tags: ['t'], ...ttl },
  { type: 'set', key: 'b', base64: '/w==' },
  ...['a', 'b', 'absent'].map((key) => ({ type: 'get', key })),
  { type: 'increment', key: 'n', by: '9007199254740993' },
  { type: 'touch', key: 'n', ttlMs: null },
  { type: 'take', key: 'n' },
  { type: 'get', key: 'n' },
  { type: 'delete', key: 'a', ifMatch: '"1"' },
]
const reads = (method: string): Row[] => [
  [`${method} ${key}`, 200, { 'ringhold-include': 'tags' }],
  [`${method} ${key}`, 304, { 'if-none-match': '*', 'ringhold-include': 'tags' }],
  [`${method} ${key}`, 412, { ...never, 'ringhold-include': 'tags' }],
  [`${method} ${key}-absent`, 404],
  [`${method} ${key}-hash/fields`, 200],
  [`${method} ${key}-absent/fields`, 404],
  [`${method} ${key}/fields`, 409],
  [`${method} ${key}-zset/members`, 200],
  [`${method} ${key}-absent/members`, 404],
  [`${method} ${key}-hash/members`, 409],
  [`${method} /v1/topology`, 304, { 'if-none-match': '*', prefer: 'wait=0' }],
  [`${method} /`, 404],
  [`${method} /v1/stream`, 426],
  ...[
    `${cache}/keys?limit=1&stale=true`,
    `${cache}/count?prefix=k`,
    '/v1/keys?caches=shop&end=9000',
    '/v1/misses',
    '/v1/misses/shop/prefixes',
    '/v1/key-sizes?biggest=5',
    '/v1/topology',
    '/v1/explain/shop/k',
    '/v1/slowlog',
    '/v1/clients',
  ]
    .concat('/v1/stats?cache=shop', '/v1/caches?after=', '/metrics', '/livez', '/readyz', '/docs', '/openapi.json')
    .map((path): Row => [`${method} ${path}`, 200]),
]
const rows: readonly Row[] = [
  ['DELETE /v1/members/unknown', 404],
  ['DELETE /v1/members/n1', 409],
  ['DELETE /v1/members/gone', 204],
  stored,
  [`POST ${cache}/batch`, 200, { 'ringhold-include': 'tags', 'min-copies': '1' }, { commands }],
  [`POST ${cache}/batch?ack=none`, 200, {}, { commands }],
  [
    `PUT ${key}-hash`,
    201,
    { 'content-type': 'application/vnd.ringhold.hash', 'ttl-ms': '60000' },
    '\x01\0\0\0a\0\0\0\0',
  ],
  [`PUT ${key}-zset`, 201, { 'content-type': 'application/vnd.ringhold.zset', 'ttl-ms': '60000' }, '\0'.repeat(12)],
  ...reads('GET'),
  ...reads('HEAD'),
  ...operations.map((operation): Row => [`POST ${key}-typed/operations`, 200, { 'min-copies': '1' }, operation]),
  [`POST ${key}-typed/operations`, 412, {}, { type: 'memberSet.add', members: ['a'], ifPresent: true }],
  [`POST ${key}-typed/operations`, 413, {}, { type: 'memberSet.add', members: ['a'.repeat(2 ** 20)] }],
  [`POST ${key}-typed/operations`, 503, { 'min-copies': '3' }, { type: 'memberSet.add', members: ['a'] }],
  [
    `POST ${key}-typed/operations?ack=none`,
    202,
    { ttl: '5', 'ttl-ms': '60000' },
    { type: 'memberSet.add', members: ['b'] },
  ],
  [`POST ${key}/operations`, 409, {}, { type: 'hash.getAll' }],
  [`POST ${key}-limit/limit`, 200, { 'min-copies': '1' }, policy],
  [`POST ${key}-unconfirmed/limit?ack=none`, 202, {}, policy],
  [`POST ${key}/limit`, 409, {}, policy],
  [`PUT ${key}`, 412, { 'if-none-match': '*' }, '1'],
  [`PUT ${key}`, 412, { 'ringhold-lease': '1' }, '1'],
  [`PUT ${key}`, 503, { 'min-copies': '3', 'ttl-ms': '60000' }, '1'],
  [`PUT ${key}`, 400, { 'ttl-ms': '0' }],
  [`PUT ${key}`, 415, { 'content-type': 'text' }, '1'],
  [`PUT ${key}`, 204, { ttl: '5', 'ttl-ms': '60000' }, 'text'],
  [`POST ${key}/increment`, 409],
  [`PUT ${key}?ack=none`, 202, {}, '1'],
  [`PATCH ${key}`, 204, {}, ttl],
  [`PATCH ${key}`, 412, never, ttl],
  [`PATCH ${key}`, 400, { 'content-type': 'application/json' }],
  [`PATCH ${key}`, 413, {}, { ttlMs: 'x'.repeat(5_000) }],
  [`PATCH ${key}?ack=none`, 202, {}, ttl],
  [`POST ${key}/get-and-touch`, 200, {}, ttl],
  [`POST ${key}/get-and-touch?ack=none`, 202, {}, ttl],
  [`POST ${key}/increment`, 200, {}, { by: '9007199254740993' }],
  [`POST ${key}/increment`, 200, { 'content-type': 'application/json' }],
  [`POST ${key}/increment?ack=none`, 202],
  [`POST ${key}/take`, 200],
  [`POST ${key}/take`, 404],
  [`PATCH ${key}`, 404, {}, ttl],
  [`DELETE ${key}`, 404],
  [`POST ${key}/increment`, 201, { 'ttl-ms': '60000' }],
  [`POST ${key}/take?ack=none`, 202],
  stored,
  [`DELETE ${key}`, 412, never],
  [`DELETE ${key}`, 204],
  [`DELETE ${key}?ack=none`, 202],
  [`GET ${key}-leased`, 404, { 'ringhold-lease': '1' }],
  [`POST ${cache}/tags/a,b/invalidate`, 204],
  [`DELETE ${cache}/keys`, 400],
  [`DELETE ${cache}/keys?all=true`, 204],
  ['GET /v1/events', 200, { 'last-event-id': 'a-1' }],
  ['GET /v1/channels/news', 200, { 'last-event-id': '1' }],
  ['GET /v1/channels?channel=a&channel=b&pattern=c*', 200],
  ['GET /v1/channels', 400],
  ['POST /v1/channels/news', 200, { 'content-type': 'text/plain' }, 'Hello'],
  ['POST /v1/channels/news', 403, { authorization: 'Bearer token-none' }],
  ['GET /v1/stream', 101, { connection: 'upgrade', upgrade: upgradeProtocol }],
  ['POST /v1/commands', 200, { 'content-type': framesContentType }],
  ['GET /v1/stats', 401, { authorization: 'Bearer unknown' }],
  [`GET ${key}`, 403, { authorization: 'Bearer token-none' }],
]

test('the OpenAPI document describes what the routes take and answer', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-openapi-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const tokens = join(folder, 'tokens')
  const permissions = { admin: ['admin'], none: ['none'], slow: ['read', '1/s'] }
  const lines = Object.entries(permissions).map(([name, list]) => lineOf(name, `token-${name}`, list))
  writeFileSync(tokens, lines.join('\n'))
  const config = { tokens, secrets: ['the secret of this test fleet'] }
  const first = await addNode(t, [], 'n1', config)
  await (await addNode(t, [first], 'gone', config)).stop()
  const second = await addNode(t, [first], 'n2', { ...config, consoleUrl: 'http://127.0.0.1:7000' })
  const nodes = [first, second, await addNode(t, [first], 'n3', config)]
  await agree(nodes)
  await settle(nodes)
  const text = (await send(first.clientUrl, { path: '/openapi.json' })).body.toString()
  // Close all object schemas, so that an undocumented field is an error.
  const document = JSON.parse(text, (_name, value) =>
    value?.type === 'object' && value.properties && Object.keys(value.properties).length > 0
      ? { ...value, additionalProperties: false }
      : value,
  ) as Document
  const mismatches: string[] = []
  const seen = new Set<string>()
  const exchange = async (node: CacheNode, row: Row): Promise<number> => {
    const reply = await ask(node, row)
    const operation = operationOf(document, row)
    const found = [...requestMismatches(operation, row), ...replyMismatches(document, operation, reply)]
    for (const what of found) mismatches.push(`${row[0]} (${reply.status}): ${what}`)
    seen.add(`${operation.operationId} ${reply.status}`)
    return reply.status
  }

  // Each key has a coordinator, a replica, and a node that does not own it.
  for (const node of nodes) {
    const replies: string[] = []
    for (const row of rows) replies.push(`${row[0]}: ${await exchange(node, row)}`)
    t.strictSame(
      replies,
      rows.map(([request, status]) => `${request}: ${status}`),
    )
  }
  await exchange(first, stored)
  const direct: number[] = []
  for (const node of nodes) {
    await exchange(node, [`GET ${key}?copy=own`, 200])
    direct.push(await exchange(node, [`GET ${key}`, 421, { 'ringhold-route': 'direct' }]))
    for (const method of ['GET', 'HEAD']) await exchange(node, [`${method} /`, 200, { accept: 'text/html' }])
  }
  t.ok(direct.includes(421))
  while ((await exchange(first, [`GET ${key}-absent`, 429, { authorization: 'Bearer token-slow' }])) === 404);
  t.ok(seen.has('getValue 429'))
  t.strictSame(mismatches, [], 'nothing is undocumented')

  const documented = Object.values(document.paths).flatMap((methods) => Object.values(methods))
  t.equal(
    new Set(documented.map(({ operationId }) => operationId ?? '')).add('').size - 1,
    documented.length,
    'all have IDs',
  )
  const successes = documented.flatMap(({ operationId, responses }) =>
    Object.keys(responses).flatMap((status) => (Number(status) < 400 ? `${operationId} ${status}` : [])),
  )
  t.strictSame(
    successes.filter((success) => !seen.has(success)),
    [],
    'every documented success has occurred',
  )
  const missing = Object.values(headerNames).filter((name) => !text.includes(`"${name}"`))
  t.strictSame(missing, [headerNames.forwardedBy], 'every header that nodes use is documented')
})

/** Sends the request of a row. It does not read the body of an event stream or an upgraded connection. */
function ask({ clientUrl }: CacheNode, [request, , fields, body]: Row): Promise<WireReply> {
  const [method, path] = request.split(' ')
  const isJson = typeof body === 'object'
  const headers = {
    authorization: 'Bearer token-admin',
    ...(isJson && { 'content-type': 'application/json' }),
    ...fields,
  }
  return new Promise((resolve, reject) => {
    const onReply = async (reply: IncomingMessage) => {
      const isEndless = reply.statusCode === 101 || reply.headers['content-type']?.startsWith('text/event-stream')
      const body = isEndless ? Buffer.alloc(0) : await buffer(reply)
      if (isEndless) reply.on('error', () => {}).socket.destroy()
      resolve({ status: reply.statusCode as number, headers: reply.headers, body })
    }
    httpRequest(`${clientUrl}${path}`, { method, headers }, onReply)
      .on('upgrade', onReply)
      .on('error', reject)
      .end(isJson ? JSON.stringify(body) : body)
  })
}

function operationOf({ paths }: Document, [request]: Row): Operation {
  const [method = '', path = ''] = request.split(/[ ?]/)
  const template = Object.keys(paths).find((each) => new RegExp(`^${each.replace(/{\w+}/g, '[^/]+')}$`).test(path))
  const operation = paths[template ?? '']?.[method.toLowerCase()]
  if (operation === undefined) throw new Error(`${request} is not documented`)
  return operation
}

function requestMismatches(
  { parameters, requestBody }: Operation,
  [request, status, headers = {}, body]: Row,
): string[] {
  const names = [...Object.keys(headers), ...new URLSearchParams(request.split('?')[1]).keys()]
  // The header `ttl` is a deliberate misspelling.
  const found = names
    .filter((name) => !implicit.test(name) && name !== 'ttl' && !parameters.some((known) => known.name === name))
    .map((name) => `parameter ${name}`)
  if (status >= 400) return found
  if (body === undefined && requestBody?.required) found.push('a request without a body')
  if (typeof body === 'object' && !Check(requestBody?.content['application/json']?.schema ?? false, body))
    found.push('the request body')
  return found
}

function replyMismatches({ components }: Document, { responses }: Operation, reply: WireReply): string[] {
  const response = responses[reply.status]
  if (response === undefined) return [`status ${reply.status}`]
  const found = Object.entries(reply.headers).flatMap(([name, value]) => {
    if (implicit.test(name)) return []
    const schema = name in response.headers ? components.headers[name]?.schema : undefined
    return schema && Check(schema, schema.type === 'integer' ? Number(value) : value) ? [] : `header ${name}: ${value}`
  })
  if (response.content === undefined) return reply.body.length > 0 ? [...found, 'a body'] : found
  const [type = ''] = String(reply.headers['content-type']).split(';')
  const { schema } = response.content[type] ?? response.content['*/*'] ?? {}
  if (schema === undefined) return [...found, `content type ${type}`]
  const isValid =
    !type.endsWith('json') || Check(schema.$ref ? components.schemas.Problem : schema, JSON.parse(`${reply.body}`))
  return isValid ? found : [...found, `body ${reply.body}`]
}
