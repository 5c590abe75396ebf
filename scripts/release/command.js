/** How the release scripts read their arguments, run other programs and fail. */
import { spawnSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { root } from './contents.js'

/** Calls `action` with a script's one optional argument and its flags, and prints the result or the error. */
export function main(usage, flags, action) {
  try {
    const options = Object.fromEntries(['help', ...flags].map((flag) => [flag, { type: 'boolean' }]))
    const { values, positionals } = parseArgs({ options, allowPositionals: true })
    if (positionals.length > 1 || positionals[0] === '') throw new Error(`expected one argument. Usage: ${usage}`)
    console.log('help' in values ? `Usage: ${usage}` : action(positionals[0], values))
  } catch (error) {
    console.error(`release: ${error.message}`)
    process.exitCode = 1
  }
}

/** Runs a program with its output on stderr, and throws if it fails. */
export function run(words, options) {
  const { status, error } = spawn(words, { stdio: ['ignore', 2, 2], ...options })
  if (status !== 0) throw new Error(`\`${words.slice(0, 2).join(' ')}\` failed${error ? `: ${error.message}` : ''}.`)
}

/** Returns the stdout of a program, or undefined if the program is missing or fails. */
export function outputOf(words, options) {
  const { status, stdout } = spawn(words, { encoding: 'utf8', ...options })
  return status === 0 ? stdout.trim() : undefined
}

/**
 * Runs a program, and returns the result of `spawnSync`. To read its output, pass an `encoding`.
 *
 * @param {string[]} words
 * @param {any} options
 * @returns {import('node:child_process').SpawnSyncReturns<string>}
 */
export function spawn([program, ...args], { variables, ...options }) {
  const settings = { cwd: root, env: { ...process.env, ...variables }, ...options }
  // On Windows, `npm` is a batch file, which only a shell can start.
  if (program === 'npm' && process.platform === 'win32')
    return spawnSync(process.execPath, [process.env.npm_execpath, ...args], settings)
  return spawnSync(program, args, settings)
}
