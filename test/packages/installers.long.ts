/** Follows each way to install of docs/getting-started.md, with this machine's npm, with npm 12 and with pnpm 12. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { patienceMs } from '#support/until.ts'
import tap, { test } from '#tap'
import { installerEnv, npmInstall } from '../lockfiles/install.ts'
import { root } from '../lockfiles/projects.ts'

const timeout = 10 * patienceMs
const guide = readFileSync(join(root, 'docs/getting-started.md'), 'utf8')
const blockOf = (language: string) => new RegExp(`\`\`\`${language}\n([^\`]*)`).exec(guide)?.[1] ?? ''
const top = mkdtempSync(join(tmpdir(), 'ringhold-installers-'))
tap.teardown(() => rmSync(top, { recursive: true, force: true }))
const tools = mkdtempSync(join(top, 'tools-'))
await npmInstall('installers', tools, [])
const newerPath = `${join(tools, 'node_modules/.bin')}${delimiter}${process.env.PATH}`

async function run(cwd: string, PATH: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd, env: { ...installerEnv, PATH }, timeout })).stdout
}

function application(files: Record<string, string> = {}): string {
  const folder = mkdtempSync(join(top, 'application-'))
  for (const [name, text] of Object.entries({ 'package.json': '{ "name": "shop" }', ...files }))
    writeFileSync(join(folder, name), text)
  return folder
}

const useSdk = `console.log(typeof (await import('@ringhold/sdk')).Ringhold)`
const useAll = `
  import { execFileSync } from 'node:child_process'
  import { createTestFleet } from '@ringhold/cache-node/testing'
  await using fleet = await createTestFleet({ nodes: 1 })
  execFileSync('node_modules/.bin/ringhold', ['members', '--seeds', fleet.urls[0]])
  ${useSdk}`
const outputOf = (folder: string, script: string) => run(folder, newerPath, 'node', '--input-type=module', '-e', script)

const clone = join(top, 'ringhold')
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const release = join(clone, 'release', `ringhold-${version}`)
const packed = () => readdirSync(release).flatMap((file) => (file.endsWith('.tgz') ? join(release, file) : []))

test('npm 12 builds a fresh clone, links the CLI and packs the release', { timeout }, async (t) => {
  await run(top, newerPath, 'git', 'clone', '--quiet', root, clone)
  t.match(await run(clone, newerPath, 'npm', '--version'), /^12\./)
  await run(clone, newerPath, 'npm', 'ci')
  await run(clone, newerPath, 'npm', 'install', '--global', '--prefix', top, './cli')
  t.equal(await run(top, newerPath, join(top, 'bin/ringhold'), '--version'), `${version}\n`)
  await run(clone, newerPath, 'npm', 'run', 'release', '--', '--no-image')
  t.equal(packed().length, 3)
})

for (const [name, PATH] of Object.entries({ "this machine's npm": process.env.PATH, 'npm 12': newerPath })) {
  const ways = {
    'the packed SDK': () => [packed().filter((file) => file.includes('ringhold-sdk-')), useSdk],
    'the three packed files': () => [packed(), useAll],
    'a link to the SDK': () => [[join(clone, 'sdk')], useSdk],
    'the git URL': () => [[`git+${pathToFileURL(clone).href}`], useAll, { '.npmrc': blockOf('ini') }],
  }
  for (const [way, stepsOf] of Object.entries(ways))
    test(`${name} installs ${way}, and so does a later npm ci`, { timeout }, async (t) => {
      const [packages, script, files] = stepsOf()
      const folder = application(files)
      for (const args of [['install', ...packages], ['ci']]) {
        await run(folder, PATH, 'npm', ...args)
        t.equal(await outputOf(folder, script), 'function\n', args[0])
      }
    })
}

test('pnpm 12 installs the three packed files, also from its lockfile', { timeout }, async (t) => {
  const folder = application({ 'pnpm-workspace.yaml': blockOf('yaml').replaceAll('/path/to/ringhold', clone) })
  for (const args of [
    ['add', ...packed()],
    ['install', '--frozen-lockfile'],
  ]) {
    rmSync(join(folder, 'node_modules'), { recursive: true, force: true })
    await run(folder, newerPath, 'pnpm', ...args, '--store-dir', join(top, 'store'))
    t.equal(await outputOf(folder, useAll), 'function\n', args[0])
  }
})
