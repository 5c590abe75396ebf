/** `npm test -- helm` renders deploy/helm without a cluster. This file checks the values, and what they render. */
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { parse } from 'yaml'
import { TokenList } from '#node/auth/token-list.js'
import { configOf, variables } from '#node/config/config.js'
import { test } from '#tap'
import { chart, helm } from './helm.ts'
import { allFeatures, type Objects, render, withTestPod, type Yaml } from './render.ts'

const valuesFile = readFileSync(`${chart}/values.yaml`, 'utf8')
const withTls = { tls: { existingSecret: 'fleet-tls' } }
const defaults = await render({})

/** The values without which another value, or a group of them, has no effect. */
const prerequisites: readonly (readonly [RegExp, Yaml])[] = [
  [/^tls\.(mutual|optional|ca)\b/, withTls],
  [/^image\.useGlobal$/, { global: { imageRegistry: 'mirror.example' } }],
  [/^tests\.(?!enabled)/, withTestPod],
  [/^secret\.key$/, { secret: { existingSecret: 'own' } }],
  [/^service\.ipFamilyPolicy$/, { env: { RINGHOLD_HOST: '::' } }],
  [/^serviceAccount\.annotations$/, { serviceAccount: { create: true } }],
  [/^extraVolumeMounts$/, { extraVolumes: [{ name: 'reports', emptyDir: {} }] }],
  [/^redis\.service\.(?!enabled)/, { redis: { service: { enabled: true } } }],
  [/^console\.resources$/, { console: { enabled: true } }],
  [/^prometheus\.(interval|labels)$/, { prometheus: { podMonitor: true } }],
]
/** The values that must change without a restart of the nodes. All others must restart them. */
const withoutRestart =
  /^(nodes|minReadySeconds|caches|accessTokens\.clients|redis\.service|console|disruptionBudget|networkPolicy|prometheus|service|serviceAccount\.annotations|tests)\b/

