import { readdir, readFile } from 'node:fs/promises'
import { Cache } from '#sdk/cache.js'
import { Ringhold } from '#sdk/client.js'
import { Hash } from '#sdk/collections/hash.js'
import { Limiter } from '#sdk/collections/limiter.js'
import { MemberSet } from '#sdk/collections/member-set.js'
import { SortedSet } from '#sdk/collections/sorted-set.js'
import { settingsOf } from '#sdk/options.js'
import { type ErrorEntry, errorTable } from '#sdk/protocol/index.js'
import { test } from '#tap'

const reference = await readFile(new URL('../../docs/sdk.md', import.meta.url), 'utf8')
const errorsPage = await readFile(new URL('../../docs/errors.md', import.meta.url), 'utf8')

/** Returns the rows of the table under a heading of a page, as arrays of cells without backticks. */
function tableOf(page: string, heading: string): string[][] {
  const section = page.split(`\n## ${heading}\n`)[1]?.split('\n## ')[0] ?? ''
  const rows = section.split('\n').filter((line) => line.startsWith('| '))
  return rows
    .slice(1)
    .filter((row) => !row.startsWith('| --'))
    .map((row) =>
      row
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim().replace(/^`|`$/g, '')),
    )
}

test('the SDK reference gives the same defaults and error properties as the code', async (t) => {
  const { seeds, hasDefaultTimeout, hasDefaultConnectTimeout, explicitLimits, ...settings } = settingsOf({
    nodes: 'http://a',
  })
  const options = tableOf(reference, 'Client options').map(([name = '', value = '']) => [name, value])
  const expected = Object.entries(settings).map(([name, value]) => [
    name,
    (JSON.stringify(value) ?? '—').replaceAll('"', "'"),
  ])
  t.strictSame(options, [['nodes', '—'], ...expected])

  const table: Record<string, ErrorEntry> = errorTable
  const errors = tableOf(errorsPage, 'Codes of the SDK')
  t.ok(errors.length > 10)
  for (const [codes = '', , defaults = ''] of errors) {
    const expected = [defaults.includes('retryable'), defaults.includes('unknown outcome') ? 'unknown' : 'no']
    for (const code of codes.split('`, `')) {
      t.same([table[code]?.retryable, table[code]?.executed], expected, code)
    }
  }
})

test('the SDK reference has a signature for every method, and the manual an example that runs', async (t) => {
  const docs = new URL('../../docs/', import.meta.url)
  const names = (await readdir(docs)).filter((name) => name.endsWith('.md'))
  const manual = (await Promise.all(names.map((name) => readFile(new URL(name, docs), 'utf8')))).join('')
  const examples = manual.match(/<!-- runs .*?\n```$/gms)?.join('') ?? ''
  const methods = [Cache.prototype, Ringhold.prototype]
    .flatMap((prototype) => Object.entries(Object.getOwnPropertyDescriptors(prototype)))
    .filter(([name, { value }]) => name !== 'constructor' && typeof value === 'function')
  t.ok(methods.length > 20)
  const sections = reference.split(/^#+ /m)
  for (const [name] of methods) {
    const section = sections.find((text) => text.split('\n', 1)[0]?.split(', ').includes(`\`${name}\``)) ?? ''
    t.match(section, new RegExp(`^${name}[<(]`, 'm'), `the signature of ${name}`)
    t.ok(section.includes('<!-- runs ') || examples.includes(`.${name}(`), `an example of ${name}`)
  }
})

test('the SDK reference describes every method of a handle', async (t) => {
  const methodsOf = (prototype: object) =>
    Object.getOwnPropertyNames(prototype).filter((name) => name !== 'constructor')
  for (const { name, prototype } of [Hash, MemberSet, SortedSet]) {
    const section = reference.split(`\n### \`${name}\`\n`)[1]?.split('\n#')[0] ?? ''
    t.strictSame(section.match(/(?<=^\| `)\w+(?=\()/gm)?.sort(), methodsOf(prototype).sort(), name)
  }
  const sections = reference.matchAll(/^#### `limiter\.(\w+)`\n\n```ts\n\1\([^`]+```\n\n[A-Z]/gm)
  t.strictSame([...sections].map(([, method]) => method).sort(), methodsOf(Limiter.prototype).sort())
})
