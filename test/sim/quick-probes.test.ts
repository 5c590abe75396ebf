import { test } from '#tap'
import type { SimFleet } from './fleet.ts'
import { five, runningFleet, underSeeds } from './scenario.ts'

/** Makes node-1 probe node-2, and returns how long it takes to find node-2 unresponsive, if it does. */
function probe(fleet: SimFleet): number | undefined {
  const prober = fleet.process('node-1')
  prober.perform(prober.membership.probeSilent('node-2', prober.clock.now()))
  return fleet.msUntil(() => prober.happened('unresponsive').length > 0, 1_500)
}

test('a paused member is found unresponsive after one probe timeout, without becoming a suspect', async (t) => {
  underSeeds(t, 20, (seed, say) => {
    const fleet = runningFleet(five.slice(0, 3 + (seed % 3)), { seed })
    fleet.process('node-2').freeze()
    const ms = probe(fleet)
    t.ok(ms !== undefined && ms >= 950 && ms <= 1_200, say(`found after ${ms} ms`))
    t.equal(fleet.process('node-1').status('node-2'), 'alive')
  })
})

test('a member that replies to the prober or to another node is not found unresponsive', async (t) => {
  underSeeds(t, 20, (seed, say) => {
    const fleet = runningFleet(five, { seed })
    t.equal(probe(fleet), undefined, say('a healthy member'))
    fleet.cut(['node-1'], ['node-2'])
    t.equal(probe(fleet), undefined, say('a broken link'))
  })
})

test('a node that reaches no other node does not find a member unresponsive', async (t) => {
  underSeeds(t, 10, (seed, say) => {
    const fleet = runningFleet(five, { seed })
    fleet.cut(['node-1'], five.slice(1))
    t.equal(probe(fleet), undefined, say('there is no witness'))
  })
})
