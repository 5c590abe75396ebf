/**
 * Rolls out pods that cannot reach the old ones, as on new hosts that lack a firewall rule. Besides the requirements of
 * fleet.long.ts, the cluster must admit a privileged container, and its hosts must have `iptables`.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { configOf } from '#node/config/config.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { commandsOf } from '../docker/manual.ts'
import { waitOptions } from './kubectl.ts'
import { localImage, name, Release } from './release.ts'

const [, undoWithHelm] = commandsOf('kubernetes.md', 'Undo a stopped rollout')
/** The failing `helm test` lasts well beyond the default join timeout, which must not apply to a pod. */
const testSeconds = (2 * configOf({}).joinTimeoutMs) / 1_000

/** Makes the nodes of a chart drop all packets from and to some addresses. The rules end with each pod. */
function addFirewall(chart: string, addresses: readonly string[]): void {
  const rules = addresses.flatMap((address) => {
    const program = address.includes(':') ? 'ip6tables' : 'iptables'
    return [`${program} -A INPUT -s ${address} -j DROP`, `${program} -A OUTPUT -d ${address} -j DROP`]
  })
  const firewall = {
    name: 'firewall',
    image: 'ringhold-node',
    imagePullPolicy: 'IfNotPresent',
    command: ['chroot', '/host', 'sh', '-ec', rules.join('; ')],
    securityContext: { privileged: true, runAsNonRoot: false, runAsUser: 0 },
    volumeMounts: [{ name: 'host', mountPath: '/host' }],
  }
  const file = join(chart, 'templates/stateful-set.yaml')
  const template = readFileSync(file, 'utf8')
    .replace(/^ {6}containers:$/m, `      initContainers: ${JSON.stringify([firewall])}\n$&`)
    .replace(/^ {6}volumes:$/m, '$&\n        - { name: host, hostPath: { path: / } }')
  writeFileSync(file, template)
}

test('a rollout of pods that cannot reach the old ones pauses, and undoing it loses no entry', async (t) => {
  const release = new Release('ringhold-isolated')
  const { space, shell } = release
  t.teardown(() => release.remove())
  await space.create()
  await space.run('label', 'namespace', space.name, 'pod-security.kubernetes.io/enforce=privileged', '--overwrite')
  const chart = join(shell.folder, 'deploy/helm')
  await release.helm('install', name, chart, '--set', `${localImage},tests.timeoutSeconds=${testSeconds}`)
  await release.follow(/export RINGHOLD_TOKEN/)
  await release.converged(3)
  const firstTwoPods = async () => (await release.pods('metadata.uid')).slice(0, 2)
  const before = await firstTwoPods()
  const addresses = (await release.pods('status.podIP')).slice(0, 2)
  addFirewall(chart, addresses)

  const { calls, slowestMs, pauseMs, ...bad } = await release.underLoad(async () => {
    await release.helm('upgrade', name, chart, '--reset-then-reuse-values')
    const logOfLastPod = () => space.run('logs', `${name}-2`, '--container=node')
    const warning = async () => /^.*RINGHOLD_SEEDS_SILENT.*$/m.exec(await logOfLastPod())?.[0]
    const logged = await until(warning, 'the first new pod waits for its seeds', waitOptions)
    const print = 'fetch("http://127.0.0.1:7001/readyz").then((reply) => reply.text()).then(console.log)'
    const readiness = await space.run('exec', `${name}-2`, '--container=node', '--', 'node', '--eval', print)
    for (const address of addresses) t.ok(logged.includes(address) && readiness.includes(address), address)
    t.match(logged, 'It waits without a limit')
    await t.rejects(release.helm('test', name), /failed/, '`helm test` fails')
    t.strictSame(await release.pods('status.containerStatuses[0].ready'), ['true', 'true', 'false'])
    t.strictSame(await release.pods('status.containerStatuses[0].restartCount'), ['0', '0', '0'])
    t.strictSame(await firstTwoPods(), before, 'the rollout pauses at its first pod')

    await shell.run('kubectl() { command kubectl --namespace "$NS" "$@"; }')
    await shell.run(undoWithHelm)
    await release.converged(3)
    t.strictSame(await firstTwoPods(), before, 'the way back replaces no other pod')
  })
  t.comment(`${calls} calls, the slowest took ${slowestMs} ms; the application stalled for up to ${pauseMs} ms`)
  t.strictSame(bad, { failed: 0, failures: [], lost: 0, losses: [] }, 'no call fails, and no entry is lost')
})

test('a pod that reaches no other starts after the command in its log', async (t) => {
  const release = new Release('ringhold-lone-pod')
  const { space, shell } = release
  t.teardown(() => release.remove())
  await space.create()
  await space.run('label', 'namespace', space.name, 'pod-security.kubernetes.io/enforce=privileged', '--overwrite')
  const chart = join(shell.folder, 'deploy/helm')
  await release.helm('install', name, chart, '--set', localImage)
  await release.follow(/export RINGHOLD_TOKEN/)
  await release.converged(3)
  const before = await release.pods('metadata.uid')
  // To the new pod, the hosts of the other two are dead.
  addFirewall(chart, (await release.pods('status.podIP')).slice(0, 2))
  await release.helm('upgrade', name, chart, '--reset-then-reuse-values')
  const command = async () => /for ip in .*?; done/.exec(await space.run('logs', `${name}-2`, '--container=node'))?.[0]
  await shell.run(await until(command, 'the new pod logs the command', waitOptions))
  await release.converged(3)
  t.strictSame(
    (await release.pods('metadata.uid')).filter((uid) => before.includes(uid)),
    [],
  )
  t.strictSame(await release.pods('status.containerStatuses[0].restartCount'), ['0', '0', '0'])
})
