import { Cache } from '#sdk/cache.js'
import { lateInvalidationsMax } from '#sdk/call/late/late-invalidations.js'
import { clientStateOf } from '#sdk/client-state.js'
import { Engine } from '#sdk/engine.js'
import { settingsOf } from '#sdk/options.js'
import { RingholdError } from '#sdk/protocol/index.js'
import type { Connection } from '#sdk/transport/connection.js'
import { test } from '#tap'
import { seededRandom } from '../../sim/random.ts'
import { VirtualTime } from '../../sim/sdk/virtual-time.ts'
import { ScriptedNode } from '../call/virtual-client.ts'

const failOpen = { failOpen: true }

/** Returns a client with `failOpen`, whose topology requests have just begun to fail. */
async function clientInOutage() {
  const time = new VirtualTime()
  const node = new ScriptedNode(time)
  const answer = await node.topology()
  const state = { error: undefined as RingholdError | undefined, skippedMs: 0, status: 204, tags: [] as string[] }
  const http: Pick<Connection, 'topology' | 'exchange'> = {
    topology: async () => (state.error ? { type: 'refused', error: state.error, ring: undefined } : answer),
    exchange: async ({ path }) => {
      await time.sleep(1)
      state.tags.push(...(path.split('/')[5]?.split(',') ?? ['a scan']))
      return { type: 'answered', reply: { status: state.status, headers: {}, body: new Uint8Array() } }
    },
  }
  const runtime = { ...time.runtimeOf(seededRandom(1)), now: () => time.nowMs + state.skippedMs }
  const settings = settingsOf({ nodes: node.url, routing: 'direct', awakeUs: 0, ...failOpen })
  const engine = new Engine(settings, { runtime, openConnection: () => Object.assign(node, http) })
  await time.until(engine.connect())
  state.error = new RingholdError('RINGHOLD_CONNECTION_LOST')
  const wait = () => time.until(time.sleep(10_000))
  return { engine, cache: new Cache(clientStateOf(engine), 'default'), node, time, state, wait }
}

test('a call waits for the probe only if that is overdue, as after the process was frozen', async (t) => {
  const { cache, time, state, wait } = await clientInOutage()
  await wait()
  state.error = undefined
  t.match(await time.until(cache.set('a', 1)), { stored: false })
  state.skippedMs = 60_000
  t.match(await time.until(cache.set('a', 1)), { stored: true })
})

test('a read in flight fails open as soon as the fleet is away, and a strict one keeps its timeout', async (t) => {
  const { cache, node, time } = await clientInOutage()
  node.stuckKey = 'a'
  const strict = cache.get('a', { timeoutMs: 20_000, failOpen: false }).catch((error) => error)
  void cache.update('a', () => 1, { timeoutMs: 15_000 })
  await time.until(cache.get('a', { timeoutMs: 20_000 }))
  t.equal(await time.until(cache.update('a', () => 2, { timeoutMs: 20_000 })), 2, 'so does a new update of the key')
  t.ok(time.nowMs < 10_000)
  t.match(await time.until(strict), { code: 'RINGHOLD_TIMEOUT', message: /no node could be reached.*is running\.$/ })
})

test('a fleet is not away while it refuses the access token, or answers on an open stream', async (t) => {
  const { engine, node, state, wait } = await clientInOutage()
  const stream = { quietMs: 0, ping: () => {} }
  Object.assign(node, { stream })
  await wait()
  t.equal(engine.status, 'ready')
  stream.quietMs = 60_000
  await wait()
  t.equal(engine.status, 'away')
  state.error = new RingholdError('RINGHOLD_UNAUTHORIZED')
  await wait()
  t.equal(engine.status, 'ready')
})

test('ten times more invalidations than the queue holds are reported, and displace no delete', async (t) => {
  const { engine, cache, time, state, wait } = await clientInOutage()
  await wait()
  const states = { waiting: 0, done: 0, lost: 0 }
  const others: unknown[] = []
  engine.events.on('lateInvalidation', (change) => states[change.state]++)
  engine.events.on('lateDelete', (change) => others.push(change))
  engine.events.on('error', ({ code }) => code === 'RINGHOLD_INVALIDATION_LOST' && others.push(code))
  await cache.delete('a')
  const tags = Array.from({ length: 10 * lateInvalidationsMax }, (_, at) => `t${at}`)
  for (let at = 0; at < tags.length; at += 500) await cache.invalidateTag(tags.slice(at, at + 500), failOpen)
  t.match(engine.stats(), { lateDeletes: 1, lateInvalidations: lateInvalidationsMax })
  state.error = undefined
  await time.until(time.sleep(1_200))
  t.strictSame(states, { waiting: tags.length, done: lateInvalidationsMax, lost: 9 * lateInvalidationsMax })
  t.ok(state.tags.join() === tags.slice(-lateInvalidationsMax).join(), 'the newest tags are sent')
  const deleted = { cache: 'default', key: 'a' }
  t.strictSame(others, [{ ...deleted, state: 'waiting' }, 'RINGHOLD_INVALIDATION_LOST', { ...deleted, state: 'done' }])
})

