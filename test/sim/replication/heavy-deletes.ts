/**
 * Generates plans in which a network partition coincides with more deletes, expiries or tag invalidations than the nodes
 * can remember. Each ring token has as many records as with the default memory. commands/sessions.ts has the workload.
 */
import { tokenCount } from '@ringhold/sdk/ring'
import { deletionBudgetsOf } from '#node/store/version-floors.js'
import type { Fault, Plan, TinyLimits } from './plan.ts'
import { integerBetween, oneOf, type Range, streamOf } from './streams.ts'

/** The kinds of traffic that leave deletion records. 'session tags' are invalidated in the cache of the sessions. */
export const churns = ['expiries', 'deletes', 'takes', 'tags', 'session tags'] as const

export interface HeavyDeletes {
  readonly churn: (typeof churns)[number]
  /** When the churn starts and ends, and the mean interval between two of its commands. */
  readonly duringMs: Range
  readonly gapMs: number
  /** How many sessions may be lost. Without it, the losses are only counted. */
  readonly lostMax?: number
}

const bytesMax = 256 * 2 ** 20
/** The keys of the simulator are on about this many ring tokens (keys.ts). */
const share = 20 / tokenCount
const { tombstoneBytesMax, tagRecordsMax, expiredVersionBytesMax } = deletionBudgetsOf(bytesMax)

const realisticLimits: TinyLimits = {
  bytesMax,
  budgets: {
    tombstoneBytesMax: Math.round(share * tombstoneBytesMax),
    tagRecordsMax: Math.round(share * tagRecordsMax),
    expiredVersionBytesMax: Math.round(share * expiredVersionBytesMax),
  },
  settings: {},
}

/** The sessions have been written and replicated by this time. */
const settledAt = 3_000
const partitionMs = 22_000
/** A filter's false positives cost under one session on average. A floor for all keys costs about 15 for each token. */
const lostMax = 6

export function heavyDeletesPlanOf(seed: number): Plan {
  const random = streamOf(seed, 'heavy deletes')
  const nodes = oneOf(random, [3, 3, 4, 5, 5])
  const first = integerBetween(random, [1, nodes])
  const side = nodes > 3 && random() < 0.6 ? [first, (first % nodes) + 1] : [first]
  const churn = oneOf(random, churns)
  const isBusyBefore = random() < 0.5
  const at = settledAt + (isBusyBefore ? 14_000 : 0)
  const faults: Fault[] = [{ type: 'split', at, side, ways: 'both', ms: partitionMs }]
  if (isBusyBefore && random() < 0.6) faults.unshift({ type: 'join', at: at - 7_000, nodes: [nodes + 1] })
  // A second fault may cost sessions, but must not undo a logout that still has a copy.
  const second = oneOf(random, [undefined, undefined, undefined, 'crash', 'leave', 'split'] as const)
  const [node, later] = [integerBetween(random, [1, nodes]), at + integerBetween(random, [0, partitionMs + 2_000])]
  const ms = integerBetween(random, [500, 14_000])
  if (second === 'split') faults.push({ type: second, at: later, side: [node], ways: 'both', ms })
  else if (second !== undefined) faults.push({ type: second, at: later, node, ms })
  const chaosMs = at + partitionMs + 3_000
  const mayLose = second !== undefined || churn === 'session tags'
  return {
    seed,
    nodes,
    seedsKnown: nodes,
    copies: oneOf(random, [2, 2, 2, 3]),
    keys: 20,
    clients: 3,
    gapMs: 100,
    latencyMs: oneOf<Range>(random, [
      [0.2, 1],
      [0.5, 3],
      [2, 20],
    ]),
    ordered: true,
    duplicates: 0,
    expiring: 0.1,
    tombstoneGraceMs: 180_000,
    hedgeAfterMs: 50,
    limits: realisticLimits,
    heavyDeletes: { churn, duringMs: [isBusyBefore ? 0 : at, chaosMs], gapMs: 7, ...(!mayLose && { lostMax }) },
    chaosMs,
    faults,
  }
}
