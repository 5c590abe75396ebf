/** Tests that a reply reports what actually happened, and is the same whichever node receives the request. */
import {
  conditionVersionsMax,
  defaultLimits,
  FrameWriter,
  framesContentType,
  ttlMsMax,
  writeCommand,
  writeHello,
} from '@ringhold/sdk/internal/protocol'
import type { CacheNode } from '#node/index.js'
import t, { test } from '#tap'
import { Ringhold } from './client.ts'
import { addNode, agree, settle } from './in-process-fleet.ts'

const caches = new Map([
  ['files', { valueBytesMax: 8_388_608 }],
  ['pages', { ttlMs: 60_000 }],
])
const nodes: CacheNode[] = []
for (const name of ['n1', 'n2', 'n3']) nodes.push(await addNode(t, nodes, name, { caches }))
await agree(nodes)
await settle(nodes)
const urls = nodes.map(({ clientUrl }) => clientUrl)
const timeoutMs = 30_000
const client = await Ringhold.connect({ nodes: urls, timeoutMs, valueBytesMax: 8_388_608 })
t.teardown(() => client.close())

interface Request {
  readonly method?: string
  readonly headers?: Record<string, string>
  readonly json?: unknown
}

async function request(url: string, { method = 'POST', headers = {}, json }: Request = {}) {
  const content = json !== undefined && { body: JSON.stringify(json) }
  const type = content && { 'content-type': 'application/json' }
  const reply = await fetch(url, { method, headers: { ...headers, ...type }, ...content })
  const text = await reply.text()
  return { status: reply.status, body: text === '' ? undefined : JSON.parse(text) }
}

async function batch(url: string | undefined, cache: string, commands: object[], headers = {}) {
  const { body } = await request(`${url}/v1/caches/${cache}/batch`, { json: { commands }, headers })
  return body.outcomes as { status: number; value?: string; code?: string; executed?: string }[]
}

async function versionOf(key: string): Promise<number> {
  return (await client.getEntry(key))?.version as number
}

test('a take or get-and-touch that is too large for the client changes nothing', async (t) => {
  const files = client.cache('files')
  await files.set('export', Buffer.alloc(1_048_577))
  const before = await files.getBytes('export')
  for (const transport of ['stream', 'post'] as const) {
    await using small = await Ringhold.connect({ nodes: urls, cache: 'files', timeoutMs, transport })
    const tooLarge = { code: 'RINGHOLD_VALUE_TOO_LARGE', executed: 'no' }
    await t.rejects(small.take('export'), tooLarge)
    await t.rejects(small.getAndTouch('export', { ttlMs: 5_000 }), tooLarge)
  }
  t.match(await files.getBytes('export'), { version: before?.version, ttlMs: undefined })
  t.equal((await files.take<Buffer>('export'))?.length, 1_048_577)
})

test('a forwarded take that is too large for the client changes nothing', async (t) => {
  await client.set('small', 'x'.repeat(101))
  for (const url of urls) {
    const writer = new FrameWriter()
    writeHello(writer, { limits: { ...defaultLimits, valueBytesMax: 100 }, name: '', ring: '' })
    writeCommand(writer, { type: 'take', cache: 'default', key: 'small' }, { id: 1, isDirect: false })
    const headers = { 'content-type': framesContentType }
    const reply = await fetch(`${url}/v1/commands`, { method: 'POST', headers, body: Buffer.from(writer.take()) })
    t.match(await reply.text(), /"code":"RINGHOLD_VALUE_TOO_LARGE","executed":"no"/)
  }
  t.ok(await client.has('small'))
})

test('a batch returns every value that it takes, and leaves the others', async (t) => {
  const sizes = [900_000, 10, 900_000, 900_000, 900_000, 900_000, 900_000, 10]
  const keys = sizes.map((_, at) => `job:${at}`)
  for (const [at, fields] of [{ type: 'take' }, { type: 'take' }, { type: 'get-and-touch', ttlMs: 60_000 }].entries()) {
    await client.setMany(keys.map((key, index) => [key, 'x'.repeat(sizes[index] as number)]))
    const commands = keys.map((key) => ({ ...fields, key }))
    const outcomes = await batch(urls[at], 'default', commands)
    const lengths = outcomes.map(({ value, status, executed }) => value?.length ?? `${status} ${executed}`)
    t.strictSame(lengths, [...sizes.slice(0, 5), '413 no', '413 no', 10])
    const entries = await Promise.all(keys.map((key) => client.getEntry(key)))
    const unchanged = keys.filter((_, index) => entries[index] !== undefined && entries[index].ttlMs === undefined)
    t.strictSame(unchanged, ['job:5', 'job:6'])
  }
})

