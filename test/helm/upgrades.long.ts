/** Checks what an upgrade keeps, and which upgrades the chart refuses while nodes are running. */
import { test } from '#tap'
import { install, podOf } from './cluster.ts'
import { render } from './render.ts'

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
  const secrets = {
    old: { 'ca.crt': x },
    new: { 'ca.crt': y },
    both: { 'ca.crt': x + y },
    reordered: { 'ca.crt': y + certificate('XX\r\nXX') + y },
  }
  const refusal = /is missing or has other CA certificates\. First put the old and the new CA into .* both Secrets/
  await t.test('the running nodes would reject a certificate from an added CA', async (t) => {
    const { upgrade } = await install(t, using('old'), { secrets })
    for (const name of ['both', 'new', 'missing']) await t.rejects(upgrade(using(name)), refusal, name)
  })
  await t.test('a new node would reject a certificate from a removed CA', async (t) => {
    const { upgrade } = await install(t, using('both'), { secrets })
    await t.rejects(upgrade(using('new')), refusal)
    await t.resolves(upgrade(using('reordered')))
  })
})

test('another Secret must contain the secret of the running nodes', async (t) => {
  const using = (existingSecret: string) => ({ secret: { existingSecret } })
  const { upgrade } = await install(t, using('old'), {
    secrets: {
      old: { secret: '# fleet\nthe-secret-in-use\n' },
      both: { secret: 'the-secret-to-come,the-secret-in-use' },
      other: { secret: '# fleet\nthe-secret-to-come' },
    },
  })
  await t.resolves(upgrade(using('both')))
  await t.rejects(upgrade(using('other')), /no secret in common/)
  await t.rejects(upgrade(using('missing')), /is missing/)
  t.match((await upgrade({})).secret('ringhold-secret').secret, 'the-secret-in-use', 'a generated Secret takes it over')
})

test('an upgrade neither deletes the generated secret nor replaces a lost one', async (t) => {
  const cluster = await install(t, {})
  await t.rejects(cluster.upgrade({ secret: { existingSecret: 'ringhold-secret' } }), /the upgrade would delete/)
  cluster.objects = []
  await t.rejects(cluster.upgrade({}), /ringhold-secret, which is missing/)
})

test('the notes warn that a single node loses its entries in an upgrade', async (t) => {
  t.match((await install(t, { nodes: 1 })).notes, /^WARNING: .*loses all entries/m)
  t.notMatch((await install(t, { nodes: 2 })).notes, /WARNING/)
})

test('the secret and the CAs may move to another key or object, but only with their contents', async (t) => {
  const [x, y] = [certificate('XXXX'), certificate('YYYY')]
  const using = (key: string, ca: object) => ({
    secret: { existingSecret: 'own', key },
    tls: { existingSecret: 'tls', ca },
  })
  const bundle = { existingConfigMap: 'bundle', key: 'x.pem' }
  const { upgrade } = await install(t, using('old', bundle), {
    secrets: { own: { old: 'one', same: 'one', secret: 'two' }, tls: { 'ca.crt': y }, ca: { 'ca.crt': x } },
    configMaps: { bundle: { 'x.pem': x, 'y.pem': y } },
  })
  await t.resolves(upgrade(using('same', { existingSecret: 'ca' })))
  await t.rejects(upgrade(using('secret', bundle)), /no secret in common/)
  await t.rejects(upgrade(using('old', {})), /x\.pem from the ConfigMap bundle, .* ca\.crt from the Secret tls/)
  await t.rejects(upgrade(using('old', { ...bundle, key: 'y.pem' })), /other CA certificates/)
  t.equal((await upgrade({ ...using('old', bundle), secret: {} })).secret('ringhold-secret').secret, 'one')
})

test('the pod at which a rollout has stopped does not prevent the way back', async (t) => {
  const right = { secret: { existingSecret: 'right' } }
  const wrong = { secret: { existingSecret: 'wrong' } }
  const cluster = await install(t, right, { secrets: { right: { secret: 'one' }, wrong: { secret: 'two' } } })
  cluster.pods.push(podOf((await render(wrong)).get('StatefulSet'), { ordinal: 1, isReady: false }))
  await t.resolves(cluster.upgrade(right))
  await t.rejects(cluster.upgrade(wrong), /no secret in common/)
  cluster.pods = [podOf(cluster.installed.get('StatefulSet'), { isReady: false })]
  await t.rejects(cluster.upgrade(wrong), /no secret in common/, 'a fleet without a ready node is still protected')
})

test('a fleet is renamed only while none of its nodes runs', async (t) => {
  const cluster = await install(t, { nameOverride: 'pages' })
  for (const values of [{}, { nameOverride: 'sessions' }, { nameOverride: 'pages', fullnameOverride: 'cache' }])
    await t.rejects(cluster.upgrade(values), /replace the StatefulSet ringhold-pages with .*lose all entries/)
  cluster.pods = []
  await t.resolves(cluster.upgrade({}))
})
