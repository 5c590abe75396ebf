/** Runs deploy/haproxy.cfg in front of real nodes, which freeze, crash and leave. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { lineOf } from '#node/auth/token-list.js'
import type { Unreadiness } from '#node/observability/health.js'
import { freePorts } from '#support/free-ports.ts'
import { requirePrograms } from '#support/programs.ts'
import { Connection, type Reply } from '#support/resp-connection.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { addNode } from '../integration/in-process-fleet.ts'
import { listenerOn } from '../node/resp/redis-client.ts'
import { replicated, startNodes } from './servers.ts'

/** Starts HAProxy with only the addresses changed, and with a socket that tells the state of each node. */
async function startHaproxy(t: Test, ports: readonly number[], env: Record<string, string> = {}) {
  const [port = 0] = await freePorts(1)
  const [file = '', socket = ''] = ['haproxy.cfg', 'stats'].map((name) => join(stateFolder(t), name))
  const config = readFileSync(new URL('../../deploy/haproxy.cfg', import.meta.url), 'utf8')
    .replace(/bind \S+/, `bind 127.0.0.1:${port}`)
    .replace(/(server node-(\d)) \S+/g, (_, server, number) => `${server} 127.0.0.1:${ports[number - 1]}`)
  writeFileSync(file, `global\n  stats socket ${socket}\n${config}`)
  // With -dW, HAProxy refuses a configuration that causes a warning.
  const proxy = spawn('haproxy', ['-dW', '-f', file], { env: { PATH: process.env.PATH, ...env } })
  t.teardown(() => void proxy.kill('SIGKILL'))
  proxy.stderr.on('data', (lines) => t.comment(`${lines}`.trim()))
  await once(proxy, 'spawn')
  /** Resolves when a node has a status, such as `UP`, and its latest check has a result, such as `L7OK`. */
  const reaches = (node: number, status: string, check: string) =>
    until(
      async () => {
        const rows = await text(connect(socket).end('show stat\n'))
        return new RegExp(`^ringhold,node-${node},.*,${status},.*,${check},`, 'm').test(rows)
      },
      `HAProxy has node ${node} as ${status}`,
      { everyMs: 50 },
    )
  return { port, reaches }
}

/** A user whose application reconnects, and repeats its command, when the connection is closed. */
class User {
  reconnections = 0
  readonly #open: () => Promise<Connection>
  #connection: Connection | undefined

  constructor(open: () => Promise<Connection>) {
    this.#open = open
  }

  send(...command: string[]): Promise<Reply> {
    const attempt = async (): Promise<Reply | undefined> => {
      this.#connection ??= await this.#open()
      return this.#connection.send(...command).catch(() => {
        this.reconnections++
        this.#connection = undefined
        return undefined
      })
    }
    return until(attempt, 'the user gets a reply')
  }
}

requirePrograms('haproxy')

test('users behind HAProxy keep their sessions when one node freezes, and another is killed', async (t) => {
  const nodes = await startNodes(t, 3)
  await replicated(nodes)
  const { port, reaches } = await startHaproxy(
    t,
    nodes.map((node) => node.port),
  )
  await Promise.all([1, 2, 3].map((node) => reaches(node, 'UP', 'L7OK')))
  const open = async (): Promise<Connection> => {
    const connection = await Connection.open(port)
    t.teardown(() => connection.close())
    return connection
  }
  const users = Array.from({ length: 20 }, () => new User(open))
  await Promise.all(users.map((user, at) => user.send('SET', `session:${at}`, `user ${at}`)))
  const checkSessions = async (when: string): Promise<void> => {
    for (const user of users) user.reconnections = 0
    const sessions = await Promise.all(users.map((user, at) => user.send('GET', `session:${at}`)))
    t.strictSame(
      sessions,
      users.map((_, at) => `$user ${at}`),
      `all sessions are found ${when}`,
    )
    t.ok(
      users.some(({ reconnections }) => reconnections > 0),
      'some users were connected to that node',
    )
  }

  const nodeOf = async (user: User): Promise<number> => {
    const info = String(await user.send('INFO', 'server'))
    return nodes.findIndex((node) => info.includes(`tcp_port:${node.port}\r`))
  }
  /** Returns the index of the node that has all connections, including some new ones. */
  const commonNode = async (): Promise<number> => {
    const found = await Promise.all([...users, ...Array.from({ length: 5 }, () => new User(open))].map(nodeOf))
    t.equal(new Set(found).size, 1, 'all connections are on one node')
    return found[0] as number
  }

  const first = await commonNode()
  nodes[first]?.process.signal('SIGSTOP')
  await checkSessions('while a node is frozen')
  nodes[first]?.process.signal('SIGCONT')
  await replicated(nodes)
  await reaches(first + 1, 'UP', 'L7OK')

  await nodes[await commonNode()]?.process.end('SIGKILL')
  await checkSessions('after a node was killed')
  await commonNode()
})

