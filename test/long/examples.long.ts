/**
 * What the documents print works as printed. Code blocks under the mark below run here against a local fleet, on other ports:
 * `sh` as one script, `js` as a program of an application that has the SDK. What stands behind `→` in them is what they print,
 * in this order.
 */
import { execFile } from 'node:child_process'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { test } from 'tap'
import { plainNode } from '#support/plain-node.js'
import { patienceMs } from '#support/until.js'
import { startFleet } from '../cli/ringhold.ts'

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../../..')
const blocks = /<!-- runs as printed -->\n```(\w+)\n(.*?)```/gs

/** With exit code 4 the command says that the fleet is not whole, as it is after `kill`. Any other failure ends a script. */
const untilFailure = `trap 'status=$?; [ $status = 4 ] || exit $status' ERR\n`

interface Example {
  readonly page: string
  readonly language: string
  readonly text: string
}

async function examplesOf(page: string): Promise<Example[]> {
  const text = await readFile(join(root, page), 'utf8')
  return [...text.matchAll(blocks)].map(([, language = '', text = '']) => ({ page, language, text }))
}

test('the examples of the documents run as printed', { timeout: 5 * patienceMs }, async (t) => {
  const ofPackages = ['sdk', 'services/cache-node', 'cli'].map((folder) => `${folder}/README.md`)
  const pages = (await readdir(join(root, 'docs'))).flatMap((name) => (name.endsWith('.md') ? `docs/${name}` : []))
  const examples = (await Promise.all(['README.md', ...ofPackages, ...pages].map(examplesOf))).flat()
  t.ok(examples.length > 5, 'there are examples')
  const fleet = await startFleet(t)
  const port = Number(new URL(fleet.node('node-1').url).port)
  const env = { ...process.env, RINGHOLD_STATE_DIR: fleet.folder, NO_COLOR: '1' }
  // In here a program finds the SDK as it does in an application that has installed it.
  const folder = join(root, 'test/dist/examples')
  await mkdir(folder, { recursive: true })
  t.teardown(() => rm(folder, { recursive: true, force: true }))

  for (const { page, language, text } of examples) {
    const here = text.replace(/127\.0\.0\.1:700(\d)/g, (_, digit) => `127.0.0.1:${port + Number(digit) - 1}`)
    const program = join(folder, 'example.mjs')
    await writeFile(program, here)
    const words =
      language === 'js' ? [...plainNode, program] : ['-u', 'NODE_OPTIONS', 'bash', '-c', `${untilFailure}${here}`]
    const { stdout } = await run('env', words, { cwd: root, env, timeout: patienceMs })
    let at = 0
    for (const [, expected = ''] of text.matchAll(/→ (.+)/g)) {
      const found = stdout.indexOf(expected, at)
      t.ok(found >= 0, `${page}: ${expected}`, found < 0 ? { stdout } : {})
      at = Math.max(at, found)
    }
  }
})
