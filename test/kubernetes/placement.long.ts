/** Checks where the scheduler puts the pods. Besides the requirements of fleet.long.ts, the cluster needs four hosts. */
import { type Test, test } from '#tap'
import { chart } from '../helm/helm.ts'
import type { Yaml } from '../helm/render.ts'
import { changeWithin, Namespace } from './kubectl.ts'
import { Manifests } from './manifests.ts'
import { localImage, name, Release } from './release.ts'

const zoneLabel = 'topology.kubernetes.io/zone'
const cluster = new Namespace('default')

/** Installs the chart, and returns the hosts of its nodes when all its pods run. */
async function hostsWith(t: Test, namespace: string, values: object): Promise<string[]> {
  const release = new Release(namespace)
  t.teardown(() => release.remove())
  await release.space.create()
  const settings = ['--set', localImage, '--set-json', JSON.stringify(values)]
  await release.helm('install', name, chart, ...settings, '--wait', changeWithin)
  return await release.pods('spec.nodeName')
}

/** Returns the zone of each host without a taint. The zone is empty if the host has no label. */
async function zonesByHost(): Promise<Map<string, string>> {
  const { items }: { items: Yaml[] } = JSON.parse(await cluster.run('get', 'nodes', '--output=json'))
  const hosts = items.filter(({ spec }) => spec.taints === undefined)
  return new Map(hosts.map(({ metadata }) => [metadata.name, metadata.labels[zoneLabel] ?? '']))
}

test('the chart puts its pods on three hosts', async (t) => {
  t.equal(new Set(await hostsWith(t, 'ringhold-hosts', {})).size, 3)
})

test('the manifests put their pods on three hosts', async (t) => {
  const fleet = new Manifests('ringhold-manifests')
  t.teardown(() => fleet.remove())
  await fleet.create()
  await fleet.install()
  await fleet.rolledOut()
  const hosts = await fleet.space.run('get', 'pods', '--output=jsonpath={.items[*].spec.nodeName}')
  t.equal(new Set(hosts.split(' ')).size, 3)
})

test('the chart spreads its pods over zones and hosts', async (t) => {
  const before = await zonesByHost()
  if ([...before.values()].every((zone) => zone === '')) {
    t.teardown(() => cluster.run('label', 'nodes', ...before.keys(), `${zoneLabel}-`))
    // The second zone has one host, which spreading over hosts alone could leave out.
    await cluster.run('label', 'nodes', ...before.keys(), `${zoneLabel}=a`)
    await cluster.run('label', 'node', [...before.keys()].at(-1) as string, `${zoneLabel}=b`, '--overwrite')
  }
  const zones = await zonesByHost()
  const hosts = await hostsWith(t, 'ringhold-zones', {})
  t.equal(new Set(hosts).size, 3)
  const available = new Set([...zones.values()].filter(Boolean)).size
  t.equal(new Set(hosts.map((host) => zones.get(host))).size, Math.min(3, available))
})

test('three nodes that each require a host of their own run beside the console on three hosts', async (t) => {
  const three = [...(await zonesByHost()).keys()].slice(0, 3)
  const nodeSelectorTerms = three.map((host) => ({
    matchFields: [{ key: 'metadata.name', operator: 'In', values: [host] }],
  }))
  const labelSelector = { matchLabels: { 'app.kubernetes.io/name': 'ringhold-node' } }
  const affinity = {
    nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } },
    podAntiAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'kubernetes.io/hostname', labelSelector }],
    },
  }
  const hosts = await hostsWith(t, 'ringhold-affinity', { affinity, console: { enabled: true } })
  t.strictSame(hosts.sort(), three.sort())
})
