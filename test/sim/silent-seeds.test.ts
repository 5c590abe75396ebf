/** A node starts while the name of its seeds, like that of a headless Service, lists this node beside other addresses. */
import { defaultSettings } from '#node/membership/settings.js'
import { test } from '#tap'
import { type Route, SimFleet, urlOf } from './fleet.ts'

const seeds = [urlOf('peers')]
const joinTimeoutMs = 15_000
const { aloneAfterMs } = defaultSettings

const pod = { seeds, waitingPod: { namespace: 'cache' } }
const longMs = 15 * 60_000

function startBeside(routes: Record<string, Route>, options = { seeds }) {
  const fleet = new SimFleet({ seed: 1 })
  fleet.names.set('peers', ['new', ...Object.keys(routes)])
  for (const [host, route] of Object.entries(routes)) fleet.routes.set(urlOf(host), route)
  const node = fleet.start('new', options)
  /** Returns the time at which the node is ready, in whole seconds. */
  const readyAtMs = () => {
    fleet.msUntil(() => node.readiness === 'yes', 60_000)
    return Math.floor(fleet.now / 1_000) * 1_000
  }
  return { fleet, node, readyAtMs }
}

test('a node waits for its join timeout only if an address of another machine is silent', async (t) => {
  const rows: [Record<string, Route>, number][] = [
    [{}, aloneAfterMs],
    [{ old: 'refused', alias: 'self' }, aloneAfterMs],
    [{ localhost: 'silent' }, aloneAfterMs],
    [{ old: 'silent' }, joinTimeoutMs],
    [{ old: 'silent', gone: 'refused', localhost: 'silent' }, joinTimeoutMs],
  ]
  for (const [routes, expectedMs] of rows) t.equal(startBeside(routes).readyAtMs(), expectedMs, JSON.stringify(routes))
})

test('a waiting node names the silent addresses, and joins when the network admits it', async (t) => {
  const fleet = new SimFleet({ seed: 1 })
  const old = ['old-1', 'old-2']
  fleet.names.set('peers', [...old, 'new', 'gone'])
  for (const name of old) fleet.start(name, { seeds })
  fleet.cut(old, ['new'])
  const node = fleet.start('new', { seeds })
  fleet.run(12_000)
  t.equal(node.readiness, 'joining')
  t.match(node.membership.obstacle, `because there is no response from ${old.map(urlOf).join(', ')}. Check`)
  t.strictSame(node.logged('warn'), [{ seeds, code: 'RINGHOLD_SEEDS_SILENT' }])
  fleet.heal()
  t.ok(fleet.msUntil(() => fleet.agreed([...old, 'new']), 3_000))
  t.equal(node.happened('found-fleet').length, 1, 'it has never been alone')
  t.equal(node.membership.obstacle, undefined)
})

test('a waiting node starts as soon as the silent address has left the name', async (t) => {
  const { fleet, readyAtMs } = startBeside({ old: 'silent' })
  fleet.schedule.after(8_000, () => fleet.names.set('peers', ['new']))
  t.equal(readyAtMs(), 8_000)
})

test('a node keeps waiting if one silent address replaces another', async (t) => {
  const { fleet, readyAtMs } = startBeside({ old: 'silent' })
  fleet.routes.set(urlOf('moved'), 'silent')
  fleet.schedule.after(8_000, () => fleet.names.set('peers', ['new', 'moved']))
  t.equal(readyAtMs(), joinTimeoutMs)
})

test('a waiting node names a failed lookup', async (t) => {
  const { fleet, node, readyAtMs } = startBeside({})
  fleet.names.set('peers', undefined)
  fleet.run(aloneAfterMs + 200)
  t.match(node.membership.obstacle, 'because the DNS lookup of peers fails')
  t.match(node.logged('warn'), [{ code: 'RINGHOLD_SEEDS_SILENT' }])
  t.equal(readyAtMs(), joinTimeoutMs)
})