test('a waiting invalidation precedes a scan and close, and holds up only the writes with its tag', async (t) => {
  const { engine, cache, time, state } = await clientInOutage()
  state.error = undefined
  const failOnce = async (tag: string) => {
    state.status = 503
    await time.until(cache.invalidateTag(tag, failOpen))
    t.match(await time.until(cache.set('a', 1, { tags: [tag] })), { reason: 'unreachable' })
    t.match(await time.until(new Cache(clientStateOf(engine), 'other').set('a', 1, { tags: [tag] })), { stored: true })
    Object.assign(state, { status: 204, tags: [] })
  }
  await failOnce('first')
  await time.until(cache.count())
  t.strictSame(state.tags, ['first', 'a scan'])
  await failOnce('second')
  await time.until(engine.close(1_000))
  t.strictSame(state.tags, ['second'])
})

test('an invalidation is reported as lost if its retry is refused, or the client closes in the outage', async (t) => {
  for (const ending of ['refused', 'closed']) {
    const { engine, cache, time, state, wait } = await clientInOutage()
    await wait()
    await cache.invalidateTag('prices', failOpen)
    const changes: unknown[] = []
    engine.events.on('lateInvalidation', (change) => changes.push(change))
    if (ending === 'closed') await time.until(engine.close(1_000))
    Object.assign(state, { error: undefined, status: 403 })
    await wait()
    t.strictSame(changes, [{ cache: 'default', tag: 'prices', state: 'lost' }], ending)
  }
})

test('in a known outage, only a call that can do without the fleet does not try it', async (t) => {
  const strict = { failOpen: false }
  const rows: [name: string, call: (cache: Cache) => Promise<unknown>, status: string][] = [
    ['get', (cache) => cache.get('a'), 'away'],
    ['getOrSet', (cache) => cache.getOrSet('a', () => 1), 'away'],
    ['update', (cache) => cache.update('a', () => 1), 'away'],
    ['clear', (cache) => t.rejects(cache.clear(), { code: 'RINGHOLD_NO_NODES' }), 'away'],
    ['strict get', (cache) => cache.get('a', strict), 'ready'],
    ['strict setMany', (cache) => cache.setMany([['a', 1]], strict), 'ready'],
    ['strict update', (cache) => cache.update('a', () => 1, strict), 'ready'],
    ['strict clear', (cache) => cache.clear(strict), 'ready'],
    ['withLock', (cache) => cache.withLock('a', () => 1), 'ready'],
    ['strict get after a late delete', (cache) => cache.delete('a').then(() => cache.get('a', strict)), 'ready'],
    [
      'strict count after a late invalidation',
      (cache) => cache.invalidateTag('a', failOpen).then(() => cache.count(strict)),
      'ready',
    ],
  ]
  for (const [name, call, status] of rows) {
    const { engine, cache, time, wait } = await clientInOutage()
    await wait()
    await time.until(call(cache))
    t.equal(engine.status, status, name)
  }
})

test('a strict call on a whole cache waits for the end of an outage', async (t) => {
  const { engine, cache, time, state, wait } = await clientInOutage()
  state.status = 503
  const patient = { failOpen: false, timeoutMs: 60_000 }
  const early = cache.invalidateTag('a', patient)
  await wait()
  t.equal(engine.status, 'away')
  state.tags = []
  const late = cache.count(patient)
  await wait()
  t.strictSame(state.tags, ['a scan'], 'a new call tries once, and then both wait for the probe')
  Object.assign(state, { status: 204, error: undefined })
  t.strictSame(await time.until(Promise.all([early, late])), [undefined, 0])
})

test('an idle client checks its seed once a minute, and sooner if it forwards or a poll has failed', async (t) => {
  for (const routing of ['direct', 'forwarded'] as const) {
    const time = new VirtualTime()
    const node = new ScriptedNode(time)
    const answer = await node.topology()
    if (answer.type === 'topology') Object.assign(answer.reply?.topology ?? {}, { fleetIds: ['a'.repeat(32)] })
    let error: RingholdError | undefined
    node.topology = async () => (error ? { type: 'refused', error, ring: undefined } : answer)
    const host = { runtime: time.runtimeOf(seededRandom(1)), openConnection: () => node }
    const engine = new Engine(settingsOf({ nodes: node.url, routing }), host)
    await time.until(engine.connect())
    const opened = t.capture(engine.fleet, 'borrowConnection', engine.fleet.borrowConnection)
    const checksIn = (ms: number) => time.until(time.sleep(ms)).then(() => opened().length)
    const checks = await checksIn(140_000)
    t.ok(routing === 'direct' ? checks === 2 : checks > 20, `${checks} checks with ${routing} routing`)
    error = new RingholdError('RINGHOLD_CONNECTION_LOST')
    await checksIn(7_000)
    error = undefined
    t.equal(await checksIn(2_000), 1)
  }
})
