/** Installs other major versions of Node.js from npm (Linux and macOS only). */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { nodePackage, nodeVersion } from './program-versions.js'

/** Returns the path of the `node` binary for a major version, and installs it from the package `name` if necessary. */
export function nodeOf(major, name = nodePackage, version = nodeVersion(major)) {
  const caches = process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache')
  const folder = join(caches, 'ringhold-nodes', name === nodePackage ? version : `${version}-${name}`)
  const node = join(folder, 'node_modules', name, name.startsWith('node-win-') ? 'bin/node.exe' : 'bin/node')
  if (existsSync(node)) return node
  const args = ['install', '--prefix', folder, '--no-save', '--no-audit', '--no-fund', `${name}@${version}`]
  // npm refuses a package for another system unless it is forced.
  if (name !== nodePackage) args.push('--force')
  spawnSync('npm', args, { stdio: ['ignore', process.stderr, 'inherit'] })
  if (existsSync(node)) return node
  throw new Error(`could not install Node.js ${version} from the npm package ${name}`)
}
