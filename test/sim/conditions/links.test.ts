/** Tests what running members do when their addresses or links break. */
import { test } from 'tap'
import { witnessesMax } from '#node/membership/admission.js'
import { brokenLinksMax } from '#node/membership/broken-links.js'
import { urlOf } from '../fleet.ts'
import { allSee, five, runningFleet, underSeeds } from '../scenario.ts'
import { warmFleet } from '../warm.ts'
import { ConditionsRun, isAlive } from './run.ts'

const three = five.slice(0, 3)
const minute = 60_000

test('a member that was declared dead returns only once it is reached, and drops outdated entries', async (t) => {
  for (const [pausedMs, unreachedMs, drops] of [
    [0, minute, 0],
    [0, 6 * minute, 1],
    [3 * minute, 3 * minute, 1],
    [6 * minute, minute, 1],
  ] as const) {
    const run = new ConditionsRun(1)
    const { fleet } = run
    const ringChanges = run.watchRings(run.healthyFleet(3).slice(0, 2))
    const victim = fleet.process('node-3')
    fleet.routes.set(victim.url, 'refused')
    victim.freeze()
    fleet.run(pausedMs)
    victim.thaw()
    fleet.run(unreachedMs)
    t.strictSame([allSee(fleet, 'node-3', 'dead'), isAlive(victim), ringChanges()], [true, false, 1])
    t.equal(victim.happened('drop-entries').length, drops, `after ${pausedMs} + ${unreachedMs} ms`)
    fleet.routes.clear()
    fleet.run(15_000)
    t.strictSame([fleet.agreed(three), ringChanges()], [true, 2])
    t.equal(fleet.up.flatMap((process) => process.happened('drop-entries')).length, drops)
  }
})

test('a node that started alone leaves the ring again if its links to the fleet are broken', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    for (const route of ['refused', 'silent', 'unresolved'] as const) {
      const run = new ConditionsRun(seed)
      const { fleet } = run
      const ringChanges = run.watchRings(run.healthyFleet(3))
      fleet.names.set('late', [])
      fleet.routes.set(urlOf('new'), route)
      fleet.start('new', { seeds: [urlOf('late')] })
      fleet.run(5_000)
      fleet.names.set('late', ['node-1'])
      fleet.run(30_000)
      t.ok(ringChanges() <= 2 && allSee(fleet, 'new', 'dead'), say(route))
    }
  })
})

test('a healing partition takes no reachable node off the ring', async (t) => {
  underSeeds(t, 10, (seed, say) => {
    const run = new ConditionsRun(seed)
    const { fleet } = run
    run.healthyFleet(5)
    const sides: string[][] = [five.slice(0, 1 + (seed % 2)), five.slice(1 + (seed % 2))]
    fleet.cut(sides[0] ?? [], sides[1] ?? [])
    fleet.run(fleet.draw([40_000, 50_000]))
    fleet.onView = (process) => {
      const side = sides.find((names) => names.includes(process.name)) ?? []
      run.require(
        side.every((name) => process.status(name) === 'alive'),
        `${process.name} keeps its own side`,
      )
    }
    fleet.heal()
    run.within(15_000, () => fleet.agreed(five), 'one fleet')
    t.strictSame(run.breaches.slice(0, 1), [], say('no violation'))
  })
})

test('a long partition from a waiting newcomer costs the fleet no entries', async (t) => {
  for (const isRepaired of [false, true]) {
    const outageMsMax = 10_000
    const fleet = runningFleet(three, { seed: 1, settings: { outageMsMax } })
    const healthy = fleet.up
    fleet.routes.set(urlOf('new'), 'refused')
    const newcomer = fleet.start('new', { seeds: [urlOf('node-1')] })
    fleet.run(2_000)
    fleet.cut(['new'], three)
    t.ok(
      fleet.msUntil(() => isAlive(newcomer), 2 * minute),
      'the newcomer enters a ring of its own',
    )
    fleet.run(2 * outageMsMax)
    if (isRepaired) fleet.routes.clear()
    fleet.heal()
    fleet.run(15_000)
    t.strictSame(
      healthy.flatMap((node) => [...node.happened('declared-dead'), ...node.happened('drop-entries')]),
      [],
    )
    t.ok(fleet.agreed(isRepaired ? [...three, 'new'] : three, healthy))
    t.equal(isAlive(newcomer), isRepaired)
  }
})

