/** The examples run as their files say: what stands behind `→` is what they print, in this order. */
import { readdir, readFile } from 'node:fs/promises'
import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { test } from 'tap'
import { FreshFolder } from './fresh-folder.ts'

/** The program for what this Node.js does not have. */
async function nodeWith(module: string): Promise<string> {
  if (isBuiltin(module)) return 'node'
  const { nodeOf } = (await import(new URL('../../../scripts/node-of.js', import.meta.url).href)) as {
    nodeOf: (major: string) => string
  }
  return nodeOf('24')
}

/** What a program says that it prints. */
function printedBy(text: string): string {
  return [...text.matchAll(/→ ([^→\n]+?) *(?=→|$)/gm)].map(([, line]) => `${line}\n`).join('')
}

test('every example runs, and prints what it says', async (t) => {
  const folder = await FreshFolder.with(t, 'examples', '@ringhold/cache-node')
  const examples = (await readdir(folder.path)).filter((file) => file.endsWith('.js'))
  t.ok(examples.length > 5, 'they are where this test looks for them')
  for (const file of examples) {
    const text = await readFile(join(folder.path, file), 'utf8')
    const node = await nodeWith(text.includes("'node:sqlite'") ? 'node:sqlite' : 'node:fs')
    t.equal(await folder.run(`${node} --disable-warning=ExperimentalWarning ${file}`), printedBy(text), file)
  }
  // Without k6, see test/k6.
  const load = await folder.run(`node ${join(import.meta.dirname, '../k6/run.js')} k6/load.js`)
  t.match(load, '✓')
  t.notMatch(load, '✗')
})

// Builds of Next.js report to its makers otherwise.
process.env.NEXT_TELEMETRY_DISABLED = '1'

test('two processes of a Next.js application share pages, results and what is invalidated', async (t) => {
  const folder = await FreshFolder.with(t, 'examples/next')
  const built = await folder.run('next build')
  const text = await readFile(join(folder.path, 'two-processes.js'), 'utf8')
  t.equal(await folder.run('node two-processes.js'), printedBy(text), 'two-processes.js', { built })
})
