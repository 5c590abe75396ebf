import { until } from '#support/until.ts'
import { test } from '#tap'

test('UNTIL_MS shortens a wait, but never lengthens one', async (t) => {
  const before = process.env.UNTIL_MS ?? ''
  t.teardown(() => void Object.assign(process.env, { UNTIL_MS: before }))
  const fail = (variable: string, options = {}) => {
    process.env.UNTIL_MS = variable
    return until(() => false, 'nothing happens', options)
  }
  await t.rejects(fail('20'), { message: 'timed out after 20 ms' })
  await t.rejects(fail('20', { withinMs: 600_000 }), { message: 'timed out after 20 ms' })
  await t.rejects(fail('20', { withinMs: 10 }), { message: 'timed out after 10 ms' })
  await t.rejects(fail('', { withinMs: 30 }), { message: 'timed out after 30 ms' })
  await t.rejects(fail('5s'), { name: 'TypeError', message: 'UNTIL_MS=5s is not a positive integer' })
})
