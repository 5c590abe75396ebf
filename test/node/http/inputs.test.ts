/** Requests as people write them. test/long/http-inputs.long.ts tries every single input on every route. */
import { batchBytesMax } from '@ringhold/sdk/internal/protocol'
import { Check } from 'typebox/schema'
import { parsedCharsMax } from '#node/http/inputs/unused-body.js'
import { warningCharsMax } from '#node/http/inputs/warnings.js'
import { test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { send } from './wire.ts'

type Headers = Record<string, string>
type Row = readonly [request: string, headers: Headers, body: string, status: number, said?: RegExp]

const form = { 'content-type': 'application/x-www-form-urlencoded' }
const chunked = { ...form, 'transfer-encoding': 'chunked' }
const hashSet = (fields: string) => `{"type":"hash.set","fields":{${fields}}}`
const batch = (command: string) => `{"commands":[{"key":"k",${command}}]}`
const oversized = (name: string) => `{"${name}":"${'x'.repeat(batchBytesMax + 100_000)}"}`
const clear = 'DELETE keys?all=true'
const fleet = { 'ringhold-fleet-id': 'ID' }
const operate = 'POST keys/new/operations'

const rows: readonly Row[] = [
  // A library has dropped the empty key.
  ['GET keys', {}, '', 400, /\?limit=/],
  ['GET keys?', fleet, '', 400, /\?limit=/],
  ['GET keys?limit=1', {}, '', 200],
  ['DELETE keys', {}, '', 400, /\?all=true/],
  ['DELETE keys?', fleet, '', 400, /\?all=true/],
  ['DELETE keys?all=false', {}, '', 400, /"all"/],
  ['DELETE keys?all=true&prefix=', {}, '', 400, /"prefix" is empty/],
  [clear, form, 'user:', 400, /\?prefix=/],
  [clear, chunked, "'{prefix:user:}'", 400, /"prefix"/],
  [clear, {}, '{"params":{"pattern":"user:*"}}', 400, /"pattern"/],
  [clear, { prefix: 'user:' }, '', 400, /"prefix"/],
  ['DELETE keys?prefix=k', form, 'prefix=k1', 400, /"prefix"/],
  ['DELETE keys?prefix=k', form, 'prefix=k', 204, /body was ignored/],
  [clear, {}, '{"reason":"new prefix","prefix":null}', 204, /body was ignored/],
  [clear, { 'if-match': '*' }, '', 204, /"if-match"/],
  [clear, {}, '{ }\n', 204],
  [clear, chunked, '', 204],
  [clear, {}, '[]', 204],
  [clear, {}, '{"userIds":[1]}', 400, /"userIds"/],
  [clear, {}, '{"id":"k1"}', 400, /the body/],
  [clear, {}, '{"reason":"deploy","by":{"id":1}}', 204, /body was ignored/],
  [clear, { 'cache-tags': 't' }, '', 400, /"cache-tags"/],
  [clear, {}, 'purge the cache after a deploy', 204, /body was ignored/],
  [clear, {}, 'all', 204, /body was ignored/],
  [clear, {}, 'only user:*', 400, /the body/],
  [clear, {}, 'k1 k2', 400, /the body/],
  [clear, {}, '["a b c"]', 400, /the body/],
  [clear, {}, oversized('log'), 204, /body was ignored/],
  [clear, {}, oversized('keys'), 400, /"keys"/],
  ['POST tags/t/invalidate', chunked, oversized('log'), 204, /body was ignored/],
  [clear, {}, '{"cache":false}', 204, /body was ignored/],
  [clear, {}, '{"cachePrefix":"user:"}', 400, /"cachePrefix"/],
  [clear, form, 'key_starts_with=user:', 400, /"key_starts_with"/],
  [clear, form, 'data={"prefix":"user:"}', 400, /"prefix"/],
  [clear, { pattern: 'user:*' }, '{"pattern":"user:*"}', 400, /"pattern"/],
  [clear, { 'x-key-prefix': 'user:' }, '', 400, /"x-key-prefix"/],
  ['POST tags/t/invalidate', {}, 'purge the cache after a deploy', 204, /body was ignored/],
  ['DELETE keys/k', {}, 'the lease has ended', 204, /body was ignored/],
  ['DELETE keys/k', {}, 'If-Match: "1"', 400, /"If-Match"/],
  ['DELETE keys?prefix=user:*', {}, '', 204, /not a pattern/],
  ['DELETE keys/k', {}, `{"a":"${'x'.repeat(parsedCharsMax)}","if_match":1}`, 400, /"if_match"/],
  ['DELETE keys/k', { 'if-match': '*' }, '{"ifMatch":"*"}', 204, /body was ignored/],
  ['PUT keys/k', { if_none_match: '*' }, '2', 400, /"if_none_match"/],
  ['PUT keys/k', { 'if-absent': 'true' }, '2', 400, /"if-absent"/],
  ['PUT keys/k', { 'if-absent': 'false' }, '2', 204, /"if-absent" was ignored/],
  ['PUT keys/new', { 'if-absent': 'true', 'if-none-match': '*' }, '2', 201, /"if-absent" was ignored/],
  ['DELETE keys/k', { 'if-version': '3' }, '', 400, /"if-version"/],
  [clear, {}, '{"ids":["a"]}', 400, /"ids"/],
  [clear, {}, '{"query":{"term":"a"}}', 400, /"query"/],
  ['PUT keys/k', { tags: 'a' }, '2', 400, /"tags" is unknown; use "cache-tags"/],
  ['PUT keys/k', { 'cache-tag': 'a', 'ttl-ms': '60000' }, '2', 400, /use "cache-tags"/],
  ['PUT keys/k', { tags: 'a', 'cache-tags': 'a', 'x-id': '1' }, '2', 204, /^the header "tags" was ignored; [^,]*$/],
  ...['ttl', 'ttl_ms', 'ttlMs', 'x-ttl-seconds'].map(
    (name): Row => ['PUT keys/k', { [name]: '5' }, '2', 400, /use "ttl-ms"/],
  ),
  ['PUT keys/k', { ttl: '5', 'ttl-ms': '60000', throttle: '1' }, '2', 204, /^the header "ttl" was ignored; [^,]*$/],
  ['POST keys/k/increment', { ttl: '5' }, '', 400, /use "ttl-ms"/],
  ['POST keys/k/increment', { tags: 'a' }, '', 200, /"tags" was ignored/],
  [operate, { 'x-tags': 'a' }, hashSet('"a":1'), 400, /use "cache-tags"/],
  ['GET keys/k', { ttl: '5' }, '', 200, /"ttl" was ignored/],
  ['DELETE keys/k', { ttl: '5' }, '', 204, /"ttl" was ignored/],
  ['PUT keys/k', { 'ttl-ms': '60000.0' }, '2', 204],
  ['PUT keys/k', { 'ttl-ms': '60.000' }, '2', 400, /ttl-ms/],
  ['POST keys/k/take', { 'if-match': '*', 'ringhold-lease': '1' }, '', 400, /cannot be combined/],
  ['POST keys/k/take', chunked, '', 200],
  ['POST keys/k/increment', { 'content-type': 'form' }, '', 200],
  ['POST keys/k/increment', form, '{"by":5}', 200],
  ['POST keys/k/increment', form, 'by=5', 415, /application\/json/],
  ['POST keys/new/increment', { 'ttl-ms': '0' }, '', 201, /"ttl-ms" was ignored/],
  ['POST keys/new/increment', { 'ttl-ms': '5' }, '{"ttlMs":60000}', 201, /"ttl-ms" was ignored/],
  ['GET keys/k?copy=own', { 'ringhold-lease': '1' }, '', 200, /"ringhold-lease"/],
  ['POST batch', { 'if-match': '"1"' }, batch('"type":"get"'), 200, /"if-match"/],
  ['POST batch', {}, batch('"type":"set","value":{"a":1,"a":1.123456789012345678}'), 200],
  [
    'POST batch',
    {},
    batch('"type":"sortedSet.set","scores":{"a":9007199254740993}'),
    200,
    /\[0\].scores.a" was rounded/,
  ],
  [operate, { 'ttl-ms': '5' }, '{"type":"hash.getAll"}', 200, /only reads/],
  [operate, {}, hashSet('"a":0.30000000000000004,"b":19.50,"c":1E3'), 200],
  [operate, {}, hashSet('"€\\n":90071992547409.93'), 200, /"fields.\\u\{20ac\}\\n" was rounded to 90071992547409.94/],
  [operate, {}, hashSet('"a":1,"a":2'), 200, /"fields.a" is given more than once/],
  [operate, {}, hashSet(Array(999).fill('"a":1').join()), 200, /further warnings were left out$/],
  [operate, {}, hashSet('"a":1,"is/admin":false'), 400, /"fields.is\/admin".*as a string/],
]

test('requests as people write them', async (t) => {
  const { clientUrl, fleetIds } = await addNode(t, [], 'n1')
  const ask = (request: string, body = '', given: Headers = {}) => {
    const [method = '', path] = request.split(' ')
    const headers = given === chunked ? given : { ...given, 'content-length': String(Buffer.byteLength(body)) }
    if ('ringhold-fleet-id' in given) Object.assign(headers, { 'ringhold-fleet-id': fleetIds[0] })
    return send(clientUrl, { method, path: `/v1/caches/c/${path}`, headers, body })
  }

  await t.test('each is served, is served with a warning, or is refused and changes nothing', async (t) => {
    for (const [request, headers, body, status, said = /^$/] of rows) {
      await Promise.all([ask('PUT keys/k', '1'), ask('DELETE keys/new')])
      const reply = await ask(request, body, headers)
      const problem = reply.status < 400 ? undefined : JSON.parse(`${reply.body}`)
      const text = problem ? `${problem.detail} ${problem.advice}` : (reply.headers['ringhold-warning'] ?? '')
      t.match(
        [reply.status, text, text.length < warningCharsMax + 40],
        [status, said, true],
        `${request} ${body.slice(0, 60)}`,
      )
      if (problem) t.equal(`${(await ask('GET keys/k')).body}`, '1')
    }
  })

  await t.test('the OpenAPI document allows an operation exactly if its route does', async (t) => {
    const { paths } = JSON.parse(`${(await send(clientUrl, { path: '/openapi.json' })).body}`)
    const allows = (path: string, body: object) =>
      Check(paths[`/v1/caches/{cache}/${path}`].post.requestBody.content['application/json'].schema, body)
    const operations = [
      ...[-1, 0, 1].flatMap((number) => [
        ...['limit', 'periodMs', 'burst', 'cost'].map((name) => ({
          type: 'limit',
          limit: 1,
          periodMs: 1,
          [name]: number,
        })),
        ...['limit', 'offset'].map((name) => ({ type: 'sortedSet.range', [name]: number })),
        { type: 'sortedSet.set', scores: { a: 1 }, keepHighest: number },
      ]),
      { type: 'hash.get' },
      { type: 'hash.getAll', field: 'a' },
      { type: 'hash.set', fields: ['a'] },
      { type: 'memberSet.add', members: ['a'], tags: [''] },
    ]
    for (const [at, operation] of operations.entries()) {
      const { type, ...policy } = operation
      const [route, body] = type === 'limit' ? ['limit', policy] : ['operations', operation]
      const isServed = (await ask(`POST keys/${at}/${route}`, JSON.stringify(body))).status === 200
      const documented = [
        allows(`keys/{key}/${route}`, body),
        allows('batch', { commands: [{ ...operation, key: 'k' }] }),
      ]
      t.strictSame(documented, [isServed, isServed], JSON.stringify(operation))
    }
  })
})
