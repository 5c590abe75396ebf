/** Adds a node with a wrong address or a broken link to a healthy fleet, and repairs the fault later. */
import type { LinkFailure } from '#node/membership/messages/message.js'
import { type Route, type SimFleet, urlOf } from '../fleet.ts'
import { type ConditionsRun, isAlive } from './run.ts'

const [url, advertises] = [urlOf('new'), urlOf('advertised')]

interface Fault {
  readonly reason: LinkFailure
  /** Where the advertised address leads. Default: to the newcomer. */
  readonly route?: Route
  /** Breaks the link between the newcomer and one peer. */
  readonly breakLink?: (fleet: SimFleet, peer: string) => unknown
  /** True if the fault is not one that readiness could cure. */
  readonly staysUnready?: boolean
}

const faults: Record<string, Fault> = {
  'a name that does not resolve': { reason: 'unresolved', route: 'unresolved' },
  'an address that refuses': { reason: 'refused', route: 'refused' },
  'a silent address': { reason: 'silent', route: 'silent' },
  'an address that every machine has': { reason: 'local', route: 'self' },
  "another node's address": { reason: 'other-node', route: 'http://node-2:7101' },
  'no incoming connections': { reason: 'silent', breakLink: ({ firewalls }, peer) => firewalls.add(`${peer}>${url}`) },
  'no connections to one peer': {
    reason: 'silent',
    breakLink: ({ firewalls }) => firewalls.add(`${url}>${urlOf('node-2')}`),
    staysUnready: true,
  },
  'no large outgoing messages': {
    reason: 'large-messages',
    breakLink: ({ narrowLinks }, peer) => narrowLinks.add(`${url}>${peer}`),
    staysUnready: true,
  },
  'no large incoming messages': {
    reason: 'large-messages',
    breakLink: ({ narrowLinks }, peer) => narrowLinks.add(`${peer}>${url}`),
    staysUnready: true,
  },
}

export const newcomerFaults = Object.keys(faults)

export function brokenNewcomer(run: ConditionsRun, fault = run.pick(newcomerFaults)): void {
  const { fleet } = run
  const { reason, route = url as Route, breakLink, staysUnready = false } = faults[fault] as Fault
  const healthy = run.healthyFleet(run.pick([2, 3, 6, 8]))
  const incarnations = () => healthy.map(({ membership }) => membership.self.incarnation).join()
  const incarnationsBefore = incarnations()
  const ringChanges = run.watchRings(healthy)
  fleet.routes.set(advertises, route)
  for (const peer of healthy.slice(run.pick([0, -1]))) breakLink?.(fleet, peer.url)
  const newcomer = fleet.start('new', { advertises, seeds: healthy.slice(0, run.pick([1, 3])).map(({ url }) => url) })

  fleet.run(29_000)
  run.require(!newcomer.membership.isReadyOffRing, 'the newcomer is unready for 30 s')
  fleet.run(fleet.draw([2_000, 10_000]))
  run.require(ringChanges() === 0 && !isAlive(newcomer), 'the newcomer stays off the ring')
  run.require(
    healthy.every((peer) => peer.status('new') === 'left'),
    'no claim has to wait for the newcomer',
  )
  run.require(newcomer.membership.isReadyOffRing !== staysUnready, 'only an unreachable newcomer reports ready')
  for (const { name, membership } of [newcomer, fleet.process('node-1')]) {
    const isNamed = membership.brokenLinks.some((link) => link.waiting === 'new' && link.reason === reason)
    run.require(isNamed, `${name} names the cause`)
  }

  fleet.routes.set(advertises, url as Route)
  fleet.firewalls.clear()
  fleet.narrowLinks.clear()
  run.within(10_000, () => fleet.agreed(fleet.up.map(({ name }) => name)), 'the newcomer enters after the repair')
  fleet.run(3_000)
  run.require(ringChanges() === 1, 'the ring changes once')
  run.require(incarnations() === incarnationsBefore, 'no healthy node is suspected')
  run.require(
    fleet.up.every(({ membership }) => membership.brokenLinks.length === 0),
    'no link stays listed',
  )
}
