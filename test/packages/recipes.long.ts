/** Runs the manual's recipes for GraphQL, database transactions and model replies with the real libraries. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import t, { test } from '#tap'
import { root } from '../lockfiles/projects.ts'
import { FreshFolder } from './fresh-folder.ts'
import { copyRecipe } from './printed-files.ts'

const folder = await FreshFolder.with(t, 'recipes')

/** Writes a recipe of examples/recipes as a module, which gets what it only declares from `globalThis`. */
function extract(recipe: string, file: string): void {
  const code = readFileSync(join(root, 'examples/recipes', recipe), 'utf8')
  const compilerOptions = { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ES2022 }
  writeFileSync(join(folder.path, file), ts.transpileModule(code, { compilerOptions }).outputText)
}

test('20,000 visitors of the GraphQL resolver get their messages, and leave nothing behind', async (t) => {
  extract('graphql.ts', 'graphql-recipe.js')
  const { grownBytes, ...counts } = JSON.parse(await folder.run('node --expose-gc graphql-visitors.js'))
  t.strictSame(counts, { received: { data: { orderChanged: { id: '7', state: 'sent' } } }, left: 20_000, open: 0 })
  t.ok(grownBytes < 20_000 * 50, `the heap has grown by ${grownBytes} bytes`)
})

test('the recipe for transactions never leaves an old or uncommitted price in the cache', async (t) => {
  extract('transactions.ts', 'transaction-recipe.js')
  // This program of Debian's package `postgresql` runs a command beside a temporary server.
  const output = await folder.run(['/usr/bin/pg_virtualenv', '-t', process.execPath, 'transactions.js'])
  t.strictSame(JSON.parse(/^\{.*/m.exec(output)?.[0] ?? output), {
    afterCommit: [10, 20],
    afterRollback: ['23514', 20],
    readBeforeCommit: [20, 30],
    slowLoader: [30, 40],
    fullPool: [50, 50],
  })
})

test('the recipe for model replies compiles, and one visitor cannot cancel the reply of the others', async (t) => {
  copyRecipe('model-replies.ts', folder.path)
  const program = ts.createProgram([join(folder.path, 'model-replies.ts')], {
    strict: true,
    module: ts.ModuleKind.NodeNext,
    skipLibCheck: true,
    typeRoots: [join(root, 'node_modules/@types')],
    types: ['node'],
  })
  t.strictSame(
    ts.getPreEmitDiagnostics(program).map(({ messageText }) => messageText),
    [],
  )
  extract('model-replies.ts', 'model-recipe.js')
  const { reportsOfWholeResult, ...seen } = JSON.parse(await folder.run('node --no-warnings model-replies.js'))
  t.strictSame(seen, {
    visitors: ['AbortError', ...Array(5).fill('About lamps')],
    hit: { text: 'About lamps', finishReason: 'stop' },
    modelHadSignal: [true],
    callsForCutOffReply: 2,
    embeddings: [true, true],
    embeddingCalls: 1,
    embeddingBytes: 8_212,
    reports: [],
  })
  t.match(reportsOfWholeResult, [/without its getters.*"text"/], 'a whole result of `generateText` is warned of')
})
