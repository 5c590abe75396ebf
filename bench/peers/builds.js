/** Finds the SDK and the node of a build: the working tree, another built folder, or a commit of this repository. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, join, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '../..')
const cacheFolder = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'ringhold-bench')

/**
 * @typedef {object} Build
 * @property {string | undefined} label   the short commit or the folder's name; undefined for the working tree
 * @property {string} sdk                 the path of the SDK's entry point
 * @property {string} node                the path of the node's program
 */

/** @type {Build} */
export const thisBuild = buildIn(root, undefined)

/**
 * Returns the build of a commit, or the build in a folder. A commit is built once and then kept in the user's cache
 * folder. A name that is both a commit and a built folder means the folder.
 *
 * @returns {Build}
 */
export function buildOf(commitOrFolder) {
  const folder = resolve(commitOrFolder)
  const given = buildIn(folder, basename(folder))
  if (existsSync(given.sdk) && existsSync(given.node)) return given
  const revision = ['rev-parse', '--verify', '--quiet', '--end-of-options', `${commitOrFolder}^{commit}`]
  const commit = spawnSync('git', revision, { cwd: root, encoding: 'utf8' }).stdout?.trim()
  if (!commit) {
    const problem = existsSync(folder)
      ? 'is a folder without a build; run `npm ci && npm run build` in it'
      : 'is neither a folder nor a commit of this repository; in a shallow clone, fetch the commit first'
    throw new Error(`${JSON.stringify(commitOrFolder)} ${problem}`)
  }
  const cached = join(cacheFolder, commit)
  if (!existsSync(cached)) buildCommit(commit, cached)
  return buildIn(cached, commit.slice(0, 7))
}

function buildIn(folder, label) {
  return { label, sdk: join(folder, 'sdk/dist/index.js'), node: join(folder, 'services/cache-node/dist/main.js') }
}

/** Builds in a temporary folder and then renames it, so that the cache never holds a partial build. */
function buildCommit(commit, target) {
  process.stderr.write(`building ${commit.slice(0, 7)} in ${target}\n`)
  mkdirSync(cacheFolder, { recursive: true })
  const folder = mkdtempSync(`${target}-`)
  const run = (cwd, command, ...words) => execFileSync(command, words, { cwd, stdio: ['ignore', 2, 2] })
  try {
    const archive = join(folder, 'commit.tar')
    run(root, 'git', 'archive', `--output=${archive}`, commit)
    run(folder, 'tar', '-xf', archive)
    rmSync(archive)
    run(folder, 'npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund')
    run(folder, 'npm', 'run', 'build')
    // A concurrent benchmark may have built the same commit.
    if (!existsSync(target)) renameSync(folder, target)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
