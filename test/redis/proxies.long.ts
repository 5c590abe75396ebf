/** Runs the SDK through a real nginx and a real HAProxy as its only address, while the nodes restart and crash. */
import { spawn } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { startProcess } from '#support/node-process.ts'
import { requirePrograms } from '#support/programs.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { type RespNode, replicated } from './servers.ts'

const usersPerClient = 4
/** The pause between a user's visits, which leaves CPU time for the nodes to rebalance. */
const visitGapMs = 20

function run(t: Test, command: string, flags: readonly string[]): void {
  const proxy = spawn(command, flags, { stdio: 'ignore' })
  t.teardown(() => void proxy.kill('SIGKILL'))
}

/** Starts both proxies in front of the nodes, and returns their URLs by description. */
async function startProxies(t: Test, nodePorts: readonly number[]): Promise<Record<string, string>> {
  const folder = stateFolder(t)
  const [nginx, http, tcp] = await freePorts(3)
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${folder};`)
  const forward = 'proxy_pass http://ringhold/; proxy_set_header Host $http_host;'
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid ${folder}/nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      upstream ringhold { ${nodePorts.map((port) => `server 127.0.0.1:${port} max_fails=0;`).join(' ')} }
      server {
        listen 127.0.0.1:${nginx};
        location /plain/ { ${forward} }
        location /upgrades/ {
          ${forward} proxy_http_version 1.1;
          proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;
        }
      }
    }`,
  )
  run(t, 'nginx', ['-p', folder, '-e', 'stderr', '-c', join(folder, 'nginx.conf')])
  const listeners = Object.entries({ http, tcp }).map(
    ([mode, port]) => `listen ${mode}
      mode ${mode}
      bind 127.0.0.1:${port}
      ${nodePorts.map((nodePort) => `server n${nodePort} 127.0.0.1:${nodePort} check inter 1s fall 2 rise 1`).join('\n')}`,
  )
  writeFileSync(
    join(folder, 'haproxy.cfg'),
    `defaults
      timeout connect 1s
      timeout client 60s
      timeout server 60s
      option redispatch 1
      option httpchk GET /readyz
    ${listeners.join('\n')}\n`,
  )
  run(t, 'haproxy', ['-f', join(folder, 'haproxy.cfg')])
  const urls = {
    'nginx with upgrades': `http://127.0.0.1:${nginx}/upgrades`,
    'nginx without upgrades': `http://127.0.0.1:${nginx}/plain`,
    'HAProxy in HTTP mode': `http://127.0.0.1:${http}`,
    'HAProxy in TCP mode': `http://127.0.0.1:${tcp}`,
  }
  for (const [name, url] of Object.entries(urls)) await until(async () => (await fetch(`${url}/readyz`)).ok, name)
  return urls
}

/** The users of one client. Each visit counts twice, and replaces the user's session and reads it, all pipelined. */
class Users {
  visits = 0
  readonly problems: string[] = []
  readonly cache: Ringhold
  readonly #cacheName: string
  readonly #loops: Promise<void>[]
  /** The types of the commands that the client has retried during the latest visit of each session. */
  readonly #retried = new Map<string, Set<string>>()
  #isStopped = false

