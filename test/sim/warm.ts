/**
 * Builds a large simulated fleet that has already converged. Joining a thousand processes one by one would send a
 * million records, which is not what the tests measure. Instead, each process pulls the complete member list from a
 * fake seed before the network starts.
 */
import type { MembershipEffect } from '#node/membership/membership.js'
import { type FleetOptions, SimFleet, type SimProcess, urlOf } from './fleet.ts'

type Member = SimProcess['membership']['self']

const pageSize = 40

export function warmFleet(count: number, options: FleetOptions): SimFleet {
  const fleet = new SimFleet({ wire: false, ...options })
  const names = Array.from({ length: count }, (_, index) => `node-${String(index + 1).padStart(4, '0')}`)
  const processes = names.map((name) => fleet.create(name, { seeds: names.slice(0, 2).map(urlOf) }))
  const records = processes.map(({ membership: { self } }): Member => ({ ...self, status: 'alive' }))
  const later = processes.map((process) => join(process, records))
  for (const [index, process] of processes.entries()) {
    process.perform(later[index] ?? [])
    process.tickLater(fleet.random() * 100)
  }
  return fleet
}

/**
 * Joins a process to the fleet by faking a seed's push/pull responses, the tests of its links and its fill. Returns the
 * remaining effects, which the network has yet to perform.
 */
function join(process: SimProcess, records: readonly Member[]): MembershipEffect[] {
  const { membership } = process
  const from = records.find(({ name }) => name !== process.name) as Member
  const rest: MembershipEffect[] = []
  const todo = [...membership.start(0)]
  for (let effect = todo.shift(); effect; effect = todo.shift()) {
    if (effect.type === 'look-up') {
      todo.push(...membership.lookedUp(effect.host, [effect.host], 0))
      continue
    }
    if (effect.type === 'found-fleet') {
      todo.push(...membership.enterRing(0))
      continue
    }
    if (effect.type === 'exchange' && effect.message.type === 'probe') {
      const { id, to, message: probe } = effect
      const witness = records.find(({ urls }) => urls.peer === to) as Member
      const target = { member: probe.from, heartbeat: probe.heartbeat }
      const message = { ...probe, type: 'probed', from: witness, outcome: 'reply', target } as const
      todo.push(...membership.completeExchange(id, { type: 'reply', message }, 0))
      continue
    }
    if (effect.type !== 'exchange' || effect.message.type !== 'gossip' || !effect.message.page) {
      rest.push(effect)
      continue
    }
    const { after = '' } = effect.message.page
    const rumours = records
      .filter(({ name }) => name > after)
      .slice(0, pageSize)
      .map((member) => ({ member }))
    const last = rumours.at(-1)?.member.name
    const page = last === undefined || last === records.at(-1)?.name ? {} : { after: last }
    const message = { ...effect.message, from, rumours, heartbeats: [], page }
    todo.push(...membership.completeExchange(effect.id, { type: 'reply', message }, 0))
  }
  return rest
}
