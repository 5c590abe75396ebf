/** Tests which answers of its seeds keep a node from starting alone, and for how long nodes look for others. */

import { eagerMs, lostAfterMs } from '#node/membership/seeds.js'
import { defaultSettings, unseededWaitMs } from '#node/membership/settings.js'
import { formerMembersMax, searchMsMax } from '#node/membership/successor-search.js'
import { test } from '#tap'
import { SimFleet, urlOf } from '../fleet.ts'
import { five, runningFleet, underSeeds } from '../scenario.ts'
import { namesOf } from './run.ts'

const seeds = five.map(urlOf)

test('nodes that a ready seed rejects stay unready while it runs, although they accept each other', async (t) => {
  for (const end of ['kill', 'loseHost'] as const) {
    const fleet = runningFleet(['node-1'], { seed: 1 })
    const rejected = ['node-2', 'node-3'].map((name) => fleet.start(name, { seeds, secret: 'new' }))
    fleet.run(70_000)
    for (const { readiness, membership } of rejected) {
      t.equal(readiness, 'joining')
      t.match(membership.obstacle, /node-1:7101 rejects it.*RINGHOLD_SECRET.*RINGHOLD_SEEDS/)
    }
    t.equal(rejected[0]?.logged('warn').length, 3, 'the seed is named once, and the advice once a minute')
    fleet.process('node-1')[end]()
    t.ok(
      fleet.msUntil(() => fleet.agreed(['node-2', 'node-3']), 6_000),
      `they form a fleet after ${end}`,
    )
  }
})

test("a ready seed's acceptance overrides another one's rejection", async (t) => {
  for (const other of [{ secret: 'other' }, { fleet: 'other' }, { copies: 3 }]) {
    for (let seed = 1; seed <= 5; seed++) {
      const fleet = runningFleet(['node-1'], { seed })
      fleet.start('node-2', other)
      const newcomer = fleet.start('node-3', { seeds })
      fleet.run(1_000)
      t.ok(fleet.agreed(['node-1', 'node-3'], [newcomer, fleet.process('node-1')]), JSON.stringify(other))
    }
  }
})

test('a seed that is not ready blocks no node, so a fleet that restarts as a whole forms', async (t) => {
  for (const other of [{ secret: 'other' }, { fleet: 'other' }]) {
    const fleet = new SimFleet({ seed: 1 })
    const stray = fleet.start('node-3', { seeds, ...other })
    const nodes = ['node-1', 'node-2'].map((name) => fleet.start(name, { seeds }))
    fleet.run(30_000)
    t.ok(fleet.agreed(['node-1', 'node-2'], nodes))
    t.strictSame(stray.happened('joined'), [])
  }
})

test('a first node without seeds rejoins its fleet instead of starting alone, however long it was away', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    for (const awayMs of [100, 3_000, eagerMs + 60_000]) {
      const fleet = runningFleet(five.slice(0, 2 + (seed % 2)), { seed, seeds: ['node-1'] })
      fleet.process('node-1').kill()
      fleet.run(awayMs + fleet.random() * 1_000)
      const restarted = fleet.start('node-1')
      fleet.run(unseededWaitMs(defaultSettings))
      t.equal(restarted.happened('found-fleet').length, 1, say(`after ${awayMs} ms`))
    }
  })
})

test('a first node without seeds joins the nodes that have started without it', async (t) => {
  underSeeds(t, 10, (seed, say) => {
    const fleet = new SimFleet({ seed })
    for (const name of five.slice(1, 2 + (seed % 2))) fleet.start(name, { seeds })
    fleet.run(60_000 + fleet.random() * 10_000)
    const first = fleet.start('node-1')
    fleet.run(unseededWaitMs(defaultSettings))
    t.equal(first.happened('found-fleet').length, 1, say('it has found them'))
  })
})

test('a node without seeds starts alone after 1.2 s', async (t) => {
  const fleet = new SimFleet({ seed: 1 })
  const node = fleet.start('node-1')
  const ms = fleet.msUntil(() => node.readiness === 'yes', 5_000) ?? 0
  t.ok(ms >= 1_200 && ms <= 1_300, `${ms} ms`)
})

test('of the nodes that start together with one peer URL, at most one keeps running', async (t) => {
  underSeeds(t, 20, (seed, say) => {
    const fleet = new SimFleet({ seed })
    const advertises = urlOf('bridge')
    fleet.routes.set(advertises, 'self')
    for (const name of five.slice(0, 2 + (seed % 4))) fleet.start(name, { seeds, advertises })
    fleet.run(30_000)
    t.ok(fleet.up.length <= 1, say(`${fleet.up.length} are running`))
  })
})

