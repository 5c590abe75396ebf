/** Node.js runs a test without checking its types, so a test that asserts one must be listed for `npm run lint`. */
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from '#tap'

const folder = resolve(import.meta.dirname, '..')
const read = (path: string) => readFileSync(join(folder, path), 'utf8')

test('the type checker reads every test that asserts a type', async (t) => {
  const { files } = JSON.parse(read('tsconfig.json'))
  const asserting = globSync('**/*.{test,long}.ts', { cwd: folder, exclude: ['**/node_modules'] }).filter((path) =>
    /\/\/ @ts-expect-error|(\)|\]|\}|const|\(\w+) satisfies \w/.test(read(path)),
  )
  t.ok(asserting.includes('integration/slips.test.ts'))
  t.strictSame(
    asserting.filter((path) => !files.includes(path) && join(folder, path) !== import.meta.filename),
    [],
    'add these to "files" in test/tsconfig.json',
  )
})
