/**
 * Generates the plan of a simulation run from one seed: the fleet size, the workload and every fault. A plan is plain
 * data, so it can be printed, shrunk and replayed.
 *
 * Each seed first chooses which kinds of fault it uses and how severe they are ("swarm testing", Groce et al. 2012).
 * Runs with only a few kinds of fault reach deeper states than runs with a little of everything.
 */

import type { ReplicationSettings } from '#node/replication/settings.js'
import type { DeletionBudgets } from '#node/store/version-floors.js'
import { retainedBytesFor } from '../../node/replication/bare-parts.ts'
import { seedsFrom } from '../plans.ts'
import { type HeavyDeletes, heavyDeletesPlanOf } from './heavy-deletes.ts'
import type { Phase } from './joins.ts'
import { oneFaultPlanOf } from './one-fault.ts'
import { between, integerBetween, oneOf, type Random, type Range, streamOf } from './streams.ts'

/** Delays a fault until `afterMs` after a node has next entered a phase of its join. */
export interface Trigger {
  readonly node: number
  readonly phase: Phase
  readonly afterMs: number
}

/** What a fault of a machine or a link breaks. By default, it loses the packets of both directions. */
export interface Breakage {
  /** The only direction that is broken, as the fault's `node` sees it. */
  readonly only?: 'incoming' | 'outgoing'
  /**
   * What a firewall does to the connections between nodes, whose direction is that in which they were opened. Without
   * it, packets are lost instead, including those of clients.
   */
  readonly firewall?: 'drops' | 'rejects'
}

/**
 * A fault to inject. `at` is its start time within the fault phase, and `ms` is its duration. Nodes are numbered from
 * 1.
 */
export type Fault = { readonly at: number; readonly when?: Trigger } & (
  | { readonly type: 'crash'; readonly node: number; readonly ms: number }
  /** The host disappears, so connections are neither refused nor answered. */
  | { readonly type: 'unplug'; readonly node: number; readonly ms: number }
  | { readonly type: 'freeze'; readonly node: number; readonly ms: number }
  | { readonly type: 'leave'; readonly node: number; readonly ms: number }
  | { readonly type: 'join'; readonly nodes: readonly number[] }
  /** A rolling restart, which stops each node as soon as the one before it is ready. */
  | { readonly type: 'roll'; readonly by: 'leave' | 'crash' }
  /**
   * A network partition: the nodes in `side` cannot reach the others. With `ways: 'one'`, the others can still reach
   * them.
   */
  | { readonly type: 'split'; readonly side: readonly number[]; readonly ways: 'one' | 'both'; readonly ms: number }
  /** A partial partition: only the node `middle` can reach both groups. */
  | { readonly type: 'bridge'; readonly middle: number; readonly side: readonly number[]; readonly ms: number }
  /** A fault between the node's machine and all others. Its loopback keeps working. */
  | ({ readonly type: 'outage'; readonly node: number; readonly ms: number } & Breakage)
  /** A fault between two nodes. */
  | ({ readonly type: 'link'; readonly node: number; readonly peer: number; readonly ms: number } & Breakage)
  | { readonly type: 'flap'; readonly node: number; readonly times: number; readonly periodMs: number }
  | { readonly type: 'lose'; readonly share: number; readonly ms: number }
  | { readonly type: 'slow'; readonly node: number; readonly latencyMs: Range; readonly ms: number }
  /** Connection resets: a fraction of the requests are executed, but their replies are lost. */
  | { readonly type: 'reset'; readonly share: number; readonly ms: number }
  | { readonly type: 'jump-clock'; readonly node: number; readonly byMs: number }
  | { readonly type: 'replay-gossip'; readonly node: number }
  /** The client stops receiving topology updates and keeps using its old ring. */
  | { readonly type: 'old-ring'; readonly client: number; readonly ms: number }
  | { readonly type: 'cut-client'; readonly client: number; readonly node: number; readonly ms: number }
  /** Memory pressure: clients write more large values than the stores can hold. */
  | { readonly type: 'squeeze'; readonly ms: number }
)

/**
 * Very small limits for each simulated node: the store's memory, its budgets for tombstones and other records of
 * deletions, and the replication engine's limits.
 */
export interface TinyLimits {
  /** The memory limit of each store in bytes. The store divides it into segments of 4 KiB. */
  readonly bytesMax: number
  readonly budgets: Omit<DeletionBudgets, 'graceMs'>
  readonly settings: Partial<ReplicationSettings>
}

