import { readFileSync } from 'node:fs'
import { test } from 'tap'
import { clockBugs, plantedBugs } from './replication/planted-bugs.ts'

test('the code that each planted bug replaces occurs exactly once in its file', async (t) => {
  const folder = new URL('.', import.meta.resolve('#node/index.js'))
  for (const { name, file, find } of [...plantedBugs, ...clockBugs]) {
    const text = readFileSync(new URL(`.${file}`, folder), 'utf8')
    t.equal(text.split(find).length, 2, name)
  }
})
