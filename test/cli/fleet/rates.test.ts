import { ratesOf, sumOf } from '#cli/fleet/rates.js'
import { test } from '#tap'

const nothing = { hits: 0, misses: 0, sets: 0, deletes: 0, limiterDenials: 0, evictions: 0, published: 0, delivered: 0 }
const stats = (counted: object) => ({ ...nothing, ...counted }) as unknown as Parameters<typeof ratesOf>[0]

test('rates are per second, regardless of the interval between readings', async (t) => {
  t.match(ratesOf(stats({ hits: 100, sets: 5 }), stats({ hits: 300, sets: 6 }), 2_000), { hits: 100, sets: 1 })
})

test("a restarted node's counters count from 0", async (t) => {
  t.strictSame(ratesOf(stats({ hits: 1_000 }), stats({ hits: 50 }), 1_000), { ...nothing, hits: 50 })
})

test('messages and denied limiter calls have rates too', async (t) => {
  const later = stats({ pubsub: { published: 4, delivered: 12 }, limiterDenials: 8 })
  t.strictSame(ratesOf(stats({}), later, 2_000), { ...nothing, published: 2, delivered: 6, limiterDenials: 4 })
})

test('rates of nodes add up', async (t) => {
  t.strictSame(sumOf([]), nothing)
  t.match(
    sumOf([
      { ...nothing, sets: 2 },
      { ...nothing, sets: 3, hits: 1 },
    ]),
    { sets: 5, hits: 1 },
  )
})
