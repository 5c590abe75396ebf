/** The parts of `ringhold import` and `export` that need no Redis. test/redis/copy runs the commands. */
import { Pipeline } from '#cli/backup/pipeline.js'
import { evictedBetween } from '#cli/fleet/ring-stats.js'
import { CacheLayout } from '#cli/redis-copy/cache-layout.js'
import { CacheSource } from '#cli/redis-copy/cache-source.js'
import { CacheTarget } from '#cli/redis-copy/cache-target.js'
import { Copier, ttlMarginMs } from '#cli/redis-copy/copier.js'
import { redisAddressOf } from '#cli/redis-copy/redis-address.js'
import { CopyTally } from '#cli/redis-copy/tally.js'
import { Ringhold } from '#sdk/index.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sharedFleet } from '../integration/in-process-fleet.ts'
import { called } from './ringhold.ts'

test('a URL gives the address, and its password takes precedence over the variable', async (t) => {
  const env = { REDISCLI_AUTH: 'variable' }
  t.match(redisAddressOf('redis://[::1]', {}, env), { host: '::1', port: 6379, database: 0, password: 'variable' })
  t.match(redisAddressOf('redis://ada:p%40@host:1/12', {}, env), { port: 1, database: 12, user: 'ada', password: 'p@' })
})

test('a bad URL or TLS file is a usage error that shows no password', async (t) => {
  const urls = [
    'secret',
    ':secret@127.0.0.1',
    'http://:secret@127.0.0.1',
    'redis://:secret%@127.0.0.1',
    'redis://127.0.0.1:1/secret@127.0.0.1',
    'redis://127.0.0.1:1#secret@127.0.0.1',
    'redis://127.0.0.1:1?password=secret',
  ]
  const rows = [
    ...urls.map((url) => [url]),
    ['redis://:secret@127.0.0.1:1', '--redis-ca', import.meta.filename],
    ['rediss://:secret@127.0.0.1:1', '--redis-ca', 'secret'],
    ['rediss://:secret@127.0.0.1:1', '--redis-key', import.meta.filename],
    ['redis://127.0.0.1:1', 'secret'],
    ['redis://127.0.0.1:1', '--redis-password=secret'],
    ['redis://127.0.0.1:1', "--redis-password=it's secret"],
    ['--values', "redis://:it's-secret@127.0.0.1:1"],
  ]
  for (const words of rows) {
    const { code, stderr } = await called(['import', ...words], {})
    t.match({ code, stderr }, { code: 2, stderr: 'RINGHOLD_BAD_OPTION' }, words.join(' '))
    t.notMatch(stderr, /secret/)
  }
})

test('evictions are unknown if a node was silent, has restarted or has gone', async (t) => {
  const at = (sentAt: number, uptimeMs: number, evictions: number) => ({
    sentAt,
    receivedAt: sentAt + 5,
    uptimeMs,
    evictions,
  })
  const between = (before: object, after: object) =>
    evictedBetween(new Map(Object.entries(before)), new Map(Object.entries(after)))
  const before = { a: at(0, 1_000, 7) }
  t.equal(between(before, { a: at(9_000, 10_000, 9), joined: at(9_000, 500, 1) }), 3)
  for (const after of [{ a: at(9_000, 5_000, 7) }, { a: undefined }, {}]) t.equal(between(before, after), undefined)
  t.equal(between({ a: undefined }, before), undefined)
})

type Write = Ringhold['importEntry']

/** Returns a target whose writes pass through `intercept`, and a source that reads the same cache. */
async function endsOf(t: Test, groupByHashTag: boolean, intercept: (write: Write) => Write) {
  const client = await Ringhold.connect({
    nodes: (await sharedFleet(1)).map((node) => node.clientUrl),
    timeoutMs: 30_000,
  })
  t.teardown(() => client.destroy())
  const cache = client.cache('default')
  cache.importEntry = intercept(cache.importEntry.bind(cache))
  const [layout, retries] = [new CacheLayout('default', { groupByHashTag }), new Pipeline(30_000)]
  return {
    target: new CacheTarget({ cache, layout, retries, marksJson: false }),
    source: new CacheSource(cache, layout, retries),
  }
}

const [name, value] = [Buffer.from('{g}a'), { type: 'string', value: Buffer.from('x') } as const]

for (const groups of [false, true])
  test(`a write with an unknown outcome can still be removed, ${groups ? 'in' : 'outside'} a group`, async (t) => {
    let writes = 0
    const { target, source } = await endsOf(t, groups, (write) => async (...words) => {
      const result = await write(...words)
      if (++writes === 1) throw new RingholdError('RINGHOLD_TIMEOUT', { executed: 'unknown' })
      return result
    })
    const own = await target.add(name, value, undefined)
    t.equal(await target.add(name, value, undefined), 'identical')
    if (typeof own === 'object') await own.remove(false)
    t.equal(await source.read(name), undefined)
  })

for (const groups of [false, true])
  test(`a key that is touched just before its expiry is copied, ${groups ? 'in' : 'outside'} a group`, async (t) => {
    const { target, source: cache } = await endsOf(t, groups, (write) => write)
    const copy = async (laterTtlMs: number | undefined) => {
      const ttls = [ttlMarginMs]
      const startedAt = Date.now()
      const read = async () => {
        const ttlMs = ttls.pop() ?? laterTtlMs
        return ttlMs === undefined ? undefined : { ...value, expiresAt: startedAt + ttlMs, readMs: 0 }
      }
      const tally = new CopyTally()
      await new Copier({ source: { read }, target, tally, rename: () => name, isDryRun: false }).copy(name)
      return tally.counts
    }
    t.match(await copy(undefined), { keys: 1, gone: 1 }, 'a key that has expired')
    t.match(await copy(ttlMarginMs), { keys: 1, gone: 1 }, 'a key that is about to expire')
    t.match(await copy(600_000), { keys: 1, copied: 1 })
    t.match(await cache.read(name), { type: 'string' })
  })

test("a slow write that extends a group does not lengthen the TTLs of the group's other keys", async (t) => {
  let writes = 0
  const { target, source } = await endsOf(t, true, (write) => async (key, entry, options) => {
    const sentAt = Date.now()
    if (++writes === 2) await until(() => Date.now() > sentAt + 500, 'the write is late')
    return write(key, { ...entry, expiresAt: Number(entry.expiresAt) + Date.now() - sentAt }, options)
  })
  await target.add(name, value, Date.now() + 600_000)
  const before = await source.read(name)
  await target.add(Buffer.from('{g}b'), value, Date.now() + 900_000)
  t.ok((await source.read(name)).expiresAt <= before.expiresAt + before.readMs)
})
