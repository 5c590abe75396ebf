import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { fill } from '#cli/fleet/fill-run.js'
import { test } from '#tap'

const plan = { entries: 10, prefix: 'key:', valueBytes: 8, concurrency: 3 }

test('fill writes each entry once, limits concurrency, and writes the same entries on every run', async (t) => {
  const runs = await Promise.all(
    [1, 2].map(async () => {
      const stored = new Map<string, string>()
      let inFlight = 0
      let most = 0
      const result = await fill(plan, {
        set: async (key, value) => {
          most = Math.max(most, ++inFlight)
          await new Promise(setImmediate)
          inFlight--
          t.notOk(stored.has(key), `${key} once`)
          stored.set(key, Buffer.from(value).toString())
        },
      })
      t.same(result, { stored: 10, failed: 0, failures: {} })
      t.equal(most, 3)
      return stored
    }),
  )
  t.same(runs[0], runs[1])
  t.equal(runs[0]?.get('key:1'), 'key:1 ke')
  t.equal(runs[0]?.size, 10)
  t.ok(runs[0]?.has('key:10'))
})

test('failures are counted by error code and do not stop the fill', async (t) => {
  const done: number[] = []
  const result = await fill(plan, {
    set: async (key) => {
      if (key === 'key:4') throw new RingholdError('RINGHOLD_TIMEOUT')
      if (key > 'key:6') throw new RingholdError('RINGHOLD_NO_NODES')
    },
    onProgress: (count) => done.push(count),
  })
  t.same(result, { stored: 6, failed: 4, failures: { RINGHOLD_NO_NODES: 3, RINGHOLD_TIMEOUT: 1 } })
  t.same(done, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
})

test('an error without a Ringhold code aborts the fill', async (t) => {
  const failing = { set: () => Promise.reject(new TypeError('a fault')) }
  await t.rejects(fill(plan, failing), { message: 'a fault' })
})
