#!/usr/bin/env node
/**
 * Measures a node's peak resident memory under writes of 1 byte to 1 MiB, overwrites, deletes and expiry. The result is
 * compared with the documented bound of RINGHOLD_MEMORY × 1.15 + 100 MiB. `--in-flight` adds the documented allowance for
 * large values in flight, which Node.js 24 needs.
 *
 *       npm run bench:memory [-- --seconds <number>] [--memory <size,…>] [--case <part of its name>] [--in-flight]
 *
 * Cases with hundreds of large values at once have the larger allowances that docs/configuration.md gives for them.
 *
 *       client process ─► node process ─► /proc/<pid>/status, every 50 ms
 *
 * Requires Linux for /proc. Every value that is read is verified byte by byte. Exits with code 1 if a node exceeds the
 * bound or returns a wrong value.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { optionsOf } from '../../chaos/dist/options.js'
import { rssBoundMiB } from '../../chaos/dist/soak/resources.js'
import { freePorts } from '../../test/support/dist/free-ports.js'
import { until } from '../../test/support/dist/until.js'
import { start } from '../peers/processes.js'
import { cases } from './cases.js'

if (process.platform !== 'linux') {
  console.error('npm run bench:memory needs Linux: it reads the resident set of a process from /proc')
  process.exit(2)
}

const values = optionsOf(
  'npm run bench:memory [-- --seconds <number>] [--memory <size,…>] [--case <part of its name>] [--in-flight]',
  {
    seconds: { type: 'string', default: '30' },
    memory: { type: 'string', default: '64MiB,256MiB' },
    case: { type: 'string', default: '' },
    'in-flight': { type: 'boolean', default: false },
  },
)
const seconds = Number(values.seconds)
const sampleMs = 50
const mebibyte = 1_048_576
const main = createRequire(import.meta.url).resolve('@ringhold/cache-node/main')
const children = new Set()

process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

let isWrong = false
console.log(`Node ${process.version}, ${seconds} s each`)
for (const memory of values.memory.split(',')) {
  for (const each of cases) if (each.name.includes(values.case)) await run(each, memory)
}
process.exit(isWrong ? 1 : 0)

async function run({ name, clients, inFlight, transport, batch, allowanceMiB, nodes: count }, memory) {
  const nodes = await startNodes(count, memory)
  const idle = Math.max(...nodes.map(residentBytes))
  const client = childOf(
    fork(new URL(batch === undefined ? './client.js' : './redis-client.js', import.meta.url), {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    }),
  )
  let most = 0
  const timer = setInterval(() => {
    most = Math.max(most, ...nodes.map(residentBytes))
  }, sampleMs)
  client.send({
    urls: nodes.map(({ url }) => url),
    respPort: nodes[0].respPort,
    fillBytes: (1.2 * bytesOf(memory) * count) / Math.min(2, count),
    batch,
    clients,
    inFlight,
    transport,
    seconds,
    keysMax: 40 * Number.parseInt(memory, 10),
  })
  const [result] = await Promise.race([once(client, 'message'), once(client, 'exit').then(() => [undefined])])
  clearInterval(timer)
  const bound =
    values['in-flight'] && allowanceMiB === undefined
      ? rssBoundMiB(bytesOf(memory) / mebibyte, 1) * mebibyte
      : bytesOf(memory) * 1.15 + (100 + (allowanceMiB ?? 0)) * mebibyte
  const isOver = most > bound
  if (isOver || result === undefined || result.wrong > 0) isWrong = true
  const done =
    result === undefined
      ? 'the client exited early'
      : `${result.operations} operations, ${result.hits} hits, ${result.wrong} wrong, ${result.failed} failed`
  console.log(
    `${memory.padEnd(7)} ${name.padEnd(34)} ${mib(most).padStart(4)} MiB at most, ${mib(idle)} idle, bound ${mib(bound)}${isOver ? ' EXCEEDED' : ''}; ${done}`,
  )
  await Promise.all([client, ...nodes.map(({ child }) => child)].map(ended))
}

async function startNodes(count, memory) {
  const ports = await freePorts(count * 3)
  const seeds = ports.slice(count, 2 * count).map((port) => `127.0.0.1:${port}`)
  const nodes = seeds.map((_, index) => ({
    url: `http://127.0.0.1:${ports[index]}`,
    respPort: ports[2 * count + index],
    child: childOf(
      start(process.execPath, [main], {
        PATH: process.env.PATH,
        ...(process.env.NODE_OPTIONS && { NODE_OPTIONS: process.env.NODE_OPTIONS }),
        RINGHOLD_NAME: `node-${index + 1}`,
        RINGHOLD_PORT: String(ports[index]),
        RINGHOLD_PEER_PORT: String(ports[count + index]),
        RINGHOLD_RESP_PORT: String(ports[2 * count + index]),
        RINGHOLD_SEEDS: seeds.join(','),
        RINGHOLD_MEMORY: memory,
        RINGHOLD_COPIES: String(Math.min(2, count)),
        RINGHOLD_LOG_LEVEL: 'silent',
      }),
    ),
  }))
  const doAgree = async () => {
    const members = await Promise.all(nodes.map(({ url }) => fetch(`${url}/v1/topology`).then((reply) => reply.json())))
    return members.every((each) => each.members.length === count && each.ring === members[0].ring)
  }
  await until(doAgree, 'the nodes agree', { everyMs: 100 })
  return nodes
}

function childOf(child) {
  children.add(child)
  child.once('exit', () => children.delete(child))
  return child
}

async function ended(child) {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exit = once(child, 'exit')
  child.kill('SIGKILL')
  await exit
}

/** Returns a node's resident set size in bytes, or 0 if it has exited. */
function residentBytes({ child }) {
  try {
    return Number(/VmRSS:\s*(\d+) kB/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1] ?? 0) * 1_024
  } catch {
    return 0
  }
}

function bytesOf(memory) {
  const [, number, unit] = /^(\d+)(MiB|GiB)$/.exec(memory)
  return Number(number) * (unit === 'GiB' ? 1_024 * mebibyte : mebibyte)
}

function mib(bytes) {
  return String(Math.round(bytes / mebibyte))
}
