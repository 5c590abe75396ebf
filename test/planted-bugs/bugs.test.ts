import { existsSync, readFileSync } from 'node:fs'
import { test } from '#tap'
import { passingPlans, planNamed } from '../sim/replication/stored-plans.ts'
import { plantedBugs } from './bugs.ts'
import { catchIn, failureOfTest, firstCatch } from './run-planted.ts'

test('the code that each planted bug replaces occurs exactly once in its file', async (t) => {
  for (const { name, file, find } of plantedBugs)
    t.equal(readFileSync(new URL(import.meta.resolve(file)), 'utf8').split(find).length, 2, name)
})

test('each planted bug names a plan or a test file that must pass for every commit', async (t) => {
  for (const { name, caughtBy } of plantedBugs) {
    if (typeof caughtBy !== 'object') t.ok(passingPlans.includes(caughtBy), name)
    else t.ok(caughtBy.file.endsWith('.test') && existsSync(new URL(`../${caughtBy.file}.ts`, import.meta.url)), name)
  }
})

test('no two planted bugs have the same name', async (t) => {
  t.equal(new Set(plantedBugs.map(({ name }) => name)).size, plantedBugs.length)
})

test('a replacement that does not fit the code does not count as a caught bug', async (t) => {
  const find = 'export class NodeClock'
  const exits = { file: '#node/runtime/node-clock.js', find, replace: `process.exit(1); ${find}` }
  await t.rejects(failureOfTest(exits, { file: 'sim/suspend.test', title: 'suspend' }), /did not finish/)
  const unknownName = { file: '#node/store/hybrid-clock.js', find: 'next(wallMs) {', replace: 'next(wallMs) { absent;' }
  await t.rejects(firstCatch(unknownName, [planNamed(1)]), /does not fit .* absent is not defined/)
})

test('only a failed assertion or the expected error counts as a caught bug', async (t) => {
  const failed = (title: string, ...fields: string[]) =>
    ['# Subtest: a test', `not ok 1 - ${title}`, ...['---', ...fields, '...'].map((line) => `  ${line}`)].join('\n    ')
  const thrown = failed('the buffer is detached', 'tapCaught: returnedPromiseRejection')
  t.equal(catchIn('ok 1 - a test'), undefined)
  t.match(catchIn(failed('should be equal')), /should be equal/)
  t.match(catchIn(thrown, /detached/), /detached/)
  for (const [output, sign] of [
    [thrown, undefined],
    [failed('should be equal', 'source: |', '  t.ok(isIntact)'), /isIntact/],
    [`${failed('should be equal')}\n${failed('the value is intact')}`, /intact/],
  ] as const)
    t.throws(() => catchIn(output, sign), /for another reason/)
  for (const output of [
    failed('timeout!', 'expired: a test'),
    failed('timed out after 120000 ms waiting until the reply has come'),
    'not ok - sim/suspend.test hung for 485 s in "a test"',
    'not ok - the process ended with SIGSEGV',
  ])
    t.throws(() => catchIn(output, /not ok/), /did not finish/)
})
