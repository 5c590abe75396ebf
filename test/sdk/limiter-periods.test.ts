/** Limiters that share a name may have different periods, unless one ID keeps alternating between them. */
import { Cache } from '#sdk/cache.js'
import { clientStateOf } from '#sdk/client-state.js'
import {
  LimiterPeriods,
  periodReturnsMax,
  periodsPerIdMax,
  rememberedLimitersMax,
} from '#sdk/collections/limiter-periods.js'
import { test } from '#tap'
import { virtualClient } from './call/virtual-client.ts'

const [second, minute, hour] = [1_000, 60_000, 3_600_000]

/** Two periods in turn, with as many returns as are accepted. It ends with the first period. */
const accepted = (one: number, other: number) =>
  Array.from({ length: 2 + periodReturnsMax }, (_, at) => (at % 2 === 0 ? one : other))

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

test('an ID that keeps returning to a period is rejected with the cure, and takes nothing', async (t) => {
  const { time, node, limiterOf, rejectedOf, showTwoPeriods } = await setUp()
  showTwoPeriods()
  await rejectedOf(accepted(hour, second), 'secret')
  const call = limiterOf(second).consume('secret', { failOpen: true })
  const error = await time.until(call.catch((error) => error))
  t.match(error, { code: 'RINGHOLD_BAD_OPTION', message: /"search" with the periods 1000 ms and 3600000 ms.*Rename/ })
  t.notMatch(error.message, /secret/)
  t.equal(node.numbers.get('search:secret'), 5)
})

test('only the returns beyond `periodReturnsMax` are rejected', async (t) => {
  for (const [subject, periods, expected] of [
    ['changes', [second, second, hour, minute, 2 * second, 2 * minute, 2 * hour], []],
    ['a former plan, or an undone change', [hour, hour, second, second, hour, hour], []],
    ['the same twice', [hour, second, hour, second, hour, hour], []],
    ['two limiters', [second, hour, second, hour, second, hour, second], [5, 6]],
    ['three limiters', [second, minute, hour, second, minute, hour, second], [6]],
    ['an ID that then stays', [second, hour, second, hour, second, hour, hour, hour], [5]],
  ] as const) {
    const { rejectedOf, showTwoPeriods } = await setUp()
    showTwoPeriods()
    t.strictSame(await rejectedOf([...periods]), expected, subject)
  }
})

test('handles that are created for each call are found out too, from the first one with a second period', async (t) => {
  t.strictSame(await (await setUp()).rejectedOf([second, ...accepted(hour, second), second]), [6])
})

test('a run of calls cannot pass its limit once the ID alternates', async (t) => {
  const { client, time, limiterOf } = await setUp()
  const [logins, short] = [client.limiter('search', { limit: 3, periodMs: hour }), limiterOf(second)]
  const outcomeOf = (call: Promise<unknown>) => time.until(call.then(() => 'sent').catch(({ code }) => code))
  const runs = []
  for (let run = 0; run < 6; run++) {
    const outcomes = new Set()
    for (let call = 0; call < 3; call++) outcomes.add(await outcomeOf(logins.consume('ada')))
    runs.push([...outcomes].join())
    for (let call = 0; call < 3; call++) await outcomeOf(short.consume('ada'))
  }
  t.strictSame(runs, [...Array(3).fill('sent'), ...Array(3).fill('RINGHOLD_BAD_OPTION')])
})

test('a limit that is computed for each request is no alternation', async (t) => {
  const { client, time, showTwoPeriods } = await setUp()
  showTwoPeriods()
  for (let call = 0; call < 20; call++)
    await t.resolves(time.until(client.limiter('search', { limit: 3 + (call % 2), periodMs: hour }).consume('ada')))
})

test('plans, other names, other caches and calls that take nothing do not alternate', async (t) => {
  const { client, otherCache, time, limiterOf, rejectedOf, showTwoPeriods } = await setUp()
  otherCache.limiter('search', { limit: 1, periodMs: second })
  const inOtherCache = otherCache.limiter('search', { limit: 1, periodMs: hour })
  showTwoPeriods()
  for (let round = 0; round < 2 * periodReturnsMax; round++) {
    t.strictSame([await rejectedOf([second], 'free'), await rejectedOf([hour], 'paid')], [[], []])
    t.strictSame(await rejectedOf([hour], 'free', 'other'), [])
    await time.until(inOtherCache.consume('free'))
    await time.until(limiterOf(hour).consume('free', { cost: 0 }))
    await time.until(client.limiter('search', { limit: 0, periodMs: hour }).consume('free'))
  }
})

test('the count of returns starts again after the longer period, or after a reset', async (t) => {
  const { time, limiterOf, rejectedOf, showTwoPeriods } = await setUp()
  showTwoPeriods()
  await rejectedOf(accepted(second, minute))
  await time.until(time.sleep(minute - second))
  t.strictSame(await rejectedOf([minute]), [0])
  await time.until(time.sleep(minute))
  t.strictSame(await rejectedOf([second, minute, second, minute]), [3])
  await time.until(limiterOf(second).reset('ada'))
  t.strictSame(await rejectedOf(accepted(second, minute)), [])
})

test('beyond `periodsPerIdMax`, the oldest period of an ID is forgotten', async (t) => {
  for (const count of [periodsPerIdMax, periodsPerIdMax + 1]) {
    const { rejectedOf, showTwoPeriods } = await setUp()
    showTwoPeriods()
    const periods = Array.from({ length: count }, (_, at) => hour + at)
    const rejected = await rejectedOf([...periods, ...periods.slice(0, periodReturnsMax + 1)])
    t.strictSame(rejected, count > periodsPerIdMax ? [] : [count + periodReturnsMax])
  }
})

test('beyond `rememberedLimitersMax`, the least recently used name or ID is forgotten', async (t) => {
  const periods = new LimiterPeriods(() => 0)
  const name = periods.nameOf('a', 'search', second)
  periods.nameOf('a', 'search', hour)
  const use = (key: string, periodMs: number, of = name) =>
    periods.use(of, key, { limit: 100, burst: 100, cost: 1, periodMs })
  for (const key of ['first', 'second']) for (const periodMs of accepted(hour, second)) use(key, periodMs)
  for (let at = 0; at < rememberedLimitersMax; at++) use('id', hour, periods.nameOf('a', `${at}`, hour))
  t.equal(periods.nameOf('a', 'search', second).hasSeveralPeriods, false)
  for (let at = 1; at < rememberedLimitersMax; at++) use(`${at}`, hour)
  t.strictSame([use('second', second), use('first', second)], [hour, undefined])
})
