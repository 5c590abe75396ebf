/**
 * Tests the scripts in k6/ against a real fleet without k6, by running them on Node.js with replacements for k6's
 * modules.
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Fleet } from '#chaos/fleet.ts'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'

const run = promisify(execFile)

test('all k6 scripts pass against a fleet, including failover with a killed node', async (t) => {
  const fleet = await Fleet.start({ size: 3, spare: 0 })
  t.teardown(() => fleet.end())
  const load = { KEYS: '50', RATE: '50', DURATION: '1s', P99_MS: `${patienceMs}`, FACTOR: '2', HOLD_SECONDS: '1' }
  const env = { ...process.env, NODES: fleet.urls.join(','), TTL_MS: '50', LIMIT: '1', PERIOD_MS: '600000', ...load }
  for (const name of ['smoke', 'steady', 'spike', 'hot-key', 'limiter', 'soak', 'failover']) {
    // Kill the last node, so that the first URL in NODES stays reachable.
    if (name === 'failover') setTimeout(() => fleet.kill(2), 500)
    // The runner exits with a non-zero code if a threshold fails, which rejects this promise.
    const { stdout } = await run(process.execPath, [join(import.meta.dirname, 'run.ts'), name], { env })
    t.match(stdout, '✓ dropped_iterations', name)
    if (name === 'soak') t.match(stdout, '✓ ringhold_writes: count>0')
    if (name === 'limiter') t.match(stdout, /allowed +\d\d?\.\d\d %/, 'some requests are denied')
    t.notMatch(stdout, '✗', name)
  }
})