test('boundary values get the same reply from the coordinator and through other nodes', async (t) => {
  const [huge, most, least] = ['9999999999999999999', '9223372036854775807', '-9223372036854775808']
  const tags = (count: number) => Array.from({ length: count }, (_, at) => `"${at}"`).join()
  const many = tags(conditionVersionsMax + 1)
  /**
   * Each case lists a counter's initial value, a command, the expected HTTP status and the expected final value.
   * VERSION in a command is a placeholder for the counter's ETag.
   */
  const cases: [before: string | undefined, command: object, status: number, after: string | undefined][] = [
    [undefined, { by: huge }, 409, undefined],
    [undefined, { by: `-${huge}` }, 409, undefined],
    [undefined, { by: most }, 201, most],
    [undefined, { by: least }, 201, least],
    [undefined, { by: '9223372036854775808' }, 409, undefined],
    [least, { by: huge }, 200, '776627963145224191'],
    [undefined, { initial: huge }, 409, undefined],
    [undefined, { initial: huge, by: `-${huge}` }, 201, '0'],
    ['1', { max: huge, min: `-${huge}` }, 200, '2'],
    ['1', { min: huge }, 409, '1'],
    ['1', { max: `-${huge}` }, 409, '1'],
    [undefined, { ttlMs: ttlMsMax }, 201, '1'],
    ...[Date.now(), 2 ** 53, 2 ** 64, 1.5, -1].map((ttlMs) => [undefined, { ttlMs }, 400, undefined] as never),
    ['1', { ifMatch: '"9999999999999999", "x", W/"1"' }, 412, '1'],
    ['1', { ifNoneMatch: '"9999999999999999", "x"' }, 200, '2'],
    ['1', { ifMatch: `${tags(conditionVersionsMax - 1)},VERSION` }, 200, '2'],
    ['1', { ifMatch: `${tags(65_536)},VERSION` }, 200, '2'],
    ['1', { ifMatch: many }, 412, '1'],
    ['1', { ifNoneMatch: `${many},VERSION` }, 412, '1'],
    ['1', { ifNoneMatch: many }, 200, '2'],
    [undefined, { ifNoneMatch: many }, 201, '1'],
  ]
  for (const [before, fields, status, after] of cases) {
    const results = []
    for (const url of urls) {
      await (before === undefined ? client.delete('n') : client.set('n', before))
      const command = JSON.parse(JSON.stringify(fields).replace('VERSION', `\\"${await versionOf('n')}\\"`))
      const [outcome] = await batch(url, 'default', [{ type: 'increment', key: 'n', ...command }])
      const stored = await client.getBytes('n')
      results.push([outcome?.status, stored && Buffer.from(stored.value).toString()])
    }
    t.strictSame(results, Array(3).fill([status, after]), JSON.stringify(fields).slice(0, 60))
  }
  for (const url of urls) {
    const key = `${url}/v1/caches/default/keys/absent`
    t.equal((await request(`${key}/increment`, { json: { by: huge } })).status, 409)
    const put = (lease: string) => request(key, { method: 'PUT', headers: { 'ringhold-lease': lease }, json: 1 })
    t.strictSame([(await put('9007199254740991')).status, (await put('9007199254740992')).status], [412, 400])
  }
})

test('take, touch and getAndTouch honour their conditions', async (t) => {
  await client.set('k', 'v')
  const version = await versionOf('k')
  for (const condition of [{ ifVersion: version - 1 }, { ifAbsent: true }]) {
    const options = { ...condition, ttlMs: null } as object
    const results = [client.take('k', options), client.touch('k', options), client.getAndTouch('k', options)]
    t.strictSame(await Promise.all(results), [undefined, false, undefined])
  }
  t.equal(await versionOf('k'), version)
  t.equal(await client.take('absent', { ifPresent: true } as object), undefined)
  t.equal(await client.touch('k', { ttlMs: null, ifVersion: [1, version] }), true)
  t.equal(await client.getAndTouch('k', { ttlMs: null, ifVersion: await versionOf('k') }), 'v')
  t.equal(await client.take('k', { ifVersion: await versionOf('k') }), 'v')
  t.equal(await client.has('k'), false)
})

test('every write rejects an invalid option as `set` does, and changes nothing', async (t) => {
  await client.set('k', 'v')
  const version = await versionOf('k')
  const writes: ((options: object) => Promise<unknown>)[] = [
    (options) => client.set('k', 'other', options),
    (options) => client.setMany([['k', 'other', options]]),
    (options) => client.delete('k', options),
    (options) => client.deleteMany(['k'], options),
    (options) => client.take('k', options),
    (options) => client.touch('k', { ttlMs: 1, ...options }),
    (options) => client.getAndTouch('k', { ttlMs: 1, ...options }),
  ]
  const invalid = {
    RINGHOLD_BAD_CONDITION: [{ ifVersion: 'x' }, { ifVersion: [] }, { ifVersion: null }, { ifVersion: [version, 'x'] }],
    RINGHOLD_BAD_OPTION: [
      ...[{ minCopies: '2' }, { minCopies: 0 }, { minCopies: 2, ack: 'one' }],
      ...[{ timeoutMs: '500' }, { failOpen: 'true' }, { signal: {} }],
    ],
  }
  for (const write of writes)
    for (const [code, list] of Object.entries(invalid))
      for (const options of list) await t.rejects(write(options), { code }, `${write} ${JSON.stringify(options)}`)
  t.equal(await versionOf('k'), version)
})

