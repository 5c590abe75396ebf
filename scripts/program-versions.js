/**
 * Chooses the versions of Node.js and Helm that the tests install. They are those in test/lockfiles/programs.json, or
 * with NEWEST_LIBRARIES=1 the newest releases of the same major versions. It also finds the newest versions of Go and
 * openapi-generator for that file.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export const pinsFile = fileURLToPath(new URL('../test/lockfiles/programs.json', import.meta.url))
const system = `${process.platform}-${process.arch}`
/** The npm package with the `node` binary for this machine. That for Apple's processors has another prefix. */
export const nodePackage = system === 'darwin-arm64' ? `node-bin-${system}` : `node-${system}`
export const helmModule = 'helm.sh/helm/v4'

const isLocked = process.env.NEWEST_LIBRARIES !== '1'

export function nodeVersion(major) {
  const version = isLocked ? JSON.parse(readFileSync(pinsFile, 'utf8')).node[major] : newestNodeVersion(major)
  if (version === undefined)
    throw new Error(`Node.js ${major} has no locked version; run \`npm run generate -- lockfiles\``)
  return version
}

export function helmVersion() {
  return isLocked ? JSON.parse(readFileSync(pinsFile, 'utf8')).helm : newestHelmVersion()
}

export function newestNodeVersion(major, name = nodePackage) {
  return highestOf([JSON.parse(outputOf('npm', 'view', `${name}@${major}`, 'version', '--json'))].flat())
}

export function newestHelmVersion() {
  if (helmInstaller() === 'go')
    return outputOf('go', 'list', '-m', '-f', '{{.Version}}', `${helmModule}@latest`).slice(1)
  const { result } = JSON.parse(outputOf('micromamba', 'search', '--json', '-c', 'conda-forge', 'kubernetes-helm=4'))
  return highestOf(result.pkgs.map(({ version }) => version))
}

export function newestGoVersion() {
  const modules = outputOf('go', 'list', '-m', '-versions', 'golang.org/toolchain')
  return highestOf(modules.match(/(?<=-go)\d+\.\d+\.\d+(?=\.linux-amd64)/g))
}

/** Downloads the newest openapi-generator to an empty folder, and returns the version in the file's name. */
export function newestGeneratorVersion(folder) {
  const copy = ['org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy', `-DoutputDirectory=${folder}`]
  outputOf('mvn', '--batch-mode', ...copy, '-Dartifact=org.openapitools:openapi-generator-cli:RELEASE')
  return /\d+\.\d+\.\d+/.exec(readdirSync(folder)[0])[0]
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
