/** Runs the same random operations on an adapter and on its library's own store, and compares all results. */
import * as fc from 'fast-check'
import { expect } from 'vitest'

const yearMs = 365 * 86_400_000

/** Durations in milliseconds that outlast a test. One of them looks like a timestamp. */
export const longDurationsMs = [3_600_000, 3_600_000.5, 2 ** 31, 11 * yearMs, Date.now(), 100 * yearMs, 2 ** 53, 1e300]

/** Keys that look like prefixes, patterns, paths or properties of objects. */
export const oddKeys = ['a', 'b', 'a:b', ':a', '*', 'a b', 'é😀', '%2F', '\0', '__proto__', 'k'.repeat(400)]

/**
 * Checks that two subjects give the same results for random sequences of operations.
 *
 * `create` returns a new pair of subjects. `operations` maps each name to a function of a subject and some arguments,
 * followed by a generator for each argument. The variable SEED has the seed of test/seed.ts.
 */
export async function compare(create, operations, numRuns = 15) {
  const steps = Object.entries(operations).map(([name, [, ...inputs]]) => fc.tuple(fc.constant(name), ...inputs))
  const sequences = fc.array(fc.oneof(...steps), { maxLength: 50, size: 'max' })
  const property = fc.asyncProperty(sequences, async (sequence) => {
    const { own, adapter } = await create()
    for (const [name, ...args] of sequence) {
      const [run] = operations[name]
      const expected = await run(own, ...args)
      expect(await run(adapter, ...args), name).toEqual(expected)
    }
  })
  await fc.assert(property, { numRuns, seed: Number(process.env.SEED), includeErrorInReport: true })
}
