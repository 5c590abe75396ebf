/** Compares the chart with the other deployment files, so that a change to one of them reaches the others too. */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { type Test, test } from '#tap'
import { root } from './helm.ts'
import { Objects, render, type Yaml } from './render.ts'

const read = (path: string) => readFileSync(`${root}${path}`, 'utf8')

/** The values that ask for the fleet of deploy/kubernetes. */
const plain = {
  image: { tag: 'latest' },
  secret: { existingSecret: 'ringhold' },
  accessTokens: { existingSecret: 'ringhold-tokens' },
}

function manifests(): Objects {
  const files: string[] = parse(read('deploy/kubernetes/kustomization.yaml')).resources
  return new Objects(files.map((file) => read(`deploy/kubernetes/${file}`)).join('\n---\n'))
}

function patchedManifests(t: Test, patch: string): Objects {
  const patched = manifests()
  for (const { op, path, value } of parse(patch)) {
    t.match(`${op} ${path}`, /^add .*\/-$/, 'the patch only appends')
    const steps: string[] = path.split('/').slice(1, -1)
    steps.reduce((object, step) => object[step], patched.get('StatefulSet')).push(value)
  }
  return patched
}

/** Returns each object's spec by its kind and name. The lists whose order has no meaning become maps. */
function specsOf({ all }: Objects): Yaml {
  const byName = (key: string, value: Yaml[]) =>
    ['env', 'volumes', 'volumeMounts'].includes(key) ? Object.fromEntries(value.map((one) => [one.name, one])) : value
  const specs = all.map(({ apiVersion, kind, metadata, spec }) => [`${kind} ${metadata.name}`, { apiVersion, spec }])
  return JSON.parse(JSON.stringify(Object.fromEntries(specs), byName))
}

/** Returns the chart's specs without the differences from the manifests that are intended. */
function withoutAdditions(objects: Objects): Yaml {
  const labels = { 'app.kubernetes.io/name': 'ringhold' }
  const relabel = (_key: string, value: Yaml) =>
    value?.['app.kubernetes.io/name'] === 'ringhold-node' ? labels : value
  const specs = JSON.parse(JSON.stringify(specsOf(objects), relabel))
  const { metadata, spec } = specs['StatefulSet ringhold'].spec.template
  const [container] = spec.containers
  container.image = container.image.replace(/:latest$/, '')
  for (const name of ['FLEET', 'COPIES', 'CACHES', 'LEAVE_WAIT_MS']) delete container.env[`RINGHOLD_${name}`]
  delete specs['ConfigMap ringhold-caches']
  delete container.volumeMounts.caches
  delete spec.volumes.caches
  delete spec.volumes.tokens?.secret.items
  delete spec.enableServiceLinks
  delete metadata.annotations
  return specs
}

test('the chart renders the fleet of deploy/kubernetes', async (t) => {
  t.strictSame(withoutAdditions(await render(plain)), specsOf(manifests()))
})

test('with TLS, the chart renders the fleet of deploy/kubernetes-tls', async (t) => {
  const patched = patchedManifests(t, read('deploy/kubernetes-tls/stateful-set-patch.yaml'))
  const tls = { existingSecret: 'ringhold-tls' }
  t.strictSame(withoutAdditions(await render({ ...plain, tls })), specsOf(patched))
  const { containers, volumes } = patched.pod.spec
  for (const list of [volumes, containers[0].volumeMounts, containers[0].env])
    t.equal(new Set(list.map(({ name }: Yaml) => name)).size, list.length, 'the patch repeats no name')
})

test('the patch for IPv6 in deploy/kubernetes has the effect of the value', async (t) => {
  const [comment = ''] = /^# +patches:\n(# {2}.*\n)+/m.exec(read('deploy/kubernetes/kustomization.yaml')) ?? []
  const patched = patchedManifests(t, parse(comment.replace(/^#/gm, '')).patches[0].patch)
  t.strictSame(withoutAdditions(await render({ ...plain, env: { RINGHOLD_HOST: '::' } })), specsOf(patched))
})

test('the README names every value', async (t) => {
  const readme = read('deploy/helm/README.md')
  t.strictSame(
    Object.keys(parse(read('deploy/helm/values.yaml'))).filter((name) => !readme.includes(`\`${name}\``)),
    [],
  )
})

test('the chart installs the alerts of deploy/prometheus', async (t) => {
  const { spec } = (await render({ prometheus: { rules: true } })).get('PrometheusRule')
  t.strictSame(spec, parse(read('deploy/prometheus/alerts.yml')), 'cp deploy/prometheus/alerts.yml deploy/helm')
})

test('the chart has the version of the project', async (t) => {
  const { version } = JSON.parse(read('package.json'))
  t.has(parse(read('deploy/helm/Chart.yaml')), { version, appVersion: version })
})

test('an explicit leave timeout sets the grace period', async (t) => {
  for (const [timeoutMs, seconds] of [
    [0, 20],
    [120_000, 140],
  ]) {
    const specs = specsOf(await render({ ...plain, env: { RINGHOLD_LEAVE_TIMEOUT_MS: timeoutMs } }))
    t.equal(specs['StatefulSet ringhold'].spec.template.spec.terminationGracePeriodSeconds, seconds)
  }
})