  constructor(cache: Ringhold, cacheName: string) {
    this.cache = cache
    this.#cacheName = cacheName
    subscribe('ringhold:retry', this.#onRetry)
    this.#loops = Array.from({ length: usersPerClient }, (_, user) => this.#loop(user))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#loops)
    unsubscribe('ringhold:retry', this.#onRetry)
  }

  readonly #onRetry = (message: unknown): void => {
    const { command, cache, key } = message as { command: string; cache: string; key: string }
    if (cache === this.#cacheName) this.#retried.get(key)?.add(command)
  }

  async #loop(user: number): Promise<void> {
    for (let visit = 0; !this.#isStopped; visit++) {
      await this.#visit(`session:${user}:${visit % 8}`, visit).catch((error) => this.problems.push(error.message))
      this.visits++
      await pause(visitGapMs)
    }
  }

  /**
   * Checks the order that docs/guarantees.md promises. The writes always take effect in order. Only after a retry on the
   * key may a read see a later write, and it may miss an earlier write only if a write was retried.
   */
  async #visit(key: string, visit: number): Promise<void> {
    const { cache } = this
    const retried = new Set<string>()
    this.#retried.set(key, retried)
    const calls = [cache.get(key), cache.set(key, -1), cache.set(key, visit), cache.get(key)]
    const [before, , , after] = await Promise.all([...calls, cache.increment('all'), cache.increment(`visits:${key}`)])
    const previous = visit < 8 ? undefined : visit - 8
    const values: unknown[] = [previous, -1, visit]
    const isBeforeAllowed = retried.size > 0 ? values.includes(before) : before === previous
    const isAfterAllowed = retried.has('set') ? values.includes(after) : after === visit
    if (!isBeforeAllowed || !isAfterAllowed)
      this.problems.push(`visit ${visit} read ${before} and ${after} from ${key}, with retries of [${[...retried]}]`)
    if (retried.size === 0) return
    const stored = await cache.get(key)
    if (stored !== visit) this.problems.push(`visit ${visit} left ${stored} in ${key}`)
  }
}

test('no call fails and counts are exact behind a proxy, during a rolling restart and a crash', async (t) => {
  requirePrograms('nginx', 'haproxy')
  // The nodes advertise an address at which the clients cannot reach them.
  const unreachable = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await once(unreachable, 'listening')
  t.teardown(() => void unreachable.close())
  const ports = await freePorts(6)
  const [nodePorts, peerPorts] = [ports.slice(0, 3), ports.slice(3)]
  const start = async (at: number): Promise<RespNode> => {
    const env = {
      RINGHOLD_NAME: `n${at + 1}`,
      RINGHOLD_PORT: `${nodePorts[at]}`,
      RINGHOLD_PEER_PORT: `${peerPorts[at]}`,
      RINGHOLD_URL: `http://127.0.0.1:${(unreachable.address() as AddressInfo).port}`,
      RINGHOLD_SEEDS: peerPorts.map((port) => `127.0.0.1:${port}`).join(),
    }
    const node = startProcess(t, { env })
    await node.ready()
    return { process: node, url: node.url, port: 0 }
  }
  const nodes = await Promise.all([0, 1, 2].map(start))
  await replicated(nodes)
  const groups = new Map<string, Users>()
  for (const [name, url] of Object.entries(await startProxies(t, nodePorts))) {
    const cacheName = `c${groups.size}`
    const cache = await Ringhold.connect({ nodes: url, cache: cacheName, timeoutMs: 10_000 })
    const users = new Users(cache, cacheName)
    t.teardown(() => users.stop().then(() => cache.close()))
    groups.set(name, users)
  }
  const keepVisiting = async (): Promise<void> => {
    const goals = [...groups.values()].map((users) => ({ users, visits: users.visits + 10 * usersPerClient }))
    await until(() => goals.every(({ users, visits }) => users.visits >= visits), 'all clients make progress')
  }

  await keepVisiting()
  for (const [at, node] of nodes.entries()) {
    await node.process.end('SIGTERM')
    nodes[at] = await start(at)
    await replicated(nodes)
    await keepVisiting()
  }
  await nodes.shift()?.process.end('SIGKILL')
  await replicated(nodes)
  await keepVisiting()

  for (const [name, users] of groups) {
    await users.stop()
    t.strictSame(users.problems, [], name)
    t.equal(Number(await users.cache.get('all')), users.visits, `${name}: ${users.visits} visits`)
    t.equal(users.cache.stats().routing, 'forwarded')
    const counters: string[] = []
    for await (const key of users.cache.keys({ prefix: 'visits:' })) counters.push(key)
    const counts = await users.cache.getMany(counters)
    t.equal(
      counts.reduce((sum: number, count) => sum + Number(count), 0),
      users.visits,
    )
  }
})