export interface NodeSize {
  readonly memory: number
  readonly weight: number
}

export interface Plan {
  readonly seed: number
  /** The number of nodes that run from the start. */
  readonly nodes: number
  /** For each node, the number of its machine, which is its zone. By default, each node has a machine, but no zone. */
  readonly machines?: readonly number[]
  readonly copies: number
  /** How many of the initial nodes are configured as seed addresses. */
  readonly seedsKnown: number
  readonly keys: number
  readonly clients: number
  /** The mean interval between two operations of the main workload, across all clients. */
  readonly gapMs: number
  readonly latencyMs: Range
  /** Whether each network link delivers its messages in order. */
  readonly ordered: boolean
  /** The fraction of peer requests and replies that are delivered twice. */
  readonly duplicates: number
  /** The fraction of writes that have a TTL. */
  readonly expiring: number
  /** The size of the main workload's values. With large ones, repair takes many round trips. Default: 24. */
  readonly valueBytes?: number
  readonly tombstoneGraceMs: number
  /** Whether to run the workload that invalidates tags and clears a cache. */
  readonly clears?: boolean
  /** Whether to run the workload that exercises leases, `take` and key scans. */
  readonly hasTickets?: boolean
  /** Whether to run the workload that makes small changes to large collections. */
  readonly hasCollections?: boolean
  /** Whether to run the workload of the SDK's hashes, sets and rate limiters. */
  readonly hasTypedCalls?: boolean
  /**
   * Whether the last client acts as a plain HTTP client: it sends each request once to a random node, and disconnects
   * on timeout.
   */
  readonly hasPlainCaller?: boolean
  /** Whether the last client acts as a Redis client (redis-calls.ts), and increments come in bursts. */
  readonly hasRedisClient?: boolean
  /** Whether the first client acts as an SDK client behind a load balancer, which sends all commands to one node. */
  readonly hasOneAddress?: boolean
  /** The delay after which clients and forwarding nodes hedge reads. If absent, hedging and quick failover are off. */
  readonly hedgeAfterMs?: number
  /** Limits so small that a run reaches them many times. If absent, the limits in sim-settings.ts apply. */
  readonly limits?: TinyLimits
  /** Overrides for the settings in sim-settings.ts. */
  readonly settings?: Partial<ReplicationSettings>
  /** A node that has half the memory that `limits` gives the others. */
  readonly smallNode?: number
  /**
   * The sizes that the processes of the nodes get in turn, so a restart resizes a node. `memory` is a multiple of the
   * memory in `limits`.
   */
  readonly sizes?: readonly NodeSize[]
  /** Whether nodes refuse to be followed, so that a joining node gives up its fill and enters the ring unfilled. */
  readonly stallsFills?: boolean
  /** Whether a client increments all counters at the node of the plan's only fault, just as that fault ends. */
  readonly hasReturningClient?: boolean
  /** The workload of sessions beside many deletes or expiries, if it runs. */
  readonly heavyDeletes?: HeavyDeletes
  readonly chaosMs: number
  readonly faults: readonly Fault[]
}

/** The highest node number that a plan can use. */
export const nodesMax = 9

/**
 * Random seeds from this one upward generate "crowded" simulation plans, which have two or three times as many faults.
 * More faults then overlap, in combinations that ordinary plans rarely produce.
 */
export const crowdedFrom = 1_000_000

/**
 * Random seeds from this one upward generate simulation plans with very small memory and queue limits. Every tenth of
 * these plans also has two or three times as many faults.
 */
export const tinyFrom = 20_000_000

/** Random seeds from this one upward also give the nodes unequal memory and weights, and always fill that memory. */
export const unequalFrom = 100_000_000

/** Random seeds from this one upward generate plans with one network fault instead (one-fault.ts). */
export const oneFaultFrom = 200_000_000

/** Random seeds from this one upward generate a partition with heavy deletes instead (heavy-deletes.ts). */
export const heavyDeletesFrom = 300_000_000

/**
 * The first seeds of each range have neither workloads on collections nor large values. Planted bugs name them, so
 * their plans must not change.
 */
export const namedSeeds = 300

/**
 * The time at which the long network partition ends. By then the two sides have declared each other dead. Each side has
 * also stopped sending death notices to the other side.
 */
const partitionedUntilMs = 16_000

/** The kinds of fault that a plan can combine at random. */
type Kind = Exclude<Fault['type'], 'outage' | 'link'>

