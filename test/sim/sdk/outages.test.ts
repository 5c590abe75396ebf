/** Runs the first seeds of outages.ts. SIM_SEED=N starts at another one, and SIM_COUNT=N runs that many. */
import t, { test } from 'tap'
import { runOutages } from './outages.ts'

t.setTimeout(7_200_000)

const { SIM_SEED = 1, SIM_COUNT = 6 } = process.env

test('an outage costs a client with failOpen only its hits', { timeout: 7_200_000 }, async (t) => {
  const missed = new Set(['call in a known outage', 'lateDelete done', 'lateInvalidation done'])
  for (let seed = Number(SIM_SEED); seed < Number(SIM_SEED) + Number(SIM_COUNT); seed++) {
    const { oracle, counts } = await runOutages(seed)
    t.equal(oracle.breaches.length, 0, `SIM_SEED=${seed}: ${oracle.breaches[0]?.split('\n')[0] ?? 'no violation'}`)
    for (const event of counts.keys()) missed.delete(event)
  }
  t.strictSame([...missed], [], 'the runs reach the intended situations')
})

test('a node grants no lease to a waiting request right after a pause', { timeout: 100_000 }, async (t) => {
  for (const seed of [158, 187]) t.strictSame((await runOutages(seed)).oracle.breaches, [], `SIM_SEED=${seed}`)
})
