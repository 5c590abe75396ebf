import * as fc from 'fast-check'
import { HybridClock, nodeIdsMax, versionEpochMs, versionMax, versionsPerMs } from '#node/store/hybrid-clock.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

const wallMs = versionEpochMs + 1_000

test('a version encodes milliseconds since 2020, and allows 32 versions per millisecond and node', async (t) => {
  const clock = new HybridClock()
  t.equal(clock.next(wallMs), 1_000 * versionsPerMs)
  t.equal(clock.next(wallMs), 1_000 * versionsPerMs + nodeIdsMax)
  t.equal(clock.next(wallMs + 0.9), 1_000 * versionsPerMs + 2 * nodeIdsMax, 'fractions of a millisecond are ignored')
  t.equal(clock.next(wallMs + 1), 1_001 * versionsPerMs)
  t.ok(Number.isSafeInteger(new HybridClock().next(Date.UTC(2158, 0))))
})

test('each version is higher than all earlier issued and accepted versions, whatever the wall clock does', async (t) => {
  const step = fc.record({
    wall: fc.integer({ min: -1e6, max: 1e9 }),
    accepted: fc.option(fc.integer({ min: 0, max: 1e9 * versionsPerMs })),
  })
  const property = fc.property(fc.array(step), (steps) => {
    const clock = new HybridClock()
    let highest = -1
    for (const { wall, accepted } of steps) {
      clock.accept(accepted ?? 0)
      highest = Math.max(highest, accepted ?? 0)
      const version = clock.next(versionEpochMs + wall)
      if (version <= highest || !Number.isSafeInteger(version)) return false
      highest = version
    }
    return true
  })
  await holds(t, 'monotone', property)
})

test('nodes with identical clocks never issue the same version', async (t) => {
  const names = Array.from({ length: 9 }, (_, index) => `node-${index + 1}`)
  const issued = new Set<number>()
  for (const name of names) {
    const clock = new HybridClock(name)
    clock.accept(2_000 * versionsPerMs)
    for (let count = 0; count < 1_000; count++) issued.add(clock.next(wallMs))
  }
  t.equal(issued.size, names.length * 1_000)
})

test('the clock follows versions from the far future, and versions stay safe integers', async (t) => {
  const clock = new HybridClock()
  const decadeAhead = (1_000 + 3_650 * 86_400_000) * versionsPerMs
  clock.accept(Number.NaN)
  t.equal(clock.next(wallMs), 1_000 * versionsPerMs)
  clock.accept(decadeAhead)
  t.equal(clock.next(wallMs), decadeAhead + nodeIdsMax)
  const broken = new HybridClock()
  t.equal(broken.next(Date.UTC(9999, 0)), versionMax)
  clock.accept(broken.next(Date.UTC(9999, 0)))
  t.equal(clock.next(wallMs), versionMax + 2 * nodeIdsMax)
  clock.accept(Number.MAX_SAFE_INTEGER)
  t.equal(clock.next(wallMs), versionMax + 3 * nodeIdsMax, 'a version that no clock can issue is ignored')
})

test('a clock that is ahead still measures how long ago a version was issued, and the wall clock catches up', async (t) => {
  const clock = new HybridClock()
  clock.accept(61_000 * versionsPerMs)
  const issued = clock.next(wallMs)
  const advance = (from: number, to: number) => {
    for (let now = from; now <= to; now += 100) clock.advance(now, wallMs + now)
  }
  advance(0, 10_000)
  t.equal(clock.agoMs(issued, wallMs + 10_000), 9_000)
  advance(10_100, 700_000)
  t.equal(clock.next(wallMs + 700_000), 701_000 * versionsPerMs)
})
