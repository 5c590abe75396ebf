/** Tests the SDK's adapters with the real libraries that they integrate with. */
import { join, resolve } from 'node:path'
import { test } from 'tap'
import { releasedBuild, releases } from '../long/released-build.ts'
import { FreshFolder } from './fresh-folder.ts'

test("the adapters pass the libraries' own test suites, and the documented snippets compile", async (t) => {
  process.env.RELEASED_SDK = join(await releasedBuild(releases.previous), 'sdk/dist')
  const folder = await FreshFolder.with(t, 'test/packages/adapters', '@ringhold/cache-node')
  for (const suite of ['vitest run --testTimeout=60000 --no-file-parallelism', 'node bentocache.js']) {
    const output = await folder.run(suite)
    t.match(output, /passed/i, suite)
    t.notMatch(output, /failed/i, suite)
  }
  const page = resolve(import.meta.dirname, '../../../docs/adapters.md')
  t.match(await folder.run(`node snippets.js ${page}`), /^\d\d+ snippets compile\n$/, 'docs/adapters.md')
})
