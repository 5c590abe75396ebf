/**
 * Schedules the groups of test files that scripts/test-groups.js generates. `npm test` first runs alone.ts, and then
 * real-time.ts and virtual-time.ts side by side.
 *
 * tap's own runner would start the groups in alphabetical order, and under loader hooks that record every module for
 * coverage reports. Those hooks cost up to three seconds of CPU time per process.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t, { Spawn } from 'tap'
import { plainNode } from '#support/plain-node.js'

const folder = join(import.meta.dirname, '../groups')
/** This timeout only catches a hung group. Each wait has its own deadline, and slow machines need a wide margin. */
const timeout = 1_800_000

/** The groups that measure how quickly real nodes react. */
export const alone = ['chaos.under-load', 'end-to-end.changes']

/** The slow groups that only compute, slowest first. They do not depend on how much CPU time they get. */
export const virtualTime = [
  'node.replication.commands',
  'node.replication',
  'sim.replication',
  'node.store',
  'sim',
  'sdk.ring',
]

/** All other groups. The slowest start first, so that no core is idle at the end. */
export const realTime = [
  ...new Set(['integration', 'sdk', ...readdirSync(folder).map((file) => file.replace('.test.js', ''))]),
].filter((name) => !alone.includes(name) && !virtualTime.includes(name))

/** Runs each group as a subtest in a child process, `jobs` of them at a time. */
export function runGroups(names: readonly string[], jobs: number): void {
  const env = { ...process.env, SAMPLED_TESTS: '1' }
  t.setTimeout(0)
  t.jobs = jobs
  for (const name of names) {
    const args = [...plainNode, join(folder, `${name}.test.js`)]
    t.sub(Spawn, { name, command: 'env', args, env, timeout, buffered: jobs > 1 })
  }
}
