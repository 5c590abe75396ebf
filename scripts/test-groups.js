/**
 * Writes what `npm test` runs: for each folder of tests one file that imports all of them. To start a process and load the node's
 * packages takes longer than most tests do. Each test file runs by itself as well.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { posix, sep } from 'node:path'

/** These have a process each: they take long, measure time, or change what all in a process share. */
const alone =
  /^(chaos|fleet|node\/tuning)\/|^cli\/[^/]*$|^sdk\/(failure|fake-timers|ticks|diagnostics|time\/deadlines)\./
const tests = new URL('../test/', import.meta.url)
const folder = new URL('dist/groups/', tests)

const groups = new Map()
for (const path of readdirSync(tests, { recursive: true }).sort()) {
  const file = path.replaceAll(sep, '/')
  if (!file.endsWith('.test.ts')) continue
  const name = alone.test(file) ? file.replace('.test.ts', '') : posix.dirname(file).replace('.', 'project')
  groups.set(name, `${groups.get(name) ?? ''}import '../${file.replace(/ts$/, 'js')}'\n`)
}
rmSync(folder, { recursive: true, force: true })
mkdirSync(folder, { recursive: true })
for (const [name, imports] of groups) writeFileSync(new URL(`${name.replaceAll('/', '.')}.test.js`, folder), imports)
