/** Checks that the packages which tests install are locked. `npm run generate -- lockfiles` repairs a lockfile that is outdated. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { testedNodeVersions } from '#node/runtime/tuning/v8-flags.js'
import { test } from '#tap'
import { unlockedIn } from '../lockfiles/install.ts'
import {
  manifestOf,
  type NpmLockfile,
  type NpmProjectName,
  npmLockfileOf,
  npmProjects,
  type PipProjectName,
  pipHeaderOf,
  pipLockfileOf,
  pipProjects,
  root,
} from '../lockfiles/projects.ts'

const advice = 'run `npm run generate -- lockfiles` if this fails'
const npmNames = Object.keys(npmProjects) as NpmProjectName[]
const pipNames = Object.keys(pipProjects) as PipProjectName[]

/** Returns the folders below a folder that have a file of the given name, apart from installed and compiled ones. */
function foldersWith(file: string, folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (!entry.isDirectory()) return entry.name === file ? [folder] : []
    return /^(node_modules|dist|\..*)$/.test(entry.name) ? [] : foldersWith(file, `${folder}/${entry.name}`)
  })
}

test('every package.json and requirements.txt of the tests and examples belongs to a locked project', async (t) => {
  const found = (file: string) => ['test', 'examples', 'site'].flatMap((top) => foldersWith(file, top)).sort()
  // The test of examples/next installs test/packages/next, which names the lowest supported version of Next.js.
  const folders = [...Object.values(npmProjects).map(({ folder }) => folder), 'examples/next']
  t.strictSame(found('package.json'), folders.sort(), 'list a new folder in test/lockfiles/projects.ts')
  t.strictSame(found('requirements.txt'), Object.values(pipProjects).sort())
})

test('every npm lockfile matches its package.json, and has a hash for each package', async (t) => {
  for (const name of npmNames) {
    const { '': project, ...packages } = (JSON.parse(readFileSync(npmLockfileOf(name), 'utf8')) as NpmLockfile).packages
    const { dependencies, devDependencies } = manifestOf(name)
    t.strictSame(
      [project?.dependencies, project?.devDependencies],
      [dependencies, devDependencies],
      `${name}: ${advice}`,
    )
    // A bundled package is covered by the hash of the package that contains it.
    const paths = Object.keys(packages).filter((path) => !packages[path]?.inBundle)
    const wrong = paths.filter((path) => path.includes('@ringhold/') || !packages[path]?.integrity)
    t.strictSame(wrong, [], `${name}: ${paths.length} third-party packages`)
  }
})

test('every pip lockfile matches its requirements.txt, and has only exact versions', async (t) => {
  for (const name of pipNames) {
    const text = readFileSync(pipLockfileOf(name), 'utf8')
    t.equal(text.replace(/^[\w.-]+==[\w.]+\n/gm, ''), pipHeaderOf(name), `${name}: ${advice}`)
    for (const [, required] of pipHeaderOf(name).matchAll(/^# ([\w.-]+)/gm))
      t.match(text, new RegExp(`^${required}==`, 'im'), `${name}: ${required}`)
  }
})

test('Go, Helm, the generators and every tested version of Node.js have an exact version', async (t) => {
  const { node, ...others } = JSON.parse(readFileSync(join(root, 'test/lockfiles/programs.json'), 'utf8'))
  for (const name of ['go', 'helm', 'oapi-codegen', 'oapi-codegen-runtime', 'openapi-generator'])
    t.match(others[name], /^\d+\.\d+\.\d+$/, name)
  for (const major of testedNodeVersions) t.match(node[major], new RegExp(`^${major}\\.\\d+\\.\\d+$`), advice)
})

test('no lockfile names a host', async (t) => {
  for (const path of [...npmNames.map(npmLockfileOf), ...pipNames.map(pipLockfileOf)])
    t.strictSame(readFileSync(path, 'utf8').match(/.*(:\/\/|"resolved":).*/g), null, path.slice(root.length + 1))
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'))
  const sources = Object.values<{ resolved?: string }>(packages).flatMap(({ resolved }) => resolved ?? [])
  t.strictSame(
    sources.filter((source) => source.includes(':')),
    [],
    'package-lock.json: install with --omit-lockfile-registry-resolved',
  )
})

test('an installed package counts as unlocked if its version is not in the lockfile', async (t) => {
  const folder = t.testdir()
  const { packages }: NpmLockfile = JSON.parse(readFileSync(npmLockfileOf('installed'), 'utf8'))
  const added = { 'node_modules/@ringhold/cli': '9.0.0', 'node_modules/@ringhold/cli/node_modules/undici': '0.0.1' }
  for (const [path, version] of Object.entries(added)) packages[path] = { version }
  mkdirSync(join(folder, 'node_modules'))
  writeFileSync(join(folder, 'node_modules/.package-lock.json'), JSON.stringify({ packages }))
  t.strictSame(unlockedIn('installed', folder), ['undici@0.0.1'])
})
