/** Tests that a replica may take over only from a node that has stopped, and that no healthy node stops. */
import { cutOffAfterMs, defaultSettings } from '#node/membership/settings.js'
import { test } from '#tap'
import type { SimFleet, SimProcess } from './fleet.ts'
import { runningFleet, underSeeds } from './scenario.ts'
import { warmFleet } from './warm.ts'

/** Starts a node in each of the zones. Each letter is a zone, and a dash is a node without one. */
function fleetOf(zones: string, seed: number): SimFleet {
  const names = [...zones].map((_, index) => `node-${index + 1}`)
  return runningFleet(names, { seed, zoneOf: (name) => zones[names.indexOf(name)]?.replace('-', '') ?? '' })
}

function probe(prober: SimProcess, { name }: SimProcess): void {
  prober.perform(prober.membership.probeSilent(name, prober.clock.now()))
}

const namesOf = (processes: readonly SimProcess[]) => processes.map(({ name }) => name)
const stopped = (fleet: SimFleet) => namesOf(fleet.processes.filter((each) => each.happened('cut-off').length > 0))

/** Returns the members that any node has found unresponsive. */
function unresponsive({ processes }: SimFleet): string[] {
  const effects = processes.flatMap(({ recordedEffects }) => recordedEffects)
  return [...new Set(effects.flatMap(({ effect }) => (effect.type === 'unresponsive' ? effect.member : [])))].sort()
}

/** The zones, the number of nodes on the first machine, and whether the others may take over from these. */
const outages = [
  ['---', 1, true],
  ['abc', 1, true],
  ['aabc', 2, true],
  ['aabbcc', 2, true],
  ['aab', 1, true],
  ['aabb', 1, true],
  ['--', 1, false],
  ['ab', 1, false],
  ['abb', 1, false],
  ['aab', 2, false],
  ['aabb', 2, false],
] as const

test('the nodes that an outage stops are exactly those from which others may take over', async (t) => {
  for (const [zones, count, stops] of outages) {
    underSeeds(t, 5, (seed, say) => {
      const fleet = fleetOf(zones, seed)
      const [inside, outside] = [fleet.processes.slice(0, count), fleet.processes.slice(count)]
      const expected = stops ? namesOf(inside) : []
      fleet.cut(namesOf(inside), namesOf(outside))
      fleet.run(5)
      for (const prober of fleet.processes) for (const member of fleet.processes) probe(prober, member)
      fleet.run(defaultSettings.probeTimeoutMs - 50)
      t.strictSame([stopped(fleet), unresponsive(fleet)], [expected, []], say(`${zones} before the timeout`))
      fleet.run(1_000)
      t.strictSame([stopped(fleet), unresponsive(fleet)], [expected, expected], say(`${zones} after it`))
    })
  }
})

test('an outage of any length that lets a replica take over has stopped the coordinator', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    for (let ms = 200; ms <= 1_200; ms += 50) {
      const fleet = fleetOf('abc', seed + ms)
      fleet.cut(['node-1'], ['node-2', 'node-3'])
      fleet.run(5)
      probe(fleet.process('node-2'), fleet.process('node-1'))
      fleet.run(ms)
      fleet.heal()
      fleet.run(1_500)
      if (ms < cutOffAfterMs(defaultSettings) - 50) t.strictSame(unresponsive(fleet), [], say(`${ms} ms`))
      else if (unresponsive(fleet).length > 0) t.strictSame(stopped(fleet), ['node-1'], say(`${ms} ms`))
    }
  })
})

test('a node stops once in each outage', async (t) => {
  const fleet = fleetOf('abc', 1)
  for (const outage of [1, 2]) {
    fleet.cut(['node-1'], ['node-2', 'node-3'])
    fleet.run(2_500)
    fleet.heal()
    fleet.run(10_000)
    t.equal(fleet.process('node-1').happened('cut-off').length, outage)
  }
})

test('no other node stops if a zone fails, although gossip often chooses only silent peers', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    const zoneOf = (name: string) => ({ 'node-0001': 'a', 'node-0002': 'b' })[name] ?? 'c'
    const fleet = warmFleet(20, { seed, zoneOf })
    fleet.run(5_000)
    fleet.process('node-0001').loseHost()
    fleet.run(10_000)
    t.strictSame(stopped(fleet), [], say('no node has stopped'))
  })
})

test('a member that refuses connections counts as crashed, unless another node reaches it', async (t) => {
  const isFoundCrashed = (zones: string, fault: (fleet: SimFleet) => void): boolean => {
    const fleet = fleetOf(zones, 1)
    const prober = fleet.process('node-1')
    fault(fleet)
    prober.perform(prober.membership.probeRefusing('node-2', prober.clock.now()))
    fleet.run(20)
    return prober.happened('crashed').length > 0
  }
  const kill =
    (...names: string[]) =>
    (fleet: SimFleet) => {
      for (const name of names) fleet.process(name).kill()
    }
  t.notOk(isFoundCrashed('abc', kill()), 'it is running')
  t.ok(isFoundCrashed('abc', kill('node-2')))
  t.ok(isFoundCrashed('ab', kill('node-2')), 'there is no other node')
  t.ok(isFoundCrashed('abc', kill('node-2', 'node-3')), 'the other node has crashed too')
})

test('a probe through a third node tells its target which member cannot reach it', async (t) => {
  const fleet = fleetOf('abc', 1)
  const reports = () =>
    fleet.process('node-2').recordedEffects.filter(({ effect }) => effect.type === 'missed-writes-notice')
  t.strictSame(reports(), [], 'the link tests of a join report nothing')
  fleet.cut(['node-1'], ['node-2'])
  probe(fleet.process('node-1'), fleet.process('node-2'))
  fleet.run(20)
  t.match(reports(), [{ effect: { member: 'node-1' } }])
})

test("a probe after a client's report tells its target nothing, and does not hide a broken link", async (t) => {
  for (const isCutBefore of [false, true]) {
    const fleet = fleetOf('abc', 1)
    const prober = fleet.process('node-1')
    const reports = () =>
      fleet.process('node-2').recordedEffects.filter(({ effect }) => effect.type === 'missed-writes-notice')
    if (isCutBefore) fleet.cut(['node-1'], ['node-2'])
    prober.perform(prober.membership.probeSilent('node-2', prober.clock.now(), true))
    // After a cut, the first probe is still running when the second one begins.
    if (!isCutBefore) {
      fleet.run(20)
      t.strictSame(reports(), [])
      fleet.cut(['node-1'], ['node-2'])
    }
    probe(prober, fleet.process('node-2'))
    fleet.run(20)
    t.match(reports(), [{ effect: { member: 'node-1' } }])
  }
})
