import * as fc from 'fast-check'
import { MicrosecondClock } from '#node/operations/scripts/time.js'
import { test } from '#tap'

const originMs = 1_800_000_000_000
const originUs = originMs * 1_000

test('the clock has the microseconds of the monotonic clock, within the millisecond of the wall clock', async (t) => {
  const clock = new MicrosecondClock(originMs)
  t.equal(clock.next(originMs + 5, 5.25), originUs + 5_250)
  t.equal(clock.next(originMs + 5, 5.25), originUs + 5_251, 'a repeated reading is later')
  t.equal(clock.next(originMs + 60_000, 6), originUs + 60_000_000, 'it follows a step forward at once')
  t.equal(clock.next(originMs + 60_001, 7.5), originUs + 60_001_500)
})

test('after the wall clock steps back, the clock keeps running until the wall clock has caught up', async (t) => {
  const clock = new MicrosecondClock(originMs)
  clock.next(originMs, 0)
  const after = (ms: number): number => (clock.next(originMs - 1_000 + ms, ms) - originUs) / 1_000
  t.equal(after(1_000), 900)
  t.equal(Math.floor(after(20_000)), 19_000)
})

test('every reading is later than the one before, whatever the wall clock does', async (t) => {
  const step = fc.tuple(fc.integer({ min: -5_000, max: 5_000 }), fc.constantFrom(0, 0.0004, 0.3, 40))
  const increases = fc.property(fc.array(step), (steps) => {
    const clock = new MicrosecondClock(originMs)
    let [monotonicMs, last] = [0, 0]
    return steps.every(([errorMs, elapsedMs]) => {
      monotonicMs += elapsedMs
      const before = last
      last = clock.next(Math.floor(originMs + monotonicMs + errorMs), monotonicMs)
      return Number.isSafeInteger(last) && last > before
    })
  })
  await t.resolves(fc.assert(increases))
})
