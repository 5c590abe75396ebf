import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type CommandTrace, Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

/** Returns a function that makes a call, and describes those of its traces that have an outcome. */
function tracer(t: Test): (call: Promise<unknown>) => Promise<string> {
  const seen: string[] = []
  const listener = (message: unknown) => {
    const { outcome, hits, misses, code } = message as CommandTrace
    if (outcome !== undefined) seen.push(`${outcome} ${code ?? `${hits}/${misses}`}`)
  }
  for (const name of ['command', 'publish']) {
    subscribe(`tracing:ringhold:${name}:asyncEnd`, listener)
    t.teardown(() => unsubscribe(`tracing:ringhold:${name}:asyncEnd`, listener))
  }
  return (call) => call.then(() => seen.splice(0).join(', '))
}

test('traces and stats tell hits, misses, near hits and stale values apart', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  await using cache = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  const traceOf = tracer(t)
  t.equal(await traceOf(cache.set('a', false)), '')
  const touch: object = { ttlMs: null }
  for (const method of ['get', 'getEntry', 'getBytes', 'lookup', 'has', 'getAndTouch'] as const)
    t.strictSame(
      [await traceOf(cache[method]('a', touch)), await traceOf(cache[method]('b', touch))],
      ['hit 1/0', 'miss 0/1'],
    )
  t.equal(await traceOf(cache.getMany(['a', 'b', 'c'])), 'miss 1/2')
  const contentType = 'application/json; stale-ms=7200000'
  await cache.importEntry('old', { value: Buffer.from('1'), contentType, expiresAt: Date.now() + 3_600_000 })
  t.equal(await traceOf(cache.getEntry('old')), 'miss 0/1')
  t.equal(await traceOf(cache.getOrSet('old', () => 2, { ttlMs: 1_000, staleMs: 7_200_000 })), 'stale 1/0')
  t.equal(await traceOf(cache.getOrSet('new', () => 2)), 'miss 0/1')
  t.equal(await traceOf(cache.update('a', () => 1)), '')
  const near = cache.cache('default', { nearCache: {} })
  t.equal(await traceOf(near.getMany(['a', 'new'])), 'hit 2/0')
  t.equal(await traceOf(near.get('a')), 'near-hit 1/0')
  t.equal(await traceOf(near.getMany(['a', 'new', 'b'])), 'near-hit 2/0, miss 0/1')
  t.match(cache.stats(), { hits: 13, misses: 11 })
})

test('the trace of a call that failed open says so, with the code of the failure', async (t) => {
  await using cache = await Ringhold.connect({ nodes: (await startRelay(t)).url, failOpen: true })
  const traceOf = tracer(t)
  const calls = [
    () => cache.get('a'),
    () => cache.set('a', 1),
    () => cache.getMany(['a', 'b']),
    () => cache.getOrSet('a', () => 1),
    () => cache.invalidateTag('a', { failOpen: true }),
    () => cache.publish('a', 1),
  ]
  for (const call of calls) t.equal(await traceOf(call()), 'failed-open RINGHOLD_NO_NODES', String(call))
  t.match(cache.stats(), { hits: 0, misses: 0 })
})

test("a call that waits for another client's load counts as one miss", async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  await using loading = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  await using waiting = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  let waited: Promise<string> | undefined
  await loading.getOrSet('shared', async () => {
    waited = waiting.getOrSet('shared', () => 'second')
    await until(() => waiting.stats().misses > 0, 'the second client has missed')
    return 'first'
  })
  t.equal(await waited, 'first')
  t.match(waiting.stats(), { hits: 0, misses: 1 })
})
