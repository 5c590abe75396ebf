/** Tests hashes on two nodes. test/redis compares the replies with those of a real Redis. */

import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { Ringhold } from '@ringhold/sdk'
import { hashFieldsMax, hashType, readHashFields, storedHashOf } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { type EntryEdit, readEntry, saveEntry } from '#cli/console/entries.js'
import type { CacheNode } from '#node/index.js'
import tap, { test } from '#tap'
import { fleetOf } from '../../../cli/backup/backup-fleet.ts'
import { holds } from '../../../property.ts'
import { RedisClient } from '../../resp/redis-client.ts'

const caches = new Map([['timed', { ttlMs: 60_000, valueBytesMax: 20 }]])
const { nodes, run, json } = await fleetOf(tap, 2, { respPort: 0, caches })
const [first] = nodes as [CacheNode]
const clients = nodes.map((node) => new RedisClient(tap, node.respPort))
const [redis] = clients as [RedisClient]
const sdk = await Ringhold.connect({ nodes: [first.clientUrl], timeoutMs: 60_000 })
tap.teardown(() => sdk.destroy())
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const fieldsUrl = (key: string): string => `${first.clientUrl}/v1/caches/default/keys/${encodeURIComponent(key)}/fields`
const oddFields = ['name', 'Ada', '__proto__', 'x', '\xff', '\xfe\0']
const oddJson = '{"name":"Ada","__proto__":"x","\uf7ff":{"base64":"/gA="}}'

test('commands for the other type fail on the coordinator and on another node, and change nothing', async (t) => {
  const wrongType = '-WRONGTYPE Operation against a key holding the wrong kind of value'
  await redis.all('HSET h a 1', 'SET s 1', ['HSET', 'wide', 'a', 'x'.repeat(100_000)])
  const refused = [
    ...['GET h', 'GET wide', 'GETEX h', 'GETEX h EX 9', 'GETDEL h', 'GETSET h x', 'SET h x GET', 'STRLEN h'],
    ...['GETRANGE h 0 1', 'APPEND h x', 'INCR h', 'INCRBYFLOAT h 1', 'HGET s a', 'HSET s a 1', 'HDEL s a'],
  ]
  for (const client of clients) {
    for (const command of refused) t.equal(await client.one(command), wrongType, command)
    t.strictSame(await client.all('MGET h s', 'HGETALL h', 'TYPE h', 'TTL h'), [[null, '1'], ['a', '1'], '+hash', -1])
  }
  await t.rejects(sdk.increment('h'), { code: 'RINGHOLD_NOT_A_NUMBER' })
  t.strictSame(await redis.all('SCAN 0 MATCH ? TYPE hash', 'SCAN 0 TYPE string'), [
    ['0', ['h']],
    ['0', ['s']],
  ])
})

test('concurrent changes of one hash are exact, and keep its TTL and tags', async (t) => {
  await sdk.set('hot', { n: 0 }, { contentType: hashType, ttlMs: 600_000, tags: ['a'] })
  await Promise.all(
    clients.map((client, id) =>
      client.all(...range(50).flatMap((at) => ['HINCRBY hot n 1', `HSET hot ${id}:${at} x`])),
    ),
  )
  t.strictSame(await redis.all('HGET hot n', 'HLEN hot', 'PERSIST hot'), ['100', 101, 1])
  t.strictSame((await sdk.exportEntry('hot'))?.tags, ['a'])
})

test("a hash has its cache's default TTL and size limit, and RENAME adds no TTL", async (t) => {
  const client = new RedisClient(t, first.respPort)
  t.strictSame(await client.all('SELECT timed', 'HSET h a 1 b 2', 'PERSIST h'), ['+OK', 2, 1])
  t.match(await client.one('HSET h a 3 b 22'), /^-ERR RINGHOLD_VALUE_TOO_LARGE: the value is 21 bytes/)
  t.strictSame(await client.all('RENAME h g', 'HVALS g', 'TTL g'), ['+OK', ['1', '2'], -1])
})

test('the fields of a hash and of a command are limited', async (t) => {
  const names = range(hashFieldsMax).map((at) => at.toString(36))
  t.equal(await redis.one(['HSET', 'full', ...names.flatMap((name) => [name, ''])]), hashFieldsMax)
  t.match(await redis.one('HSET full one-more x'), /the hash would have 65537 fields/)
  t.match(await redis.one(['HDEL', 'full', 'one-more', ...names]), /the command has 65537 fields/)
  const writes = (): number => nodes.reduce((sum, { counters }) => sum + counters.sets, 0)
  const before = writes()
  const replies = await redis.all('MULTI', ...range(20).map((at) => `HSET full 0 ${at}`), 'HGET full 0', 'EXEC')
  t.strictSame(replies.at(-1), [...range(20).fill(0), '19'])
  t.ok(writes() - before > 1, 'the work on a large hash splits a transaction into several operations')
  t.strictSame(await redis.all(['HDEL', 'full', ...names], 'EXISTS full'), [hashFieldsMax, 0])
})

