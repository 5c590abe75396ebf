/**
 * Writes the files in test/lockfiles, with the newest versions that each project's ranges allow.
 *
 *       npm run generate -- lockfiles                      all projects, and the versions of programs such as Node.js
 *       npm run generate -- lockfiles adapters programs    only the named ones
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { testedNodeVersions } from '#node/runtime/tuning/v8-flags.js'
import { requirePrograms } from '#support/programs.ts'
import {
  manifestOf,
  npmLockfileOf,
  npmProjects,
  oapiCodegenModules,
  pipHeaderOf,
  pipLockfileOf,
  pipProjects,
  requirementsFileOf,
} from '../test/lockfiles/projects.ts'
import {
  newestGeneratorVersion,
  newestGoVersion,
  newestHelmVersion,
  newestNodeVersion,
  pinsFile,
} from './program-versions.js'

/** The fields of a locked package that can name a host. npm needs none of them to install it. */
const addressFields = ['resolved', 'funding', 'deprecated']
const jobs = [
  ...Object.keys(npmProjects).map((name) => ({ name, lock: lockNpm })),
  ...Object.keys(pipProjects).map((name) => ({ name, lock: lockPip })),
  { name: 'programs', lock: lockPrograms },
]

const names = [...new Set(jobs.map(({ name }) => name))]
const chosen = process.argv.length > 2 ? process.argv.slice(2) : names
const unknown = chosen.find((name) => !names.includes(name))
if (unknown !== undefined) {
  console.error(`lockfiles: unknown project ${unknown}; expected one of ${names.join(', ')}`)
  process.exit(2)
}

for (const { name, lock } of jobs.filter(({ name }) => chosen.includes(name))) {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-lockfile-'))
  try {
    lock(name, folder)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

function lockNpm(name, folder) {
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifestOf(name)))
  run(
    folder,
    'npm',
    'install',
    '--package-lock-only',
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  )
  const lockfile = JSON.parse(readFileSync(join(folder, 'package-lock.json'), 'utf8'))
  for (const entry of Object.values(lockfile.packages)) for (const field of addressFields) delete entry[field]
  write(npmLockfileOf(name), `${JSON.stringify(lockfile, undefined, 2)}\n`)
}

function lockPip(name, folder) {
  requirePrograms('python3')
  run(folder, 'python3', '-m', 'venv', 'venv')
  const options = ['--quiet', '--dry-run', '--ignore-installed', '--report', 'report.json']
  run(folder, 'venv/bin/pip', 'install', ...options, '-r', requirementsFileOf(name))
  const { install } = JSON.parse(readFileSync(join(folder, 'report.json'), 'utf8'))
  const pins = install.map(({ metadata }) => `${metadata.name.toLowerCase()}==${metadata.version}\n`)
  write(pipLockfileOf(name), pipHeaderOf(name) + pins.sort().join(''))
}

function lockPrograms(_name, folder) {
  requirePrograms('go', 'mvn')
  const node = Object.fromEntries(testedNodeVersions.map((major) => [major, newestNodeVersion(major)]))
  const modules = Object.entries(oapiCodegenModules).map(([name, module]) => [name, newestVersionOf(module, folder)])
  const pins = {
    go: newestGoVersion(),
    helm: newestHelmVersion(),
    node,
    ...Object.fromEntries(modules),
    'openapi-generator': newestGeneratorVersion(folder),
  }
  write(pinsFile, `${JSON.stringify(pins, undefined, 2)}\n`)
}

/** Returns the newest version of a Go module, without its leading "v". */
function newestVersionOf(module, cwd) {
  return JSON.parse(
    execFileSync('go', ['list', '-m', '-json', `${module}@latest`], { cwd, encoding: 'utf8' }),
  ).Version.slice(1)
}

function run(cwd, program, ...args) {
  execFileSync(program, args, { cwd, stdio: ['ignore', 'ignore', 'inherit'] })
}

function write(path, text) {
  writeFileSync(path, text)
  console.log(`wrote ${path}`)
}
