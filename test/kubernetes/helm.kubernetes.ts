/**
 * Installs deploy/helm with the commands in docs/deploy.md and in the chart's notes, and changes the release under load.
 * It has the same requirements as fleet.kubernetes.ts.
 */
import { dirname } from 'node:path'
import { test } from 'tap'
import { until } from '#support/until.js'
import { stretched } from '../docker/machine-load.ts'
import { commandsOf, Shell } from '../docker/manual.ts'
import { chart, helm, helmPath } from '../helm/helm.ts'
import { underLoad } from './application.ts'
import { changeWithin, Namespace, waitOptions } from './kubectl.ts'

const [, install = ''] = commandsOf('deploy.md', 'Kubernetes with Helm')
/** The release has the name that the docs give it, and so do its StatefulSet and its Service. */
const name = 'ringhold'
const nodePods = '--selector=app.kubernetes.io/name=ringhold-node'
const localImage = 'image.repository=ringhold-node,image.tag=latest'
/** The SDK's default for `timeoutMs`. */
const defaultTimeoutMs = 2_000
/** Each of these checks starts a process in a pod. */
const slowly = { ...waitOptions, everyMs: 3_000 }

/** A release in a namespace of its own, and the shell of its operator. */
class Release {
  readonly space: Namespace
  readonly shell: Shell

  constructor(namespace: string) {
    this.space = new Namespace(`${namespace}-${process.pid}`)
    const { name: NS } = this.space
    this.shell = new Shell({ NS, HELM_NAMESPACE: NS, PATH: `${dirname(helmPath)}:${process.env.PATH}` })
  }

  helm(...args: string[]): Promise<string> {
    return helm([...args, '--namespace', this.space.name])
  }

  upgrade(values: string): Promise<string> {
    return this.helm('upgrade', name, chart, '--reset-then-reuse-values', '--set', values)
  }

  /** Runs the command of the release's notes that matches a pattern. */
  async follow(pattern: RegExp): Promise<string> {
    const lines = (await this.helm('get', 'notes', name)).split('\n')
    return await this.shell.run(lines.find((line) => line.startsWith('  ') && pattern.test(line)))
  }

  /** Waits until the rollout has ended, exactly this many pods are left, and the doctor finds no problem. */
  async converged(nodes: number): Promise<void> {
    await this.space.run('rollout', 'status', `statefulset/${name}`, changeWithin)
    await until(async () => (await this.pods('metadata.name')).length === nodes, `${nodes} pods exist`, waitOptions)
    const wait = `echo "$RINGHOLD_TOKEN" | kubectl -n "$NS" exec -i ${name}-0 -- sh -c 'RINGHOLD_TOKEN=$(cat) ringhold wait ${nodes} --timeout 2m'`
    await this.shell.run(wait)
    await until(() => this.follow(/ringhold doctor/), 'the doctor finds no problem', slowly)
  }

  /** Returns a field of each node's pod. */
  async pods(path: string): Promise<string[]> {
    return (await this.space.run('get', 'pods', nodePods, `--output=jsonpath={.items[*].${path}}`)).split(' ')
  }

  /** Returns the generated secret and access tokens. */
  credentials(): Promise<string> {
    return this.space.run('get', 'secret', `${name}-secret`, `${name}-tokens`, '--output=jsonpath={.items[*].data}')
  }

  async remove(): Promise<void> {
    this.shell.remove()
    await this.space.delete()
  }
}

test('upgrades, scaling and a rollback cause no failed calls and no lost entries', async (t) => {
  const release = new Release('ringhold-helm')
  const { space, shell } = release
  t.teardown(() => release.remove())
  await space.create()
  await shell.run(install.replace(/image\.repository=\S+/, localImage))
  await release.follow(/export RINGHOLD_TOKEN/)
  await release.converged(3)
  const credentials = await release.credentials()
  const memory = () => release.pods('spec.containers[0].resources.limits.memory')

  const token = await shell.run('echo "$RINGHOLD_TOKEN"')
  const options = { nodes: `http://${name}:7001`, token, timeoutMs: Math.round(stretched(defaultTimeoutMs)) }
  const { calls, slowestMs, pauseMs, ...bad } = await underLoad(space, options, async () => {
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
  await shell.run(`npx ringhold certs tls "${name},${name}.$NS.svc,*.${name}-peers.$NS.svc"`)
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

  await space.run('rollout', 'status', `deployment/${name}-console`, changeWithin)
  const key = /#key=(\S+)/.exec(await release.follow(/logs deployment/))?.[1] ?? ''
  const url = await space.forward(`deployment/${name}-console`, 7070, forwarding.signal)
  const headers = { 'ringhold-console-key': key, 'content-type': 'application/json' }
  const body = JSON.stringify({ token: await shell.run('echo "$RINGHOLD_TOKEN"') })
  await fetch(`${url}/token`, { method: 'POST', headers, body })
  const listsKey = async () =>
    (await (await fetch(`${url}/v1/caches/default/keys`, { headers })).text()).includes('greeting')
  await t.resolves(until(listsKey, 'the console lists the key', { withinMs: 60_000, everyMs: 1_000 }))
})
