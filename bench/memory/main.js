#!/usr/bin/env node
/**
 * Measures the peak resident memory (VmHWM) of full nodes under load, and compares it with the formula in
 * docs/configuration.md#memory. By default, all loads of cases.js run at the same time, followed by the one that pauses
 * a replica. `--loads` chooses some of the former, which shows what each one costs. `--case` runs the cases whose name
 * contains a text, and `--case ''` runs them all.
 *
 * Requires Linux for /proc. Every value that is read is verified byte by byte. Exits with code 1 if a node exceeds the
 * formula or exits, or if a client sees a wrong value, a failed call or a closed connection. Several loads together
 * can overload the machine, so their timeouts are only reported, like those of a pause. Every call must still end.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { giveUp, optionsOf } from '../../chaos/options.ts'
import { bytesOf } from '../../services/cache-node/dist/config/values.js'
import { containerBytesFor } from '../../services/cache-node/dist/memory/sizes.js'
import { killOnExit, Servers } from '../peers/processes.js'
import { cases, connectionsOf, loads } from './cases.js'
import { startFleet } from './fleet.js'

if (process.platform !== 'linux') {
  console.error('npm run bench -- memory needs Linux: it reads the resident set of a process from /proc')
  process.exit(2)
}

const usage = `npm run bench -- memory [--seconds <number>] [--drain <seconds>] [--memory <size,…>] [--tls] [--loads <name,…> | --case <part of its name>]
Loads: ${Object.keys(loads).join(', ')}`
const values = optionsOf(usage, {
  seconds: { type: 'string', default: '20' },
  drain: { type: 'string', default: '180' },
  memory: { type: 'string', default: '64MiB,256MiB' },
  tls: { type: 'boolean', default: false },
  loads: { type: 'string' },
  case: { type: 'string', default: cases[0].name },
})
const seconds = Number(values.seconds)
const mebibyte = 2 ** 20
const chosen =
  values.loads === undefined ? cases.filter(({ name }) => name.includes(values.case)) : [caseOf(values.loads)]
if (chosen.length === 0) giveUp(usage, `No case has "${values.case}" in its name.`)

const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true }))

let isWrong = false
console.log(`Node ${process.version}, ${seconds} s each${values.tls ? ', with TLS' : ''}`)
for (const memory of values.memory.split(',')) {
  for (const each of chosen) await run(each, memory)
}
process.exit(isWrong ? 1 : 0)

function caseOf(names) {
  const loadOf = (name) => [name, loads[name] ?? giveUp(usage, `There is no load "${name}".`)]
  return { name: names, nodes: cases[0].nodes, loads: Object.fromEntries(names.split(',').map(loadOf)) }
}

async function run({ name, nodes: count, loads, afterwards = {} }, memory) {
  console.log(`\n${memory}, ${name}`)
  const memoryBytes = bytesOf(memory) ?? giveUp(usage, `${memory} is not a size.`)
  const { nodes, settings } = await startFleet({ count, memory, hasTls: values.tls, folder })
  const fillBytes = (1.2 * memoryBytes * count) / Math.min(2, count)
  const filler = await prepared({ ...settings, name: 'fill', batch: 'fill', clients: 1, fillBytes })
  const full = nodes.pids.map(peakBytesOf)
  for (const each of [loads, afterwards]) await runTogether(each, { ...settings, memoryMiB: memoryBytes / mebibyte })
  for (const [index, pid] of nodes.pids.entries()) {
    const connections = Object.values(loads).reduce((sum, load) => sum + connectionsOf(load, index), 0)
    const [peak, bound] = [peakBytesOf(pid), containerBytesFor(memoryBytes, connections, values.tls)]
    const verdict = peak === undefined ? ' EXITED' : peak > bound ? ' EXCEEDED' : ''
    isWrong ||= verdict !== ''
    console.log(
      `  node-${index + 1}        peak ${mib(peak)} MiB, ${mib(full[index])} when full, formula ${mib(bound)} with ${connections} connections${verdict}`,
    )
  }
  await new Servers([], [filler, ...nodes.children]).stop()
}

/** Runs loads at the same time, reports their results, and closes their connections. */
async function runTogether(loads, settings) {
  const mayOverload = Object.keys(loads).length > 1
  const clients = await Promise.all(
    Object.entries(loads).map(([name, load]) => prepared({ ...settings, mayOverload, ...load, name })),
  )
  const results = await Promise.all(
    clients.map((client) => ask(client, { seconds, drainSeconds: Number(values.drain) })),
  )
  for (const [index, name] of Object.keys(loads).entries()) reportLoad(name, results[index])
  await new Servers([], clients).stop()
}

function reportLoad(name, result) {
  isWrong ||= result === undefined || Object.keys(result.examples).length > 0
  if (result === undefined) return console.log(`  ${name.padEnd(13)} the client exited early`)
  const { operations, hits, wrong, failed, timedOut, disconnects, lateMs, examples } = result
  console.log(
    `  ${name.padEnd(13)} ${operations} operations, ${hits} hits, ${wrong} wrong, ${failed} failed, ${timedOut} timed out, ${disconnects} disconnects, last reply after ${Math.round(seconds + lateMs / 1_000)} s`,
  )
  for (const [kind, example] of Object.entries(examples)) console.log(`${''.padEnd(16)}${kind}: ${example}`)
}

/** Starts the process of a load, and resolves with it once it is ready to begin. */
async function prepared(load) {
  const file = new URL(load.batch === undefined ? './client.js' : './redis-client.js', import.meta.url)
  const child = killOnExit(fork(file, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] }))
  if ((await ask(child, load)) === undefined) throw new Error(`the load "${load.name}" could not be prepared`)
  return child
}

/** Sends a message to a load process, and resolves with its reply, or with undefined if it exits. */
async function ask(child, message) {
  child.send(message)
  const [reply] = await Promise.race([once(child, 'message'), once(child, 'exit').then(() => [undefined])])
  return reply
}

/** Returns the peak resident set size of a process in bytes, or undefined if it has exited. */
function peakBytesOf(pid) {
  try {
    return Number(/VmHWM:\s*(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]) * 1_024
  } catch {
    return undefined
  }
}

function mib(bytes) {
  return bytes === undefined ? '?' : String(Math.round(bytes / mebibyte))
}
