import { Fleet } from '#chaos/fleet.ts'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { noneDiesUnderLoad } from '../end-to-end/cpu-load.ts'

const loadMs = 60_000

test('60 s of full load on every core: no node declares any other dead', {
  timeout: loadMs + 5 * patienceMs,
}, async (t) => {
  const fleet = await Fleet.start({ size: 5 })
  t.teardown(() => fleet.end())
  await noneDiesUnderLoad(t, fleet.running, loadMs)
})