test('HSCAN refuses a long or slow pattern, and HMGET a huge reply', async (t) => {
  const name = 'a'.repeat(16_384)
  await redis.one(['HSET', 'long', name, '', 'v', 'x'.repeat(500_000)])
  const scan = (pattern: string) => redis.one(['HSCAN', 'long', '0', 'MATCH', pattern])
  t.strictSame(await scan('?'.repeat(name.length)), ['0', [name, '']])
  t.strictSame(await scan(`${name.slice(1)}b`), ['0', []])
  t.match(await scan('?'.repeat(name.length + 1)), /takes more than 4194304 steps/)
  t.match(await scan(`*${'a'.repeat(512)}b`), /takes more than \d+ steps/)
  t.match(await redis.one(`HMGET long${' v'.repeat(1_000)}`), /^-ERR RINGHOLD_VALUE_TOO_LARGE/)
})

test('other bytes under the content type of a hash give an error in every interface', async (t) => {
  const field = '\x01\0\0\0a\x01\0\0\0b'
  for (const bytes of [
    '',
    '{"a":1}',
    '\xff\xff\xff\xff',
    field.slice(0, 5),
    field.slice(0, -1),
    `${field}\0`,
    field + field,
  ]) {
    await sdk.set('bad', Buffer.from(bytes, 'latin1'), { contentType: hashType })
    for (const reply of await redis.all('HGET bad a', 'HGETALL bad', 'HSET bad a 1', 'HDEL bad a b c d'))
      t.match(reply, /^-ERR RINGHOLD_NOT_A_HASH/)
    await t.rejects(sdk.get('bad'), { code: 'RINGHOLD_BAD_REPLY' })
    t.match(await (await fetch(fieldsUrl('bad'))).json(), { status: 409, code: 'RINGHOLD_NOT_A_HASH' })
  }
  t.match(await run('get', 'bad'), { code: 1, stderr: /RINGHOLD_NOT_A_HASH/ })
  t.equal(await redis.one('DEL bad'), 1)
})

test('the SDK, HTTP and the CLI read a hash as its fields', async (t) => {
  await redis.one(['HSET', 'a/b', ...oddFields])
  const fields = await sdk.get<object>('a/b')
  t.strictSame(Object.entries(fields ?? {}).flat(), ['name', 'Ada', '__proto__', 'x', '\uf7ff', Uint8Array.of(254, 0)])
  t.equal(await (await fetch(fieldsUrl('a/b'))).text(), oddJson)
  t.equal((await fetch(fieldsUrl('absent'))).status, 404)
  t.equal((await run('get', 'a/b')).stdout, oddJson)
  t.equal(JSON.stringify((await json('get', 'a/b')).fields), oddJson)
})

test('any names and values survive the conversion to fields and back', async (t) => {
  const item = fc.string({
    unit: fc.constantFrom('a', '\0', '\xff', '\xc3', '\xa9', '\xef\x9f\xbf', '\xef\xbb\xbf'),
    maxLength: 3,
  })
  const fields = fc.uniqueArray(fc.tuple(item, item), { minLength: 1, selector: ([name]) => name })
  const survives = fc.property(fields, (pairs) => {
    const items = pairs.flat().map((text) => `${String.fromCharCode(text.length)}\0\0\0${text}`)
    const hash = Buffer.from(items.join(''), 'latin1')
    return hash.equals(storedHashOf(Object.fromEntries(readHashFields(hash) ?? [])))
  })
  await holds(t, 'the bytes are identical', survives)
})

test('update keeps a hash a hash, and refuses a result that is not one', async (t) => {
  await redis.one(['HSET', 'updated', ...oddFields])
  await sdk.update<object>('updated', (fields) => ({ ...fields, visits: 1 }))
  for (const result of ['text', ['a'], { a: {} }, { a: null }, { '\ud800': 'a' }, Uint8Array.of(1)])
    await t.rejects(
      sdk.update('updated', () => result),
      { code: 'RINGHOLD_BAD_VALUE' },
    )
  t.strictSame(await redis.one('HGETALL updated'), [...oddFields, 'visits', '1'])
})

test('the console edits a hash as JSON, and refuses an edit that would damage it', async (t) => {
  await redis.one(['HSET', 'edited', ...oddFields])
  const { value, version, encoding } = await readEntry(sdk, 'edited')
  const save = (edit: EntryEdit) => saveEntry(sdk, 'edited', { version, encoding, ...edit })
  for (const edit of [...['{', '{}', '["a"]', '{"a":1}'].map((value) => ({ value })), { contentType: 'text/plain' }])
    await t.rejects(save(edit), { code: 'RINGHOLD_BAD_REQUEST' })
  await t.rejects(saveEntry(sdk, 'added', { value: 'x', contentType: hashType }), { code: 'RINGHOLD_BAD_REQUEST' })
  t.equal(await save({ value: value.replace('Ada', 'Grace') }), 'saved')
  t.strictSame(await redis.one('HGETALL edited'), oddFields.with(1, 'Grace'))
})

test('a pipelined HTTP read of the fields keeps its place among the writes of its key', async (t) => {
  await redis.one('HSET piped a 1')
  const request = (method: string, suffix: string, connection = 'keep-alive'): string =>
    `${method} /v1/caches/default/keys/piped${suffix} HTTP/1.1\r\nhost: localhost\r\nconnection: ${connection}\r\n\r\n`
  const socket = connect(Number(new URL(first.clientUrl).port), '127.0.0.1')
  socket.write(request('GET', '/fields') + request('DELETE', '') + request('GET', '/fields', 'close'))
  t.strictSame((await text(socket)).match(/(?<=HTTP\/1\.1 )\d+/g), ['200', '204', '404'])
})