export const kinds: readonly Kind[] = [
  'crash',
  'crash',
  'unplug',
  'freeze',
  'leave',
  'leave',
  'join',
  'join',
  'split',
  'bridge',
  'flap',
  'lose',
  'slow',
  'reset',
  'jump-clock',
  'replay-gossip',
  'old-ring',
  'cut-client',
  'squeeze',
]

/** Returns true if the fault can make two running nodes lose contact with each other. */
export function breaksLinks({ type }: Fault): boolean {
  return ['unplug', 'freeze', 'split', 'bridge', 'outage', 'link', 'flap', 'lose', 'slow', 'reset'].includes(type)
}

/**
 * Generates the simulation plan for a random seed. Every third seed draws no random faults that break network links, so
 * that the invariants that need a healthy network, such as linearizability, are checked.
 */
export function planOf(seed: number): Plan {
  if (seed >= heavyDeletesFrom) return heavyDeletesPlanOf(seed)
  if (seed >= oneFaultFrom) return oneFaultPlanOf(seed)
  const random = streamOf(seed, 'plan')
  const isTiny = seed >= tinyFrom
  const isUnequal = seed >= unequalFrom
  const nodes = oneOf(
    random,
    isTiny ? [isUnequal ? 4 : 1, 2, 2, 3, 3, 3, 3, 3, 4, 4, 5] : [1, 2, 2, 3, 3, 3, 4, 4, 5, 5, 5, 6, 7],
  )
  const chaosMs = between(random, [6_000, 16_000])
  const allowed = kinds.filter((type) => seed % 3 > 0 || !breaksLinks({ type } as Fault))
  const faults = faultsOf(random, { allowed, nodes, chaosMs })
  if (isTiny ? seed % 10 === 0 : seed >= crowdedFrom) {
    const crowd = streamOf(seed, 'crowd')
    for (let draws = integerBetween(crowd, [1, 2]); draws > 0; draws--) {
      faults.push(...faultsOf(crowd, { allowed, nodes, chaosMs }))
    }
  }
  // In some plans the only seed node leaves permanently and the other nodes suffer a long partition. They must then
  // reconnect without a seed node.
  const isSeedGone = nodes > 2 && random() < 0.1
  if (isSeedGone) faults.push(...partitionWithoutSeed(seed, nodes))
  const joins = streamOf(seed, 'joins')
  if (joins() < 0.3) faults.push(...disturbedJoin(joins, { allowed, nodes, chaosMs }))
  if (isUnequal) faults.push({ type: 'squeeze', at: 0, ms: between(streamOf(seed, 'squeeze'), [3_000, chaosMs]) })
  const isSqueezed = faults.some(({ type }) => type === 'squeeze')
  const plan: Plan = {
    seed,
    nodes,
    seedsKnown: isSeedGone ? 1 : nodes,
    copies: oneOf(random, [1, 2, 2, 2, 2, 3, 3]),
    keys: oneOf(random, isSqueezed ? [80, 120] : [20, 20, 40, 80, 200]),
    clients: 3,
    gapMs: oneOf(random, isTiny ? [10, 20, 20] : [6, 10, 20]),
    latencyMs: oneOf<Range>(random, [
      [0.2, 1],
      [0.5, 3],
      [0.5, 3],
      [2, 20],
      [5, 60],
    ]),
    ordered: random() < 0.5,
    duplicates: random() < 0.3 ? 0.05 : 0,
    expiring: oneOf(random, [0, 0.1, 0.4]),
    tombstoneGraceMs: oneOf(random, [24_000, 60_000, 180_000]),
    ...(streamOf(seed, 'clears')() < 0.3 && { clears: true }),
    ...(seed % 4 === 3 && { hasTickets: true }),
    ...(seed % crowdedFrom > namedSeeds && { hasCollections: true }),
    ...(seed % crowdedFrom > namedSeeds && seed % 2 === 1 && { hasTypedCalls: true }),
    ...(streamOf(seed, 'redis')() < 0.5 && { hasRedisClient: true }),
    ...(seed % 10 === 5 && { hasOneAddress: true }),
    ...hedgingOf(streamOf(seed, 'hedging')),
    ...(isTiny && { limits: tinyLimitsOf(streamOf(seed, 'limits')) }),
    ...(isUnequal && { sizes: sizesOf(streamOf(seed, 'sizes')) }),
    chaosMs: Math.round(isSeedGone ? partitionedUntilMs : chaosMs),
    faults: faults.sort((a, b) => a.at - b.at),
  }
  const large = streamOf(seed, 'large values')
  const mayBeLarge = !isTiny && !isSqueezed && seed % crowdedFrom > namedSeeds && nodes > 2
  return mayBeLarge && large() < 0.15 ? withSlowTransfers(plan, large) : plan
}

