import { execFile } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, resolve, sep } from 'node:path'
import { promisify } from 'node:util'
import { test } from 'tap'
import { filesOfArea, testFilesIn } from './suite/plan.ts'

const root = resolve(import.meta.dirname, '../..')
const manual = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.md'))
  .map((name) => name.replaceAll(sep, '/'))
const pages = [
  ...['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md'],
  ...['sdk', 'services/cache-node', 'cli', 'examples', 'bench', 'chaos', 'k6'].map((folder) => `${folder}/README.md`),
  ...manual.map((name) => `docs/${name}`),
]

/** Returns a document's text without its code blocks. */
function textOf(page: string): string {
  return readFileSync(join(root, page), 'utf8').replace(/^```.*?^```/gms, '')
}

/** Returns the link anchors that GitHub generates from a page's headings. */
function anchorsOf(page: string): string[] {
  const headings = [...textOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) => heading.toLowerCase())
  return headings.map((heading) => heading.replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-'))
}

test('the tables of variables and errors and the CLI reference match the code', async (t) => {
  await t.resolves(promisify(execFile)(process.execPath, ['scripts/docs-tables.js', '--check'], { cwd: root }))
})

test('every link between documents has an existing target', async (t) => {
  for (const page of pages) {
    for (const [, link = ''] of textOf(page).matchAll(/\]\(((?!https?:)[^)]+)\)/g)) {
      const [path = '', anchor] = link.split('#')
      const target = path === '' ? page : join(dirname(page), path)
      t.ok(existsSync(join(root, target)), `${page}: ${link}`)
      if (anchor !== undefined) t.ok(anchorsOf(target).includes(anchor), `${page}: ${link}`)
    }
  }
})

test('the index lists every page of the manual', async (t) => {
  const index = textOf('docs/README.md')
  const unlisted = manual.filter((name) => name !== 'README.md' && !index.includes(`](${name})`))
  t.strictSame(unlisted, [], 'add these to docs/README.md')
})

test('every npm script and every test that a document names exists', async (t) => {
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { scripts: object }
  const tests = testFilesIn(readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }))
  for (const page of pages) {
    const text = readFileSync(join(root, page), 'utf8')
    for (const [, name = ''] of text.matchAll(/npm run ([a-z0-9:]+)/g))
      t.ok(name in scripts, `${page}: npm run ${name}`)
    for (const [command, area = ''] of text.matchAll(/(?:npm test -- |test\/dist\/)(\w[\w/.-]*)/g))
      t.doesNotThrow(() => filesOfArea(tests, area), `${page}: ${command}`)
  }
})
