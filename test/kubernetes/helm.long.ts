/**
 * Installs deploy/helm with the commands in docs/kubernetes.md and in the chart's notes, and changes the release under
 * load. It has the same requirements as fleet.long.ts.
 */

import { until } from '#support/until.ts'
import { test } from '#tap'
import { commandsOf } from '../docker/manual.ts'
import { chart } from '../helm/helm.ts'
import { changeWithin } from './kubectl.ts'
import { localImage, name, Release } from './release.ts'

const [, install = ''] = commandsOf('kubernetes.md', 'Install with Helm')

test('upgrades, scaling and a rollback cause no failed calls and no lost entries', async (t) => {
  const release = new Release('ringhold-helm')
  const { space, shell } = release
  t.teardown(() => release.remove())
  await space.create()
  await shell.run(install.replace(/image\.repository=\S+/, localImage))
  await release.follow(/export RINGHOLD_TOKEN/)
  await release.converged(3)
  t.strictSame(await space.statusesWithoutCredentials(`${name}-0`), { client: 401, peer: 401 })
  const credentials = await release.credentials()
  const memory = () => release.pods('spec.containers[0].resources.limits.memory')

  const { calls, slowestMs, pauseMs, ...bad } = await release.underLoad(async () => {
    await release.upgrade('memory=512Mi')
    await release.converged(3)
    t.strictSame(await memory(), ['512Mi', '512Mi', '512Mi'], 'an upgrade resizes every node')

    const before = await release.pods('metadata.uid')
    await release.upgrade('nodes=5,caches.pages.ttlMs=3600000')
    await release.converged(5)
    t.pass('the fleet grows to five nodes')
    await release.upgrade('nodes=3')
    await release.converged(3)
    t.strictSame(await release.pods('metadata.uid'), before, 'scaling and per-cache settings replace no other pod')

    for (const values of ['copies=3', 'fleet=other', 'caches.pages.groupByHashTag=true', 'tls.existingSecret=tls'])
      await t.rejects(release.upgrade(values), /would split the fleet/, `${values} is refused`)

    await release.helm('rollback', name, '1')
    await release.converged(3)
    t.strictSame(await memory(), ['416Mi', '416Mi', '416Mi'], 'a rollback restores the size')

    await space.run('scale', `statefulset/${name}`, '--replicas=4')
    await release.converged(4)
    await release.helm('upgrade', name, chart, '--reset-then-reuse-values', '--force-conflicts', '--set', 'nodes=3')
    await release.converged(3)
    await t.resolves(release.upgrade('nodes=4'), "Helm resizes the fleet again after the manual's repair")
    await release.converged(4)
    await release.upgrade('nodes=3')
    await release.converged(3)
  })
  t.comment(`${calls} calls, the slowest took ${slowestMs} ms; the application stalled for up to ${pauseMs} ms`)
  t.strictSame(bad, { failed: 0, failures: [], lost: 0, losses: [] }, 'no call fails, and no entry is lost')
  t.ok((await release.credentials()) === credentials, 'the secret and the access tokens have not changed')
  t.strictSame(await release.pods('status.containerStatuses[0].restartCount'), ['0', '0', '0'])
})

test('a running fleet moves to mutual TLS, and the console reaches it', async (t) => {
  const release = new Release('ringhold-helm-tls')
  const { space, shell } = release
  const forwarding = new AbortController()
  t.teardown(() => {
    forwarding.abort()
    return release.remove()
  })
  await space.create()
  await shell.run(`ringhold certs tls "${name},${name}.$NS.svc,*.${name}-peers.$NS.svc"`)
  const files = ['tls.crt=tls/ringhold.pem', 'tls.key=tls/ringhold-key.pem', 'ca.crt=tls/ca.pem']
  await shell.run(`kubectl -n "$NS" create secret generic tls --from-file=${files.join(' --from-file=')}`)
  await release.helm('install', name, chart, '--set', `${localImage},nodes=2`)
  await release.follow(/export RINGHOLD_TOKEN/)
  await release.converged(2)
  const cli = (command: string) =>
    shell.run(`kubectl -n "$NS" exec ${name}-0 -- env "RINGHOLD_TOKEN=$RINGHOLD_TOKEN" ringhold ${command}`)
  await cli('set greeting hello')

  await release.upgrade('tls.existingSecret=tls,tls.optional=true')
  await release.converged(2)
  await release.upgrade('tls.optional=false,tls.mutual=true,console.enabled=true')
  await release.converged(2)
  t.equal(await cli('get greeting'), 'hello')
  await t.resolves(release.helm('test', name))

  await space.run('rollout', 'status', `deployment/${name}-console`, changeWithin)
  const key = /#key=(\S+)/.exec(await release.follow(/logs deployment/))?.[1] ?? ''
  const url = await space.forward(`deployment/${name}-console`, 7070, forwarding.signal)
  const headers = { 'ringhold-console-key': key, 'content-type': 'application/json' }
  const body = JSON.stringify({ token: await shell.run('echo "$RINGHOLD_TOKEN"') })
  const reply = await fetch(`${url}/token`, { method: 'POST', headers, body })
  t.strictSame([reply.status, await reply.text()], [204, ''], 'the console accepts the access token')
  const listsKey = async () =>
    (await (await fetch(`${url}/v1/caches/default/keys?limit=1000`, { headers })).text()).includes('greeting')
  await t.resolves(until(listsKey, 'the console lists the key', { withinMs: 60_000, everyMs: 1_000 }))
})
