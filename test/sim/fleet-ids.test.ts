import * as fc from 'fast-check'
import { mergeFleetIds } from '#node/membership/fleet-ids.js'
import { fleetIdsMax } from '#node/membership/messages/message.js'
import { test } from '#tap'
import { holds } from '../property.ts'
import { SimFleet, type SimProcess, urlOf } from './fleet.ts'
import { describe, five, runningFleet, underSeeds } from './scenario.ts'

const three = five.slice(0, 3)

function idsOf(process: SimProcess): readonly string[] {
  return process.membership.fleetIds
}

/** Runs the fleet until the processes see each other alive and have the same IDs, and returns those IDs. */
function agreedIds(fleet: SimFleet, among = fleet.up): readonly string[] {
  const names = among.map(({ name }) => name)
  const lists = () => new Set(among.map((each) => idsOf(each).join()))
  if (fleet.msUntil(() => fleet.agreed(names, among) && lists().size <= 1, 30_000) === undefined)
    throw new Error(`no agreement on ${[...lists()].join(' or ')}: ${describe(among)}`)
  return [...lists()].flatMap((list) => list.split(','))
}

/** Replaces a process, which either leaves or crashes, with a new one that has the same name. */
function restart(fleet: SimFleet, name: string, seeds: readonly string[]): SimProcess {
  const process = fleet.process(name)
  if (fleet.random() < 0.5) process.perform(process.membership.departed(process.clock.now()))
  fleet.run(50)
  process.kill()
  fleet.run(fleet.random() * 3_000)
  // Without seeds, the node skips its wait for the fleet, and so starts alone.
  return fleet.start(name, { seeds: seeds.map(urlOf), ...(seeds.length === 0 && { joinTimeoutMs: 0 }) })
}

test('lists of fleet IDs merge to the same result in any order, also beyond the limit', async (t) => {
  const lists = fc.array(fc.array(fc.nat(40).map(String), { minLength: 1, maxLength: fleetIdsMax }), {
    minLength: 1,
  })
  const property = fc.property(lists, (received) => {
    const merged = received.reduce<readonly string[]>(mergeFleetIds, [])
    const isStable = received.every((list) => mergeFleetIds(merged, list) === merged)
    const isSame = merged.join() === received.reduceRight<readonly string[]>(mergeFleetIds, []).join()
    return isStable && isSame && merged.length <= fleetIdsMax && merged[0] === received.flat().sort()[0]
  })
  await holds(t, 'merges', property)
})

test('nodes that start together agree on their IDs, which include every ID that one of them preferred', async (t) => {
  underSeeds(t, 10, (seed, say) => {
    const fleet = new SimFleet({ seed })
    const preferred = new Set<string | undefined>()
    fleet.onView = (process) => {
      if (process.status(process.name) === 'alive') preferred.add(idsOf(process)[0])
    }
    for (const name of five) fleet.start(name, { seeds: three.map(urlOf) })
    const ids = agreedIds(fleet)
    t.ok(preferred.size > 0 && [...preferred].every((id) => ids.includes(id as string)), say('none is dropped'))
  })
})

test('rolling restarts keep the IDs, and a restart of the whole fleet replaces them', async (t) => {
  underSeeds(t, 3, (seed, say) => {
    const fleet = runningFleet(five, { seed })
    const ids = agreedIds(fleet)
    for (const name of [...five, ...five]) {
      const process = restart(fleet, name, three)
      t.strictSame(idsOf(process), [], say('a node that is looking for its fleet has no ID'))
      t.strictSame(agreedIds(fleet), ids, say(`${name} inherits the IDs`))
    }
    for (const process of fleet.up) process.kill()
    // Messages in flight end with their connections, and must not reach the new processes.
    fleet.run(100)
    for (const name of five) fleet.start(name, { seeds: three.map(urlOf) })
    t.notOk(
      agreedIds(fleet).some((id) => ids.includes(id)),
      say('the new fleet has none of them'),
    )
  })
})

test('a seed that restarts alone any number of times displaces neither the first ID nor recent ones', async (t) => {
  const fleet = runningFleet(three, { seed: 1, seeds: ['node-1'] })
  const [first] = agreedIds(fleet)
  const added: string[] = []
  for (let count = 0; count < fleetIdsMax + 4; count++) {
    added.push(...idsOf(restart(fleet, 'node-1', [])))
    const ids = agreedIds(fleet)
    t.equal(ids[0], first)
    t.ok(added.slice(-fleetIdsMax / 2).every((id) => ids.includes(id)))
  }
  t.equal(new Set(added).size, fleetIdsMax + 4, 'each restart has added an ID')
  t.equal(agreedIds(fleet).length, fleetIdsMax)
})

test('parts that started separately answer to both IDs after they merge, and prefer the older one', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    const fleet = new SimFleet({ seed })
    fleet.cut(['node-1', 'node-2'], ['node-3', 'node-4'])
    const older = agreedIds(fleet, [fleet.start('node-1'), fleet.start('node-2', { seeds: [urlOf('node-1')] })])
    const seeds = ['node-4', 'node-1'].map(urlOf)
    const newer = agreedIds(fleet, [fleet.start('node-4'), fleet.start('node-3', { seeds })])
    fleet.heal()
    t.strictSame(agreedIds(fleet), [...older, ...newer], say('both IDs'))
  })
})

test('both sides of a network partition keep the IDs, even if a node restarts meanwhile', async (t) => {
  underSeeds(t, 3, (seed, say) => {
    const fleet = runningFleet(five, { seed })
    const ids = agreedIds(fleet)
    fleet.cut(five.slice(0, 2), five.slice(2))
    restart(fleet, 'node-5', three)
    fleet.run(15_000)
    for (const process of fleet.up) t.strictSame(idsOf(process), ids, say(process.name))
    fleet.heal()
    t.strictSame(agreedIds(fleet), ids, say('after the partition'))
  })
})

test('IDs do not reach a fleet of another name that takes over the address of a member', async (t) => {
  const fleet = runningFleet(three, { seed: 1 })
  const ids = agreedIds(fleet)
  fleet.process('node-3').kill()
  const other = fleet.start('staging-1', { url: urlOf('node-3'), fleet: 'staging', joinTimeoutMs: 0 })
  const own = idsOf(other)
  t.ok(fleet.record(other, 25_000).length > 0, 'the fleet contacts the address')
  t.strictSame(idsOf(other), own)
  t.notOk(ids.includes(own[0] as string))
  t.strictSame(idsOf(fleet.process('node-1')), ids)
})
