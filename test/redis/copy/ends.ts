/** The two ends of `ringhold import` and `export` in tests: real Redis servers, a node, and a proxy that stages races. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { CopyResult } from '#cli/redis-copy/copy-run.js'
import type { NodeConfig } from '#node/index.js'
import { Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { requirePrograms } from '#support/programs.ts'
import { Connection, type Reply } from '#support/resp-connection.ts'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { called, type Ran, stateFolder } from '../../cli/ringhold.ts'
import { addNode } from '../../integration/in-process-fleet.ts'

/** Starts `redis-server`, or the program that `REDIS_SERVER` names, with further flags. */
export async function startServer(t: Test, flags: readonly string[] = []) {
  if (process.env.REDIS_SERVER === undefined) requirePrograms('redis-server')
  const [port = 0] = await freePorts(1)
  const own = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--databases', '40', '--dir', stateFolder(t)]
  const server = spawn(process.env.REDIS_SERVER ?? 'redis-server', [...own, ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => void server.kill('SIGKILL'))
  let log = ''
  server.stdout.on('data', (chunk) => {
    log += chunk
  })
  await until(() => log.includes('Ready to accept connections'), 'Redis listens')
  return { port, url: urlOf(port), server }
}

export function urlOf(port: number, database = 0): string {
  return `redis://127.0.0.1:${port}/${database}`
}

export async function connectTo(t: Test, port: number, database = 0): Promise<Connection> {
  const connection = await Connection.open(port)
  t.teardown(() => connection.close())
  if (database !== 0) await connection.send('SELECT', `${database}`)
  return connection
}

/** Runs commands against a fleet. `json` returns the result together with the exit code. */
export function cliOf(nodes: string, env: NodeJS.ProcessEnv = {}) {
  const run = (...words: string[]): Promise<Ran> => called(words, { RINGHOLD_NODES: nodes, ...env })
  const json = async (...words: string[]): Promise<CopyResult & { code: number | null }> => {
    const { code, stdout, stderr } = await run(...words, '--json')
    if (stdout === '') throw new Error(`ringhold ${words.join(' ')} ended with ${code}: ${stderr}`)
    return { ...JSON.parse(stdout), code }
  }
  return { run, json }
}

/** Starts a Redis server and a node. `redis` and `port` are connections to the same database of each. */
export async function startEnds(t: Test, { database = 0, config = {} as Partial<NodeConfig> } = {}) {
  const [server, node] = await Promise.all([startServer(t), addNode(t, [], 'n1', { respPort: 0, ...config })])
  const client = await Ringhold.connect({ nodes: node.clientUrl, timeoutMs: 30_000 })
  t.teardown(() => client.destroy())
  const redis = await connectTo(t, server.port, database)
  const port = await connectTo(t, node.respPort as number, database)
  return { ...cliOf(node.clientUrl), server, node, client, redis, port, url: urlOf(server.port, database) }
}

export function setsOf(count: number, prefix = 'key:', value = 'x'): string[][] {
  return Array.from({ length: count }, (_, at) => ['SET', `${prefix}${at}`, value])
}

const reads: Record<string, readonly string[]> = {
  '+string': ['GET'],
  '+hash': ['HGETALL'],
  '+set': ['SMEMBERS'],
  '+zset': ['ZRANGE', '0', '-1', 'WITHSCORES'],
}

/** Returns a key's type and value in a form that does not depend on the server's order or its format of numbers. */
export async function contentAt(connection: Connection, key: string): Promise<Reply[]> {
  const type = (await connection.send('TYPE', key)) as string
  const [command, ...options] = reads[type] ?? ['EXISTS']
  const reply = await connection.send(command as string, key, ...options)
  if (typeof reply === 'string') return [type, reply]
  const items = reply.items as string[]
  if (type === '+set') return [type, ...items.toSorted()]
  const scoreOf = (text: string) => Number(text.slice(1).replace('inf', 'Infinity')) + 0
  const pairs = items.flatMap((item, at) => {
    const next = items[at + 1] as string
    return at % 2 === 1 ? [] : JSON.stringify([item, type === '+zset' ? String(scoreOf(next)) : next])
  })
  return [type, ...(type === '+hash' ? pairs.toSorted() : pairs)]
}

/** Returns the earliest and the latest time at which a key can expire, or undefined if it has no TTL. */
export async function expiryAt(connection: Connection, key: string): Promise<[number, number] | undefined> {
  const askedAt = Date.now()
  const ttlMs = Number(((await connection.send('PTTL', key)) as string).slice(1))
  return ttlMs < 0 ? undefined : [askedAt + ttlMs - 1, Date.now() + ttlMs + 1]
}

export interface Staging {
  /** Runs before a chunk of commands is forwarded. */
  readonly before?: (commands: string) => unknown
  /** Runs before a chunk of replies is forwarded, with the latest commands. It may return other replies. */
  readonly after?: (commands: string, replies: string) => unknown
}

/** Starts a proxy in front of a port, and returns its own port. */
export async function startProxy(t: Test, port: number, { before, after }: Staging): Promise<number> {
  const proxy = createServer((client) => {
    const server = connect(port, '127.0.0.1')
    let commands = ''
    const forward = async (from: Socket, to: Socket, stage: (chunk: string) => Promise<string>) => {
      for await (const chunk of from.setEncoding('latin1')) to.write(await stage(chunk), 'latin1')
    }
    const close = () => [client, server].map((socket) => socket.destroy())
    t.teardown(() => void close())
    const requests = forward(client, server, async (chunk) => {
      await before?.(chunk)
      commands = chunk
      return chunk
    })
    const replies = forward(server, client, async (chunk) => {
      const other = await after?.(commands, chunk)
      return typeof other === 'string' ? other : chunk
    })
    for (const direction of [requests, replies]) direction.then(close, close)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void proxy.close())
  return (proxy.address() as AddressInfo).port
}

/** Returns a stage that runs an action for the nth chunk of commands that contains a word. */
export function atCommand(word: string, nth: number, action: () => unknown): (commands: string) => Promise<void> {
  let seen = 0
  return async (commands) => {
    if (commands.includes(`\r\n${word}\r\n`) && ++seen === nth) await action()
  }
}
