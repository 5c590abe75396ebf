/** Runs stored and drawn histories with long pauses. `SIM_SEEDS=200 npm test -- sim/pauses` draws 1,000. */
import { type Test, test } from '#tap'
import { sampledCases } from '../../sample.ts'
import { runningFleet, underSeeds } from '../scenario.ts'
import { type HistoryKind, historyKinds, PauseHistory } from './history.ts'

const storedSeeds = [
  [37, "another resumed node relays the serving nodes' heartbeats"],
  [65, 'a waiting message reports the death long before the network returns'],
  [67, 'the resumed nodes meet a node that has restarted'],
  [69, 'the clocks catch up after the resumed nodes have declared the serving node dead'],
  [98, "a resumed node's gossip overwrites the death of another"],
  [3024, 'another resumed node reports the same death a minute later'],
  [3396, 'the network returns long after the first drop, and a late rumor of death follows'],
  [4129, 'the serving side grows while the resumed nodes return one by one'],
  [5237, 'a node is suspended just after it has read its clock, and its death waits in a socket'],
  [5444, 'a late node meets the nodes that have rejoined'],
  [5447, 'a resumed node reports the old death of a node that has rejoined'],
  [7869, 'a node that does not know of its pause first reaches a newcomer'],
] as const

function check(t: Test, seed: number, name: string, kind: HistoryKind = 'one pause'): void {
  const history = new PauseHistory(seed, kind)
  t.strictSame(history.run(), [], name, { events: history.events })
}

test('after a long pause, exactly the paused nodes drop their entries', async (t) => {
  for (const [seed, name] of sampledCases(storedSeeds)) check(t, seed, name)
  for (const kind of sampledCases(historyKinds)) underSeeds(t, 1, (seed, say) => check(t, seed, say(kind), kind))
})

test('a second pause within a minute of a drop empties the node again, whichever clock shows it', async (t) => {
  for (const clock of ['wall clock', 'nothing', 'uptime'] as const) {
    const fleet = runningFleet([...'ab'], { seed: 1, wire: false })
    const paused = fleet.process('a')
    for (const drops of [1, 2]) {
      paused.suspend(clock)
      fleet.run(320_000)
      paused.resume()
      fleet.run(10_000)
      t.equal(paused.happened('drop-entries').length, drops, `pause ${drops} (${clock})`)
    }
    t.strictSame(fleet.process('b').happened('drop-entries'), [])
  }
})

test('a clock step after a drop causes no second drop', async (t) => {
  check(t, 12, 'the node has no live peer when it drops its entries', 'clock step')
})

test('a death that has waited in a socket does not age by the pause, and empties no serving node', async (t) => {
  const fleet = runningFleet([...'abc'], { seed: 1, wire: false })
  const [early, late] = [fleet.process('b'), fleet.process('c')]
  // The machine is suspended less than a millisecond after a reading of its clock.
  late.clock.now()
  for (const node of [early, late]) node.suspend('uptime')
  fleet.cut(['a'], ['b', 'c'])
  fleet.run(350_000)
  early.resume()
  fleet.run(15_000)
  late.resume()
  fleet.run(100_000)
  fleet.heal()
  fleet.cut(['c'], ['a', 'b'])
  fleet.run(85_000)
  fleet.heal()
  fleet.run(40_000)
  const names = fleet.processes.filter((node) => node.happened('drop-entries').length > 0).map(({ name }) => name)
  t.equal(names.join(''), 'bc')
})

test('a node that stalls after the whole fleet was paused keeps its entries', async (t) => {
  const fleet = runningFleet([...'abc'], { seed: 1 })
  for (const node of fleet.processes) node.suspend('uptime')
  fleet.run(600_000)
  for (const node of fleet.processes) node.resume()
  fleet.run(1_000)
  const stalled = fleet.process('a')
  stalled.freeze()
  fleet.run(15_000)
  stalled.thaw()
  fleet.run(5_000)
  t.equal(stalled.happened('declared-dead').length, 1)
  t.strictSame(stalled.happened('drop-entries'), [])
})

test('a clock step during a stall just after a drop causes no second drop', async (t) => {
  const fleet = runningFleet([...'abc'], { seed: 1, wire: false })
  const node = fleet.process('c')
  node.suspend('wall clock')
  fleet.run(400_000)
  node.resume()
  fleet.run(5_000)
  node.freeze()
  fleet.run(10_000)
  node.setClock(3_600_000)
  node.thaw()
  fleet.run(30_000)
  t.strictSame([node.happened('declared-dead').length, node.happened('drop-entries').length], [2, 1])
})

test('a partition that spans a pause empties only one side', async (t) => {
  const cases = [
    { seed: 2, apartMs: 400_000, paused: 'abc', emptied: 'a' },
    { seed: 21, apartMs: 30_000, paused: 'bc', emptied: 'bc' },
  ]
  for (const { seed, apartMs, paused, emptied } of cases) {
    const fleet = runningFleet([...'abc'], { seed, wire: false })
    fleet.cut(['a'], ['b', 'c'])
    fleet.run(apartMs)
    for (const name of paused) fleet.process(name).suspend('uptime')
    fleet.run(600_000)
    for (const name of paused) fleet.process(name).resume()
    fleet.run(100_000)
    fleet.heal()
    fleet.run(40_000)
    const names = fleet.processes.filter((node) => node.happened('drop-entries').length > 0).map(({ name }) => name)
    t.equal(names.join(''), emptied, `${paused} were paused`)
  }
})
