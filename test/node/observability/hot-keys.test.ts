import * as fc from 'fast-check'
import { HotKeys, hotKeysMax } from '#node/observability/hot-keys.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

/** Simulates `perSecond` commands per second for `seconds`, with keys from `keyOf`. Returns how many were sampled. */
function load(
  hotKeys: HotKeys,
  from: number,
  seconds: number,
  perSecond: number,
  keyOf: (at: number) => string,
): number {
  let noted = 0
  for (let at = 0; at < seconds * perSecond; at++) {
    const weight = hotKeys.next()
    if (weight > 0) {
      noted++
      const bytes = Buffer.from(keyOf(at))
      hotKeys.record('default', { bytes, from: 0, to: bytes.length }, weight)
    }
    if ((at + 1) % (perSecond / 2) === 0) hotKeys.tick(from + ((at + 1) * 1_000) / perSecond)
  }
  return noted
}

/** Returns a seeded pseudo-random number generator (mulberry32). */
function randomOf(seed: number): () => number {
  let state = seed
  return () => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

test('only a key with a large share of the commands is reported, with its approximate rate', async (t) => {
  const runs = fc.record({ seed: fc.integer(), share: fc.integer({ min: 5, max: 90 }) })
  await holds(
    t,
    'hot keys are found',
    fc.property(runs, ({ seed, share }) => {
      const random = randomOf(seed)
      const hotKeys = new HotKeys(random, 0)
      const perSecond = 20_000
      load(hotKeys, 0, 10, perSecond, (at) => (random() * 100 < share ? 'hot' : `key-${at}`))
      const [hot, ...others] = hotKeys.top(10_000)
      const wanted = (perSecond * share) / 100
      return hot?.key === 'hot' && others.length === 0 && Math.abs(hot.perSecond - wanted) < 0.35 * wanted
    }),
    20,
    // The seed is fixed because the rate is estimated from samples: one seed in a few thousand exceeds the tolerance.
    { seed: 1 },
  )
})

test('every command is sampled at low load, and only a few hundred per second at high load', async (t) => {
  const hotKeys = new HotKeys(randomOf(1), 0)
  t.equal(
    load(hotKeys, 0, 4, 10, () => 'rare'),
    40,
  )
  t.match(hotKeys.top(4_000), [{ cache: 'default', key: 'rare' }])
  load(hotKeys, 4_000, 2, 400_000, () => 'often')
  t.ok(load(hotKeys, 6_000, 2, 400_000, () => 'often') < 1_500)
  load(hotKeys, 8_000, 20, 10, () => 'rare')
  t.equal(
    load(hotKeys, 28_000, 2, 10, () => 'rare'),
    20,
    'every command is sampled again once the load drops',
  )
})

test('the same key is counted separately in each cache', async (t) => {
  const hotKeys = new HotKeys(randomOf(3), 0)
  for (const cache of ['a', 'b', 'b']) hotKeys.record(cache, { bytes: Buffer.from('(key)'), from: 1, to: 4 }, 1)
  t.strictSame(hotKeys.top(1_000), [
    { cache: 'b', key: 'key', perSecond: 2 },
    { cache: 'a', key: 'key', perSecond: 1 },
  ])
})

test('keys that are no longer hot fade out, and the list has a maximum length', async (t) => {
  const hotKeys = new HotKeys(randomOf(2), 0)
  load(hotKeys, 0, 10, 1_000, () => 'old')
  load(hotKeys, 10_000, 80, 1_000, (at) => `new-${at % 20}`)
  const top = hotKeys.top(90_000)
  t.equal(top.length, hotKeysMax)
  t.notOk(top.some(({ key }) => key === 'old'))
})
