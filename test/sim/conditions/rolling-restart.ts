/**
 * Restarts a fleet node by node, with a list of seeds of any shape. Entries are modelled by the set of processes that
 * have them: a leaving process passes them to the live members that it knows.
 */
import { isGone } from '@ringhold/sdk/internal/membership'
import { type SimProcess, urlOf } from '../fleet.ts'
import { type ConditionsRun, isAlive, namesOf } from './run.ts'

/** For each shape, the hosts in the seed list of the node with a given index. */
const seedLists = {
  'the first node': () => ['node-1'],
  'the first node, which has none': (_, index) => (index === 0 ? [] : ['node-1']),
  'the previous node': (names, index) => names.slice(Math.max(0, index - 1), index),
  'the next node': (names, index) => [names[(index + 1) % names.length] as string],
  'all nodes': (names) => names,
  'one name for all nodes': () => ['all'],
  'another name of the first node': () => ['first'],
  'the first node among broken seeds': () => ['no-such-name', 'dns-fails', 'refuses', 'silent', 'node-1'],
  'a node that was removed': () => ['founder'],
} satisfies Record<string, (names: string[], index: number) => string[]>

export const seedShapes = Object.keys(seedLists) as (keyof typeof seedLists)[]

export function rollingRestart(run: ConditionsRun, shape = run.pick(seedShapes)): void {
  const { fleet } = run
  const names = namesOf(run.pick([2, 3, 5]))
  fleet.names.set('all', names).set('first', ['node-1']).set('no-such-name', []).set('dns-fails', undefined)
  fleet.routes.set(urlOf('silent'), 'silent')
  const start = (name: string) => fleet.start(name, { seeds: seedLists[shape](names, names.indexOf(name)).map(urlOf) })
  const founder = shape === 'a node that was removed' ? fleet.start('founder') : undefined
  const holders = new Set(names.map(start))
  run.within(20_000, () => fleet.agreed(fleet.up.map(({ name }) => name)), 'the fleet forms')
  if (founder) stop(run, founder, holders)
  fleet.run(fleet.draw([0, 15_000]))

  const pauseMs = run.seed % 2 === 0 ? 2_000 : 0
  for (const name of run.pick(['forward', 'backward']) === 'forward' ? names : names.toReversed()) {
    stop(run, fleet.process(name), holders)
    fleet.run(fleet.draw([50, name === 'node-1' ? 25_000 : 500]))
    const process = start(name)
    if (pauseMs > 0 && !founder)
      run.within(1_000, () => process.membership.view.size > 1, 'a restarted node meets its fleet within a second')
    run.within(20_000, () => isAlive(process), 'a restarted node becomes ready')
    fleet.run(pauseMs)
  }
  run.require(
    fleet.up.some((process) => holders.has(process)),
    'the entries survive a rolling restart',
  )
  run.within(5_000, () => fleet.agreed(names), 'one fleet remains')
}

/** Stops a process gracefully, as services/cache-node/src/leave.ts does. */
function stop(run: ConditionsRun, process: SimProcess, holders: Set<SimProcess>): void {
  const { fleet } = run
  const { membership } = process
  const successors = () =>
    fleet.up.filter(({ name, instance }) => {
      const member = membership.view.get(name)
      return name !== process.name && member?.instance === instance && !isGone(member.status)
    })
  process.perform(membership.leave(fleet.now))
  if (holders.has(process) && successors().length === 0) {
    process.perform(membership.seekSuccessor(fleet.now))
    run.within(2_000, () => !membership.isSeekingSuccessor, 'the search for a successor ends within two seconds')
  }
  if (holders.has(process)) for (const successor of successors()) holders.add(successor)
  process.perform(membership.departed(fleet.now))
  fleet.run(70)
  process.kill()
}
