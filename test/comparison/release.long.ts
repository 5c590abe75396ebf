import t, { test } from '#tap'
import { releaseRows, releaseSeedsMin } from './rows.ts'
import { testRows } from './test-rows.ts'

const timeout = 3_000_000
t.setTimeout(timeout)

test('no program is worse off than with the previous release, in the simulator or on real nodes', { timeout }, (t) =>
  testRows(t, releaseRows(), releaseSeedsMin),
)
