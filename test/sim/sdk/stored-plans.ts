/** The plans with real clients that CI runs for every commit. A generated plan that has ever failed belongs here. */
import { planOf, type SdkPlan } from './plan.ts'

export interface StoredPlan {
  readonly plan: SdkPlan
  /** The events that the run must count. */
  readonly reaches: readonly string[]
}

export const healthyFleet = 'the fleet is healthy and far away'
export const brokenConnections = 'connections break all the time'
export const gatewayCrash = 'the node that forwards for a client crashes'
export const lostMessages = 'replies or requests are lost for longer than a timeout'

const fleet = { seed: 1, nodes: 3, copies: 2, latencyMs: [0.5, 3] } as const

export const storedPlans: Readonly<Record<string, StoredPlan>> = {
  [healthyFleet]: {
    plan: { ...fleet, latencyMs: [0.2, 20], rounds: [[], []] },
    reaches: ['nearHits'],
  },
  [brokenConnections]: {
    plan: { ...fleet, streams: 2, rounds: [[{ type: 'reset-clients', at: 0, share: 0.05, ms: 3_000 }], []] },
    reaches: ['retries'],
  },
  [gatewayCrash]: {
    plan: { ...fleet, rounds: [[{ type: 'crash', at: 0, node: 3, ms: 3_000 }]] },
    reaches: ['retries'],
  },
  [lostMessages]: {
    plan: {
      ...fleet,
      seed: 5,
      rounds: [
        [1, 2, 3].map((node) => ({ type: 'cut-replies', at: 0, client: 1, node, ms: 3_000 })),
        [1, 2, 3].map((client) => ({ type: 'cut-client', at: 0, client, node: 1, ms: 5_000 })),
        [],
      ],
    },
    reaches: ['error with executed unknown', 'error with executed no', 'failedOpen', 'hedgeWins'],
  },
  'all nodes restart in turn, and one joins': {
    plan: { ...fleet, rounds: [[{ type: 'roll', at: 0, by: 'leave' }], [{ type: 'join', at: 0, nodes: [4] }]] },
    reaches: ['redirects'],
  },
  ...Object.fromEntries([1, 2].map((seed) => [`SIM_SEED=${seed}`, { plan: planOf(seed), reaches: [] }])),
}
