import * as fc from 'fast-check'
import { flushMax, flushMin, flushSizeOf } from '#sdk/tuning/flush-size.js'
import { test } from '#tap'

test('the flush size stays within its bounds and grows with the number of calls in flight', async () => {
  await fc.assert(
    fc.property(fc.nat(100_000), fc.nat(100_000), (inFlight, more) => {
      const size = flushSizeOf(inFlight)
      return size >= flushMin && size <= flushMax && flushSizeOf(inFlight + more) >= size
    }),
  )
})

test('calls in flight are split into at least two writes once there are enough for two', async (t) => {
  t.equal(flushSizeOf(2 * flushMin), flushMin)
  await fc.assert(
    fc.property(fc.integer({ min: 2 * flushMin, max: 100_000 }), (inFlight) => flushSizeOf(inFlight) * 2 <= inFlight),
  )
})
