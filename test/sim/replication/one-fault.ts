/**
 * Plans with one fault of a machine or a link: in one direction or both, for packets or for one side's connections,
 * dropped or rejected. No client runs on the faulty machine. The strict checks stay on through such a fault, until one
 * of the limits in `limitOnReaching` or `looksLikeCrash` applies.
 */
import { isGone } from '@ringhold/sdk/internal/membership'
import type { Breakage, Fault, Plan } from './plan.ts'
import type { SimNode } from './sim-node.ts'
import { between, integerBetween, oneOf, type Random, type Range, streamOf } from './streams.ts'
import type { World } from './world.ts'

export type NetworkFault = Extract<Fault, { type: 'outage' | 'link' }>

/** For each node, the number of its machine. Nodes in containers do not know their machines, and have no layout. */
const layouts: readonly (readonly number[])[] = [
  [1, 2],
  [1, 2, 3],
  [1, 2, 3],
  [1, 1, 2],
  [1, 2, 3, 4],
  [1, 1, 2, 2],
  [1, 1, 2, 3],
  [1, 1, 2, 3],
  [1, 2, 3, 4, 5],
  [1, 1, 2, 2, 3],
  [1, 1, 1, 2, 2, 2],
  [1, 2, 3, 4, 5, 6, 7, 8],
  [1, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6],
  [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12],
]

const breakages: readonly Breakage[] = [
  {},
  {},
  { only: 'incoming' },
  { only: 'outgoing' },
  { firewall: 'drops' },
  { firewall: 'drops', only: 'incoming' },
  { firewall: 'drops', only: 'outgoing' },
  { firewall: 'rejects' },
  { firewall: 'rejects', only: 'incoming' },
  { firewall: 'rejects', only: 'outgoing' },
]

/** Returns the plan's fault if it is a single network fault. */
export function networkFaultOf({ faults: [fault, ...others] }: Plan): NetworkFault | undefined {
  return others.length === 0 && (fault?.type === 'outage' || fault?.type === 'link') ? fault : undefined
}

/** Returns a node's zone, which is its machine, as with the default settings. */
export function zoneOf({ machines }: Plan, name: string): string {
  const machine = machines?.[Number(name.slice('node-'.length)) - 1]
  return machine === undefined ? '' : `machine-${machine}`
}

/** Returns whether two nodes run on one machine. */
export function areTogether(plan: Plan, a: string, b: string): boolean {
  return a === b || (zoneOf(plan, a) !== '' && zoneOf(plan, a) === zoneOf(plan, b))
}

/** Returns whether a node is on the machine of a plan's only fault. */
export function isIsolated(plan: Plan, { name }: SimNode): boolean {
  const fault = networkFaultOf(plan)
  return fault?.type === 'outage' && areTogether(plan, name, `node-${fault.node}`)
}

/**
 * Returns the limit of docs/guarantees.md that applies once a client has reached this node, if there is one. Where the
 * isolated nodes stop and the others have all entries, the others may declare them dead without harm.
 */
export function limitOnReaching({ plan, running }: World, fault: NetworkFault, node: SimNode): string | undefined {
  const dead = running.filter(({ name }) => isGone(node.member(name)?.status ?? 'alive'))
  if (dead.length === 0) return undefined
  const machines = machinesOf(plan)
  const isHarmless = fault.type === 'outage' && !isIsolated(plan, node) && machines > 2 && machines === plan.nodes
  return isHarmless ? undefined : `${node.name} has declared ${dead[0]?.name} dead ("What falls short", 1)`
}

/** Returns whether a node has declared all nodes on other machines dead. */
export function hasLostOtherMachines({ plan, running }: World, node: SimNode): boolean {
  return running.every(({ name }) => areTogether(plan, name, node.name) || node.member(name)?.status === 'dead')
}

/** Returns whether a firewall resets all connections of a node in both directions ("What falls short", 1). */
export function looksLikeCrash({ nodes }: Plan, { type, firewall, only }: NetworkFault): boolean {
  return firewall === 'rejects' && only === undefined && (type === 'outage' || nodes === 2)
}

/**
 * Returns for how long a replica may answer hedged reads after a write was acknowledged without it ("Hedged reads" in
 * the guarantees), or undefined if the plan has several faults. Where no third node can tell it, it must have stopped.
 */
export function hedgedLagMsOf(plan: Plan): number | undefined {
  const fault = networkFaultOf(plan)
  if (fault === undefined) return undefined
  return (fault.type === 'outage' ? machinesOf(plan) : plan.nodes) < 3 ? 0 : 1_000
}

function machinesOf({ machines, nodes }: Plan): number {
  return machines === undefined ? nodes : new Set(machines).size
}

export function oneFaultPlanOf(seed: number): Plan {
  const random = streamOf(seed, 'plan')
  const machines = oneOf(random, layouts)
  const nodes = machines.length
  const hasZones = new Set(machines).size < nodes || random() < 0.7
  const fault = networkFault(random, nodes)
  return {
    seed,
    nodes,
    ...(hasZones && { machines }),
    seedsKnown: nodes,
    copies: oneOf(random, [2, 2, 2, 3]),
    keys: oneOf(random, [20, 40]),
    clients: 3,
    gapMs: oneOf(random, [6, 10, 10, 100]),
    latencyMs: oneOf<Range>(random, [
      [0.2, 1],
      [0.5, 3],
      [2, 20],
    ]),
    ordered: true,
    duplicates: 0,
    expiring: oneOf(random, [0, 0.1]),
    tombstoneGraceMs: 180_000,
    ...(random() < 0.3 && { clears: true }),
    ...(random() < 0.3 && { hasTickets: true, hasCollections: true, hasTypedCalls: true }),
    ...(random() < 0.5 && { hasRedisClient: true }),
    ...(random() < 0.1 && { hasOneAddress: true }),
    ...(random() < 0.9 && { hedgeAfterMs: oneOf(random, [1, 50, 50]) }),
    ...(random() < 0.3 && { hasPlainCaller: true }),
    ...(fault.type === 'outage' && random() < 0.5 && { hasReturningClient: true }),
    chaosMs: fault.at + fault.ms + 4_000,
    faults: [fault],
  }
}

function networkFault(random: Random, nodes: number): NetworkFault {
  const at = integerBetween(random, [1_500, 3_000])
  const node = integerBetween(random, [1, nodes])
  // The first range is around the time at which a node stops and a replica takes over.
  const range = oneOf<Range>(random, [
    [400, 1_500],
    [1_500, 3_500],
    [1_500, 3_500],
    [3_500, 12_000],
  ])
  const ms = Math.round(between(random, range))
  const breakage = oneOf(random, breakages)
  if (random() < 0.7) return { type: 'outage', at, node, ms, ...breakage }
  const peer = 1 + ((node - 1 + integerBetween(random, [1, nodes - 1])) % nodes)
  return { type: 'link', at, node, peer, ms, ...breakage }
}
