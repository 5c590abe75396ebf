/** Runs the examples and compares their output with the `→` comments in their source. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from '#tap'
import { FreshFolder, printedBy } from './fresh-folder.ts'

test('every example prints the output that its comments show', async (t) => {
  const folder = await FreshFolder.with(t, 'examples')
  const examples = (await readdir(folder.path)).filter((file) => /\.[jt]s$/.test(file))
  t.ok(examples.length > 5, 'the examples were found')
  for (const file of examples) {
    const text = await readFile(join(folder.path, file), 'utf8')
    t.equal(await folder.run(['node', '--disable-warning=ExperimentalWarning', file]), printedBy(text), file)
  }
  // Run the k6 example on Node.js with the replacement modules in test/k6.
  const load = await folder.run(['node', join(import.meta.dirname, '../k6/run.ts'), 'k6/load.js'])
  t.match(load, '✓')
  t.notMatch(load, '✗')
})

test('two NestJS instances share cached responses and invalidations', async (t) => {
  const folder = await FreshFolder.with(t, 'nest')
  t.equal(await folder.run('tsc'), '', 'the example compiles')
  const text = await readFile(join(folder.path, 'src/two-instances.ts'), 'utf8')
  t.equal(await folder.run('node dist/two-instances.js'), printedBy(text), 'two-instances.js')
})
