/** Tests the Prometheus and Grafana files in deploy/ with a real Prometheus server and two fleets under load. */

import { execFile, spawn } from 'node:child_process'
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Ringhold } from '@ringhold/sdk'
import { Fleet } from '#chaos/fleet.ts'
import { startNode } from '#node/index.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { endNode } from '../node/end-node.ts'
import { RedisClient } from '../node/resp/redis-client.ts'

const run = promisify(execFile)
const deploy = fileURLToPath(new URL('../../deploy/', import.meta.url))
const rules = join(deploy, 'prometheus')
/** The delay of RingholdPubSubGaps, shortened like the scrape interval. */
const gapDelaySeconds = 2

interface Panel {
  readonly title: string
  readonly targets: readonly { readonly expr: string }[]
}

interface Answer {
  readonly data?: { readonly result: readonly { readonly metric: Readonly<Record<string, string>> }[] }
  readonly error?: string
}

test('promtool accepts the configuration, and the alerts fire when expected', async (t) => {
  await run('promtool', ['check', 'config', 'prometheus.yml'], { cwd: rules })
  const { stdout } = await run('promtool', ['test', 'rules', 'alerts.test.yml'], { cwd: rules })
  t.match(stdout, 'SUCCESS')
})

test('Prometheus scrapes two fleets, each dashboard query keeps them apart, and they raise no ring alert', async (t) => {
  const { fleet, respPorts } = await startFleet(t)
  const other = await startNode({ name: 'n1', fleet: 'other', port: 0, peerPort: 0, respPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(other))
  for (const port of [respPorts[0], other.respPort]) await new RedisClient(t, port).all('LPUSH k a', 'QUIT')
  for (const nodes of [fleet.urls, [other.clientUrl]]) {
    const cache = await Ringhold.connect({ nodes })
    t.teardown(() => cache.close())
    const load = setInterval(async () => {
      const keys = Array.from({ length: 50 }, (_, at) => `key-${at}`)
      await Promise.allSettled(keys.flatMap((key) => [cache.set(key, key), cache.get(key), cache.get(`${key}-2`)]))
    }, 100)
    t.teardown(() => clearInterval(load))
  }

  const metrics = await (await fetch(`${fleet.urls[0]}/metrics`)).text()
  const checked = run('promtool', ['check', 'metrics'])
  checked.child.stdin?.end(metrics)
  t.strictSame(await checked, { stdout: '', stderr: '' }, 'promtool check metrics reports no problems')

  const url = await startPrometheus(t, [...fleet.urls, other.clientUrl])
  /** Returns the values of the label `fleet` in the result of a query. */
  const fleetsOf = (query: string) => labelsOf(url, query, 'fleet')
  const { panels } = JSON.parse(await readFile(join(deploy, 'grafana.json'), 'utf8')) as { panels: Panel[] }
  t.ok(panels.length > 10)
  for (const { title, targets } of panels) {
    for (const { expr } of targets) {
      // Substitute the variables that Grafana would fill in.
      const query = expr.replaceAll('$__rate_interval', '10s').replaceAll('$instance', '.*')
      const hasBoth = async () => (await fleetsOf(query.replaceAll('$fleet', '.*'))).size === 2
      await until(hasBoth, `${title} has data for both fleets: ${query}`, { everyMs: 500 })
      // A scrape that times out hides a fleet's series until the next one.
      let selected = new Set<unknown>()
      const hasAny = async () => {
        selected = await fleetsOf(query.replaceAll('$fleet', 'other'))
        return selected.size > 0
      }
      await until(hasAny, `${title} has data for the selected fleet: ${query}`, { everyMs: 500 })
      t.strictSame([...selected], ['other'], title)
    }
  }
  t.equal((await fleetsOf('ALERTS{alertname="RingholdRingsDiffer"}')).size, 0)
})

test('each alert about applications fires on its fault, and none during a rolling restart', async (t) => {
  const { fleet, respPorts } = await startFleet(t)
  const url = await startPrometheus(t, fleet.urls)
  const names = ['CommandsRefused', 'OversizedWrites', 'CollectionNearlyFull', 'PubSubGaps', 'MemoryWaits']
  const firing = `ALERTS{alertname=~"Ringhold(${names.join('|')}|HandoverIncomplete|AssertionFailed)", alertstate="firing"}`
  const holds = (query: string) =>
    until(async () => (await labelsOf(url, query, 'job')).size > 0, query, { everyMs: 200 })
  const clients = await Promise.all(fleet.urls.map((node) => Ringhold.connect({ nodes: [node] })))
  for (const client of clients) {
    t.teardown(() => client.close())
    await client.subscribe('news', () => {})
  }
  const load = setInterval(() => {
    void Promise.allSettled(clients.flatMap((each) => [each.publish('news', 'x'), each.set(`k${Math.random()}`, 'x')]))
  }, 20)
  t.teardown(() => clearInterval(load))
  await holds('count by (job) (ringhold_node_info) == 3')

  for (const index of respPorts.keys()) {
    await fleet.node(index).end('SIGTERM')
    fleet.spawn(index)
    await fleet.settle()
  }
  // Wait until the rules have been evaluated for longer than the delay of an alert.
  await holds(`timestamp(fleet:ringhold_planned_change:present) > ${Date.now() / 1_000 + 2 * gapDelaySeconds}`)
  t.strictSame([...(await labelsOf(url, `max_over_time(${firing}[1h])`, 'alertname'))], [], 'a rolling restart')

  const redis = new RedisClient(t, respPorts[0])
  const stallUploads = () => {
    for (let at = 0; at < 64; at++) {
      const socket = connect(Number(new URL(fleet.node(0).url).port), '127.0.0.1').on('error', () => {})
      socket.write(`PUT /v1/caches/c/keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${2 ** 20}\r\n\r\n`)
      const trickle = setInterval(() => socket.write('x'.repeat(16_384)), 200)
      t.teardown(() => {
        clearInterval(trickle)
        socket.destroy()
      })
    }
  }
  const faults = [
    () => redis.one('LPUSH k a'),
    () => redis.one(['SET', 'k', 'x'.repeat(2 ** 20 + 1)]),
    () => redis.one(['HSET', 'index', 'f', 'x'.repeat(900_000)]),
    async () => {
      await new RedisClient(t, respPorts[0]).one('SUBSCRIBE news')
      await fleet.kill(2)
    },
    stallUploads,
  ]
  for (const [at, name] of names.entries()) {
    await faults[at]?.()
    await holds(`ALERTS{alertname="Ringhold${name}", alertstate="firing"}`)
    t.equal((await labelsOf(url, firing, 'alertname')).size, at + 1, name)
  }
})

async function startFleet(t: Test): Promise<{ fleet: Fleet; respPorts: number[] }> {
  const respPorts = await freePorts(3)
  const envOf = (index: number) => ({ RINGHOLD_RESP_PORT: String(respPorts[index]) })
  const fleet = await Fleet.start({ size: 3, spare: 0, memory: '64mb', envOf })
  t.teardown(() => fleet.end())
  return { fleet, respPorts }
}

/** Returns the values of a label in the result of a query. */
async function labelsOf(url: string, query: string, label: string): Promise<Set<string | undefined>> {
  const answer = await fetch(`${url}/api/v1/query?query=${encodeURIComponent(query)}`)
  const { data, error } = (await answer.json()) as Answer
  if (data === undefined) throw new Error(`${query}: ${error}`)
  return new Set(data.result.map(({ metric }) => metric[label]))
}

/** Starts Prometheus with the configuration from deploy/ and the given nodes as targets. Returns its URL. */
async function startPrometheus(t: Test, nodes: readonly string[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'ringhold-prometheus-'))
  await cp(rules, folder, { recursive: true })
  const config = await readFile(join(folder, 'prometheus.yml'), 'utf8')
  const targets = nodes.map((node) => `          - ${new URL(node).host}\n`).join('')
  const own = config.replace(/( {10}- .+\n)+/, targets).replaceAll(/interval: 5s/g, 'interval: 1s')
  await writeFile(join(folder, 'prometheus.yml'), own)
  const alerts = await readFile(join(folder, 'alerts.yml'), 'utf8')
  await writeFile(join(folder, 'alerts.yml'), alerts.replace('for: 2m', `for: ${gapDelaySeconds}s`))
  const [port] = await freePorts(1)
  const options = [`--web.listen-address=127.0.0.1:${port}`, '--config.file=prometheus.yml', '--storage.tsdb.path=data']
  const process = spawn('prometheus', options, { cwd: folder, stdio: 'ignore' })
  const ended = new Promise((resolve) => process.once('exit', resolve))
  t.teardown(async () => {
    process.kill()
    await ended
    await rm(folder, { recursive: true, force: true })
  })
  const url = `http://127.0.0.1:${port}`
  await until(async () => (await fetch(`${url}/-/ready`)).ok, 'Prometheus is up', { everyMs: 100 })
  return url
}
