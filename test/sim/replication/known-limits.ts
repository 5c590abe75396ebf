/**
 * Simulator plans that still violate a guarantee, each named after the cause. docs/guarantees.md and
 * docs/internals/faults.md describe these limits. Once a limit is fixed, its plan moves to kept-plans.jsonl. If a
 * change of the timing hides a violation, `npm run sim:find -- 'NAME'` searches for another seed that shows it.
 */
import type { Plan } from './plan.ts'

export interface KnownLimit {
  /** The violation that the plan must show. It may show no other. */
  readonly breach: RegExp
  readonly plan: Plan
  /** The seeds of the generated plans whose logs have shown that they fail because of this limit. */
  readonly generatedSeeds?: readonly number[]
}

/** Returns true if a run has the violation of a known limit, and no other. */
export function showsOnly(breach: RegExp, breaches: readonly string[]): boolean {
  return breaches.length > 0 && breaches.every((each) => breach.test(each))
}

/**
 * Returns the name of the limit that excuses the violations of a generated plan. The limit must list the plan's seed,
 * because the violation alone does not tell a limit from a new bug: any write that runs twice has the same message.
 */
export function excuseOf(seed: number, breaches: readonly string[], limits = knownLimits): string | undefined {
  return limitsLike(breaches, limits).find((name) => limits[name]?.generatedSeeds?.includes(seed))
}

/** Returns the names of the limits that have the same violation as a run. */
export function limitsLike(breaches: readonly string[], limits = knownLimits): string[] {
  return Object.entries(limits).flatMap(([name, { breach }]) => (showsOnly(breach, breaches) ? name : []))
}