test('different hosts use different nodes, and move on when theirs leaves or refuses connections', async (t) => {
  const node = await addNode(t, [], 'n1')
  let leaving = -1
  const listeners = await Promise.all(
    [0, 1, 2].map((at) => listenerOn(t, node, { unreadiness: () => (at === leaving ? 'leaving' : undefined) })),
  )
  const ports = listeners.map(({ port }) => port as number)
  /** Opens a connection that stays open, and returns the index of its node. */
  const connectThrough = async (port: number): Promise<number> => {
    const connection = await Connection.open(port)
    t.teardown(() => connection.close())
    return ports.indexOf(Number(/tcp_port:(\d+)/.exec(String(await connection.send('INFO', 'server')))?.[1]))
  }
  const startHost = async () => {
    const proxy = await startHaproxy(t, ports)
    await proxy.reaches(1, 'UP', 'L7OK')
    return { ...proxy, home: await connectThrough(proxy.port) }
  }
  const { port, reaches, home } = await startHost()
  await until(async () => (await startHost()).home !== home, 'another host uses another node')

  leaving = home
  await reaches(home + 1, 'NOLB', 'L7OKC')
  const next = await connectThrough(port)
  t.not(next, home)
  leaving = -1
  await reaches(home + 1, 'UP', 'L7OK')
  t.equal(await connectThrough(port), next, 'the host stays when its first node returns')
  await listeners[next]?.close(0)
  t.not(await connectThrough(port), next, 'a connection succeeds before a check has failed')
})

test('HAProxy checks with its access token, drains a leaving node, and disconnects a fenced one', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  writeFileSync(
    tokens,
    [lineOf('haproxy', 'token-of-haproxy', []), lineOf('shop', 'token-of-shop', ['read'])].join('\n'),
  )
  let state: Unreadiness
  const listener = await listenerOn(t, await addNode(t, [], 'n1', { tokens }), { unreadiness: () => state })
  const ports = [listener.port as number, ...(await freePorts(2))]
  await (await startHaproxy(t, ports)).reaches(1, 'DOWN', 'L7RSP')
  const { port, reaches } = await startHaproxy(t, ports, { RINGHOLD_TOKEN: 'token-of-haproxy' })
  await Promise.all([reaches(1, 'UP', 'L7OK'), reaches(2, 'DOWN', 'L4CON'), reaches(3, 'DOWN', 'L4CON')])
  const connection = await Connection.open(port)
  t.teardown(() => connection.close())
  t.equal(await connection.send('AUTH', 'token-of-shop'), '+OK')

  state = 'leaving'
  await reaches(1, 'NOLB', 'L7OKC')
  t.equal(await connection.send('GET', 'absent'), 'null$')
  await t.rejects((await Connection.open(port)).send('PING'), /closed/, 'no other node takes a new client')

  state = 'fenced'
  await reaches(1, 'DOWN', 'L7RSP')
  await t.rejects(connection.send('GET', 'absent'), /closed/)
})