/**
 * Returns `count` seeds from `first` on, of which at least every tenth generates a crowded plan. Among the ordinary
 * plans, another tenth has one network fault.
 */
export function mixedSeeds(first: number, count: number): number[] {
  const seeds = seedsFrom(first, count)
  return seeds.map((seed) => {
    if (seed >= crowdedFrom) return seed
    return seed + (seed % 10 === 0 ? crowdedFrom : seed % 10 === 7 ? oneFaultFrom : 0)
  })
}

/** Most plans hedge reads. A short delay makes them do so all the time, even while all nodes are healthy. */
function hedgingOf(random: Random): Pick<Plan, 'hedgeAfterMs'> {
  if (random() < 0.2) return {}
  return { hedgeAfterMs: oneOf(random, [1, 10, 50]) }
}

/**
 * Gives a plan large values on slow links, and a crash once most keys have a value. A new replica's pull then outlasts
 * the next comparison of digests.
 */
function withSlowTransfers(plan: Plan, random: Random): Plan {
  const valueBytes = oneOf(random, [65_536, 131_072])
  const at = integerBetween(random, [5_000, 7_000])
  const crash: Fault = { type: 'crash', at, node: integerBetween(random, [1, plan.nodes]), ms: 12_000 }
  return {
    ...plan,
    valueBytes,
    keys: 300,
    gapMs: 8,
    latencyMs: [30, 70],
    // One list then has dozens of keys, and each reply to a fetch has only one of their values.
    settings: { pageBytesMax: valueBytes / 4, claimTokensMax: 4_096 },
    chaosMs: Math.max(plan.chaosMs, 16_000),
    faults: [...plan.faults, crash].sort((a, b) => a.at - b.at),
  }
}

/** In a third of the plans each, the weights are equal, match the memory, or are unrelated to it. */
function sizesOf(random: Random): NodeSize[] {
  const weightOf = oneOf<(memory: number) => number>(random, [() => 1, Math.round, () => oneOf(random, [1, 2, 3])])
  const memories = [1, oneOf(random, [2, 4]), 1, oneOf(random, [1.125, 2, 3]), oneOf(random, [1, 2])]
  return memories.map((memory) => ({ memory, weight: weightOf(memory) }))
}

/** Returns the size of one of a node's processes, which `run` numbers. */
export function sizeOf({ sizes, smallNode }: Plan, name: string, run: number): NodeSize {
  const node = Number(name.slice('node-'.length))
  return sizes?.[(node + run) % sizes.length] ?? { memory: node === smallNode ? 0.5 : 1, weight: 1 }
}

function tinyLimitsOf(random: Random): TinyLimits {
  const sometimes = (settings: Partial<ReplicationSettings>) => (random() < 0.3 ? settings : {})
  return {
    bytesMax: oneOf(random, [256, 384, 512]) * 1_024,
    budgets: {
      // A tombstone takes about 48 bytes, and the recorded version of an expired entry takes about 22.
      tombstoneBytesMax: oneOf(random, [200, 500, 1_500]),
      tagRecordsMax: oneOf(random, [16, 32, 128]),
      expiredVersionBytesMax: oneOf(random, [176, 704, 1_000_000]),
    },
    settings: {
      ...sometimes({ retainedBytesMax: retainedBytesFor(oneOf(random, [0, 200, 1_000])) }),
      ...sometimes({ hintMs: oneOf(random, [100, 1_000]) }),
      ...sometimes({ writesMax: oneOf(random, [2, 8]) }),
      ...sometimes({ waitingMax: oneOf(random, [2, 8]), extraDeletesMax: oneOf(random, [1, 4]) }),
      ...sometimes({ waitingBytesMax: oneOf(random, [200, 2_000_000]) }),
      ...sometimes({ retainedBytesMax: retainedBytesFor(oneOf(random, [0, 300])) }),
      ...sometimes({ pullsMax: 1, replicationBytesMax: 1, largeModifiedBytes: 1 }),
      ...sometimes({ dedupWritesMax: oneOf(random, [16, 64]), retainedBytesMax: oneOf(random, [400, 4_000]) }),
      ...sometimes({ dedupHandoverMax: oneOf(random, [1, 4]) }),
      ...sometimes({ retainedBytesMax: retainedBytesFor(oneOf(random, [0, 300])) }),
    },
  }
}

