/**
 * Simulator plans that still violate a guarantee, each named after the cause. docs/guarantees.md describes these
 * limits. Once a limit is fixed, its plan moves to kept-plans.ts.
 */
import type { Plan } from './plan.ts'

export const knownLimits: Readonly<Record<string, { readonly breach: RegExp; readonly plan: Plan }>> = {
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
          settings: { dedupWritesMax: 64, dedupValueBytesMax: 400 },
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
        seed: 8000381,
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
  'all nodes restart while a client retries a write, so no node is left that can deduplicate it': {
    breach: /was written at \d+ and \d+ by one command/,
    plan: {
      seed: 8001456,
      nodes: 2,
      seedsKnown: 2,
      copies: 2,
      keys: 20,
      clients: 3,
      gapMs: 6,
      latencyMs: [5, 60],
      ordered: true,
      duplicates: 0,
      expiring: 0,
      tombstoneGraceMs: 24000,
      chaosMs: 3432,
      faults: [
        { type: 'leave', at: 1672, node: 1, ms: 2229 },
        { type: 'leave', at: 2432, node: 2, ms: 2597 },
      ],
    },
  },
  'a replica that has evicted entries declines older ones after a partition, so a former owner keeps its stray': {
    breach: /did not converge at the end: node-\d has 1 strayTokens/,
    plan: {
      seed: 20002206,
      nodes: 3,
      seedsKnown: 1,
      copies: 2,
      keys: 80,
      clients: 3,
      gapMs: 10,
      latencyMs: [0.5, 3],
      ordered: true,
      duplicates: 0,
      expiring: 0.4,
      tombstoneGraceMs: 24000,
      limits: {
        bytesMax: 262144,
        budgets: { tombstoneBytesMax: 1500, tagRecordsMax: 16, expiredVersionBytesMax: 1000000 },
        settings: {},
      },
      chaosMs: 16000,
      faults: [
        { type: 'leave', at: 700, node: 1, ms: 60000 },
        { type: 'split', at: 3000, side: [2], ways: 'both', ms: 13000 },
        { type: 'join', at: 5608, nodes: [4, 5, 6] },
        { type: 'squeeze', at: 11369, ms: 982.151493197307 },
        { type: 'join', at: 12352, nodes: [4, 5, 6] },
      ],
    },
  },
}
