/** Runs deploy/haproxy.cfg in front of real nodes, which freeze, crash and leave. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test, test } from 'tap'
import { lineOf } from '#node/auth/token-list.js'
import type { Unreadiness } from '#node/http/admin/health-routes.js'
import { freePorts } from '#support/free-ports.js'
import { Connection, type Reply } from '#support/resp-connection.js'
import { until } from '#support/until.js'
import { stateFolder } from '../cli/ringhold.ts'
import { addNode } from '../integration/in-process-fleet.ts'
import { listenerOn } from '../node/resp/redis-client.ts'
import { type RespNode, replicated, startNodes } from './servers.ts'

/** Starts HAProxy with only the addresses changed, and with a socket that tells the state of each node. */
async function startHaproxy(t: Test, ports: readonly number[], env: Record<string, string> = {}) {
  const [port = 0] = await freePorts(1)
  const [file = '', socket = ''] = ['haproxy.cfg', 'stats'].map((name) => join(stateFolder(t), name))
  const config = readFileSync(new URL('../../../deploy/haproxy.cfg', import.meta.url), 'utf8')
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

const isInstalled = spawnSync('haproxy', ['-v']).status === 0
if (!isInstalled) t.comment('skipped: the tests of deploy/haproxy.cfg, because haproxy is not installed')
const options = { skip: !isInstalled && 'haproxy is not installed' }

test('users behind HAProxy keep their sessions when one node freezes, and another is killed', options, async (t) => {
  const nodes = await startNodes(t, 3)
  await replicated(nodes)
  const { port, reaches } = await startHaproxy(
    t,
    nodes.map((node) => node.port),
  )
  const [first, second] = nodes as [RespNode, RespNode]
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

  first.process.signal('SIGSTOP')
  await checkSessions('while a node is frozen')
  first.process.signal('SIGCONT')
  await replicated(nodes)
  await reaches(1, 'UP', 'L7OK')

  await second.process.end('SIGKILL')
  await checkSessions('after a node was killed')
})

test(
  'HAProxy checks with its access token, drains a leaving node, and disconnects a fenced one',
  options,
  async (t) => {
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
    await reaches(1, 'UP', 'L7OK')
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
  },
)
