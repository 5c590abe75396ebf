/** Plans that break a rule today, by the reason. Each stands in docs/guarantees.md, "What falls short"; mended, it becomes a kept plan. */
import type { Plan } from './plan.ts'

export const knownLimits: Readonly<Record<string, { readonly breach: RegExp; readonly plan: Plan }>> = {
  'a replica misses an increment, gets the next one, which includes it, and takes over before the first is answered': {
    breach: /count-\d is \d+ after \d+ increments/,
    plan: {
      seed: 8000420,
      nodes: 2,
      seedsKnown: 4,
      copies: 2,
      keys: 20,
      clients: 1,
      gapMs: 10,
      latencyMs: [0.5, 3],
      ordered: true,
      duplicates: 0,
      expiring: 0,
      tombstoneGraceMs: 180000,
      chaosMs: 7624,
      faults: [
        { type: 'split', at: 6092, ms: 178, side: [1, 3], ways: 'both' },
        { type: 'crash', at: 6624, node: 1, ms: 7422 },
      ],
    },
  },
  'a node that leaves with the only copy of a number is given up for its broken connections, and the number begins anew':
    {
      breach: /count-\d is \d+, \d+ were acknowledged/,
      plan: {
        seed: 8000380,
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
  'all nodes end and start anew while a client sends a write again: nobody is left who knows it': {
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
}
