/**
 * Upgrades fleets of the previous version under load, rolls them back, and undoes a rollout with a wrong secret.
 * Besides the requirements of fleet.long.ts, the cluster needs the image of the commit `releases.previous`:
 *
 *     git archive COMMIT | docker build --tag ringhold-node:previous -
 */
import { randomUUID } from 'node:crypto'
import { configOf } from '#node/config/config.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { stretched } from '../docker/machine-load.ts'
import { commandsOf } from '../docker/manual.ts'
import { releasedBuild, releases } from '../long/released-build.ts'
import { underLoad } from './application.ts'
import { waitOptions } from './kubectl.ts'
import { Manifests } from './manifests.ts'
import { localImage, name, Release } from './release.ts'

const [undo] = commandsOf('kubernetes.md', 'Undo a stopped rollout')
/** The failing `helm test` lasts well beyond the default join timeout. */
const testSeconds = (4 * configOf({}).joinTimeoutMs) / 1_000
/** The SDK's default for `timeoutMs`. */
const defaultTimeoutMs = 2_000
const imagesOutput = '--output=jsonpath={.items[*].spec.containers[0].image}'

test('an upgrade from the previous version, its rollback, a wrong secret and the way back fail no call and lose no entry', async (t) => {
  const previous = `${await releasedBuild(releases.previous)}/deploy/helm`
  const release = new Release('ringhold-upgrade')
  const { space, shell } = release
  t.teardown(() => release.remove())
  await space.create()
  await release.helm('install', name, previous, '--set', 'image.tag=previous')
  await release.follow(/export RINGHOLD_TOKEN/)
  await release.converged(3)
  const credentials = await release.credentials()
  const firstTwoPods = async () => (await release.pods('metadata.uid')).slice(0, 2)

  const { calls, slowestMs, pauseMs, ...bad } = await release.underLoad(async () => {
    await release.upgrade(`${localImage},tests.timeoutSeconds=${testSeconds}`)
    await release.converged(3)
    t.strictSame(await release.pods('spec.containers[0].image'), Array(3).fill('ringhold-node:latest'))

    await release.helm('rollback', name)
    await release.converged(3)
    t.strictSame(await release.pods('spec.containers[0].image'), Array(3).fill('ringhold-node:previous'))
    await release.upgrade(`${localImage},tests.timeoutSeconds=${testSeconds}`)
    await release.converged(3)
    const before = await firstTwoPods()

    await space.run('create', 'secret', 'generic', 'wrong', `--from-literal=secret=${randomUUID()}`)
    await shell.run('kubectl() { command kubectl --namespace "$NS" "$@"; }')
    const values = `${localImage},secret.existingSecret=wrong,accessTokens.existingSecret=${name}-tokens`
    await shell.run(`helm template ${name} deploy/helm --set ${values} | kubectl apply --filename -`)
    const isRejected = async () => (await space.run('logs', `${name}-2`)).includes('rejects it')
    await until(isRejected, 'the fleet rejects the first new pod', waitOptions)
    await t.rejects(release.helm('test', name), /failed/, '`helm test` fails')
    t.match(await space.run('logs', `${name}-test`), /only 2 of 3 nodes joined/)
    t.strictSame(await release.pods('status.containerStatuses[0].ready'), ['true', 'true', 'false'])
    t.strictSame(await firstTwoPods(), before, 'the rollout stops at its first pod')

    await shell.run(undo)
    await release.converged(3)
    t.strictSame(await firstTwoPods(), before, 'the way back replaces no other pod')
    t.match(await release.helm('test', name, '--logs'), /The fleet is ready .* with 3 nodes/)
  })
  t.comment(`${calls} calls, the slowest took ${slowestMs} ms; the application stalled for up to ${pauseMs} ms`)
  t.strictSame(bad, { failed: 0, failures: [], lost: 0, losses: [] }, 'no call fails, and no entry is lost')
  t.ok((await release.credentials()) === credentials, 'the secret and the access tokens have not changed')
  await t.resolves(release.upgrade('memory=512Mi'), 'Helm can still upgrade the objects that kubectl has changed')
})

test('an open fleet from the plain manifests upgrades and rolls back, and its clients need no access token', async (t) => {
  const previous = `${await releasedBuild(releases.previous)}/deploy/kubernetes`
  const fleet = new Manifests('ringhold-open-upgrade')
  const { space, shell } = fleet
  t.teardown(() => fleet.remove())
  await fleet.create()
  await space.run('create', 'secret', 'generic', 'ringhold', `--from-literal=secret=${randomUUID()}`)
  await space.run('create', 'secret', 'generic', 'ringhold-tokens', '--from-literal=tokens=anonymous admin')
  await shell.run(`cp -r '${previous}' previous && touch operator-token`)
  await shell.run(`echo 'images: [{ name: ringhold-node, newTag: previous }]' >> previous/kustomization.yaml`)
  const apply = async (folder: string) => {
    await shell.run(`kubectl apply -k ${folder}`)
    await fleet.converged(3)
    const images = await space.run('get', 'pods', '--selector=app.kubernetes.io/name=ringhold', imagesOutput)
    return images.split(' ')
  }
  await apply('previous')

  const options = { nodes: 'http://ringhold:7001', timeoutMs: Math.round(stretched(defaultTimeoutMs)) }
  const { calls, slowestMs, pauseMs, ...bad } = await underLoad(space, options, async () => {
    t.strictSame(await apply('deploy/kubernetes'), Array(3).fill('ringhold-node'))
    t.strictSame(await apply('previous'), Array(3).fill('ringhold-node:previous'))
  })
  t.comment(`${calls} calls, the slowest took ${slowestMs} ms; the application stalled for up to ${pauseMs} ms`)
  t.strictSame(bad, { failed: 0, failures: [], lost: 0, losses: [] }, 'no call fails, and no entry is lost')
})

test('a release without access tokens stays open after an upgrade from the previous version', async (t) => {
  const previous = `${await releasedBuild(releases.previous)}/deploy/helm`
  const release = new Release('ringhold-open-release')
  t.teardown(() => release.remove())
  await release.space.create()
  await release.helm('install', name, previous, '--set', 'image.tag=previous,nodes=2,accessTokens.enabled=false')
  await release.converged(2)
  const cli = (...args: string[]) => release.space.run('exec', `${name}-0`, '--', 'ringhold', ...args)
  await cli('set', 'greeting', 'hello')
  await release.upgrade(localImage)
  await release.converged(2)
  t.equal(await cli('get', 'greeting'), 'hello')
  t.strictSame(await release.space.statusesWithoutCredentials(`${name}-0`), { client: 200, peer: 401 })
  t.match(await cli('doctor'), /serve clients without an access token/)
})
