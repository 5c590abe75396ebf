/** Runs the SDK's integration tests again, through one load balancer with a path prefix (see integration/client.ts). */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from '#tap'
import { runGroup } from '../suite/run-group.ts'

const folder = join(import.meta.dirname, '..')
const source = join(folder, 'integration')
const files = readdirSync(source)
  .filter((name) => name.endsWith('.test.ts') && readFileSync(join(source, name), 'utf8').includes("'./client.ts'"))
  .map((name) => `integration/${name.slice(0, -'.ts'.length)}`)

for (const transport of ['stream', 'post']) {
  test(`the integration tests pass through one address (${transport})`, async (t) => {
    const { pass, fail, output } = await runGroup(
      { name: `one-address-${transport}`, lane: 'real-time', files },
      {
        folder,
        log: join(folder, `../.tap/logs/one-address-${transport}.log`),
        env: { ...process.env, ALL_CASES: '', ONE_ADDRESS: transport },
        flags: [],
        limits: { stallMs: 110_000, graceMs: 5_000 },
        // The gate runs the tests that need direct routing.
        allowsSkips: true,
        signal: new AbortController().signal,
      },
    )
    t.equal(fail, 0, 'no test fails', { failed: output.match(/^ *not ok .*$/gm) })
    t.ok(pass > 200, `${pass} assertions pass`)
    t.match(output, /RINGHOLD_FORWARDED/, 'the clients have found that only the load balancer can be reached')
  })
}
