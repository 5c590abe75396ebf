/** Checks backward compatibility: the current build must still provide everything listed in released-surface.json. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'tap'
import { breakingChanges } from './fields.ts'
import { type Surface, surfaceOf } from './surface.ts'

const root = resolve(import.meta.dirname, '../../..')
const released = JSON.parse(readFileSync(resolve(root, 'test/release/released-surface.json'), 'utf8')) as Surface

test('the released public API is still available', async (t) => {
  const today = await surfaceOf(root)
  for (const part of Object.keys(released) as (keyof Surface)[]) {
    t.strictSame(breakingChanges(released[part], today[part]), [], part)
  }
})

test('the comparison reports removals and changes, and ignores additions', async (t) => {
  const was = { flags: ['--json'], codes: { BAD: { status: 400 } }, host: null }
  t.strictSame(
    breakingChanges(was, { flags: ['--new', '--json'], codes: { BAD: { status: 400 }, NEW: {} }, host: 'a' }),
    [],
  )
  t.strictSame(breakingChanges(was, { flags: [], codes: { BAD: { status: 409 } } }), [
    '/flags: --json is gone',
    '/codes/BAD/status is 409 and was 400',
  ])
  t.strictSame(breakingChanges(was, { codes: {} }), ['/flags is gone', '/codes/BAD is gone'])
})
