/** Renders upgrades against a stub of the Kubernetes API, which serves the pods and Secrets of an installed release. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type Test, test } from 'tap'
import { chart, helm } from './helm.ts'
import { type Objects, render, type Yaml } from './render.ts'

interface Cluster {
  readonly installed: Objects
  pods: Yaml[]
  secrets: Yaml[]
  upgrade(values: Yaml): Promise<Objects>
  /** Returns what Helm prints after it has installed these values. */
  notes(values: Yaml): Promise<string>
}

/** Installs a release, with one running pod. `own` has the data of the operator's own Secrets, by name. */
async function install(t: Test, values: Yaml, own: Record<string, Record<string, string>> = {}): Promise<Cluster> {
  const state = { pods: [] as Yaml[], secrets: [] as Yaml[] }
  const server = createServer((request, response) => {
    const reply = replyTo(new URL(request.url ?? '', 'http://api').pathname, state)
    response.writeHead(reply === undefined ? 404 : 200, { 'content-type': 'application/json' })
    response.end(JSON.stringify(reply ?? { apiVersion: 'v1', kind: 'Status', reason: 'NotFound', code: 404 }))
  }).listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const kubeconfig = JSON.stringify({
    'current-context': 'stub',
    contexts: [{ name: 'stub', context: { cluster: 'stub' } }],
    clusters: [{ name: 'stub', cluster: { server: url } }],
  })
  const folder = t.testdir({ kubeconfig })
  const args = ['--dry-run=server', '--is-upgrade', '--disable-openapi-validation']
  const env = { KUBECONFIG: `${folder}/kubeconfig`, KUBECACHEDIR: folder }
  const upgrade = (values: Yaml) => render(values, { args, env })
  const notes = async (values: Yaml) => {
    const command = ['install', 'ringhold', chart, '--namespace', 'cache', '--values', '-', '--output', 'json']
    const flags = args.filter((flag) => flag !== '--is-upgrade')
    return JSON.parse(await helm([...command, ...flags], JSON.stringify(values), env)).info.notes
  }

  const installed = await upgrade(values)
  const { metadata, spec } = installed.pod
  state.pods = [{ metadata: { ...metadata, name: 'ringhold-0' }, spec, status: { phase: 'Running' } }]
  state.secrets = installed.all.filter(({ kind }) => kind === 'Secret')
  for (const [name, plain] of Object.entries(own)) {
    const data = Object.fromEntries(Object.entries(plain).map(([key, value]) => [key, btoa(value)]))
    state.secrets.push({ apiVersion: 'v1', kind: 'Secret', metadata: { name }, data })
  }
  return Object.assign(state, { installed, upgrade, notes })
}

/** The kinds that the stub offers, by API version. Helm refuses to render any other kind. */
const kinds: Record<string, readonly string[]> = {
  v1: ['Pod', 'Secret', 'ConfigMap', 'Service'],
  'apps/v1': ['StatefulSet'],
  'policy/v1': ['PodDisruptionBudget'],
  'networking.k8s.io/v1': ['NetworkPolicy'],
}