test('a node joins under the address of one that it replaces, even if that one was still joining', async (t) => {
  for (const fillMs of [[1, 100], 'forever'] as const) {
    const fleet = runningFleet(['node-1', 'node-2'], { seed: 1 })
    fleet.fillMs = fillMs
    const replaced = fleet.start('old', { seeds })
    fleet.run(1_000)
    replaced.kill()
    fleet.fillMs = [1, 100]
    fleet.start('new', { seeds, url: replaced.url })
    t.ok(fleet.msUntil(() => fleet.agreed(['node-1', 'node-2', 'new']), 10_000))
  }
})

test('a node reports its seeds for as long as none leads to a member, but not while one restarts', async (t) => {
  const fleet = runningFleet(['seed'], { seed: 1 })
  fleet.names.set('alias', ['seed']).set('all', ['seed', 'in-a-name'])
  const lists = {
    direct: ['seed'],
    aliased: ['alias'],
    itself: ['seed', 'itself'],
    'in-a-name': ['all'],
    two: ['seed', 'direct'],
  }
  for (const [name, hosts] of Object.entries(lists)) fleet.start(name, { seeds: hosts.map(urlOf) })
  const lost = () => fleet.up.flatMap(({ name, membership }) => membership.lostSeeds.map((url) => `${name} ${url}`))
  const staysQuiet = (ms: number) => fleet.msUntil(() => lost().length > 0, ms) === undefined
  t.ok(staysQuiet(2 * lostAfterMs))
  fleet.process('seed').kill()
  t.ok(staysQuiet(lostAfterMs - 5_000))
  fleet.start('seed')
  t.ok(staysQuiet(2 * lostAfterMs), 'the seed has restarted, and has no seeds itself')
  fleet.process('seed').kill()
  fleet.run(lostAfterMs + 3_000)
  t.strictSame(lost(), [`direct ${urlOf('seed')}`, `aliased ${urlOf('alias')}`])
  for (const name of ['itself', 'in-a-name', 'two', 'direct']) fleet.process(name).kill()
  fleet.run(eagerMs + 10_000)
  t.equal(lost().length, 1, 'the report does not expire')
  fleet.start('replacement', { url: urlOf('seed') })
  t.ok(fleet.msUntil(() => lost().length === 0, 15_000))
})

test('the last node tries only the members that left last, and not for long', async (t) => {
  const fleet = runningFleet(['last'], { seed: 1 })
  const names = namesOf(formerMembersMax + 1)
  for (const name of names) {
    const process = fleet.start(name, { seeds: [urlOf('last')] })
    fleet.run(200)
    process.perform(process.membership.departed(fleet.now))
    process.loseHost()
  }
  fleet.run(200)
  const last = fleet.process('last')
  last.perform(last.membership.leave(fleet.now))
  const effects = last.membership.seekSuccessor(fleet.now)
  t.strictSame(
    effects.flatMap((effect) => (effect.type === 'exchange' ? effect.to : [])),
    names.slice(1).toReversed().map(urlOf),
  )
  t.ok(fleet.msUntil(() => !last.membership.isSeekingSuccessor, searchMsMax))
})

test("a fleet merges with a node at a former member's address only if it has that name, or is a seed", async (t) => {
  for (const [seed, name, merges] of [
    ['last', 'other', false],
    ['last', 'removed', true],
    ['removed', 'other', true],
    ['lost', 'other', false],
    ['lost', 'removed', true],
  ] as const) {
    const fleet = runningFleet(['last', 'removed', 'lost'], { seed: 1, seeds: [seed] })
    for (const process of fleet.up.slice(1)) {
      process.perform(process.membership.departed(fleet.now))
      process.kill()
    }
    fleet.run(200)
    const [last, other] = [fleet.process('last'), fleet.start(name, { url: urlOf('removed') })]
    fleet.run(12_000)
    last.perform(last.membership.leave(fleet.now))
    last.perform(last.membership.seekSuccessor(fleet.now))
    fleet.run(searchMsMax)
    const haveMet = [last.status(name) === 'alive', other.status('last') !== undefined]
    t.strictSame(haveMet, [merges, merges], `${name}, with the seed ${seed}`)
  }
})
