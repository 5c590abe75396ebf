/**
 * Scenarios in which a fault hits one phase of a join (joins.ts). A seed varies the timing. Each scenario lists the
 * events that its run must count, which shows that the fault hit the intended phase.
 */

import { joinStallMsMax } from '#node/replication/joining/fill.js'
import { retainedBytesFor } from '../../node/replication/bare-parts.ts'
import type { Phase } from './joins.ts'
import type { Fault, Plan, Trigger } from './plan.ts'
import { integerBetween, streamOf } from './streams.ts'

export interface JoinScenario {
  readonly plan: Plan
  readonly reaches: readonly string[]
  readonly avoids?: readonly string[]
}

export const brokenStream = 'a follower misses writes early in a long fill'
export const slowSync = 'a distant node enters the ring unfilled, and serves calls during a long sync'
export const slowLeave = 'a distant node with the only copies leaves, and its keys are written during a long sync'
export const retriesAcrossClaims =
  'replies are lost while ring tokens move to a node that has seen none of their writes'

/** Clients write for this long before the join. */
const at = 1_500
const forGood = 60_000
const harm = ['lost entry', 'ready without all copies']
const smallPages = { pageBytesMax: 200, claimTokensMax: 512 }
const roomyBudgets = { tombstoneBytesMax: 50_000, tagRecordsMax: 128, expiredVersionBytesMax: 1_000_000 }