test('an unready node with another secret is not silent', async (t) => {
  const fleet = new SimFleet({ seed: 1 })
  fleet.names.set('peers', ['new', 'other'])
  fleet.start('other', { seeds: [urlOf('nowhere')], secret: 'other' })
  const node = fleet.start('new', { seeds })
  fleet.run(aloneAfterMs + 200)
  t.equal(node.readiness, 'yes')
})

test('a pod starts alone at the usual time if no seed is silent', async (t) => {
  const rows: Record<string, Route>[] = [{}, { old: 'refused' }, { localhost: 'silent' }]
  for (const routes of rows) t.equal(startBeside(routes, pod).readyAtMs(), aloneAfterMs, JSON.stringify(routes))
  for (const [addresses, expectedMs] of [
    [[], aloneAfterMs],
    [['old'], joinTimeoutMs],
  ] as const) {
    const fleet = new SimFleet({ seed: 1 })
    fleet.names.set('peers', [...addresses])
    fleet.routes.set(urlOf('old'), 'refused')
    const node = fleet.start('new', pod)
    fleet.msUntil(() => node.readiness === 'yes', 60_000)
    t.equal(Math.floor(fleet.now / 1_000) * 1_000, expectedMs, `the name lists [${addresses}]`)
  }
})

test('a pod waits for silent seeds without a limit, and starts when the dead pods are removed', async (t) => {
  const { fleet, node } = startBeside({ dead: 'silent', off: 'silent', gone: 'refused' }, pod)
  fleet.run(longMs)
  t.equal(node.readiness, 'joining')
  t.equal(node.logged('warn').length, longMs / 60_000, 'it warns once a minute')
  const command = 'kubectl --namespace cache delete pod --force --field-selector status.podIP=$ip'
  t.ok(node.membership.obstacle?.endsWith(`: for ip in dead off; do ${command}; done`))
  fleet.names.set('peers', ['new', 'off'])
  fleet.run(60_000)
  t.equal(node.readiness, 'joining', 'one silent address is enough')
  fleet.names.set('peers', ['new'])
  t.ok(fleet.msUntil(() => node.readiness === 'yes', 1_000))
})

test('a pod waits while its lookup fails, whatever an earlier one has returned', async (t) => {
  for (const workedMs of [0, 1_000]) {
    const fleet = new SimFleet({ seed: 1 })
    fleet.names.set('peers', workedMs > 0 ? ['new'] : undefined)
    const node = fleet.start('new', pod)
    fleet.run(workedMs)
    fleet.names.set('peers', undefined)
    fleet.run(longMs)
    t.equal(node.readiness, 'joining')
    t.match(node.membership.obstacle, 'because the DNS lookup of peers fails')
    t.notMatch(node.membership.obstacle, /kubectl/)
    fleet.names.set('peers', ['new'])
    t.ok(fleet.msUntil(() => node.readiness === 'yes', 2_000))
  }
})

test('a pod that has waited for long joins the fleet without having been alone', async (t) => {
  const fleet = new SimFleet({ seed: 1 })
  const old = ['old-1', 'old-2']
  fleet.names.set('peers', old)
  for (const name of old) fleet.start(name, pod)
  t.ok(fleet.msUntil(() => fleet.agreed(old), 3_000))
  fleet.cut(old, ['new'])
  fleet.names.set('peers', undefined)
  const node = fleet.start('new', pod)
  fleet.run(60_000)
  fleet.names.set('peers', [...old, 'new'])
  fleet.run(longMs)
  t.equal(node.readiness, 'joining')
  fleet.heal()
  t.ok(fleet.msUntil(() => fleet.agreed([...old, 'new']), 3_000))
  t.equal(node.happened('found-fleet').length, 1)
})

test('two pods that return from an outage start, although the third stays silent', async (t) => {
  for (const apartMs of [0, 60_000]) {
    const { fleet } = startBeside({ dead: 'silent', second: 'silent' }, pod)
    fleet.run(apartMs)
    fleet.routes.delete(urlOf('second'))
    fleet.start('second', pod)
    t.ok(fleet.msUntil(() => fleet.agreed(['new', 'second']), 5_000))
  }
})
