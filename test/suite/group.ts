/**
 * Runs the compiled test files that its arguments name in one process, because starting a process and loading the
 * packages takes longer than most tests, and so does compiling their code.
 */
import { pathToFileURL } from 'node:url'
import { test } from 'tap'

// This test lasts until all files are loaded. Otherwise tap could end while a file waits at a top-level `await`.
test('all files of the group load', async (t) => {
  for (const file of process.argv.slice(2)) await t.resolves(import(pathToFileURL(file).href), file)
})