interface Frame {
  readonly allowed: readonly Kind[]
  readonly nodes: number
  readonly chaosMs: number
}

/** Generates up to seven faults of up to four kinds. */
function faultsOf(random: Random, { allowed, nodes, chaosMs }: Frame): Fault[] {
  const chosen = Array.from({ length: integerBetween(random, [1, 4]) }, () => oneOf(random, allowed))
  const count = integerBetween(random, [1, 7])
  const faults: Fault[] = []
  for (let index = 0; index < count; index++) {
    const at = between(random, [1_000, chaosMs - 500])
    faults.push(faultOf(random, { type: oneOf(random, chosen), at: Math.round(at), nodes }))
  }
  return faults
}

/** Generates a join with up to two faults aimed at its phases, which are too short for other faults to hit often. */
function disturbedJoin(random: Random, { allowed, nodes, chaosMs }: Frame): Fault[] {
  const node = nodes + 1
  const aimed = Array.from({ length: integerBetween(random, [1, 2]) }, () => {
    const phase = oneOf<Phase>(random, ['following', 'following', 'switching', 'ready'])
    const when = { node, phase, afterMs: integerBetween(random, [0, oneOf(random, [5, 50, 300])]) }
    return { ...faultOf(random, { type: oneOf(random, [...allowed, 'roll']), at: 0, nodes: node }), when }
  })
  return [{ type: 'join', at: Math.round(between(random, [1_000, chaosMs / 2])), nodes: [node] }, ...aimed]
}

function partitionWithoutSeed(seed: number, nodes: number): Fault[] {
  const random = streamOf(seed, 'parted')
  const side = [2]
  for (let node = 4; node <= nodes; node++) if (random() < 0.4) side.push(node)
  return [
    { type: 'leave', at: 700, node: 1, ms: 60_000 },
    { type: 'split', at: 3_000, side, ways: 'both', ms: partitionedUntilMs - 3_000 },
  ]
}

/** Returns a random fault duration, from very short to long enough for a node to be declared dead. */
function faultDurationMs(random: Random): number {
  return Math.round(
    between(
      random,
      oneOf<Range>(random, [
        [20, 400],
        [400, 3_000],
        [3_000, 12_000],
      ]),
    ),
  )
}

export function faultOf(random: Random, { type, at, nodes }: { type: Kind; at: number; nodes: number }): Fault {
  const node = integerBetween(random, [1, nodes])
  const ms = faultDurationMs(random)
  const client = integerBetween(random, [1, 3])
  switch (type) {
    case 'crash':
    case 'unplug':
    case 'freeze':
    case 'leave':
      return { type, at, node, ms }
    case 'join': {
      const count = integerBetween(random, [1, Math.min(3, nodesMax - nodes)])
      return { type, at, nodes: Array.from({ length: count }, (_, index) => nodes + 1 + index) }
    }
    case 'roll':
      return { type, at, by: oneOf(random, ['leave', 'crash'] as const) }
    case 'split':
      return { type, at, ms, side: sideOf(random, nodes), ways: random() < 0.7 ? 'both' : 'one' }
    case 'bridge':
      return { type, at, ms, side: sideOf(random, nodes), middle: node }
    case 'flap':
      return {
        type,
        at,
        node,
        times: integerBetween(random, [2, 5]),
        periodMs: Math.round(between(random, [50, 2_000])),
      }
    case 'lose':
      return { type, at, ms, share: between(random, [0.02, 0.3]) }
    case 'slow':
      return {
        type,
        at,
        ms,
        node,
        latencyMs: oneOf<Range>(random, [
          [20, 100],
          [100, 400],
          [300, 1_500],
        ]),
      }
    case 'reset':
      return { type, at, ms, share: between(random, [0.02, 0.3]) }
    case 'jump-clock':
      return { type, at, node, byMs: Math.round(between(random, [-3_600_000, 3_600_000])) }
    case 'replay-gossip':
      return { type, at, node }
    case 'old-ring':
      return { type, at, ms, client }
    case 'cut-client':
      return { type, at, ms, client, node }
    case 'squeeze':
      return { type, at, ms: between(random, [500, 3_000]) }
  }
}

function sideOf(random: Random, nodes: number): number[] {
  const side: number[] = []
  for (let node = 1; node <= nodes; node++) if (random() < 0.4) side.push(node)
  return side.length > 0 ? side : [integerBetween(random, [1, nodes])]
}
