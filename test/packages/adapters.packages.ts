/** Tests the SDK's adapters with the real libraries that they integrate with. */
import { test } from 'tap'
import { FreshFolder } from './fresh-folder.ts'

test("the adapters pass the libraries' own test suites and the integration tests", async (t) => {
  const folder = await FreshFolder.with(t, 'test/packages/adapters')
  for (const suite of ['vitest run --testTimeout=60000 --no-file-parallelism', 'node bentocache.js']) {
    const output = await folder.run(suite)
    t.match(output, /passed/i, suite)
    t.notMatch(output, /failed/i, suite)
  }
})