/** Returns the reply to a request with which Helm discovers the API, or undefined for any other path. */
function discovery(path: string): Yaml | undefined {
  const groups = Object.keys(kinds)
    .filter((groupVersion) => groupVersion !== 'v1')
    .map((groupVersion) => ({ name: groupVersion.split('/')[0], versions: [{ groupVersion, version: 'v1' }] }))
  if (path === '/version') return { major: '1', minor: '34', gitVersion: 'v1.34.0' }
  if (path === '/api') return { kind: 'APIVersions', versions: ['v1'] }
  if (path === '/apis') return { kind: 'APIGroupList', groups }
  const groupVersion = path.replace(/^\/apis?\//, '')
  const resources = kinds[groupVersion]?.map((kind) => ({ kind, name: `${kind.toLowerCase()}s`, namespaced: true }))
  return resources && { kind: 'APIResourceList', groupVersion, resources }
}

function replyTo(path: string, { pods, secrets }: Pick<Cluster, 'pods' | 'secrets'>): Yaml | undefined {
  if (!path.includes('/namespaces/')) return discovery(path)
  if (path === '/api/v1/namespaces/cache/pods') return { apiVersion: 'v1', kind: 'PodList', items: pods }
  return secrets.find(({ metadata }) => path === `/api/v1/namespaces/cache/secrets/${metadata.name}`)
}

const certificate = (body: string) => `-----BEGIN CERTIFICATE-----\n${body}\n-----END CERTIFICATE-----\n`

test('an upgrade keeps the secret and the access tokens, and can add and revoke access tokens', async (t) => {
  const { installed, upgrade } = await install(t, {})
  t.strictSame((await upgrade({})).all, installed.all)
  t.notOk(installed.get('Secret', 'ringhold-tokens').immutable)

  const changed = await upgrade({ accessTokens: { clients: { app: '', shop: 'read' } } })
  const tokens = changed.secret('ringhold-tokens')
  t.strictSame(Object.keys(tokens), ['operator', 'shop', 'tokens'])
  t.equal(tokens.operator, installed.secret('ringhold-tokens').operator)
  t.notMatch(tokens.tokens, /^app /m)
})

test('a setting that must match changes only while no node of the release runs', async (t) => {
  const grouping = { caches: { limits: { groupByHashTag: true } } }
  const cluster = await install(t, grouping)
  const { upgrade } = cluster
  await t.rejects(upgrade({ ...grouping, copies: 3 }), /ringhold-0 runs with copies=2, and the new value is 3/)
  await t.rejects(upgrade({ ...grouping, fleet: 'shop' }), /fleet=ringhold, and the new value is shop/)
  await t.rejects(upgrade({}), /groupByHashTag in the caches \[limits\]/)
  await t.resolves(upgrade({ caches: { ...grouping.caches, pages: { groupByHashTag: false } }, fleet: 'ringhold' }))

  const [pod = {}] = cluster.pods
  const labels = { ...pod.metadata.labels, 'app.kubernetes.io/instance': 'another' }
  cluster.pods = [
    { ...pod, status: { phase: 'Pending' } },
    { ...pod, metadata: { ...pod.metadata, labels } },
    { ...pod, metadata: { name: 'without-labels' } },
  ]
  await t.resolves(upgrade({ copies: 3, fleet: 'shop' }))
})

test('TLS is turned on and off only by way of tls.optional', async (t) => {
  const required = { tls: { existingSecret: 'tls' } }
  const optional = { tls: { existingSecret: 'tls', optional: true } }
  await t.test('from off', async (t) => {
    const { upgrade } = await install(t, {})
    await t.rejects(upgrade(required), /First upgrade with .*tls.optional=true/)
    await t.resolves(upgrade(optional))
  })
  await t.test('from optional', async (t) => {
    const { upgrade } = await install(t, optional)
    await t.resolves(Promise.all([upgrade(required), upgrade({})]))
  })
  await t.test('from required', async (t) => {
    await t.rejects((await install(t, required)).upgrade({}), /TLS required, and the new values have TLS off/)
  })
})

test('another TLS Secret must have the same CAs as that of the running nodes', async (t) => {
  const using = (existingSecret: string) => ({ tls: { existingSecret } })
  const [x, y] = [certificate('XXXX'), certificate('YYYY')]
  const own = {
    old: { 'ca.crt': x },
    new: { 'ca.crt': y },
    both: { 'ca.crt': x + y },
    reordered: { 'ca.crt': y + certificate('XX\r\nXX') + y },
  }
  const refusal = /is missing or has other CA certificates\. First put the old and the new CA into .* both Secrets/
  await t.test('the running nodes would reject a certificate from an added CA', async (t) => {
    const { upgrade } = await install(t, using('old'), own)
    for (const name of ['both', 'new', 'missing']) await t.rejects(upgrade(using(name)), refusal, name)
  })
  await t.test('a new node would reject a certificate from a removed CA', async (t) => {
    const { upgrade } = await install(t, using('both'), own)
    await t.rejects(upgrade(using('new')), refusal)
    await t.resolves(upgrade(using('reordered')))
  })
})

test('another Secret must contain the secret of the running nodes', async (t) => {
  const using = (existingSecret: string) => ({ secret: { existingSecret } })
  const { upgrade } = await install(t, using('old'), {
    old: { secret: '# fleet\nthe-secret-in-use\n' },
    both: { secret: 'the-secret-to-come,the-secret-in-use' },
    other: { secret: '# fleet\nthe-secret-to-come' },
  })
  await t.resolves(upgrade(using('both')))
  await t.rejects(upgrade(using('other')), /no secret in common/)
  await t.rejects(upgrade(using('missing')), /is missing/)
  t.match((await upgrade({})).secret('ringhold-secret').secret, 'the-secret-in-use', 'a generated Secret takes it over')
})

test('an upgrade neither deletes the generated secret nor replaces a lost one', async (t) => {
  const cluster = await install(t, {})
  await t.rejects(cluster.upgrade({ secret: { existingSecret: 'ringhold-secret' } }), /the upgrade would delete/)
  cluster.secrets = []
  await t.rejects(cluster.upgrade({}), /ringhold-secret, which is missing/)
})

test('the notes warn that a single node loses its entries in an upgrade', async (t) => {
  const { notes } = Object.assign(await install(t, {}), { pods: [], secrets: [] })
  t.match(await notes({ nodes: 1 }), /^WARNING: .*loses all entries/m)
  t.notMatch(await notes({ nodes: 2 }), /WARNING/)
})
