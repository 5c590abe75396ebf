/**
 * Runs the compiled test files that GROUP_FILES lists in one process, because starting a process and loading the
 * packages takes longer than most tests, and so does compiling their code.
 */
import { pathToFileURL } from 'node:url'
import tap, { test } from 'tap'
import '#support/self-checks.js'
import { reportProgress } from './progress.ts'

// The files are not arguments, because tap makes the name of each `t.testdir()` from the arguments.
const files: string[] = JSON.parse(process.env.GROUP_FILES ?? '[]')

reportProgress(tap)

if (files.length === 1) await import(pathToFileURL(files[0] as string).href)
else {
  // This test lasts until all files are loaded. Otherwise tap could end while a file waits at a top-level `await`.
  test('all files of the group load', async (t) => {
    for (const file of files) await t.resolves(import(pathToFileURL(file).href), file)
  })
}