/** Returns the examples in values.yaml, each with the path of its value. */
function examples(): { path: string[]; value: unknown }[] {
  const parents: string[] = []
  return valuesFile.split('\n').flatMap((line) => {
    const [, indent = '', isExample, key, value = ''] = /^( *)(# Example: )?(\w+):(.*)/.exec(line) ?? []
    if (key === undefined) return []
    parents.splice(indent.length / 2, parents.length, key)
    return isExample ? [{ path: [...parents], value: parse(value) }] : []
  })
}

/** Returns a copy of `values` with one more value. */
function withValue(values: Yaml, [key = '', ...rest]: readonly string[], value: unknown): Yaml {
  return { ...values, [key]: rest.length === 0 ? value : withValue(values[key] ?? {}, rest, value) }
}

function pathsOf(value: unknown, path: string[] = []): string[][] {
  const isGroup = value?.constructor === Object && Object.keys(value).length > 0
  return isGroup ? Object.entries(value).flatMap(([key, inner]) => pathsOf(inner, [...path, key])) : [path]
}

/** Returns the objects without the random contents of their Secrets. */
function comparable({ all }: Objects): Yaml[] {
  return all.map((object) => (object.kind === 'Secret' ? { ...object, data: Object.keys(object.data) } : object))
}

/** Parses the variables and the caches file like a node. */
function configIn(objects: Objects) {
  return configOf({ ...objects.env, RINGHOLD_CACHES: objects.get('ConfigMap').data['caches.json'] })
}

test('the chart passes `helm lint`', async (t) => {
  t.match(await helm(['lint', '--strict', chart]), '0 chart(s) failed')
})

test('every value has an example', async (t) => {
  const covered = examples().map(({ path }) => `${path.join('.')}.`)
  const paths = pathsOf(parse(valuesFile)).map((path) => `${path.join('.')}.`)
  t.strictSame(
    paths.filter((path) => !covered.some((example) => path.startsWith(example))),
    [],
  )
})

test('every example has an effect, suits the nodes, and restarts them only if necessary', async (t) => {
  const bases = await Promise.all(prerequisites.map(([, values]) => render(values)))
  t.jobs = 4
  for (const { path, value } of examples()) {
    const name = path.join('.')
    const at = prerequisites.findIndex(([pattern]) => pattern.test(name))
    t.test(name, async (t) => {
      const before = bases[at] ?? defaults
      const after = await render(withValue(prerequisites[at]?.[1] ?? {}, path, value))
      t.strictNotSame(comparable(after), comparable(before))
      t.equal(isDeepStrictEqual(after.pod, before.pod), withoutRestart.test(name))
      t.notMatch(JSON.stringify(comparable(after)), /\de\+\d|<nil>|<no value>|%!/)
      t.doesNotThrow(() => configIn(after))
      t.doesNotThrow(() => new TokenList(after.secret('ringhold-tokens').tokens ?? ''))
    })
  }
})

test('a misspelled value is refused at every level', async (t) => {
  const paths = [...examples().map(({ path }) => path), ['caches', 'pages', 'ttlMs']].filter(
    (path) => path.join() !== 'caches',
  )
  const misspelled = paths.map((path, index) => [...path.slice(0, -1), `${path.at(-1)}${index}x`])
  const refusal = await render(misspelled.reduce((values, path) => withValue(values, path, 1), {})).catch(String)
  t.strictSame(
    misspelled.filter((path) => !String(refusal).includes(path.at(-1) as string)),
    [],
  )
})

test('values with which a node could not start or serve are refused', async (t) => {
  const cases: [Yaml, RegExp][] = [
    [{ memory: '512m' }, /memory/],
    [{ memory: '0.2Gi' }, /at least 256Mi/],
    [{ env: { RINGHOLD_MEMORY: '1GiB' } }, /at least 1402Mi, but memory is 416Mi/],
    [{ env: { RINGHOLD_MEMORY: '200mb' } }, /at least 454Mi/],
    [{ env: { RINGHOLD_MEMORY: '200m' } }, /at least 444Mi/],
    [{ cpuLimit: '100m' }, /cpuLimit is 100m, which is below the request of 250m/],
    [{ cpu: 1.5, cpuLimit: '1200m' }, /below the request of 1\.5/],
    [{ copies: 0 }, /copies/],
    [{ env: { RINGHOLD_COPIES: 3 } }, /RINGHOLD_COPIES/],
    [{ caches: { Pages: { ttlMs: 1 } } }, /Pages/],
    [{ caches: { a: { memoryShare: 0.5 }, b: { memoryShare: 0.5 } } }, /add up to 1,/],
    [{ accessTokens: { clients: { app: 'readwrite' } } }, /clients.app/],
    [{ accessTokens: { clients: { tokens: 'read' } } }, /choose another name/],
    [{ accessTokens: { clients: { app: null, operator: null } } }, /lock out every client/],
    [{ tls: { mutual: true } }, /set tls.existingSecret/],
    [{ redis: { enabled: false, service: { enabled: true } } }, /set redis.enabled/],
    [{ env: { RINGHOLD_HOST: '127.0.0.1' } }, /RINGHOLD_HOST/],
    [{ service: { ipFamilyPolicy: 'PreferDualStack' } }, /listen only on IPv4/],
    [{ fullnameOverride: 'a'.repeat(53) }, /fullnameOverride/],
    [{ nameOverride: 'My.Cache' }, /nameOverride/],
    [{ image: { digest: 'latest' } }, /digest/],
    [{ image: { registry: 'https://registry.example' } }, /registry/],
    [{ secret: { key: 'password' } }, /set secret.existingSecret/],
    [{ tls: { ca: { existingSecret: 'ca' } } }, /tls.ca needs a certificate/],
    [{ tls: { ...withTls.tls, ca: { existingSecret: 'a', existingConfigMap: 'b' } } }, /only one of them/],
    [{ serviceAccount: { annotations: { a: 'b' } } }, /set serviceAccount.create/],
    [{ tests: { tokenKey: 'shop' } }, /shop, which has no access token/],
    [{ extraVolumes: [{ name: 'secret' }] }, /secret, which is already in use/],
    [{ extraVolumeMounts: [{ name: 'reports', mountPath: '/reports' }] }, /add it to extraVolumes/],
  ]
  await Promise.all(cases.map(([values, message]) => t.rejects(render(values), message, JSON.stringify(values))))
})

test('numbers reach the nodes unchanged, from a file and from --set', async (t) => {
  const caches = { a: { ttlMs: 2_592_000_000, memoryShare: 0.2 }, b: { memoryShare: 0.4 } }
  const args = ['--set', 'caches.c.memoryShare=0.3,caches.c.valueBytesMax=8388608,caches.d=null']
  const objects = await render({ caches, image: { tag: 20_261_230 } }, { args })
  const expected = { ...caches, c: { memoryShare: 0.3, valueBytesMax: 8_388_608 } }
  t.strictSame(Object.fromEntries(configIn(objects).caches), expected)
  t.equal(objects.pod.spec.containers[0].image, 'ringhold-node:20261230')
})

test('pods have no join timeout, unless the user has set one', async (t) => {
  const valuesIn = ({ pod }: Objects) =>
    pod.spec.containers[0].env.flatMap(({ name, value }: Yaml) => (name === 'RINGHOLD_JOIN_TIMEOUT_MS' ? value : []))
  t.strictSame(valuesIn(defaults), [])
  t.strictSame(valuesIn(await render({ env: { RINGHOLD_JOIN_TIMEOUT_MS: 15_000 } })), ['15000'])
})

test('every variable of the node is set by the chart or allowed in `env`, within the same bounds', async (t) => {
  const allowed: Yaml = JSON.parse(readFileSync(`${chart}/values.schema.json`, 'utf8')).properties.env.properties
  const { pod } = await render({ tls: { ...withTls.tls, mutual: true, optional: true } })
  const set = pod.spec.containers[0].env.map(({ name }: Yaml) => name)
  const unsuitable = /^RINGHOLD_(NAME|(PEER_)?(PORT|URL)|SECRET|INSECURE|WEIGHT)$/
  for (const [name, { minimum, maximum }] of Object.entries<Yaml>(variables.properties)) {
    // Only a node without seeds may have a shorter join timeout, and the chart always sets seeds.
    const lowest = name === 'RINGHOLD_JOIN_TIMEOUT_MS' ? 100 : minimum
    if (name in allowed) t.strictSame([allowed[name].minimum, allowed[name].maximum], [lowest, maximum], name)
    else t.ok(set.includes(name) || unsuitable.test(name), name)
  }
})

test('each generated access token has its permissions, and the nodes get only the hashes', async (t) => {
  const objects = await render({ accessTokens: { clients: { anonymous: 'read' } }, prometheus: { podMonitor: true } })
  const { tokens = '', ...clients } = objects.secret('ringhold-tokens')
  const list = new TokenList(tokens)
  const scopes = Object.entries(clients).map(([name, token]) => [name, list.passOf(token)?.scope])
  t.strictSame(Object.fromEntries(scopes), { app: 'write', operator: 'admin', prometheus: 'none' })
  t.equal(list.anonymous?.scope, 'read')
  t.strictSame(objects.pod.spec.volumes.at(-1).secret.items, [{ key: 'tokens', path: 'tokens' }])
  const [{ authorization }] = objects.get('PodMonitor').spec.podMetricsEndpoints
  t.strictSame(authorization.credentials, { name: 'ringhold-tokens', key: 'prometheus' })
})

test('without a cluster, a second rendering cannot replace the credentials', async (t) => {
  const secrets = defaults.all.filter(({ kind }) => kind === 'Secret')
  t.strictSame(
    secrets.map(({ immutable }) => immutable),
    [true, true],
  )
  const values = { secret: { existingSecret: 'own' }, accessTokens: { existingSecret: 'own' } }
  const [first, second] = await Promise.all([render(values), render(values)])
  t.strictSame(first.all, second.all, 'with existing Secrets, nothing is random')
})

test('releases with any name share a namespace without sharing names, pods or a fleet', async (t) => {
  const releases = ['ringhold', 'cache', '1.0', '1-0', 'true', `${'a'.repeat(52)}1`, `${'a'.repeat(52)}2`]
  const rendered = await Promise.all(releases.map((release) => render({ ...allFeatures, ...withTestPod }, { release })))
  const names = rendered.flatMap(({ all }) => all.map(({ kind, metadata }) => `${kind} ${metadata.name}`))
  t.equal(new Set(names).size, names.length)
  t.strictSame(
    names.filter((name) => !/^StatefulSet [a-z][a-z\d-]{0,51}$|^(?!StatefulSet)\w+ [a-z][a-z\d-]{0,62}$/.test(name)),
    [],
  )
  t.equal(new Set(rendered.map((objects) => configIn(objects).fleet)).size, releases.length)
  for (const [at, objects] of rendered.entries()) {
    const labels = { 'app.kubernetes.io/name': 'ringhold-node', 'app.kubernetes.io/instance': releases[at] }
    const selectors = objects.all.flatMap(({ kind, spec }) => {
      const selector = kind === 'Deployment' ? undefined : (spec?.selector ?? spec?.podSelector)
      return selector?.matchLabels ?? selector ?? []
    })
    t.strictSame([objects.pod.metadata.labels, ...selectors], Array(8).fill(labels))
  }
})

test('without access tokens, the nodes get a file that admits every client, unless they require certificates', async (t) => {
  const mutual = { existingSecret: 'tls', mutual: true }
  for (const [tls, line] of [
    [{}, 'anonymous admin'],
    [{ existingSecret: 'tls' }, 'anonymous admin'],
    [{ ...mutual, optional: true }, 'anonymous admin'],
    [mutual, undefined],
  ] as const) {
    const { pod, env } = await render({ accessTokens: { enabled: false }, tls })
    const isTokens = ({ name }: Yaml) => name === 'tokens'
    const [item] = pod.spec.volumes.find(isTokens)?.downwardAPI.items ?? []
    const [, annotation = ''] = /^metadata\.annotations\['(.+)'\]$/.exec(item?.fieldRef.fieldPath) ?? []
    t.equal(pod.metadata.annotations[annotation], line, JSON.stringify(tls))
    const mount = pod.spec.containers[0].volumeMounts.find(isTokens)
    t.equal(env.RINGHOLD_TOKENS, mount && `${mount.mountPath}/${item.path}`)
  }
})