export const knownLimits: Readonly<Record<string, KnownLimit>> = {
  'nodes restart on both sides of a partition and form two fleets, and one drops a tag invalidation that the other lacks':
    {
      breach: /was read although it was invalidated/,
      plan: {
        seed: 20005648,
        nodes: 3,
        seedsKnown: 1,
        copies: 2,
        keys: 20,
        clients: 3,
        gapMs: 10,
        latencyMs: [2, 20],
        ordered: true,
        duplicates: 0,
        expiring: 0,
        tombstoneGraceMs: 60000,
        limits: {
          bytesMax: 393216,
          budgets: { tombstoneBytesMax: 1500, tagRecordsMax: 16, expiredVersionBytesMax: 704 },
          settings: { dedupWritesMax: 64, retainedBytesMax: 400 },
        },
        chaosMs: 16000,
        faults: [
          { type: 'unplug', at: 1522, node: 3, ms: 11995 },
          { type: 'split', at: 3000, side: [2], ways: 'both', ms: 13000 },
          { type: 'unplug', at: 4751, node: 2, ms: 2493 },
          { type: 'crash', at: 7232, node: 1, ms: 267 },
          { type: 'unplug', at: 11558, node: 3, ms: 447 },
        ],
      },
    },
  'two nodes restart during a partition without learning of the third, and drop a tag invalidation of its entry': {
    breach: /was read although it was invalidated/,
    generatedSeeds: [20000972, 20800767],
    plan: {
      seed: 20000972,
      nodes: 3,
      seedsKnown: 1,
      copies: 3,
      keys: 40,
      clients: 3,
      gapMs: 10,
      latencyMs: [0.2, 1],
      ordered: true,
      duplicates: 0,
      expiring: 0.1,
      tombstoneGraceMs: 60000,
      clears: true,
      hasCollections: true,
      hedgeAfterMs: 50,
      limits: {
        bytesMax: 262144,
        budgets: { tombstoneBytesMax: 200, tagRecordsMax: 16, expiredVersionBytesMax: 704 },
        settings: { retainedBytesMax: 8454144 },
      },
      chaosMs: 16000,
      faults: [
        { type: 'leave', at: 700, node: 1, ms: 60000 },
        { type: 'unplug', at: 1191, node: 1, ms: 312 },
        { type: 'unplug', at: 1641, node: 3, ms: 8334 },
        { type: 'crash', at: 2347, node: 1, ms: 1810 },
        { type: 'split', at: 3000, side: [2], ways: 'both', ms: 13000 },
        { type: 'crash', at: 3219, node: 1, ms: 1844 },
        { type: 'crash', at: 4613, node: 1, ms: 770 },
        { type: 'unplug', at: 7103, node: 3, ms: 6909 },
      ],
    },
  },
  'a leaving node with the only copy of a counter is declared dead because its connections broke, so the counter resets':
    {
      breach: /count-\d is \d+, but \d+ increments were acknowledged/,
      plan: {
        seed: 8000400,
        nodes: 3,
        seedsKnown: 3,
        copies: 1,
        keys: 20,
        clients: 1,
        gapMs: 20,
        latencyMs: [0.5, 3],
        ordered: true,
        duplicates: 0,
        expiring: 0,
        tombstoneGraceMs: 180000,
        chaosMs: 9156,
        faults: [
          { type: 'reset', at: 1527, ms: 11918, share: 0.2546748866979033 },
          { type: 'old-ring', at: 4624, ms: 10405, client: 1 },
          { type: 'reset', at: 6883, ms: 7461, share: 0.2868579569645226 },
          { type: 'leave', at: 8156, node: 1, ms: 78 },
        ],
      },
    },
  'a replica drops all its entries without a restart, and counts as a copy until the next comparison': {
    breach: /counts as settled, but/,
    generatedSeeds: [318, 20280312, 20800617],
    plan: {
      seed: 318,
      nodes: 6,
      seedsKnown: 6,
      copies: 2,
      keys: 120,
      clients: 3,
      gapMs: 10,
      latencyMs: [2, 20],
      ordered: false,
      duplicates: 0.05,
      expiring: 0,
      tombstoneGraceMs: 24000,
      clears: true,
      hasCollections: true,
      chaosMs: 15527,
      faults: [
        { type: 'squeeze', at: 0, ms: 534.7359280567616, when: { node: 7, phase: 'following', afterMs: 3 } },
        { type: 'cut-client', at: 0, ms: 6105, client: 2, node: 6, when: { node: 7, phase: 'following', afterMs: 8 } },
        { type: 'join', at: 7219, nodes: [7] },
        { type: 'replay-gossip', at: 10793, node: 4 },
        { type: 'replay-gossip', at: 13420, node: 4 },
        { type: 'replay-gossip', at: 14394, node: 4 },
        { type: 'replay-gossip', at: 14953, node: 4 },
      ],
    },
  },
  'a coordinator crashes before its new replica has the entries, and the version floor hides the copy on a leaving node':
    {
      breach: /was never deleted and is missing/,
      generatedSeeds: [20560513],
      plan: {
        seed: 20560513,
        nodes: 3,
        seedsKnown: 3,
        copies: 2,
        keys: 200,
        clients: 3,
        gapMs: 10,
        latencyMs: [5, 60],
        ordered: true,
        duplicates: 0.05,
        expiring: 0.1,
        tombstoneGraceMs: 24000,
        clears: true,
        hasCollections: true,
        hasTypedCalls: true,
        hasRedisClient: true,
        hedgeAfterMs: 1,
        limits: {
          bytesMax: 262144,
          budgets: { tombstoneBytesMax: 500, tagRecordsMax: 32, expiredVersionBytesMax: 704 },
          settings: { writesMax: 2, waitingBytesMax: 200, retainedBytesMax: 4000, dedupWritesMax: 16 },
        },
        chaosMs: 7081,
        faults: [
          { type: 'roll', at: 0, by: 'leave', when: { node: 4, phase: 'switching', afterMs: 0 } },
          {
            type: 'cut-client',
            at: 0,
            ms: 2091,
            client: 1,
            node: 4,
            when: { node: 4, phase: 'following', afterMs: 1 },
          },
          { type: 'join', at: 1347, nodes: [4] },
          { type: 'crash', at: 5367, node: 2, ms: 4503 },
        ],
      },
    },
  'a node begins to leave during a partition, and cannot hand over because the other side has declared it dead': {
    breach: /did not converge after the faults: node-\d has node-1 node-3 node-4 node-5 on its ring/,
    generatedSeeds: [300560516],
    plan: {
      seed: 300560516,
      nodes: 5,
      seedsKnown: 5,
      copies: 3,
      keys: 20,
      clients: 1,
      gapMs: 100,
      latencyMs: [0.5, 3],
      ordered: true,
      duplicates: 0,
      expiring: 0,
      tombstoneGraceMs: 180000,
      hedgeAfterMs: 50,
      limits: {
        bytesMax: 268435456,
        budgets: { tombstoneBytesMax: 20480, tagRecordsMax: 165, expiredVersionBytesMax: 5120 },
        settings: {},
      },
      heavyDeletes: { churn: 'takes', duringMs: [3000, 28000], gapMs: 7 },
      chaosMs: 28000,
      faults: [
        { type: 'split', at: 3000, side: [1, 2], ways: 'both', ms: 22000 },
        { type: 'leave', at: 21906, node: 2, ms: 11220 },
      ],
    },
  },
}
