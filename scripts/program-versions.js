/**
 * Chooses the versions of Node.js and Helm that the tests install. They are those in test/lockfiles/programs.json, or
 * with NEWEST_LIBRARIES=1 the newest releases of the same major versions.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export const pinsFile = fileURLToPath(new URL('../test/lockfiles/programs.json', import.meta.url))
/** The npm package with the `node` binary for this machine. */
export const nodePackage = `node-${process.platform}-${process.arch}`
export const helmModule = 'helm.sh/helm/v4'

const isLocked = process.env.NEWEST_LIBRARIES !== '1'

export function nodeVersion(major) {
  const version = isLocked ? JSON.parse(readFileSync(pinsFile, 'utf8')).node[major] : newestNodeVersion(major)
  if (version === undefined) throw new Error(`Node.js ${major} has no locked version; run \`npm run lockfiles\``)
  return version
}

export function helmVersion() {
  return isLocked ? JSON.parse(readFileSync(pinsFile, 'utf8')).helm : newestHelmVersion()
}

export function newestNodeVersion(major) {
  return highestOf([JSON.parse(outputOf('npm', 'view', `${nodePackage}@${major}`, 'version', '--json'))].flat())
}

export function newestHelmVersion() {
  if (helmInstaller() === 'go')
    return outputOf('go', 'list', '-m', '-f', '{{.Version}}', `${helmModule}@latest`).slice(1)
  const { result } = JSON.parse(outputOf('micromamba', 'search', '--json', '-c', 'conda-forge', 'kubernetes-helm=4'))
  return highestOf(result.pkgs.map(({ version }) => version))
}

/** Returns the program that installs Helm on this machine. */
export function helmInstaller() {
  const found = ['micromamba', 'go'].find((program) => spawnSync(program, ['--help']).error === undefined)
  if (found === undefined) throw new Error('installing Helm needs micromamba or Go; install one of them, or set HELM')
  return found
}

function highestOf(versions) {
  return versions.sort(new Intl.Collator('en', { numeric: true }).compare).at(-1)
}

function outputOf(program, ...args) {
  return execFileSync(program, args, { encoding: 'utf8' }).trim()
}
