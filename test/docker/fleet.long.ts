/**
 * Tests the docker-compose.yml fleet from the host, from image build to cleanup. It needs a container engine, so it
 * runs with `npm test -- docker` instead of `npm test`.
 */
import { createConnection } from 'node:net'
import { Ringhold } from '#sdk/index.js'
import { isOnRing, type Topology } from '#sdk/protocol/index.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { statusWithoutSecret } from '../node/peers/without-secret.ts'
import { addressOf, Compose, docker, ports, redisReplies, requireFreePorts, respPorts, services } from './compose.ts'
import { stretched } from './machine-load.ts'
import { readmeExample } from './readme-example.ts'

const urls = ports.map((port) => `http://127.0.0.1:${port}`)
const keys = Array.from({ length: 500 }, (_, index) => `key:${index}`)

const upWithinMs = 20_000
const waitOptions = { everyMs: 100 }
const stopWithinS = 15
const squattersMax = 8

test('five containers form one fleet', async (t) => {
  await requireFreePorts()
  const [consolePort] = await freePorts(1)
  process.env.CONSOLE_PORT = String(consolePort)
  const compose = new Compose(`ringhold-test-${process.pid}`)
  t.teardown(() => compose.run('down', '--volumes', '--remove-orphans', '--timeout', '1'))

  await t.test('one service builds the image', async (t) => {
    t.equal((await compose.run('--profile', 'tools', 'config')).match(/^ +build:/gm)?.length, 1)
    const tookMs = await timed(() => compose.run('build'))
    t.comment(`build: ${seconds(tookMs)}`)
    const user = await docker('inspect', '--format', '{{.Config.User}}', 'ringhold-node')
    t.equal(user, '1000', 'the node does not run as root')
  })
  if (!t.passing()) return // without the image, Docker would pull one of that name from a registry

  await t.test('the smallest documented container is accepted, with a warning about its size', async (t) => {
    const settings = ['MEMORY=64MiB', 'RESP_PORT=7201', 'INSECURE=1'].map((setting) => `--env=RINGHOLD_${setting}`)
    const id = await docker('run', '--detach', '--network=none', '--memory=224m', ...settings, 'ringhold-node')
    t.teardown(() => docker('rm', '--force', id))
    const health = () => docker('inspect', '--format', '{{.State.Health.Status}}', id)
    await until(async () => (await health()) === 'healthy', 'the node is healthy', waitOptions)
    t.match(await docker('logs', id), 'limit is 224MiB, but the node needs 298MiB: raise the limit')
  })

  await t.test('within 20 s, all five nodes and the console are healthy and the nodes agree on one ring', async (t) => {
    const steps: readonly [what: string, step: () => Promise<unknown>][] = [
      ['containers run', () => compose.run('up', '--detach', '--no-build')],
      ['nodes agree on one ring', () => agreed(services, urls)],
      ['health checks pass', () => compose.healthy()],
    ]
    let tookMs = 0
    for (const [what, step] of steps) {
      const stepMs = await timed(step)
      tookMs += stepMs
      t.comment(`up: ${what} after ${seconds(stepMs)} more`)
    }
    t.ok(tookMs <= stretched(upWithinMs), `${tookMs} ms`)
  })
  if (!t.passing()) t.comment(await compose.run('logs', '--timestamps', '--tail', '5'))
  if (!t.passing()) return // further failures with an old image or a partial fleet would be misleading

  await t.test(
    'a node redirects browsers to the console, and the key in the console log authorizes writes',
    async (t) => {
      const page = await fetch(urls[2] as string, { headers: { accept: 'text/html' } })
      t.equal(page.url, `http://127.0.0.1:${consolePort}/`)
      t.match(await page.text(), '<title>Ringhold</title>')
      const [, address, key = ''] = /Console: (\S+)\/#key=(\S+)/.exec(await compose.run('logs', 'console')) ?? []
      t.equal(`${address}/`, page.url)
      const set = async (key: string) => {
        const body = JSON.stringify({ commands: [{ type: 'set', key: 'from the console', value: 'hello' }] })
        const headers = { 'ringhold-console-key': key }
        return (await fetch(`${address}/v1/caches/default/batch`, { method: 'POST', headers, body })).status
      }
      t.strictSame([await set('another'), await set(key)], [403, 200])
      t.equal(await (await fetch(`${urls[0]}/v1/caches/default/keys/from%20the%20console`)).text(), 'hello')
      await fetch(`${urls[0]}/v1/caches/default/keys/from%20the%20console`, { method: 'DELETE' })
    },
  )

  await t.test('the CLI reaches all nodes from a container, even as a user that the image lacks', async (t) => {
    const cli = ['run', '--rm', '--user', '501:20', 'ringhold', '--timeout-ms', String(patienceMs)]
    const { nodes } = JSON.parse(await compose.run(...cli, '--json', 'stats')) as {
      nodes: unknown[]
    }
    t.equal(nodes.length, services.length)
  })

  await t.test("the README's example runs in a container of the project, with only its URL changed", async (t) => {
    const { file, output, keys } = await readmeExample(t, 'http://node-2:7001')
    const container = ['--rm', `--network=${compose.network}`, `--volume=${file}:/example.mjs:ro`, 'ringhold-node']
    t.equal(await docker('run', ...container, 'node', '/example.mjs'), output)
    for (const key of keys)
      t.equal((await fetch(`${urls[0]}/v1/caches/default/keys/${key}`, { method: 'DELETE' })).status, 204, key)
  })

  await t.test('a peer without the secret is refused', async (t) => {
    t.equal(await statusWithoutSecret(`http://${await compose.address('node-1')}:7101`), 401)
  })

  await t.test('any node serves any key', async (t) => {
    for (const [at, url] of urls.entries()) {
      const path = `/v1/caches/default/keys/from-${at}`
      const put = await fetch(url + path, {
        method: 'PUT',
        body: `value ${at}`,
        headers: { 'content-type': 'text/plain' },
      })
      t.equal(put.status, 201, `set through ${services[at]}`)
      for (const other of urls) t.equal(await (await fetch(other + path)).text(), `value ${at}`)
      t.equal((await fetch((urls[4 - at] as string) + path, { method: 'DELETE' })).status, 204)
    }
  })

  await t.test('every node serves Redis clients, and the log shows how to connect', async (t) => {
    t.match(await compose.run('logs', 'console'), `redis-cli -p ${respPorts[0]}`)
    const replies = (port: number, command: string) => redisReplies(createConnection(port, '127.0.0.1'), command)
    for (const [at, port] of respPorts.entries()) t.equal(await replies(port, 'INCR n'), `:${at + 1}\r\n+OK\r\n`)
    t.equal(await replies(respPorts[0] as number, 'DEL n'), ':1\r\n+OK\r\n')
  })

  await t.test('the SDK on the host reaches every owner directly', async (t) => {
    const before = await Promise.all(urls.map(statsOf))
    const cache = await connect([urls[0] as string])
    t.teardown(() => cache.close())
    await cache.setMany(keys.map((key) => [key, key] as const))
    t.strictSame(await cache.getMany(keys), keys)
    const after = await Promise.all(urls.map(statsOf))
    for (const [at, stats] of after.entries()) {
      const { forwarded, wrongOwner, sets } = before[at] as Stats
      t.equal(stats.forwarded - forwarded, 0, `${stats.node} forwarded nothing`)
      t.equal(stats.wrongOwner - wrongOwner, 0, `${stats.node} received no misrouted commands`)
      t.ok(stats.sets - sets > 0, `${stats.node} owns ${stats.sets - sets} of the keys`)
    }
    t.equal(total(after, 'sets') - total(before, 'sets'), keys.length)
  })

  const lost = 'node-3'
  const others = urls.filter((_, at) => services[at] !== lost)
  let oldAddress = ''

  await t.test('the fleet detects a killed container and keeps serving', async (t) => {
    oldAddress = await compose.address(lost)
    const tookMs = await timed(async () => {
      await docker('kill', await compose.id(lost))
      await agreed(
        services.filter((service) => service !== lost),
        others,
      )
    })
    t.comment(`kill: the other four agree on a ring without ${lost} after ${seconds(tookMs)}`)
    const cache = await connect(others)
    t.teardown(() => cache.close())
    t.strictSame(await cache.getMany(keys), keys, 'none of its entries is lost')
  })

  await t.test('a container that restarts with a new IP address rejoins the fleet', async (t) => {
    await occupy(t, oldAddress, compose)
    const tookMs = await timed(async () => {
      await docker('start', await compose.id(lost))
      await agreed(services, urls)
    })
    const newAddress = await compose.address(lost)
    t.comment(`start: ${lost} came back with ${newAddress} instead of ${oldAddress} after ${seconds(tookMs)}`)
    t.not(newAddress, oldAddress)
    const cache = await connect([urls[0] as string])
    t.teardown(() => cache.close())
    await cache.setMany(keys.map((key) => [key, 'again'] as const))
    t.ok((await statsOf(urls[2] as string)).entries > 0, 'it holds entries again')
    const isEach = async () => {
      const stats = await Promise.all(urls.map(statsOf))
      const copies = stats.map(({ copies }) => copies.entries)
      const [coordinated, replicas, strays] = (['coordinated', 'replicas', 'strays'] as const).map((role) =>
        copies.reduce((sum, held) => sum + held[role], 0),
      )
      return coordinated === keys.length && replicas === keys.length && strays === 0
    }
    await until(isEach, 'every key is at its coordinator and at one replica, and nowhere else', waitOptions)
  })

  await t.test('a stopped container leaves the fleet gracefully', async (t) => {
    const id = await compose.id('node-5')
    await compose.run('stop', '--timeout', String(stopWithinS), 'node-5')
    await agreed(services.slice(0, 4), urls.slice(0, 4))
    t.equal(await docker('inspect', '--format', '{{.State.ExitCode}}', id), '0')
    const { members } = await topologyOf(urls[0] as string)
    t.equal(members.find(({ name }) => name === 'node-5')?.status, 'left')
  })

  await t.test('compose down removes all containers', async (t) => {
    await compose.run('down', '--volumes', '--timeout', String(stopWithinS))
    t.equal(
      await docker('ps', '--all', '--quiet', '--filter', `label=com.docker.compose.project=${compose.project}`),
      '',
    )
  })
})