test('an option that is undefined counts as not given, even where the method does not take it', async (t) => {
  const names = ['failOpen', 'minCopies', 'ack', 'tags', 'waitMs', 'jitter', 'missingTtlMs', 'initial']
  const unset: object = Object.fromEntries(names.map((name) => [name, undefined]))
  t.equal(await client.refresh('unset', () => 1, unset), 1)
  t.equal(await client.getOrSet('unset', () => 2, unset), 1)
  t.match(await client.increment('unset', 1, unset), { value: 2 })
  t.match(await client.withLock('lock:unset', () => 3, unset), { value: 3 })
  t.equal(await client.update<number>('unset', (value = 0) => value + 1, unset), 3)
  t.equal(await client.get('unset', unset), 3)
  await t.resolves(client.ping(unset))
  for (const wrong of [{ failOpen: true }, { ttl: undefined }] as object[]) {
    await t.rejects(client.refresh('unset', String, wrong), { code: 'RINGHOLD_BAD_OPTION' })
    await t.rejects(client.withLock('lock:unset', String, wrong), { code: 'RINGHOLD_BAD_OPTION' })
  }
})

test('deletes, touches and increments honour a minimum number of copies', async (t) => {
  const tooFew = { code: 'RINGHOLD_TOO_FEW_COPIES' }
  await client.setMany(['a', 'b', 'c', 'd'].map((key) => [key, 1]))
  await t.rejects(client.touch('a', { ttlMs: null, minCopies: 3 }), tooFew)
  await t.rejects(client.delete('a', { minCopies: 3 }), tooFew)
  await t.rejects(client.deleteMany(['b'], { minCopies: 3 }), { code: 'RINGHOLD_PARTIAL' })
  t.strictSame(
    [await client.touch('c', { ttlMs: null, minCopies: 2 }), await client.delete('c', { minCopies: 2 })],
    [true, true],
  )
  await client.setMany(['e', 'f'].map((key) => [key, key]))
  await t.rejects(client.getAndTouch('e', { ttlMs: null, minCopies: 3 }), { ...tooFew, facts: { copies: 2 } })
  await t.rejects(client.take('e', { minCopies: 3 }), { ...tooFew, facts: { copies: 2 } })
  t.equal(
    await client.take('e', { minCopies: 3 }),
    undefined,
    'the take has deleted the key, and a miss needs no copies',
  )
  t.strictSame(
    [await client.getAndTouch('f', { ttlMs: null, minCopies: 2 }), await client.take('f', { minCopies: 2 })],
    ['f', 'f'],
  )
  const [key, headers] = [`${urls[0]}/v1/caches/default/keys/d`, { 'min-copies': '3' }]
  t.match((await request(`${key}/increment`, { headers })).body, tooFew)
  t.match((await request(key, { method: 'PATCH', headers, json: { ttlMs: null } })).body, tooFew)
  t.match(await batch(urls[0], 'default', [{ type: 'set', key: 'd', value: 1 }], headers), [tooFew])
  const unless = { 'min-copies': '2', 'if-none-match': '*' }
  t.equal((await request(key, { method: 'PUT', headers: unless, json: 1 })).status, 412, 'nothing was stored')
  t.match((await request(key, { method: 'DELETE', headers })).body, tooFew)
  t.equal((await request(`${key}/increment`, { headers: { 'min-copies': 'x' } })).status, 201)
})

test('an increment honours the headers ttl-ms and ringhold-lease', async (t) => {
  const key = `${urls[0]}/v1/caches/default/keys/visits`
  for (const lease of ['5', 'x']) {
    t.equal((await request(`${key}/increment`, { headers: { 'ringhold-lease': lease } })).status, 412)
  }
  const miss = await fetch(key, { headers: { 'ringhold-lease': '60000' } })
  const headers = { 'ringhold-lease': miss.headers.get('ringhold-lease') as string, 'ttl-ms': '5000' }
  t.strictSame((await request(`${key}/increment`, { headers })).body, { value: 1, ttlMs: 5_000, created: true })
})

test('a ttlMs of null overrides the default TTL of the cache', async (t) => {
  const pages = client.cache('pages')
  for (const url of urls) {
    await pages.set('home', 1)
    t.ok((await pages.getEntry('home'))?.ttlMs)
    await request(`${url}/v1/caches/pages/keys/home`, { method: 'PATCH', json: { ttlMs: null } })
    await batch(url, 'pages', [{ type: 'set', key: 'about', value: 1, ttlMs: null }])
    for (const key of ['home', 'about']) t.hasStrict(await pages.getEntry(key), { value: 1, ttlMs: undefined })
  }
})
