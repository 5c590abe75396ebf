/**
 * `npm run sim:long -- [count] [first seed] [processes]` runs `count` seeds once each on all cores, and prints a
 * summary of the events they covered. Every tenth plan is crowded (it has extra faults), and another tenth has one
 * network fault, as do all seeds from 200000000 upward. Those from 20000000 use tiny limits; see plan.ts. Failures are
 * printed as they occur. If interrupted, the script summarizes the runs completed so far.
 */
import { availableParallelism } from 'node:os'
import { heavyDeletesFrom, mixedSeeds, oneFaultFrom, tinyFrom } from './plan.ts'
import { runWorkers } from './worker-pool.ts'

/**
 * Events that must occur at least once in a long run. If one never does, the faults are not exercising the code they
 * target.
 */
const sometimes = [
  'refutations',
  'provisional coordination',
  'write beside another coordinator',
  'announce',
  'other-ring',
  'claim',
  'pull',
  'fetch',
  'list',
  'compare',
  'evict',
  'late fill',
  'take',
  'key scan',
  'hedged read',
  'unresponsive',
  'operation',
  'batch of several commands',
  'declined in a batch',
  'late write',
  'read of a collection',
  'patch without its base',
  'allowed request',
  'denied request',
  'rest',
  'filled node',
  'repeated fill',
  'crash while following',
  'leave while following',
  'crash while switching',
  'key checked at readiness',
]
const withOneFault = ['outage', 'link', 'unresponsive', 'provisional coordination', 'hedged read']
const runsPerReport = 200

const [count = 20_000, first = 1, processes = availableParallelism()] = process.argv.slice(2).map(Number)
const begun = performance.now()
const totals = new Map<string, number>()
const failures: number[] = []
let runs = 0
const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort())

await runWorkers({
  seeds: mixedSeeds(first, count),
  processes,
  signal: interruption.signal,
  onLine: ({ seed, failure, counts }) => {
    runs++
    for (const [what, times] of Object.entries(counts)) totals.set(what, (totals.get(what) ?? 0) + times)
    if (failure !== undefined) {
      failures.push(seed)
      process.stdout.write(`${failure}\n\n`)
    }
    if (runs % runsPerReport === 0) process.stdout.write(`${soFar()}\n`)
  },
})
const withTinyLimits = [...sometimes, 'version floors', 'missed-invalidations', 'stayed deleted']
const ranges = [
  [heavyDeletesFrom, ['partition of a settled fleet', 'version floors', 'lasting logout']],
  [oneFaultFrom, withOneFault],
  [tinyFrom, withTinyLimits],
] as const
const expected: readonly string[] = ranges.find(([from]) => first >= from)?.[1] ?? sometimes
const never = expected.filter((what) => !totals.get(what))
for (const [what, times] of [...totals].sort()) process.stdout.write(`${String(times).padStart(12)} ${what}\n`)
process.stdout.write(`${soFar()}${failures.length > 0 ? `: ${failures.join(', ')}` : ''}\n`)
if (never.length > 0) process.stdout.write(`never happened: ${never.join(', ')}\n`)
process.exitCode = runs < count || failures.length > 0 || never.length > 0 ? 1 : 0

function soFar(): string {
  const seconds = (performance.now() - begun) / 1_000
  const share = runs < count ? `${runs} of ${count} seeds` : `${runs} seeds`
  return `${share} in ${Math.round(seconds)} s (${(seconds / Math.max(1, runs)).toFixed(2)} s each), ${failures.length} failed`
}
