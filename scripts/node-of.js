/** Installs other major versions of Node.js from npm (Linux and macOS only). */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { nodePackage, nodeVersion } from './program-versions.js'

/** Returns the path of the `node` binary for a major version, installing it first if necessary. */
export function nodeOf(major) {
  const version = nodeVersion(major)
  const caches = process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache')
  const folder = join(caches, 'ringhold-nodes', version)
  const node = join(folder, 'node_modules', nodePackage, 'bin/node')
  if (existsSync(node)) return node
  const args = ['install', '--prefix', folder, '--no-save', '--no-audit', '--no-fund', `${nodePackage}@${version}`]
  spawnSync('npm', args, { stdio: ['ignore', process.stderr, 'inherit'] })
  if (existsSync(node)) return node
  throw new Error(`could not install Node.js ${version} from the npm package ${nodePackage}`)
}
