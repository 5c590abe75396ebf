#!/usr/bin/env node
/**
 * Runs the tests of the SDK and the node on every supported major version of Node.js, installed from npm (Linux and macOS only).
 *
 *       npm run test:nodes              all supported versions
 *       npm run test:nodes -- 20 26     selected versions
 */
import { spawnSync } from 'node:child_process'
import { delimiter, dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { testedNodeVersions as supported } from '#node/runtime/tuning/v8-flags.js'
import { nodeOf } from './node-of.js'

const root = fileURLToPath(new URL('..', import.meta.url))

const chosen = process.argv.length > 2 ? process.argv.slice(2) : supported
const unknown = chosen.find((major) => !supported.includes(major))
if (unknown !== undefined) {
  console.error(`test:nodes: unsupported version ${unknown}; expected one of ${supported.join(', ')}`)
  process.exit(2)
}

const failed = chosen.filter((major) => !passesOn(major))
console.log(failed.length === 0 ? `Passed on Node.js ${chosen.join(', ')}` : `Failed on Node.js ${failed.join(', ')}`)
process.exitCode = failed.length === 0 ? 0 : 1

function passesOn(major) {
  const node = nodeOf(major)
  const { stdout } = spawnSync(node, ['--version'], { encoding: 'utf8' })
  console.log(`\nNode.js ${stdout.trim()}`)
  // Put this Node.js version first in PATH, because some tests start processes with `env node`.
  const env = { ...process.env, PATH: `${dirname(node)}${delimiter}${process.env.PATH}` }
  // The oldest version also gets the CLI's tests, which would show the use of a newer API.
  const areas = ['sdk', 'node', ...(major === supported[0] ? ['cli'] : [])]
  return spawnSync(node, ['test/dist/suite/main.js', ...areas], { cwd: root, env, stdio: 'inherit' }).status === 0
}
