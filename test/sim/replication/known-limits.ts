/**
 * Simulator plans that still violate a guarantee, each named after the cause. docs/guarantees.md and
 * docs/internals/faults.md describe these limits. Once a limit is fixed, its plan moves to kept-plans.jsonl. If a
 * change of the timing hides a violation, `npm run sim:find -- 'NAME'` searches for another seed that shows it.
 */
import { retainedBytesFor } from '../../node/replication/bare-parts.ts'
import type { Plan } from './plan.ts'

export interface KnownLimit {
  /** The violation that the plan must show. It may show no other. */
  readonly breach: RegExp
  readonly plan: Plan
}

/** Returns true if a run has the violation of a known limit, and no other. */
export function showsOnly(breach: RegExp, breaches: readonly string[]): boolean {
  return breaches.length > 0 && breaches.every((each) => breach.test(each))
}

export const knownLimits: Readonly<Record<string, KnownLimit>> = {
  'nodes restart on both sides of a partition and form two fleets, and one drops a tag invalidation that the other lacks':
    {
      breach: /was read although it was invalidated/,
      plan: {
        seed: 20005646,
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
  'a leaving node with the only copy of a counter is declared dead because its connections broke, so the counter resets':
    {
      breach: /count-\d is \d+, but \d+ increments were acknowledged/,
      plan: {
        seed: 8000394,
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
  'a former owner keeps its version floor, which is above an entry from the other side of a partition': {
    breach: /did not converge after the faults: node-\d has 1 strayTokens/,
    plan: {
      seed: 20070357,
      nodes: 4,
      seedsKnown: 1,
      copies: 3,
      keys: 6,
      clients: 3,
      gapMs: 20,
      latencyMs: [0.5, 3],
      ordered: false,
      duplicates: 0,
      expiring: 0.1,
      tombstoneGraceMs: 180000,
      hedgeAfterMs: 1,
      limits: {
        bytesMax: 262144,
        budgets: { tombstoneBytesMax: 1500, tagRecordsMax: 128, expiredVersionBytesMax: 704 },
        settings: {
          waitingBytesMax: 2000000,
          dedupWritesMax: 64,
          retainedBytesMax: retainedBytesFor(1000),
        },
      },
      chaosMs: 22000,
      faults: [
        { type: 'leave', at: 700, node: 1, ms: 60000 },
        { type: 'join', at: 2789, nodes: [5, 6] },
        { type: 'split', at: 3000, side: [2, 4], ways: 'both', ms: 13000 },
      ],
    },
  },
  'a write runs on a slow coordinator, and its retry runs on the replica that has taken over': {
    breach: /and again by the same command/,
    plan: {
      seed: 49,
      nodes: 3,
      seedsKnown: 3,
      copies: 2,
      keys: 20,
      clients: 3,
      gapMs: 6,
      latencyMs: [0.2, 1],
      ordered: true,
      duplicates: 0,
      expiring: 0,
      tombstoneGraceMs: 60000,
      hasRedisClient: true,
      hedgeAfterMs: 1,
      chaosMs: 14500,
      faults: [
        { type: 'slow', at: 2500, ms: 902, node: 1, latencyMs: [300, 1500] },
        { type: 'slow', at: 5500, ms: 902, node: 2, latencyMs: [300, 1500] },
        { type: 'slow', at: 8500, ms: 902, node: 3, latencyMs: [300, 1500] },
        { type: 'slow', at: 11500, ms: 902, node: 1, latencyMs: [300, 1500] },
      ],
    },
  },
  'with one copy, a new node drops the ring tokens that it has yet to claim when their former holder crashes': {
    breach: /removed the last copy of key-\d+ at \d+ \(dropped\)/,
    plan: {
      seed: 8600551,
      nodes: 2,
      seedsKnown: 2,
      copies: 1,
      keys: 80,
      clients: 3,
      gapMs: 20,
      latencyMs: [0.5, 3],
      ordered: true,
      duplicates: 0.05,
      expiring: 0,
      tombstoneGraceMs: 24000,
      clears: true,
      hasTickets: true,
      hasRedisClient: true,
      hedgeAfterMs: 1,
      chaosMs: 8087,
      faults: [
        { type: 'bridge', at: 1696, ms: 8838, side: [2], middle: 1 },
        { type: 'jump-clock', at: 2459, node: 1, byMs: -3225106 },
        { type: 'crash', at: 2961, node: 1, ms: 2956 },
        { type: 'bridge', at: 4700, ms: 303, side: [2], middle: 1 },
        { type: 'slow', at: 5983, ms: 2091, node: 1, latencyMs: [20, 100] },
        { type: 'jump-clock', at: 6418, node: 1, byMs: 2571597 },
        { type: 'crash', at: 6621, node: 2, ms: 163 },
      ],
    },
  },
  'with one copy, a new node refutes a suspicion, and drops its own writes when a paused former holder is declared dead':
    {
      breach: /removed the last copy of key-\d+ at \d+ \(dropped\)/,
      plan: {
        seed: 8910800,
        nodes: 3,
        seedsKnown: 3,
        copies: 1,
        keys: 80,
        clients: 3,
        gapMs: 6,
        latencyMs: [2, 20],
        ordered: false,
        duplicates: 0,
        expiring: 0.4,
        tombstoneGraceMs: 60000,
        hasCollections: true,
        hedgeAfterMs: 10,
        chaosMs: 14414,
        faults: [
          { type: 'join', at: 1292, nodes: [4] },
          { type: 'join', at: 1988, nodes: [4, 5] },
          { type: 'join', at: 2212, nodes: [4, 5] },
          { type: 'bridge', at: 2531, ms: 113, side: [2], middle: 3 },
          { type: 'bridge', at: 4556, ms: 3317, side: [2], middle: 1 },
          { type: 'freeze', at: 5217, node: 1, ms: 7075 },
          { type: 'bridge', at: 6213, ms: 24, side: [2], middle: 3 },
          { type: 'join', at: 6876, nodes: [4, 5] },
          { type: 'freeze', at: 9684, node: 2, ms: 1868 },
          { type: 'bridge', at: 9752, ms: 1857, side: [3], middle: 2 },
        ],
      },
    },
  'a replica misses an increment but receives later ones, and runs its retry after the coordinator is unplugged': {
    breach: /count-\d is \d+ after \d+ increments/,
    plan: {
      seed: 8600944,
      nodes: 4,
      seedsKnown: 4,
      copies: 3,
      keys: 200,
      clients: 3,
      gapMs: 20,
      latencyMs: [0.2, 1],
      ordered: true,
      duplicates: 0,
      expiring: 0.4,
      tombstoneGraceMs: 24000,
      hasRedisClient: true,
      hedgeAfterMs: 50,
      chaosMs: 12545,
      faults: [
        { type: 'lose', at: 5735, ms: 10039, share: 0.19412116822786626 },
        { type: 'reset', at: 6836, ms: 8560, share: 0.27517300975508985 },
        { type: 'unplug', at: 7106, node: 1, ms: 4978 },
        { type: 'bridge', at: 8490, ms: 2994, side: [1, 3, 4], middle: 4 },
        { type: 'lose', at: 10619, ms: 50, share: 0.128978563984856 },
        { type: 'flap', at: 10723, node: 4, times: 3, periodMs: 1642 },
        { type: 'unplug', at: 10984, node: 4, ms: 271 },
        { type: 'bridge', at: 11204, ms: 11799, side: [4], middle: 1 },
      ],
    },
  },
}
