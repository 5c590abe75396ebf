/** Starts a real Redis and real nodes on free loopback ports. All of them are killed when the test ends. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'undici'
import type { CacheNode } from '#node/index.js'
import { freePorts } from '#support/free-ports.ts'
import { type NodeProcess, startProcess } from '#support/node-process.ts'
import { requirePrograms } from '#support/programs.ts'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'

export interface RedisProcess {
  readonly port: number
  stop(): Promise<void>
}

/** Starts `redis-server`, or the program that `REDIS_SERVER` names, and resolves when it listens. */
export async function startRedis(t: Test): Promise<RedisProcess> {
  if (process.env.REDIS_SERVER === undefined) requirePrograms('redis-server')
  const [port = 0] = await freePorts(1)
  const flags = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--databases', '32', '--dir', stateFolder(t)]
  const server = spawn(process.env.REDIS_SERVER ?? 'redis-server', flags, { stdio: ['ignore', 'pipe', 'inherit'] })
  t.teardown(() => void server.kill())
  await once(server, 'spawn')
  let log = ''
  server.stdout.on('data', (chunk) => {
    log += chunk
  })
  await until(() => log.includes('Ready to accept connections'), 'Redis listens')
  const stop = async (): Promise<void> => {
    server.kill()
    await once(server, 'exit')
  }
  return { port, stop }
}

export interface RespNode {
  readonly process: NodeProcess
  /** The URL for the SDK and HTTP. */
  readonly url: string
  /** The port for Redis clients. */
  readonly port: number
}

/** Starts a fleet of nodes that listen for Redis clients, and resolves when each node has joined it. */
export async function startNodes(t: Test, count: number, env: Record<string, string> = {}): Promise<RespNode[]> {
  const ports = await freePorts(2 * count)
  const seeds = ports.slice(count).map((port) => `127.0.0.1:${port}`)
  const started = ports.slice(0, count).map(async (port, at) => {
    const own = {
      RINGHOLD_NAME: `n${at + 1}`,
      RINGHOLD_RESP_PORT: `${port}`,
      RINGHOLD_PEER_PORT: `${ports[count + at]}`,
    }
    const node = startProcess(t, { env: { ...own, RINGHOLD_SEEDS: seeds.join(), ...env } })
    return { process: node, url: (await node.ready()).client, port }
  })
  return Promise.all(started)
}

/** Resolves when the ring consists of exactly these nodes, and every ring token has all its copies. */
export async function replicated(nodes: readonly RespNode[]): Promise<void> {
  const isReplicated = async ({ url }: RespNode): Promise<boolean> => {
    const topology = (await (await request(`${url}/v1/topology`)).body.json()) as { members: { status: string }[] }
    const { copies } = (await (await request(`${url}/v1/stats`)).body.json()) as { copies: CacheNode['replication'] }
    const pending = copies.underReplicatedTokens + copies.syncingTokens + copies.tokens.claiming
    return topology.members.filter(({ status }) => status === 'alive').length === nodes.length && pending === 0
  }
  const areReplicated = async (): Promise<boolean> => (await Promise.all(nodes.map(isReplicated))).every(Boolean)
  await until(areReplicated, 'all ring tokens have their copies', { everyMs: 100 })
}
