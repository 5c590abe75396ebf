/**
 * Starts the benchmarked servers on free loopback ports. Nothing is written to disk except Redis Cluster's
 * configuration files.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../test/support/dist/free-ports.js'
import { until } from '../../test/support/dist/until.js'

/** The default and the allowed numbers of servers of each kind. Redis Cluster does not support two masters. */
export const serversUsual = 5
export const serversPossible = [1, 3, 5, 7, 9]
const startWithin = { withinMs: 20_000, everyMs: 100 }
const redisSlots = 16_384
const host = '127.0.0.1'

/** Clock ticks per second, in which the kernel reports CPU time. */
const ticksPerSecond = Number(execFileSync('getconf', ['CLK_TCK']))

/** All running child processes. They are killed when this process exits. */
const all = new Set()
process.on('exit', () => {
  for (const child of all) child.kill('SIGKILL')
})

class Servers {
  /** @param {number[]} ports @param {import('node:child_process').ChildProcess[]} children */
  constructor(ports, children) {
    this.ports = ports
    this.children = children
  }

  /** Returns the total CPU time of these servers in milliseconds. */
  cpuMs() {
    return this.children.reduce((sum, { pid }) => sum + cpuMsOf(pid), 0)
  }

  async stop() {
    for (const child of this.children) {
      if (child.exitCode !== null || child.signalCode !== null) continue
      child.kill('SIGKILL')
      await once(child, 'exit')
    }
  }
}

/** Returns the CPU time that a process has used, in milliseconds. */
export function cpuMsOf(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ')
  return ((Number(fields[11]) + Number(fields[12])) / ticksPerSecond) * 1_000
}

/**
 * Starts `count` servers of each installed kind, with the given replication factor. For two copies, Redis needs twice
 * as many processes.
 */
export async function startServers(kinds, { count, copies }) {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
  const started = new Map()
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const starts = { ringhold: startNodes, redis: startRedis, memcached: startMemcached, bare: startBare }
  for (const kind of kinds) {
    const servers = await starts[kind](count, copies, folder)
    if (servers) started.set(kind, servers)
  }
  return started
}

/** Starts a Ringhold fleet and waits until all nodes agree on the ring. */
export async function startNodes(size, copies = 1) {
  const main = createRequire(import.meta.url).resolve('@ringhold/cache-node/main')
  const ports = await freePorts(size * 2)
  const seeds = ports.slice(size).map((port) => `${host}:${port}`)
  const children = seeds.map((_, index) =>
    start(process.execPath, [main], {
      PATH: process.env.PATH,
      RINGHOLD_NAME: `node-${index + 1}`,
      RINGHOLD_PORT: String(ports[index]),
      RINGHOLD_PEER_PORT: String(ports[size + index]),
      RINGHOLD_SEEDS: seeds.join(','),
      RINGHOLD_COPIES: String(copies),
      RINGHOLD_LOG_LEVEL: 'silent',
    }),
  )
  const nodes = ports.slice(0, size)
  const doAgree = async () => {
    const topologies = await Promise.all(
      nodes.map((port) => fetch(`http://${host}:${port}/v1/topology`).then((reply) => reply.json())),
    )
    return topologies.every(
      ({ ring, members }) =>
        ring === topologies[0].ring && members.filter(({ status }) => status === 'alive').length === size,
    )
  }
  await until(doAgree, 'the nodes agree', startWithin)
  return new Servers(nodes, children)
}

async function startRedis(masters, copies, folder) {
  if (!isInstalled('redis-server') || !isInstalled('redis-cli')) return undefined
  const count = masters * copies
  const both = await freePorts(2 * count)
  const ports = both.slice(count)
  const children = ports.map((port, at) =>
    start('redis-server', [
      ...['--port', String(port), '--bind', host, '--save', '', '--appendonly', 'no', '--dir', folder],
      ...['--cluster-enabled', 'yes', '--cluster-config-file', `nodes-${port}.conf`],
      // A Redis node without peers does not know its own IP address, and would announce an empty one to clients.
      ...['--cluster-port', String(both[at]), '--cluster-announce-ip', host],
    ]),
  )
  await until(() => areOpen(ports), 'Redis listens', startWithin)
  if (count === 1) takeAllSlots(ports[0])
  else {
    const addresses = ports.map((port) => `${host}:${port}`)
    const replicas = String(copies - 1)
    execFileSync('redis-cli', ['--cluster', 'create', ...addresses, '--cluster-replicas', replicas, '--cluster-yes'])
  }
  const isUp = () =>
    ports.every((port) =>
      execFileSync('redis-cli', ['-p', String(port), 'cluster', 'info'])
        .toString()
        .includes('cluster_state:ok'),
    )
  await until(isUp, 'the Redis cluster is up', startWithin)
  return new Servers(ports, children)
}

/** Assigns all hash slots to one Redis server, because `--cluster create` requires at least three. */
function takeAllSlots(port) {
  const slots = Array.from({ length: redisSlots }, (_, slot) => String(slot))
  execFileSync('redis-cli', ['-p', String(port), 'cluster', 'addslots', ...slots])
}

async function startMemcached(count) {
  if (!isInstalled('memcached')) return undefined
  const ports = await freePorts(count)
  const root = process.getuid?.() === 0 ? ['-u', 'root'] : []
  const children = ports.map((port) =>
    start('memcached', ['-l', host, '-p', String(port), '-U', '0', '-t', '1', '-m', '256', ...root]),
  )
  await until(() => areOpen(ports), 'memcached listens', startWithin)
  return new Servers(ports, children)
}

async function startBare(count) {
  const ports = await freePorts(count)
  const main = new URL('./bare-stream-server.js', import.meta.url).pathname
  const children = ports.map((port) => start(process.execPath, [main, String(port)]))
  await until(() => areOpen(ports), 'the bare servers listen', startWithin)
  return new Servers(ports, children)
}

export function start(command, args, env = process.env) {
  const child = spawn(command, args, { env, stdio: ['ignore', 'ignore', 'inherit'] })
  all.add(child)
  return child.once('exit', () => all.delete(child))
}

export function isInstalled(command) {
  try {
    execFileSync('sh', ['-c', `command -v ${command}`])
    return true
  } catch {
    return false
  }
}

async function areOpen(ports) {
  const open = await Promise.all(
    ports.map(
      (port) =>
        new Promise((resolve) => {
          const socket = connect(port, host, () => resolve(true)).on('error', () => resolve(false))
          socket.on('connect', () => socket.destroy())
        }),
    ),
  )
  return open.every(Boolean)
}
