import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { test } from '#tap'

const { ExecutedCode } = await import(import.meta.resolve('../../scripts/coverage/executed.js'))
const { coverageOf, gapsOf } = await import(import.meta.resolve('../../scripts/coverage/sources.js'))

const library = `export function lengthOf(word: string): number {
  if (word === 'never')
    return -1
  if (word === 'exits')
    return 5
  // A comment is not a line of code.
  return word.length || Date.now()
}
export function removedByTheBundler(): number {
  return 0
}`
const program = `import { lengthOf } from './library.ts'
console.log(lengthOf(process.argv[2]))
if (process.argv[2] === 'killed') setTimeout(() => {}, 60_000), process.kill(process.pid, 'SIGUSR2')`

test('coverage has the lines of a minified bundle that ran in any process, also in a killed one', async (t) => {
  const folder = t.testdir({ 'library.ts': library, 'program.ts': program, raw: { 'partial.json': '{"result":[' } })
  const [raw, outfile, source] = [join(folder, 'raw'), join(folder, 'bundle.mjs'), join(folder, 'library.ts')]
  await build({ entryPoints: [join(folder, 'program.ts')], outfile, bundle: true, minify: true, sourcemap: true })
  const executed = new ExecutedCode([folder])
  const run = (word: string) => {
    const words = ['--import', import.meta.resolve('#support/save-coverage.ts'), outfile, word]
    const { signal } = spawnSync(process.execPath, words, { env: { NODE_V8_COVERAGE: raw } })
    t.equal(executed.takeFiles(raw), 1, 'one file is incomplete')
    return [signal, { ...coverageOf([source], executed.positions()).fileCoverageFor(source).getLineCoverage() }]
  }
  t.strictSame(run('exits'), [null, { 2: 1, 3: 0, 4: 1, 5: 1, 7: 0, 10: 0 }])
  t.strictSame(run('killed'), ['SIGKILL', { 2: 1, 3: 0, 4: 1, 5: 1, 7: 1, 10: 0 }])
  const file = coverageOf([source], executed.positions()).fileCoverageFor(source)
  t.equal(gapsOf(file), 'not reached 3, 10; partly reached 7')
  t.strictSame(readdirSync(raw), ['partial.json'], 'the merged files are deleted')
})
