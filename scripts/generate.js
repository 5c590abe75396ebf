/**
 * Regenerates the files that the repository records.
 *
 *       npm run generate                      the tables of the docs and the record of the SDK's types
 *       npm run generate -- NAME [ARGUMENT…]  one generator; the head of its script describes the arguments
 */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

const scripts = new Map([
  ['docs', 'docs-tables.js'],
  ['types', 'sdk-types.js'],
  ['surface', 'released-surface.js'],
  ['lockfiles', 'lockfiles.js'],
  ['pictures', 'console-pictures.js'],
  ['golden', 'golden-vectors.js'],
])

const [given, ...words] = process.argv.slice(2)
for (const name of given === undefined ? ['docs', 'types'] : [given]) {
  const script = scripts.get(name)
  if (script === undefined) {
    console.error(`There is no generator ${JSON.stringify(name)}. Use one of ${[...scripts.keys()].join(', ')}.`)
    process.exit(2)
  }
  const { status } = spawnSync(process.execPath, [join(import.meta.dirname, script), ...words], { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
