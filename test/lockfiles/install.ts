/**
 * Installs the third-party packages of a test from its lockfile. With NEWEST_LIBRARIES=1, it ignores the lockfile, and
 * installs the newest versions that the project's ranges allow.
 */
import { execFile } from 'node:child_process'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { requirePrograms } from '#support/programs.ts'
import { patienceMs } from '#support/until.ts'
import {
  manifestOf,
  type NpmLockfile,
  type NpmProjectName,
  npmLockfileOf,
  type PipProjectName,
  pipLockfileOf,
  requirementsFileOf,
} from './projects.ts'

const isLocked = process.env.NEWEST_LIBRARIES !== '1'

/** The environment of an installer. */
export const installerEnv: NodeJS.ProcessEnv = {
  ...process.env,
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  // npm's cache has the locked versions after one run, but its lists of versions may lack the newest ones.
  npm_config_prefer_offline: `${isLocked}`,
  npm_config_prefer_online: `${!isLocked}`,
}

/** Runs `npm install` for a project in a temporary folder. `args` are further options, and Ringhold's packages. */
export async function npmInstall(name: NpmProjectName, folder: string, args: readonly string[]): Promise<void> {
  writeNpmProject(name, folder)
  await run(folder, 'npm', 'install', ...args)
  checkLocked(name, folder)
}

/** Writes a project's package.json and package-lock.json to a folder. */
export function writeNpmProject(name: NpmProjectName, folder: string): void {
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifestOf(name)))
  if (isLocked) copyFileSync(npmLockfileOf(name), join(folder, 'package-lock.json'))
}

/** Throws if npm has installed a version that is not locked. `npm ci` would ensure that, but cannot add tarballs. */
export function checkLocked(name: NpmProjectName, folder: string): void {
  const others = isLocked ? unlockedIn(name, folder) : []
  if (others.length > 0)
    throw new Error(`${npmLockfileOf(name)} lacks ${others.join(', ')}; run \`npm run generate -- lockfiles\``)
}

/** Returns the third-party packages that are installed in a folder, and that the project's lockfile lacks. */
export function unlockedIn(name: NpmProjectName, folder: string): string[] {
  const locked = new Set(versionsIn(npmLockfileOf(name)))
  return versionsIn(join(folder, 'node_modules/.package-lock.json')).filter((each) => !locked.has(each))
}

/** Creates the virtual environment `venv` in a temporary folder, and installs a Python project's packages in it. */
export async function pipInstall(name: PipProjectName, folder: string): Promise<void> {
  requirePrograms('python3')
  await run(folder, 'python3', '-m', 'venv', 'venv')
  const source = isLocked ? ['--no-deps', '-r', pipLockfileOf(name)] : ['-r', requirementsFileOf(name)]
  await run(folder, 'venv/bin/pip', 'install', '--quiet', '--no-compile', ...source)
}

/** Returns the third-party packages in a lockfile, each as `name@version`. */
function versionsIn(lockfile: string): string[] {
  const { packages }: NpmLockfile = JSON.parse(readFileSync(lockfile, 'utf8'))
  return Object.entries(packages).flatMap(([path, { name = path.split('node_modules/').at(-1) ?? '', version }]) =>
    path === '' || /^@?ringhold(\/|$)/.test(name) ? [] : `${name}@${version}`,
  )
}

async function run(cwd: string, program: string, ...args: readonly string[]): Promise<void> {
  await promisify(execFile)(program, args, { cwd, env: installerEnv, timeout: 5 * patienceMs })
}
