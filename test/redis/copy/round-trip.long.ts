/** Imports random databases, exports them into an empty server, and compares both servers and the Redis port. */
import * as fc from 'fast-check'
import type { Connection } from '#support/resp-connection.ts'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { seed } from '../../seed.ts'
import { connectTo, contentAt, expiryAt, startEnds, startServer, urlOf } from './ends.ts'

const utf8 = (text: string) => Buffer.from(text).toString('latin1')
const bytes = fc.uint8Array({ maxLength: 12 }).map((array) => Buffer.from(array).toString('latin1'))
const odd = [
  '',
  '0',
  '10',
  '9',
  '__proto__',
  '\r\n ',
  '*',
  '\xac\xed\0\x05',
  ...['\uf700', '\uf790', '\uf7c3\uf7a9', 'é\uf790', '\ufeff🧊'].map(utf8),
]
const item = fc.oneof(bytes, fc.constantFrom(...odd))
const long = fc.constantFrom('k'.repeat(513), utf8('é'.repeat(400)), '\xff'.repeat(300))
const tag = fc.constantFrom('{a}', '{b}', '{}', '{\xff}', '{ringhold:group}', `{${'t'.repeat(600)}}`)
const name = fc.oneof(
  item,
  item,
  fc.tuple(fc.oneof(tag, tag, long), item).map((parts) => parts.join('')),
)
const score = fc
  .oneof(fc.double({ noNaN: true }), fc.integer())
  .map((number) => String(number).replace('Infinity', 'inf'))
const some = <T>(element: fc.Arbitrary<T>) => fc.array(element, { minLength: 1, maxLength: 6 })
const string = fc.oneof(
  item,
  fc.json({ maxDepth: 2 }).map(utf8),
  fc.constantFrom('v'.repeat(20_000), '\xff'.repeat(16_384)),
)
const write = fc.oneof(
  string.map((value) => ['SET', value]),
  some(fc.tuple(item, string)).map((fields) => ['HSET', ...fields.flat()]),
  some(item).map((members) => ['SADD', ...members]),
  some(fc.tuple(score, item)).map((members) => ['ZADD', ...members.flat()]),
)
const ttlMs = fc.option(fc.oneof(fc.integer({ min: 600_000, max: 2 ** 31 - 1 }), fc.constant(2 ** 44)), { freq: 2 })
const keys = fc.uniqueArray(fc.record({ name, write, ttlMs }), {
  selector: (key) => key.name,
  maxLength: 40,
  size: 'max',
})
const runs = Number(process.env.COPY_RUNS ?? 6)

for (const database of [0, 16]) {
  test(`an import and an export keep every name, value and TTL of database ${database}`, async (t) => {
    const { json, redis, port, url } = await startEnds(t, { database })
    const empty = await startServer(t)
    const back = await connectTo(t, empty.port, database)
    const property = fc.asyncProperty(keys, fc.constantFrom('json', 'text'), async (keys, values) => {
      await Promise.all([redis, port, back].map((each) => each.send('FLUSHDB')))
      for (const { name, write, ttlMs } of keys) {
        await redis.send(write[0] as string, name, ...write.slice(1))
        if (ttlMs !== null) await redis.send('PEXPIRE', name, `${ttlMs}`)
      }
      const imported = await json('import', url, '--values', values)
      const exported = await json('export', urlOf(empty.port, database))
      const isGrouped = (name: string) => database === 16 && /^[^{]*\{[^}]+\}/.test(name)
      const isLong = (name: string) => name.length >= 300 && !isGrouped(name)
      const whole = keys.filter(({ name }) => !isLong(name))
      const outcome = [imported.code, imported.copied, exported.copied, exported.keys, exported.code]
      same(outcome, [0, keys.length, whole.length, keys.length, Number(whole.length < keys.length)])
      same([await port.send('DBSIZE'), await back.send('DBSIZE')], [`:${keys.length}`, `:${whole.length}`])
      for (const { name } of keys) await compare(redis, port, name)
      for (const { name } of whole) await compare(port, back, name)
      const again = await json('import', url, '--values', values)
      const backAgain = await json('export', urlOf(empty.port, database))
      same([again.identical, backAgain.identical], [keys.length, whole.length])
    })
    await holds(t, 'both servers and the Redis port give the same replies', property, runs, { seed })
  })
}

async function compare(source: Connection, target: Connection, name: string): Promise<void> {
  same(await contentAt(target, name), await contentAt(source, name))
  const [before, after] = [await expiryAt(source, name), await expiryAt(target, name)]
  if (before === undefined || after === undefined) return same(after, before)
  same(
    { isLonger: after[0] > before[1], isMuchShorter: after[1] < before[0] - 60_000 },
    { isLonger: false, isMuchShorter: false },
  )
}

function same(found: unknown, expected: unknown): void {
  const [one, other] = [JSON.stringify(found), JSON.stringify(expected)]
  if (one !== other) throw new Error(`expected ${other?.slice(0, 500)}, but found ${one?.slice(0, 500)}`)
}

test('collections with the most elements go both ways, and one element more fails', async (t) => {
  const { json, run, redis, port, url } = await startEnds(t)
  const members = Array.from({ length: 65_536 }, (_, at) => at.toString(36))
  await redis.send('EVAL', `for at = 0, 65536 do redis.call('SADD', 'over', at) end`, '0')
  await redis.pipeline([
    ['HSET', 'hash', ...members.flatMap((member) => [member, 'v'])],
    ['SADD', 'set', ...members],
    ['ZADD', 'zset', ...members.flatMap((member, at) => [`${at % 7}`, member])],
  ])
  const names = ['hash', 'set', 'zset']
  const contents = async (from: Connection) =>
    JSON.stringify(await Promise.all(names.map((name) => contentAt(from, name))))
  const expected = await contents(redis)
  t.match(await run('import', url), { code: 1, stdout: 'Imported 3 of 4 keys', stderr: /^key over: .* 65,537 members/ })
  t.ok((await contents(port)) === expected, 'the Redis port has the collections')
  await redis.send('FLUSHDB')
  t.match(await json('export', url), { code: 0, copied: 3 })
  t.ok((await contents(redis)) === expected, 'Redis has them again')
})
