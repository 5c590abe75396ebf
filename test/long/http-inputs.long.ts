/**
 * Sends every header, query parameter and body of the OpenAPI document to every route, valid and malformed, on this
 * version and the previous one.
 */
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { framesContentType, upgradeProtocol } from '@ringhold/sdk/internal/protocol'
import { startProcess } from '#support/node-process.ts'
import { test } from '#tap'
import { releasedNode, releases } from './released-build.ts'

interface Parameter {
  readonly name: string
  readonly in: 'header' | 'query' | 'path'
  readonly schema: { readonly type?: string; readonly enum?: readonly string[] }
}

interface Route {
  readonly method: string
  readonly path: string
  readonly operationId: string
  readonly parameters: readonly Parameter[]
  readonly requestBody?: object
}

interface Parts {
  readonly headers?: Readonly<Record<string, string>>
  readonly query?: string
  readonly body?: string
}

interface Input extends Parts {
  /** The name by which a warning must call it. */
  readonly name: string
  readonly isValid: boolean
}

const json = (body: object): Parts => ({ headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) })
const form = (body: string): Parts => ({ headers: { 'content-type': 'application/x-www-form-urlencoded' }, body })

/** What each route needs to succeed. */
const plainRequests: Readonly<Record<string, Parts>> = {
  putValue: { headers: { 'content-type': 'text/plain' }, body: '7' },
  touch: json({ ttlMs: 600_000 }),
  getAndTouch: json({ ttlMs: 600_000 }),
  operate: json({ type: 'hash.set', fields: { a: 'b' } }),
  limit: json({ limit: 5, periodMs: 600_000 }),
  batch: json({
    commands: [
      { type: 'get', key: 'k' },
      { type: 'delete', key: 'k' },
    ],
  }),
  listKeys: { query: 'stale=false' },
  clearCache: { query: 'all=true' },
  subscribeMany: { query: 'channel=news' },
  executeFrames: { headers: { 'content-type': framesContentType } },
  upgradeConnection: { headers: { connection: 'upgrade', upgrade: upgradeProtocol } },
  getRoot: { headers: { accept: 'text/html' } },
}
const keys: Readonly<Record<string, string>> = {
  increment: 'new',
  operate: 'new',
  limit: 'new',
  getFields: 'hash',
  getMembers: 'set',
}
const seed = json({
  commands: [
    { type: 'set', key: 'k', value: '1', tags: ['t'] },
    { type: 'hash.set', key: 'hash', fields: { a: 'b' } },
    { type: 'memberSet.add', key: 'set', members: ['a'] },
    { type: 'delete', key: 'new' },
  ],
})
const readBack = json({ commands: ['k', 'hash', 'new'].map((key) => ({ type: 'get', key })) })

