/**
 * Generates the groups that test/suite runs: one file per test folder, which imports all tests in that folder. Grouping
 * saves time because starting a process and loading the node's packages takes longer than most tests. Each test file
 * can still be run on its own.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { posix, sep } from 'node:path'

/** Tests that get their own process, because they are slow, measure time or modify process-wide state. */
const alone =
  /^(chaos|end-to-end|node\/runtime\/tuning)\/|^cli\/(commands\/|local-fleet\/)?[^/]*$|\/(failure|fake-timers|ticks|diagnostics|deadlines)\./
const tests = new URL('../test/', import.meta.url)
const folder = new URL('dist/groups/', tests)

const groups = new Map()
for (const path of readdirSync(tests, { recursive: true }).sort()) {
  const file = path.replaceAll(sep, '/')
  if (!file.endsWith('.test.ts')) continue
  const name = alone.test(file) ? file.replace('.test.ts', '') : posix.dirname(file).replace('.', 'project')
  groups.set(name, [...(groups.get(name) ?? []), `../${file.replace(/ts$/, 'js')}`])
}
rmSync(folder, { recursive: true, force: true })
mkdirSync(folder, { recursive: true })
for (const [name, files] of groups)
  writeFileSync(new URL(`${name.replaceAll('/', '.')}.test.js`, folder), entryOf(files))

/**
 * Returns the source of a group. Its first test lasts until all files are loaded. Otherwise tap could end the group
 * while a file is still waiting at a top-level `await`.
 */
function entryOf(files) {
  return `import { test } from 'tap'
test('all files of the group load', async (t) => {
  for (const file of ${JSON.stringify(files)}) await t.resolves(import(file), file)
})
`
}