export function joinScenarios(seed: number): Readonly<Record<string, JoinScenario>> {
  const random = streamOf(seed, 'join scenarios')
  const member = integerBetween(random, [1, 3])
  const during = (phase: Phase, node = 4): { at: number; when: Trigger } => ({
    at: 0,
    when: {
      node,
      phase,
      afterMs: phase === 'ready' ? 0 : integerBetween(random, [0, phase === 'following' ? 250 : 60]),
    },
  })
  const base = {
    seed,
    nodes: 3,
    seedsKnown: 3,
    copies: 2,
    keys: 120,
    clients: 3,
    gapMs: 8,
    latencyMs: [4, 12],
    ordered: seed % 2 === 1,
    duplicates: seed % 3 === 0 ? 0.05 : 0,
    expiring: 0.1,
    tombstoneGraceMs: 60_000,
    hedgeAfterMs: 50,
    settings: smallPages,
    chaosMs: 4_000,
  } as const
  const join = (faults: Fault[], more: Partial<Plan> = {}): Plan => ({
    ...base,
    ...more,
    faults: [{ type: 'join', at, nodes: [4] }, ...faults],
  })
  const stop = (type: 'crash' | 'unplug' | 'leave', node: number, phase: Phase, more?: Partial<Plan>) => ({
    plan: join([{ type, node, ms: forGood, ...during(phase) }], more),
    reaches: [`${type} while ${phase}`],
    avoids: harm,
  })
  // With hedging, one client sends each read once to a random node, so its read fails if that node is just stopping.
  // Without hedging, all clients retry as the SDK does, and no call may fail.
  const stopFollower = (type: 'crash' | 'leave') => {
    const { plan, reaches } = stop(type, 4, 'following')
    const { hedgeAfterMs: _, ...unhedged } = plan
    return { plan: unhedged, reaches, avoids: [...harm, 'failed', 'ring with a new member'] }
  }
  const stopAll = (type: 'crash' | 'leave') => {
    const trigger = during('following')
    return {
      plan: join([1, 2, 3].map((node) => ({ type, node, ms: forGood, ...trigger }))),
      reaches: [`${type} while following`],
    }
  }
  const crashWhenReady = (node: number, more?: Partial<Plan>) => ({
    ...stop('crash', node, 'ready', { chaosMs: 9_000, ...more }),
    reaches: ['crash', 'key checked at readiness'],
  })
  const roll = (by: 'leave' | 'crash') => ({
    plan: { ...base, gapMs: 20, latencyMs: [0.5, 3], chaosMs: 18_000, faults: [{ type: 'roll', at, by }] } as const,
    reaches: ['filled node', 'finished roll'],
    avoids: harm,
  })
  return {
    'a coordinator crashes while it is followed': stop('crash', member, 'following'),
    'a coordinator is unplugged while it is followed': stop('unplug', member, 'following'),
    'a coordinator leaves while it is followed': stop('leave', member, 'following'),
    'a coordinator restarts at once while it is followed': {
      plan: join([{ type: 'crash', node: member, ms: 20, ...during('following') }]),
      reaches: ['crash while following'],
      avoids: harm,
    },
    'the follower crashes': stopFollower('crash'),
    'the follower is stopped': stopFollower('leave'),
    'the follower is unplugged': { ...stop('unplug', 4, 'following'), avoids: [...harm, 'ring with a new member'] },
    'the follower freezes until it is declared dead': {
      plan: join([{ type: 'freeze', node: 4, ms: 9_000, ...during('following') }], { chaosMs: 12_000 }),
      reaches: ['freeze while following', 'refutations', 'repeated fill'],
      avoids: harm,
    },
    'the joiner crashes while switching': stop('crash', 4, 'switching'),
    'a holder crashes while switching': stop('crash', member, 'switching'),
    'a leaving node crashes': {
      plan: {
        ...base,
        faults: [
          { type: 'leave', at, node: member, ms: forGood },
          { type: 'crash', at: at + integerBetween(random, [5, 190]), node: member, ms: forGood },
        ],
      },
      reaches: ['crash while leaving'],
      avoids: harm,
    },
    'two nodes join at once': {
      plan: join([{ type: 'join', nodes: [5], ...during('following') }]),
      reaches: ['join while following', 'ring change while following'],
      avoids: harm,
    },
    'the follower runs out of memory': {
      plan: join([{ type: 'squeeze', at: 0, ms: 3_000 }], {
        limits: { bytesMax: 524_288, budgets: roomyBudgets, settings: {} },
        smallNode: 4,
      }),
      reaches: ['eviction by a follower', 'evict while following'],
    },
    'caches are cleared, tags invalidated, and entries deleted or expired during a fill': {
      plan: join([], { clears: true, hasTickets: true, expiring: 0.9, keys: 400, latencyMs: [30, 60], chaosMs: 8_000 }),
      reaches: ['clear', 'tag invalidation', 'delete', 'expiry'].map((event) => `${event} while following`),
      avoids: harm,
    },
    'tombstones are dropped early during a fill': {
      plan: join([], {
        limits: { bytesMax: 524_288, budgets: { ...roomyBudgets, tombstoneBytesMax: 200 }, settings: {} },
      }),
      reaches: ['delete while following', 'version floors', 'stayed deleted'],
      avoids: harm,
    },
    [brokenStream]: {
      plan: {
        ...base,
        nodes: 1,
        keys: 600,
        expiring: 0,
        latencyMs: [20, 30],
        settings: { pageBytesMax: 100 },
        chaosMs: 22_000,
        faults: [
          { type: 'join', at: 8_000, nodes: [2] },
          { type: 'lose', share: 0.3, ms: 1_500, at: 0, when: { node: 2, phase: 'following', afterMs: 5_000 } },
        ],
      },
      reaches: ['lose while following', 'repeated fill'],
    },
    'the follower falls behind in every round': {
      plan: join([], { settings: { ...smallPages, retainedBytesMax: retainedBytesFor(0) }, gapMs: 3, chaosMs: 6_000 }),
      reaches: ['repeated fill', 'key checked at readiness'],
      avoids: harm,
    },
    'a node gives up its fill, and a member crashes once it is ready': {
      ...crashWhenReady(member, { stallsFills: true, chaosMs: 9_000 + joinStallMsMax }),
      avoids: [...harm, 'filled node'],
    },
    [slowSync]: {
      plan: {
        ...base,
        nodes: 2,
        stallsFills: true,
        hasTickets: true,
        latencyMs: [20, 60],
        chaosMs: 12_000 + joinStallMsMax,
        settings: { pageBytesMax: 100 },
        faults: [{ type: 'join', at: 4_000, nodes: [3] }],
      },
      reaches: ['fetch', 'hedged read', 'key scan', 'key checked at readiness'],
      avoids: harm,
    },
    [slowLeave]: {
      plan: {
        ...base,
        nodes: 1,
        copies: 1,
        stallsFills: true,
        expiring: 0.4,
        keys: 200,
        gapMs: 16,
        settings: { pageBytesMax: 100, pullsMax: 1, claimTokensMax: 16_384 },
        latencyMs: [20, 60],
        chaosMs: 7_000 + joinStallMsMax,
        faults: [
          { type: 'join', at: 3_000, nodes: [2] },
          { type: 'leave', node: 1, ms: forGood, at: 0, when: { node: 2, phase: 'switching', afterMs: 60 } },
        ],
      },
      reaches: ['leave while switching', 'fetch'],
      avoids: harm,
    },
    [retriesAcrossClaims]: {
      plan: {
        ...base,
        nodes: 1,
        stallsFills: true,
        keys: 20,
        clients: 6,
        gapMs: 4,
        latencyMs: [0.5, 3],
        settings: {},
        chaosMs: 2_500 + joinStallMsMax,
        faults: [
          { type: 'reset', at: at + joinStallMsMax - 300, ms: 300, share: 1 },
          { type: 'join', at, nodes: [2, 3] },
        ],
      },
      reaches: ['reset', 'claim'],
    },
    'with one copy, the follower crashes': stop('crash', 4, 'following', { copies: 1 }),
    'with one copy, a coordinator leaves while it is followed': stop('leave', member, 'following', { copies: 1 }),
    'with one copy, a holder crashes while switching': {
      ...stop('crash', member, 'switching', { copies: 1 }),
      avoids: [],
    },
    'all nodes crash and start again at once': {
      plan: { ...base, faults: [1, 2, 3].map((node) => ({ type: 'crash', at, node, ms: 3_000 })) },
      reaches: ['crash'],
      avoids: ['ready without all copies'],
    },
    'all ring members crash while a node follows': stopAll('crash'),
    'all ring members leave while a node follows': { ...stopAll('leave'), avoids: harm },
    'a member crashes as soon as the joiner is ready': crashWhenReady(member),
    'the joiner crashes as soon as it is ready': crashWhenReady(4),
    'a single node crashes as soon as a second one is ready': crashWhenReady(1, { nodes: 1 }),
    'a rolling restart waits only for readiness': roll('leave'),
    'a rolling restart kills each node, and waits only for readiness': roll('crash'),
  }
}
