/**
 * Cuts the power of a host, and follows the guide's procedure. This cannot be undone, so it runs last. Besides the
 * requirements of placement.long.ts, POWER_CUT must name a command that gets the name of a Node and cuts its power.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { commandsOf } from '../docker/manual.ts'
import { chart } from '../helm/helm.ts'
import { newClientsIn } from './application.ts'
import { waitOptions } from './kubectl.ts'
import { localImage, name, Release } from './release.ts'

const [procedure] = commandsOf('kubernetes.md', 'Recover from a dead host')
const newClients = 100
/** A client fails if all five of its attempts go to the dead pod, which happens to one in 243. */
const failedClientsMax = 3

test('a power cut fails no call, loses no entry and lets new clients start, and the guide restores the fleet', async (t) => {
  const { POWER_CUT } = process.env
  if (!POWER_CUT) throw new Error('set POWER_CUT to a command that gets the name of a Node and cuts its power')
  const release = new Release('ringhold-power-cut')
  const { space, shell } = release
  t.teardown(() => release.remove())
  await space.create()
  await release.helm('install', name, chart, '--set', localImage)
  await release.follow(/export RINGHOLD_TOKEN/)
  await release.converged(3)
  const options = await release.clientOptions()

  const { calls, slowestMs, pauseMs, ...bad } = await release.underLoad(async () => {
    const hostOfLoad = await space.run('get', 'pod', 'load', '--output=jsonpath={.spec.nodeName}')
    const host = (await release.pods('spec.nodeName')).find((each) => each !== hostOfLoad) as string
    await promisify(execFile)('sh', ['-c', `${POWER_CUT} "$1"`, 'sh', host])

    const failures = await newClientsIn(space, newClients, options)
    const readiness = await release.pods('status.conditions[?(@.type=="Ready")].status')
    t.strictSame(readiness, ['True', 'True', 'True'], 'the Service still lists the dead pod')
    t.comment(`${newClients - failures.length} of ${newClients} new clients have started`)
    t.ok(failures.length <= failedClientsMax, 'new clients start', { failures })

    await shell.run(`kubectl() { command kubectl --namespace "$NS" "$@"; }; export DEAD_HOST=${host}`)
    await shell.run(procedure)
    const hasMoved = async () => !(await release.pods('spec.nodeName')).includes(host)
    await until(hasMoved, 'the pod has left the dead host', waitOptions)
    await release.converged(3)
    t.equal(new Set(await release.pods('spec.nodeName')).size, 3, 'the pods are on three hosts again')
  })
  t.comment(`${calls} calls, the slowest took ${slowestMs} ms; the application stalled for up to ${pauseMs} ms`)
  t.strictSame(bad, { failed: 0, failures: [], lost: 0, losses: [] }, 'no call fails, and no entry is lost')
})
