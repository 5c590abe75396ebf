/** Runs the examples and compares their output with the `→` comments in their source. */
import { readdir, readFile } from 'node:fs/promises'
import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { test } from 'tap'
import { FreshFolder, printedBy } from './fresh-folder.ts'

/**
 * Returns a Node.js binary that has the given built-in module, installing Node.js 24 if the current version lacks it.
 */
async function nodeWith(module: string): Promise<string> {
  if (isBuiltin(module)) return 'node'
  const { nodeOf } = (await import(new URL('../../../scripts/node-of.js', import.meta.url).href)) as {
    nodeOf: (major: string) => string
  }
  return nodeOf('24')
}

test('every example prints the output that its comments show', async (t) => {
  const folder = await FreshFolder.with(t, 'examples')
  const examples = (await readdir(folder.path)).filter((file) => file.endsWith('.js'))
  t.ok(examples.length > 5, 'the examples were found')
  for (const file of examples) {
    const text = await readFile(join(folder.path, file), 'utf8')
    const node = await nodeWith(text.includes("'node:sqlite'") ? 'node:sqlite' : 'node:fs')
    t.equal(await folder.run(`${node} --disable-warning=ExperimentalWarning ${file}`), printedBy(text), file)
  }
  // Run the k6 example on Node.js with the replacement modules in test/k6.
  const load = await folder.run(`node ${join(import.meta.dirname, '../k6/run.js')} k6/load.js`)
  t.match(load, '✓')
  t.notMatch(load, '✗')
})

test('two NestJS instances share cached responses and invalidations', async (t) => {
  const folder = await FreshFolder.with(t, 'nest')
  t.equal(await folder.run('tsc'), '', 'the example compiles')
  const text = await readFile(join(folder.path, 'src/two-instances.ts'), 'utf8')
  t.equal(await folder.run('node dist/two-instances.js'), printedBy(text), 'two-instances.js')
})