/** Valid values that change the outcome of a plain request. Other parameters get theirs from their schemas. */
const values: Readonly<Record<string, string>> = {
  'if-match': '"1"',
  'if-none-match': '*',
  'last-event-id': 'a-1',
  'min-copies': '9',
  'ttl-ms': '600000',
  cursor: '16383',
  prefer: 'wait=1',
  traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`,
}
/** Any text is valid for these. */
const freeText =
  /^(subscribe\w* last-event-id|\w+ (prefix|after|channel|pattern)|(getStats|listCaches)\w* cache|(putValue|publish|executeFrames) body)$/
/** These need a second node, a stale value, another key or a reply body to show their effect. */
const hiddenEffect =
  / (traceparent|ringhold-route|stale)$|^(getValue ringhold-lease|increment if-none-match|countKeysHead prefix)$/

const conditions = ['if-match', 'if-none-match', 'ringhold-lease']
/** The inputs that must be refused, because ignoring them would delete or overwrite more than was asked. */
const mustBeRefused: Readonly<Record<string, (input: Input) => boolean>> = {
  batch: ({ name }) => conditions.includes(name),
  clearCache: ({ name, body = '' }) =>
    [...conditions, 'cache-tags'].includes(name) || /prefix|ifMatch|"key"|^\{$/.test(body),
  invalidateTags: ({ name, body = '' }) => conditions.includes(name) || /prefix|ifMatch|"key"/.test(body),
  deleteKey: ({ body = '' }) => body.includes('ifMatch'),
  take: ({ body = '' }) => body.includes('ifMatch'),
}

test('every input on every route takes effect, is refused or is named in a warning, and keeps its status', async (t) => {
  const programs = [undefined, await releasedNode(releases.previous)]
  const [now = '', before = ''] = await Promise.all(
    programs.map(async (program) => (await startProcess(t, { program }).ready()).client),
  )
  const routes = await routesOf(now)
  const inputs = inputsOf(routes)
  const faults: string[] = []
  for (const route of routes) {
    const id = idOf(route)
    const [plain, oldPlain] = await Promise.all([observe(now, route), observe(before, route)])
    if (plain.warning !== '' && route.operationId !== 'upgradeConnectionHead') faults.push(`${id} always warns`)
    if (isOnCache(route) && plain.status >= 400) faults.push(`${id} needs a plain request that succeeds`)
    for (const input of inputs) {
      if (input.body !== undefined && (input.body === plainRequests[id]?.body || id === 'upgradeConnection')) continue
      const seen = await observe(now, route, input)
      // The previous version is asked only about the inputs that change the status.
      const old = seen.status === plain.status ? oldPlain : await observe(before, route, input)
      const fault = (what: string) => faults.push(`${route.operationId} ${JSON.stringify(input)} ${what}`)
      if (mustBeRefused[id]?.(input)) {
        if (seen.status < 400 || !seen.isUnchanged) fault('is not refused')
      } else if (old.status < 400 && seen.status !== old.status) fault(`gets ${seen.status} instead of ${old.status}`)
      if (seen.status === 500) fault('fails')
      if (seen.status >= 400 || seen.warning.includes(input.name)) continue
      const pair = `${id} ${input.name}`
      const isDeclared =
        input.name === 'body' ? route.requestBody : route.parameters.some(({ name }) => name === input.name)
      const hasEffect =
        !isOnCache(route) || hiddenEffect.test(`${route.operationId} ${input.name}`) || seen.outcome !== plain.outcome
      if (!isDeclared || !(input.isValid || freeText.test(pair)) || !hasEffect) fault('is ignored silently')
    }
  }
  t.ok(routes.length > 45 && inputs.length > 60, `${routes.length} routes with ${inputs.length} inputs`)
  t.strictSame(faults, [])
})

async function routesOf(url: string): Promise<Route[]> {
  const { paths } = JSON.parse((await ask('GET', `${url}/openapi.json`, {})).body)
  return Object.entries<Record<string, Route>>(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({ ...route, path, method: method.toUpperCase() })),
  )
}

function inputsOf(routes: readonly Route[]): Input[] {
  const parameters = routes.flatMap((route) => route.parameters).filter((each) => each.in !== 'path')
  const inputs = parameters.flatMap(({ name, in: place, schema }) => {
    const valid = values[name] ?? schema.enum?.at(-1) ?? (schema.type === 'boolean' ? 'true' : '1')
    return [valid, '6 0%s'].map((value) => ({
      name,
      isValid: value === valid,
      ...(place === 'header' ? { headers: { [name]: value } } : { query: `${name}=${encodeURIComponent(value)}` }),
    }))
  })
  const valid = Object.values(plainRequests).filter(({ body }) => body?.startsWith('{'))
  const misplaced = [json({ prefix: 'x' }), json({ ifMatch: '"1"' }), form('prefix=x'), form('ifMatch=1'), form('by=5')]
  const all: Input[] = [
    ...inputs,
    ...[...valid, json({ by: 5 })].map((parts) => ({ ...parts, name: 'body', isValid: true })),
    ...[...misplaced, { ...json({}), body: '{' }].map((parts) => ({ ...parts, name: 'body', isValid: false })),
  ]
  return [...new Map(all.map((input) => [JSON.stringify(input), input])).values()]
}

const idOf = ({ operationId }: Route): string => operationId.replace(/Head$/, '')
const isOnCache = ({ path }: Route): boolean => path.startsWith('/v1/caches/')

/** Sends a route's plain request with one more input. `outcome` is the reply and the entries, without times and versions. */
async function observe(url: string, route: Route, input?: Input) {
  const plain = plainRequests[idOf(route)] ?? {}
  const batch = (parts: Parts) =>
    ask('POST', `${url}/v1/caches/t/batch`, { ...parts, headers: { ...parts.headers, 'ringhold-include': 'tags' } })
  const writes = isOnCache(route) && route.method !== 'GET' && route.method !== 'HEAD'
  const entries = async () => (writes ? (await batch(readBack)).body : '')
  if (writes || input === undefined) await batch(seed)
  const seeded = await entries()
  const path = route.path.replace('{key}', keys[idOf(route)] ?? 'k').replace(/{\w+}/g, 't')
  const query = [plain.query, input?.query].filter(Boolean).join('&')
  const { status, headers, body } = await ask(route.method, url + path, {
    ...plain,
    ...input,
    query,
    headers: { ...plain.headers, ...input?.headers },
  })
  const stored = await entries()
  const shown = [
    status,
    headers['cache-status'],
    headers['cache-tags'],
    route.method === 'HEAD' && headers['content-length'],
  ]
  const outcome = [...shown, body, stored].join().replace(/\d{5,}|"base64":"[^"]*"/g, '')
  return { status, warning: String(headers['ringhold-warning'] ?? ''), outcome, isUnchanged: stored === seeded }
}

async function ask(method: string, url: string, { query, headers, body = '' }: Parts) {
  const reply = await new Promise<IncomingMessage>((resolve, reject) => {
    httpRequest(
      query ? `${url}?${query}` : url,
      { method, headers: { ...headers, 'content-length': body.length } },
      resolve,
    )
      .on('upgrade', resolve)
      .on('error', reject)
      .end(body)
  })
  const isEndless = reply.statusCode === 101 || reply.headers['content-type']?.startsWith('text/event-stream')
  if (isEndless) reply.on('error', () => {}).socket.destroy()
  return { status: reply.statusCode as number, headers: reply.headers, body: isEndless ? '' : await text(reply) }
}