test('after a long partition from a waiting member, only that member drops its entries', async (t) => {
  const outageMsMax = minute
  for (const [names, waitMs] of [
    [three, 0],
    [three.slice(0, 2), outageMsMax],
  ] as const) {
    const fleet = runningFleet(names, { seed: 1, settings: { outageMsMax } })
    const member = fleet.process('node-1')
    fleet.routes.set(member.url, 'refused')
    member.freeze()
    fleet.run(10_000)
    member.thaw()
    t.ok(
      fleet.msUntil(() => !isAlive(member), 10_000),
      'the member withdraws',
    )
    fleet.run(waitMs)
    fleet.cut(['node-1'], names.slice(1))
    t.ok(
      fleet.msUntil(() => isAlive(member), 2 * minute),
      'the member enters a ring of its own',
    )
    fleet.run(outageMsMax)
    const healedAt = fleet.now
    fleet.routes.clear()
    fleet.heal()
    fleet.run(15_000)
    const dropped = fleet.up.filter((node) => node.happened('drop-entries').some((at) => at >= healedAt))
    t.strictSame([fleet.agreed(names), dropped.map(({ name }) => name)], [true, ['node-1']], `${names.length} nodes`)
  }
})

test('a node that waits off the ring succeeds the last node that leaves', async (t) => {
  const fleet = runningFleet(['node-1'], { seed: 1 })
  fleet.routes.set(urlOf('new'), 'unresolved')
  fleet.start('new', { seeds: [urlOf('node-1')] })
  fleet.run(31_000)
  const last = fleet.process('node-1')
  last.perform(last.membership.leave(fleet.now))
  last.perform(last.membership.seekSuccessor(fleet.now))
  fleet.msUntil(() => !last.membership.isSeekingSuccessor, 2_000)
  t.equal(last.status('new'), 'alive')
})

test('peers of version 0.5.0 test the address of a newcomer', async (t) => {
  const fleet = runningFleet(three, { seed: 1 })
  for (const process of fleet.up) process.hasOldMessages = true
  fleet.routes.set(urlOf('new'), 'refused')
  const newcomer = fleet.start('new', { seeds: [urlOf('node-1')] })
  fleet.run(5_000)
  t.match(newcomer.membership.brokenLinks, [{ to: 'new', reason: 'refused' }])
  fleet.routes.clear()
  t.ok(fleet.msUntil(() => fleet.agreed([...three, 'new']), 1_000))
})

test('against a process of version 0.5.0 with the same name, the lower instance ID exits', async (t) => {
  for (let seed = 1; seed <= 6; seed++) {
    const fleet = runningFleet(three, { seed })
    const original = fleet.process('node-1')
    fleet.names.set('late', [])
    const clone = fleet.start('node-1', { url: urlOf('clone'), seeds: [urlOf('late')] })
    clone.hasOldMessages = true
    fleet.run(5_000)
    fleet.names.set('late', ['node-2'])
    fleet.run(10_000)
    t.strictSame(
      [original.condition, clone.condition],
      original.instance < clone.instance ? ['down', 'up'] : ['up', 'down'],
    )
    t.ok(fleet.agreed(three))
  }
})

test('a node lists a live peer that it cannot reach, and warns once', async (t) => {
  for (const [fault, reason] of [
    ['firewalls', 'silent'],
    ['narrowLinks', 'large-messages'],
  ] as const) {
    const fleet = runningFleet(three, { seed: 1 })
    const links = () => fleet.up.flatMap(({ membership }) => membership.brokenLinks)
    const link = { from: 'node-2', to: 'node-3', url: urlOf('node-3'), reason }
    fleet[fault].add(`${urlOf('node-2')}>${link.url}`)
    if (fault === 'narrowLinks') fleet.process('node-2').membership.suspectLink('node-3')
    fleet.run(15_000)
    t.strictSame(links(), [link])
    fleet.run(2 * minute)
    t.strictSame(
      fleet.up.flatMap((process) => process.logged('warn')),
      [{ link }],
    )
    fleet[fault].clear()
    fleet.run(3_000)
    t.strictSame(links(), [])
  }
})

test('a crash is not reported as a broken link', async (t) => {
  for (const fault of ['kill', 'loseHost'] as const) {
    const fleet = runningFleet(three, { seed: 1 })
    fleet.process('node-3')[fault]()
    t.equal(
      fleet.msUntil(() => fleet.up.some(({ membership }) => membership.brokenLinks.length > 0), 20_000),
      undefined,
    )
  }
})

test('a node of a large fleet tests a limited number of links', async (t) => {
  const fleet = warmFleet(brokenLinksMax + 2, { seed: 1 })
  const first = fleet.process('node-0001')
  fleet.run(2_000)
  for (const { name, url } of fleet.up) {
    fleet.narrowLinks.add(`${first.url}>${url}`)
    first.membership.suspectLink(name)
  }
  fleet.routes.set(urlOf('new'), 'refused')
  const newcomer = fleet.start('new', { seeds: [urlOf('node-0002')] })
  fleet.run(20_000)
  t.equal(first.membership.brokenLinks.filter(({ waiting }) => !waiting).length, brokenLinksMax)
  t.equal(newcomer.membership.brokenLinks.length, witnessesMax)
})