interface Stats {
  readonly node: string
  readonly entries: number
  readonly sets: number
  readonly forwarded: number
  readonly wrongOwner: number
  readonly copies: { readonly entries: { coordinated: number; replicas: number; strays: number } }
}

function connect(nodes: readonly string[]): Promise<Ringhold> {
  return Ringhold.connect({ nodes: [...nodes], timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
}

/** Waits until all nodes have the same ring and it contains exactly the named members. */
async function agreed(names: readonly string[], nodes: readonly string[]): Promise<void> {
  const doAgree = async () => {
    const topologies = await Promise.all(nodes.map((url) => topologyOf(url)))
    const rings = topologies.map(({ ring, members }) => {
      const onRing = members.filter(({ status }) => isOnRing(status)).map(({ name }) => name)
      return `${ring} ${onRing.sort().join(', ')}`
    })
    return new Set(rings).size === 1 && (rings[0] as string).endsWith(` ${names.join(', ')}`)
  }
  await until(doAgree, `${names.join(', ')} agree on one ring`, waitOptions)
}

/** Starts placeholder containers until one takes the given IP address, so that a restarted node cannot get it back. */
async function occupy(t: Test, address: string, { network }: Compose): Promise<void> {
  for (let attempt = 0; attempt < squattersMax; attempt++) {
    const command = ['ringhold-node', 'node', '-e', 'setInterval(() => {}, 1e9)']
    const squatter = await docker('run', '--detach', '--init', '--no-healthcheck', '--network', network, ...command)
    t.teardown(() => docker('rm', '--force', squatter))
    if ((await addressOf(squatter)) === address) return
  }
}

async function topologyOf(url: string): Promise<Topology> {
  const reply = await fetch(`${url}/v1/topology`, { signal: AbortSignal.timeout(2_000) })
  return (await reply.json()) as Topology
}

async function statsOf(url: string): Promise<Stats> {
  return (await (await fetch(`${url}/v1/stats`)).json()) as Stats
}

function total(stats: readonly Stats[], figure: 'entries' | 'sets'): number {
  return stats.reduce((sum, one) => sum + one[figure], 0)
}

async function timed(task: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await task()
  return Math.round(performance.now() - startedAt)
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}
