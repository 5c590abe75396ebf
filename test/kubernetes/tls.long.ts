/**
 * Deploys deploy/kubernetes-tls with its documented commands, and uses the fleet from another namespace. It
 * has the same requirements as fleet.long.ts.
 */
import { X509Certificate } from 'node:crypto'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { commandsOf, Shell } from '../docker/manual.ts'
import { requestFrom, underLoad } from './application.ts'
import { changeWithin, Namespace, waitOptions } from './kubectl.ts'

const [deploy, doctor, renew] = commandsOf('../deploy/kubernetes/README.md', 'TLS and access tokens')
const [backupPod = '', backupTls, backupRestart] = commandsOf('kubernetes.md', 'Back up and restore')
const pods = ['ringhold-0', 'ringhold-1', 'ringhold-2']
/** Each of these checks starts a process in a pod. */
const slowly = { ...waitOptions, everyMs: 5_000 }

test('a fleet with TLS and access tokens serves a client in another namespace', async (t) => {
  const fleet = new Namespace(`ringhold-tls-${process.pid}`)
  const clients = new Namespace(`ringhold-clients-${process.pid}`)
  const shell = new Shell({ NS: fleet.name })
  t.teardown(async () => {
    shell.remove()
    await Promise.all([fleet.delete(), clients.delete()])
  })
  await Promise.all([fleet.create(), clients.create()])
  await clients.run('label', 'namespace', clients.name, 'ringhold-clients=true')
  await shell.run(deploy)
  await fleet.run('rollout', 'status', 'statefulset/ringhold', changeWithin)
  await until(() => shell.run(doctor), 'the doctor finds no problem', slowly)

  const servername = `ringhold.${fleet.name}.svc`
  const ca = shell.read('tls/ca.pem')
  const token = shell.read('shop-token').trim()
  const field = (path: string) => fleet.run('get', 'pod', ...pods, `--output=jsonpath={.items[*].${path}}`)
  const get = (host: string, token: string) => {
    const sent = `GET /v1/topology HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer ${token}\r\nConnection: close\r\n\r\n`
    return { host, port: 7001, ca, sent }
  }

  const checkNames = async () => {
    const hosts = [`ringhold.${fleet.name}`, servername, `${servername}.cluster.local`]
    const responses = await requestFrom(clients, [...hosts.map((host) => get(host, token)), get(servername, 'unknown')])
    const statuses = responses.map(({ received }) => received.split(' ')[1])
    t.strictSame(statuses, ['200', '200', '200', '401'], 'every name of the Service works, with an access token')
    const sent = `AUTH ${token}\r\nEXISTS key:0\r\nQUIT\r\n`
    const [redis] = await requestFrom(clients, [{ host: servername, port: 7201, ca, sent }])
    t.equal(redis?.received, '+OK\r\n:1\r\n+OK\r\n', 'the Service has the port for Redis clients')
  }

  const renewEverything = async () => {
    const before = await field('metadata.uid')
    await shell.run(renew)
    const added = await shell.run('ringhold token added read --file tokens')
    await shell.run('store ringhold-tokens --from-file=tokens')
    await shell.run('{ openssl rand -hex 32; cat secret; } > both && store ringhold --from-file=secret=both')
    const { serialNumber } = new X509Certificate(shell.read('tls/ringhold.pem'))
    const requests = (await field('status.podIP')).split(' ').map((host) => ({ ...get(host, added), servername }))
    const isRenewed = async () =>
      (await requestFrom(clients, requests)).every(
        ({ serial, received }) => serial === serialNumber && received.startsWith('HTTP/1.1 200'),
      )
    await until(isRenewed, 'all pods have the new certificate and access token', slowly)
    for (const pod of pods) {
      const hasSecret = async () => /RINGHOLD_SECRET_FILE.*reloaded/.test(await fleet.run('logs', pod))
      await until(hasSecret, `${pod} has the new secret`, waitOptions)
    }
    t.equal(await field('metadata.uid'), before, 'the renewal replaces no pod')
    t.equal(await field('status.containerStatuses[0].restartCount'), '0 0 0', 'the renewal restarts no container')
  }

  const options = { nodes: `https://${servername}:7001`, token, tls: { ca, servername }, timeoutMs: 10_000 }
  const { calls, slowestMs, pauseMs, ...bad } = await underLoad(clients, options, async () => {
    await checkNames()
    await renewEverything()
    await fleet.run('rollout', 'restart', 'statefulset/ringhold')
    await fleet.run('rollout', 'status', 'statefulset/ringhold', changeWithin)
  })
  t.comment(`${calls} calls, the slowest took ${slowestMs} ms; the application stalled for up to ${pauseMs} ms`)
  t.strictSame(
    bad,
    { failed: 0, failures: [], lost: 0, losses: [] },
    'a renewal and a rollout fail no call and lose no entry',
  )
  await t.resolves(fleet.run('wait', '--for=condition=Ready', 'pod', ...pods, changeWithin), 'all pods are ready')

  await t.test('the documented backup carries the entries through a restart of all pods', async (t) => {
    await shell.run('kubectl() { command kubectl --namespace "$NS" "$@"; }')
    await shell.run(backupPod.replace(/registry\.example\S+/, 'ringhold-node --image-pull-policy IfNotPresent'))
    await shell.run('export RINGHOLD_TOKEN=$(cat operator-token)')
    // The shell does not keep an array from one run to the next.
    t.match(await shell.run(`${backupTls}${backupRestart}`), /Restored 3,000 of 3,000 entries/)
  })
})
