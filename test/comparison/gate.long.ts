import t, { test } from '#tap'
import { gateRows } from './rows.ts'
import { testRows } from './test-rows.ts'

const timeout = 1_800_000
t.setTimeout(timeout)

test('no simulated program is worse off than with the previous release', { timeout }, (t) => testRows(t, gateRows()))
