/** Tests the Prometheus and Grafana files in deploy/ with a real Prometheus server and two fleets under load. */

import { execFile, spawn } from 'node:child_process'
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Ringhold } from '@ringhold/sdk'
import { type Test, test } from 'tap'
import { Fleet } from '#chaos/fleet.js'
import { startNode } from '#node/index.js'
import { freePorts } from '#support/free-ports.js'
import { until } from '#support/until.js'
import { endNode } from '../node/end-node.ts'

const run = promisify(execFile)
const deploy = fileURLToPath(new URL('../../../deploy/', import.meta.url))
const rules = join(deploy, 'prometheus')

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
  const fleet = await Fleet.start({ size: 3, spare: 0 })
  t.teardown(() => fleet.end())
  const other = await startNode({ name: 'n1', fleet: 'other', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(other))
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
  const fleetsOf = async (query: string) => {
    const answer = await fetch(`${url}/api/v1/query?query=${encodeURIComponent(query)}`)
    const { data, error } = (await answer.json()) as Answer
    if (data === undefined) throw new Error(`${query}: ${error}`)
    return new Set(data.result.map(({ metric }) => metric.fleet))
  }
  const { panels } = JSON.parse(await readFile(join(deploy, 'grafana.json'), 'utf8')) as { panels: Panel[] }
  t.ok(panels.length > 10)
  for (const { title, targets } of panels) {
    for (const { expr } of targets) {
      // Substitute the variables that Grafana would fill in.
      const query = expr.replaceAll('$__rate_interval', '10s').replaceAll('$instance', '.*')
      const hasBoth = async () => (await fleetsOf(query.replaceAll('$fleet', '.*'))).size === 2
      await until(hasBoth, `${title} has data for both fleets: ${query}`, { everyMs: 500 })
      t.strictSame([...(await fleetsOf(query.replaceAll('$fleet', 'other')))], ['other'], title)
    }
  }
  t.equal((await fleetsOf('ALERTS{alertname="RingholdRingsDiffer"}')).size, 0)
})

/** Starts Prometheus with the configuration from deploy/ and the given nodes as targets. Returns its URL. */
async function startPrometheus(t: Test, nodes: readonly string[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'ringhold-prometheus-'))
  await cp(rules, folder, { recursive: true })
  const config = await readFile(join(folder, 'prometheus.yml'), 'utf8')
  const targets = nodes.map((node) => `          - ${new URL(node).host}\n`).join('')
  const own = config.replace(/( {10}- .+\n)+/, targets).replaceAll(/interval: 5s/g, 'interval: 1s')
  await writeFile(join(folder, 'prometheus.yml'), own)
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
