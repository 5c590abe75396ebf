import { setTimeout } from 'node:timers/promises'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { Ringhold } from '#sdk/index.js'
import { lockType } from '#sdk/protocol/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { RedisClient } from '../resp/redis-client.ts'

const dayMs = 86_400_000

test('a test fleet advances time', { timeout: 5 * patienceMs }, async (t) => {
  await using fleet = await createTestFleet({ nodes: 2, env: { RINGHOLD_RESP_PORT: '0' } })
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs, nearCache: {} })
  cache.on('error', () => {})
  const redisOf = (name: string) => new RedisClient(t, Number(new URL(fleet.redisUrls[name] as string).port))

  await t.test('each kind of entry lasts for its duration, also in a near cache', async (t) => {
    const ttlMs = 30 * dayMs
    const limiter = cache.limiter('logins', { limit: 1, periodMs: ttlMs })
    const redis = redisOf('node-1')
    await Promise.all([cache.set('lasting', 1), cache.set('session', 1, { ttlMs }), limiter.consume('ada')])
    await cache.getOrSet('row', () => undefined, { missingTtlMs: ttlMs })
    await redis.all('SELECT 16', `SET {a}short 1 PX ${ttlMs}`, 'SET {a}lasting 1')
    const state = async () => [
      await cache.getMany(['lasting', 'session']),
      (await limiter.consume('ada')).allowed,
      await cache.getOrSet('row', () => 'new'),
      await redis.one('EXISTS {a}short {a}lasting'),
    ]
    await fleet.advance(29 * dayMs)
    t.strictSame(await state(), [[1, 1], false, undefined, 2])
    await fleet.advance(dayMs)
    t.strictSame(await state(), [[1, undefined], true, 'new', 1])
  })

  await t.test('a value becomes stale, its backoff ends, and then its stale period', async (t) => {
    const options = { ttlMs: dayMs, staleIfErrorMs: 2 * dayMs }
    let loads = 0
    const read = () =>
      cache.getOrSet('rates', () => Promise.reject(++loads), { ...options, errorBackoffMs: dayMs }).catch(() => 'error')
    await cache.set('rates', 'old', options)
    const seen: string[] = []
    for (const days of [0, 1, 0.5, 0.5, 1]) {
      await fleet.advance(days * dayMs)
      seen.push(`${await read()} ${loads}`)
    }
    t.strictSame(seen, ['old 0', 'old 1', 'old 1', 'old 2', 'error 3'])
  })

  await t.test('running jobs, loads and writes go on, while an abandoned lock expires', async (t) => {
    await cache.set('abandoned', 'holder', { contentType: lockType, ttlMs: dayMs })
    let [count, isCounting] = [0, true]
    const counting = (async () => {
      for (; isCounting; count++) await cache.increment('counter')
    })()
    await cache.withLock('lock', async () => {
      await cache.getOrSet('slow', () => fleet.advance(dayMs).then(() => 1), { ttlMs: dayMs })
      t.strictSame(await Promise.all(['lock', 'slow', 'abandoned'].map((key) => cache.has(key))), [true, true, false])
    })
    isCounting = false
    await counting
    t.equal(Number(await cache.get('counter')), count)
  })

  await t.test('a background reload finishes first, unless the test holds it back', async (t) => {
    const options = { ttlMs: 60_000, staleMs: dayMs }
    await cache.set('page', 'first', options)
    await cache.markStale('page')
    await cache.getOrSet('page', () => setTimeout(50, 'second'), options)
    await fleet.advance(options.ttlMs)
    let release = (_value: string) => {}
    const held = new Promise<string>((resolve) => {
      release = resolve
    })
    t.equal(await cache.getOrSet('page', () => held, options), 'second')
    await fleet.advance(options.ttlMs)
    release('third')
    await fleet.advance(0)
    t.equal(await cache.get('page'), 'third')
  })

  await t.test('an invalid time and a frozen node are refused', async (t) => {
    for (const ms of [-1, 0.5, Number.NaN, 50 * 365.25 * dayMs])
      await t.rejects(fleet.advance(ms), { code: 'RINGHOLD_BAD_OPTION' })
    await fleet.freeze('node-2')
    await t.rejects(fleet.advance(1), { message: /node-2 is frozen/ })
    fleet.thaw('node-2')
  })

  await t.test('replicas age too, and a restarted node has the advanced time', async (t) => {
    const keys = [...'abcdefghij']
    await cache.setMany(
      keys.map((key) => [key, 1]),
      { ttlMs: 5 * dayMs, ack: 'one' },
    )
    await fleet.advance(dayMs)
    await fleet.kill('node-1')
    await fleet.advance(dayMs)
    await fleet.start('node-1')
    for (const key of keys) t.equal(Math.round(Number((await cache.getEntry(key))?.ttlMs) / dayMs), 3)
    const [seconds] = (await redisOf('node-1').one('TIME')) as string[]
    t.equal(Math.round((Number(seconds) * 1_000 - Date.now()) / dayMs), 36)
  })
})
