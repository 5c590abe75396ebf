/** Tests the membership of a node that has found its fleet, but stays off the ring while it is filled. */
import { test } from '#tap'
import { SimFleet, urlOf } from './fleet.ts'
import { allSee, five, runningFleet, underSeeds } from './scenario.ts'

const three = five.slice(0, 3)

/** Returns a fleet with a joining node, and the set of all statuses in which any node has seen that node. */
function withJoiner(seed: number) {
  const fleet = runningFleet(three, { seed })
  fleet.fillMs = 'forever'
  const joiner = fleet.start('joiner', { seeds: [urlOf('node-1')] })
  fleet.run(1_000)
  const seen = new Set<string | undefined>()
  fleet.onView = (process) => seen.add(process.status('joiner'))
  return { fleet, joiner, seen }
}

test('a node gossips and serves as a joining member until it is told to enter the ring', async (t) => {
  const { fleet, joiner } = withJoiner(1)
  fleet.process('node-3').kill()
  fleet.run(30_000)
  t.ok(allSee(fleet, 'joiner', 'joining'), 'the join timeout does not apply')
  t.strictSame([joiner.readiness, joiner.status('node-3')], ['yes', 'dead'])
  t.strictSame([joiner.happened('found-fleet').length, joiner.happened('joined').length], [1, 0])
  joiner.endFill()
  joiner.endFill()
  fleet.run(50)
  t.ok(allSee(fleet, 'joiner', 'alive'))
  t.equal(joiner.happened('joined').length, 1)
})

test('a joining member that fails is declared dead, but never suspect, which would put it on the ring', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    for (const fault of ['kill', 'loseHost', 'freeze'] as const) {
      const { fleet, joiner, seen } = withJoiner(seed)
      joiner[fault]()
      fleet.run(15_000)
      t.ok(allSee(fleet, 'joiner', 'dead'), say(fault))
      t.strictSame([...seen], ['dead'], say(fault))
    }
  })
})

test('a joining member that refutes its death stays off the ring', async (t) => {
  const { fleet, joiner, seen } = withJoiner(1)
  joiner.freeze()
  fleet.run(15_000)
  joiner.thaw()
  fleet.run(5_000)
  t.ok(allSee(fleet, 'joiner', 'joining'))
  t.strictSame([...seen], ['dead', 'joining'])
})

test('a long pause during the fill does not make a node drop its entries once it is on the ring', async (t) => {
  const { fleet, joiner } = withJoiner(1)
  for (const pauseMs of [400_000, 15_000]) {
    joiner.freeze()
    fleet.run(pauseMs)
    joiner.thaw()
    fleet.run(2_000)
    joiner.endFill()
    fleet.run(1_000)
  }
  t.ok(joiner.happened('declared-dead').length > 0)
  t.strictSame(joiner.happened('drop-entries'), [])
})

test('a node that loses all peers during its fill enters the ring of a side that has never heard of it', async (t) => {
  underSeeds(t, 2, (seed, say) => {
    const fleet = runningFleet(three, { seed })
    fleet.fillMs = 'forever'
    const joiner = fleet.start('joiner', { seeds: [urlOf('node-1')] })
    fleet.cut(['node-1', 'joiner'], ['node-2', 'node-3'])
    fleet.run(15_000)
    t.equal(joiner.happened('found-fleet').length, 1, say('the fill has begun'))
    fleet.process('node-1').kill()
    fleet.run(15_000)
    joiner.endFill()
    fleet.run(1_000)
    t.strictSame(
      [joiner.status('joiner'), fleet.process('node-2').status('joiner')],
      ['alive', undefined],
      say('apart'),
    )
    fleet.heal()
    fleet.run(20_000)
    t.ok(fleet.agreed(['joiner', 'node-2', 'node-3']), say('merged'))
  })
})

test('a node that has begun to leave does not enter the ring', async (t) => {
  const { fleet, joiner, seen } = withJoiner(1)
  joiner.perform(joiner.membership.leave(joiner.clock.now()))
  joiner.endFill()
  fleet.run(1_000)
  t.strictSame([...seen], ['leaving'])
})

test('of nodes that start together, one enters the ring at once, and each of the others enters it or finds it', async (t) => {
  underSeeds(t, 10, (seed, say) => {
    const fleet = new SimFleet({ seed })
    fleet.fillMs = 'forever'
    for (const name of five) fleet.start(name, { seeds: five.map(urlOf) })
    fleet.run(2_000)
    const deferred = fleet.up.filter((process) => process.happened('found-fleet').length > 0)
    t.ok(deferred.length < five.length, say('the ring has a member'))
    for (const process of deferred) process.endFill()
    fleet.run(2_000)
    t.ok(fleet.agreed(five), say('all are on the ring'))
  })
})
