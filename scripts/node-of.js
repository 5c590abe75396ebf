/** Installs other major versions of Node.js from npm (Linux and macOS only). */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'

/** Returns the path of the `node` binary for a major version, installing it first if necessary. */
export function nodeOf(major) {
  const name = `node-${process.platform}-${process.arch}`
  const caches = process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache')
  const folder = join(caches, 'ringhold-nodes', major)
  const node = join(folder, 'node_modules', name, 'bin/node')
  if (existsSync(node)) return node
  const options = ['--prefix', folder, '--no-save', '--no-audit', '--no-fund']
  spawnSync('npm', ['install', ...options, `${name}@${major}`], { stdio: ['ignore', process.stderr, 'inherit'] })
  if (existsSync(node)) return node
  throw new Error(`could not install Node.js ${major} from the npm package ${name}`)
}
