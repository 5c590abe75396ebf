/** Evaluates the alerts about risks with promtool, in simulated time, over the metrics of real nodes. */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { CacheNode, NodeConfig } from '#node/index.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { called, stateFolder } from '../cli/ringhold.ts'
import { addNode, addWaitingNode, agree, settle } from '../integration/in-process-fleet.ts'
import { holdHandovers } from '../node/hold-handovers.ts'

const rules = fileURLToPath(new URL('../../deploy/prometheus/alerts.yml', import.meta.url))

/** The text of /metrics by node name. A node that is missing is no target. */
type Scrape = Readonly<Record<string, string>>

async function scrape(nodes: readonly CacheNode[]): Promise<Scrape> {
  await agree(nodes)
  await settle(nodes)
  const textOf = async ({ clientUrl }: CacheNode) => (await fetch(`${clientUrl}/metrics`)).text()
  return Object.fromEntries(await Promise.all(nodes.map(async (node) => [node.config.name, await textOf(node)])))
}

/** Returns the alerts that fire at any time, if each scrape repeats for its number of minutes. */
function alertsOf(t: Test, ...phases: readonly (readonly [Scrape, minutes: number])[]): string[] {
  const minutes = phases.flatMap(([each, length]) => Array.from({ length }, () => each))
  const samples = new Map<string, string[]>()
  for (const [minute, each] of minutes.entries())
    for (const [node, text] of Object.entries(each))
      for (const [, name, labels = '', value = ''] of text.matchAll(/^(up|ringhold_\w+)(?:\{(.*)\})? (\S+)$/gm)) {
        if (name?.includes('_seconds')) continue
        const series = `${name}{job="ringhold",instance="${node}",${labels}}`
        samples.set(series, (samples.get(series) ?? minutes.map(() => 'stale')).with(minute, value))
      }
  const length = `${minutes.length - 1}m`
  const check = {
    interval: '1m',
    input_series: [...samples].map(([series, values]) => ({ series, values: values.join(' ') })),
    promql_expr_test: [{ expr: `max_over_time(ALERTS{alertstate="firing"}[${length}])`, eval_time: length }],
  }
  const file = join(stateFolder(t), 'test.yml')
  writeFileSync(file, JSON.stringify({ rule_files: [rules], tests: [check] }))
  // The check expects no alert, so promtool prints those that it finds.
  const { status, output, error } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })
  const names = new Set(String(output).match(/(?<=alertname="Ringhold)\w+/g))
  if (status !== 0 && names.size === 0) throw error ?? new Error(String(output))
  return [...names].sort()
}

async function fleetOf(t: Test, configs: readonly Partial<NodeConfig>[]): Promise<CacheNode[]> {
  const nodes: CacheNode[] = []
  for (const config of configs) nodes.push(await addNode(t, nodes, `n${nodes.length + 1}`, config))
  return nodes
}

test('nodes that stay away raise alerts, and nodes that restart raise none', async (t) => {
  const nodes = await fleetOf(
    t,
    [...'abab'].map((machine) => ({ machine })),
  )
  let before = await scrape(nodes)
  for (const expected of [['CopiesShareMachine', 'CopiesShareZone'], [], ['TooFewNodes'], ['NoNodes']]) {
    await nodes.pop()?.stop()
    const after = nodes.length === 0 ? {} : await scrape(nodes)
    t.strictSame(alertsOf(t, [before, 2], [after, 30]), expected, `${nodes.length} nodes`)
    t.strictSame(alertsOf(t, [before, 2], [after, 4], [before, 5]), [], `${nodes.length} nodes during a restart`)
    before = after
  }
})

test('a long handover raises no alert, and does not hide another node that is down', async (t) => {
  const nodes = await fleetOf(t, [{ copies: 1 }, { copies: 1 }, { copies: 1 }])
  const [first, leaver] = nodes as [CacheNode, CacheNode]
  const before = await scrape(nodes)
  const release = holdHandovers(t)
  const stopped = leaver.stop()
  await until(() => first.view.get('n2')?.status === 'leaving', 'the leave is known')
  const n1 = await (await fetch(`${first.clientUrl}/metrics`)).text()
  release()
  await stopped
  const isDown = (after: Scrape) => alertsOf(t, [before, 2], [after, 10]).includes('NodeDown')
  t.strictSame([isDown({ n1, n2: 'up 0' }), isDown({ n1, n3: 'up 0' })], [false, true])
})

test('zones that ignore the machines raise an alert, and a fleet on one machine raises none', async (t) => {
  const rows = [
    ['aab', 'xxx', ['CopiesShareMachine']],
    ['aab', 'xyz', ['CopiesShareMachine']],
    ['abc', 'xxy', ['CopiesShareZone']],
    ['abc', 'xxx', []],
    ['aa', '', []],
  ] as const
  for (const [machines, zones, expected] of rows)
    await t.test(`machines ${machines} in zones ${zones}`, async (t) => {
      const nodes = await fleetOf(
        t,
        [...machines].map((machine, at) => ({ machine, zone: zones[at] ?? '' })),
      )
      t.strictSame(alertsOf(t, [await scrape(nodes), 30]), expected)
    })
})

test('each fault that a node reports raises its alert', async (t) => {
  const folder = stateFolder(t)
  const files = { tokens: 'anonymous admin', secretFile: 'the-secret-of-this-test', cachesFile: '{}' }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  const paths = Object.fromEntries(Object.keys(files).map((name) => [name, join(folder, name)]))
  const nodes = await fleetOf(t, [{ ...paths, copies: 1 }])
  const healthy = await scrape(nodes)
  const alertsAfter = (after: Scrape) => alertsOf(t, [healthy, 2], [after, 20])
  t.strictSame(alertsAfter(healthy), [])
  const counters = {
    AssertionFailed: 'failed_assertions_total',
    HandoverIncomplete: 'incomplete_handovers_total',
    ReplicasEvicted: 'under_replicated_entries',
    SeedsLost: 'seeds_lost',
  }
  for (const [alert, name] of Object.entries(counters))
    t.strictSame(alertsAfter({ n1: `${healthy.n1}`.replace(`_${name} 0`, `_${name} 1`) }), [alert])
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(join(folder, name), '{ typo')
    const isOnlyRejected = async () =>
      `${(await scrape(nodes)).n1?.match(/(?<=file=")\w+/g)}` === name.replace('File', '')
    await until(isOnlyRejected, `${name} is rejected`, { everyMs: 200 })
    t.strictSame(alertsAfter(await scrape(nodes)), ['FileRejected'], name)
    writeFileSync(join(folder, name), text)
  }
})

test('an unreachable newcomer raises an alert, and doctor names the link', async (t) => {
  const first = await addNode(t, [], 'n1', { copies: 1 })
  const healthy = await scrape([first])
  const [closedPort] = await freePorts(1)
  await addWaitingNode(t, [first], 'n2', { copies: 1, peerUrl: `http://127.0.0.1:${closedPort}` })
  await until(() => first.gossip.brokenLinks.length > 0, 'the link is known')
  const broken = await scrape([first])
  t.strictSame(alertsOf(t, [broken, 10]), ['LinkBroken'])
  t.strictSame(alertsOf(t, [broken, 2], [healthy, 10]), [], 'an address that is published after readiness')
  const doctor = await called(['doctor', '--strict', '--seeds', first.clientUrl], {})
  t.match(doctor, { code: 4, stdout: /n1 cannot reach n2 .* keeps n2 off the ring\n.*RINGHOLD_PEER_URL on n2/ })
})
