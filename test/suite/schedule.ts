/** Lists the tests that differ from the default. `Schedule` in plan.ts describes the default and each list. */
import type { Schedule } from './plan.ts'

export const schedule: Schedule = {
  slow: [
    'chaos/under-load',
    'cli/access',
    'cli/commands/commands',
    'cli/commands/values',
    'cli/local-fleet/local-fleet',
    'cli/local-fleet/secured-up',
    'cli/local-fleet/supervision',
    'cli/local-fleet/up-data',
    'end-to-end',
    'integration/fleet',
    'integration/large-values',
    'k6',
    'node/process/freeze',
    'node/replication/rebalance/evictions',
    'node/replication/rebalance/strays',
    'node/runtime/tuning/small-heap',
    'node/store/byte-store.model',
    'node/store/eviction/eviction',
    'node/testing',
    'release/released',
    'sdk/real-fleet',
  ],
  manual: [
    // These have time limits that only a fast, idle machine meets.
    'long/million-keys',
    'long/slow-clients',
    // These are longer versions of chaos/under-load and end-to-end/changes.
    'long/cpu-load',
    'long/faults',
  ],
  exclusive: ['chaos/under-load', 'end-to-end/changes'],
  tolerant: ['contract', 'long/benchmarks', 'long/interfaces', 'long/secret', 'long/upgrade', 'monitoring', 'redis'],
  virtualTime: [
    'long/simulator',
    'node/leases',
    'node/membership',
    'node/replication',
    'node/scans/scan',
    'node/store',
    'node/watches',
    'sdk/ring',
    'sim',
  ],
  ownProcess: [
    // These measure time or change process-wide state.
    'end-to-end/get-or-set',
    'end-to-end/near-cache',
    'node/runtime/tuning/optimizer-pause',
    'node/runtime/tuning/shared-read-buffer',
    'sdk/call/failure',
    'sdk/fake-timers',
    'sdk/time/deadlines',
    'sdk/tracing/diagnostics',
    // These would make the process of their top folder run much longer than the others.
    'cli/local-fleet',
    'node/http',
    'node/process',
    'node/store',
    'sim/replication',
  ],
  first: ['long/simulator', 'sim/replication', 'long/upgrade', 'long/benchmarks', 'node', 'sdk', 'cli', 'integration'],
}
