/** Limiters that share a name may have different periods, unless one ID alternates between them. */
import { Cache } from '#sdk/cache.js'
import { clientStateOf } from '#sdk/client-state.js'
import { LimiterPeriods, periodsPerIdMax, rememberedLimitersMax } from '#sdk/collections/limiter-periods.js'
import { test } from '#tap'
import { virtualClient } from './call/virtual-client.ts'

const [second, minute, hour] = [1_000, 60_000, 3_600_000]

async function setUp() {
  const { engine, time, node } = await virtualClient()
  const state = clientStateOf(engine)
  const [client, otherCache] = [new Cache(state, 'default'), new Cache(state, 'other')]
  const limiterOf = (periodMs: number, name = 'search') => client.limiter(name, { limit: 100, periodMs })
  /** Uses each period in turn through a new handle, and returns the positions of the calls that are rejected. */
  async function rejectedOf(periods: number[], id = 'ada', name = 'search'): Promise<number[]> {
    const rejected = []
    for (const [at, periodMs] of periods.entries()) {
      const call = limiterOf(periodMs, name).consume(id)
      const error = await time.until(call.then(() => undefined).catch((error) => error))
      if (error?.code === 'RINGHOLD_BAD_OPTION') rejected.push(at)
      else if (error) throw error
    }
    return rejected
  }
  const showTwoPeriods = (name = 'search') => void [limiterOf(second, name), limiterOf(hour, name)]
  return { client, otherCache, time, node, limiterOf, rejectedOf, showTwoPeriods }
}

test('an ID that returns to a period is rejected with the cure, and takes nothing', async (t) => {
  const { time, node, limiterOf } = await setUp()
  const [short, long] = [limiterOf(second), limiterOf(hour)]
  await time.until(short.consume('secret'))
  await time.until(long.consume('secret'))
  const error = await short.consume('secret', { failOpen: true }).catch((error) => error)
  t.match(error, { code: 'RINGHOLD_BAD_OPTION', message: /"search" with the periods 1000 ms and 3600000 ms.*Rename/ })
  t.notMatch(error.message, /secret/)
  t.equal(node.numbers.get('search:secret'), 2)
})

test('only a return to an earlier period is rejected', async (t) => {
  for (const [periods, expected] of [
    [[second, second, hour, hour, minute], []],
    [
      [second, hour, second, hour, second],
      [2, 3, 4],
    ],
    [[second, minute, hour, second], [3]],
    // An ID that moves back to its former plan is not locked out.
    [[second, hour, second, second, second], [2]],
  ]) {
    const { rejectedOf, showTwoPeriods } = await setUp()
    showTwoPeriods()
    t.strictSame(await rejectedOf(periods), expected, String(periods))
  }
})

test('handles that are created for each call are found out too', async (t) => {
  t.strictSame(await (await setUp()).rejectedOf([second, hour, second, hour]), [3])
})

test('plans, other names, other caches and calls that take nothing do not alternate', async (t) => {
  const { client, otherCache, time, limiterOf, rejectedOf, showTwoPeriods } = await setUp()
  otherCache.limiter('search', { limit: 1, periodMs: second })
  const inOtherCache = otherCache.limiter('search', { limit: 1, periodMs: hour })
  showTwoPeriods()
  for (let round = 0; round < 3; round++) {
    t.strictSame([await rejectedOf([second], 'free'), await rejectedOf([hour], 'paid')], [[], []])
    t.strictSame(await rejectedOf([hour], 'free', 'other'), [])
    await time.until(inOtherCache.consume('free'))
    await time.until(limiterOf(hour).consume('free', { cost: 0 }))
    await time.until(client.limiter('search', { limit: 0, periodMs: hour }).consume('free'))
  }
})

test('an ID may return after the longer period, or after a reset', async (t) => {
  const { time, limiterOf, rejectedOf, showTwoPeriods } = await setUp()
  showTwoPeriods()
  await rejectedOf([second, minute])
  await time.until(time.sleep(minute - second))
  t.strictSame(await rejectedOf([second]), [0])
  await time.until(time.sleep(minute))
  t.strictSame(await rejectedOf([minute]), [])
  await time.until(limiterOf(second).reset('ada'))
  t.strictSame(await rejectedOf([second]), [])
})

test('beyond `periodsPerIdMax`, the oldest period of an ID is forgotten', async (t) => {
  for (const count of [periodsPerIdMax, periodsPerIdMax + 1]) {
    const { rejectedOf, showTwoPeriods } = await setUp()
    showTwoPeriods()
    const periods = Array.from({ length: count }, (_, at) => hour + at)
    t.strictSame(await rejectedOf([...periods, hour]), count > periodsPerIdMax ? [] : [count])
  }
})

test('beyond `rememberedLimitersMax`, the least recently used name or ID is forgotten', async (t) => {
  const periods = new LimiterPeriods(() => 0)
  const name = periods.nameOf('a', 'search', second)
  periods.nameOf('a', 'search', hour)
  for (const key of ['first', 'second']) for (const periodMs of [second, hour]) periods.use(name, key, periodMs)
  for (let at = 0; at < rememberedLimitersMax; at++) periods.use(periods.nameOf('a', `${at}`, hour), 'id', hour)
  t.equal(periods.nameOf('a', 'search', second).hasSeveralPeriods, false)
  for (let at = 1; at < rememberedLimitersMax; at++) periods.use(name, `${at}`, hour)
  t.strictSame([periods.use(name, 'second', second), periods.use(name, 'first', second)], [hour, undefined])
})
