#!/usr/bin/env node
/**
 * Starts a temporary fleet on free ports, runs a script from k6/ against it, and exits with k6's exit code.
 *
 *       npm run k6 -- smoke
 *       npm run k6 -- steady -e RATE=2000 -e DURATION=1m        arguments after the name are passed to `k6 run`
 *       NODES=http://127.0.0.1:7001 npm run k6 -- steady        uses a running fleet instead of starting one
 */
import { spawn, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { startFleet } from './local-fleet.js'

const scripts = ['smoke', 'steady', 'spike', 'hot-key', 'limiter', 'failover', 'soak']
/** Faults to inject while a script runs, as pairs of a delay in milliseconds and a `ringhold` command. */
const events = {
  failover: [
    [10_000, ['kill', 'node-2']],
    [20_000, ['start', 'node-2']],
  ],
}
const usageExitCode = 2

const [name, ...options] = process.argv.slice(2)
if (!scripts.includes(name)) giveUp(`specify a script: npm run k6 -- ${scripts.join('|')} [options of k6 run]`)
const k6 =
  findK6() ??
  giveUp('k6 was not found. Install it (see k6.io, or `go install go.k6.io/k6@latest`) or set K6 to its path')

const fleet = process.env.NODES ? undefined : await startFleet()
const nodes = fleet ? fleet.urls.join(',') : process.env.NODES
if (fleet) console.error(`k6: started ${fleet.urls.length} nodes, ring ${fleet.ring}`)
const timers = (fleet ? (events[name] ?? []) : []).map(([ms, command]) => setTimeout(() => fleet.run(command), ms))
try {
  process.exitCode = await runK6(['run', '-e', `NODES=${nodes}`, ...options, pathOf(`../k6/${name}.ts`)])
} finally {
  for (const timer of timers) clearTimeout(timer)
  await fleet?.stop()
}

/** Runs k6 and resolves with its exit code. k6 shares this process group, so it receives Ctrl-C directly. */
function runK6(args) {
  const child = spawn(k6, args, { stdio: 'inherit', env: { K6_NO_USAGE_REPORT: 'true', ...process.env } })
  process.on('SIGINT', () => {})
  process.on('SIGTERM', () => child.kill('SIGTERM'))
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('exit', (code, signal) => resolve(code ?? (signal ? 1 : 0)))
  })
}

/** Returns the path of the k6 binary. It checks the K6 variable, then PATH, then the `go install` directory. */
function findK6() {
  if (process.env.K6)
    return existsSync(process.env.K6) ? process.env.K6 : giveUp(`K6 is set to ${process.env.K6}, which does not exist`)
  const folders = (process.env.PATH ?? '').split(delimiter).filter(Boolean)
  const goPath = spawnSync('go', ['env', 'GOPATH'], { encoding: 'utf8' }).stdout?.trim()
  if (goPath) folders.push(join(goPath, 'bin'))
  const program = process.platform === 'win32' ? 'k6.exe' : 'k6'
  return folders.map((folder) => join(folder, program)).find((path) => existsSync(path))
}

function pathOf(relative) {
  return fileURLToPath(new URL(relative, import.meta.url))
}

/** @returns {never} */
function giveUp(message) {
  console.error(`k6: ${message}`)
  process.exit(usageExitCode)
}
