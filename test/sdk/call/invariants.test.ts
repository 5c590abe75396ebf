/** Breaks the invariants of calls on purpose. Each breach must be reported, and must neither throw nor lose a call. */

import type { Call } from '#sdk/call/call.js'
import { Delivery, mayFollow, type Phase } from '#sdk/call/delivery.js'
import { InFlightLimit } from '#sdk/call/in-flight-limit.js'
// The entry point is a bundle, whose client has its own copy of `Call`.
import { Ringhold } from '#sdk/client.js'
import type { Endpoint } from '#sdk/fleet/fleet.js'
import { RecentWrites } from '#sdk/fleet/recent-writes.js'
import { RingholdError, selfChecks } from '#sdk/protocol/index.js'
import { systemRuntime } from '#sdk/time/timers.js'
import type { Attempt } from '#sdk/transport/attempt.js'
import { PendingRequests } from '#sdk/transport/pending-requests.js'
import { SendWindow, windowMin } from '#sdk/transport/send-window.js'
import { brokenInvariantsOf } from '#support/self-checks.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { fakeFleet } from '../fake-fleet.ts'
import { silent } from '../fake-node.ts'

const lost = { type: 'lost', error: new RingholdError('RINGHOLD_CONNECTION_LOST'), ring: undefined } as const

/** Returns a client of one fake node, and a function that returns the call that it has sent last. */
async function watchedClient(t: Test) {
  const fleet = await fakeFleet(t, 1)
  const client = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs })
  t.teardown(() => client.destroy())
  const sent: Call[] = []
  const { send } = Delivery.prototype
  t.capture(Delivery.prototype, 'send', function (this: Delivery, ...args: Parameters<typeof send>) {
    sent.push(this as Call)
    send.call(this, ...args)
  })
  const warnings = t.capture(process, 'emitWarning')
  return { client, node: fleet.owner('a'), warnings, lastCall: () => sent.at(-1) as Call }
}

test('a call takes only the steps of its diagram', async (t) => {
  const steps: Record<Phase, Phase[]> = {
    new: ['routing', 'ended'],
    routing: ['backing-off', 'queued', 'sent', 'ended'],
    'backing-off': ['routing', 'ended'],
    queued: ['routing', 'batched', 'sent', 'ended'],
    batched: ['queued', 'ended'],
    sent: ['routing', 'ended'],
    ended: [],
  }
  const phases = Object.keys(steps) as Phase[]
  t.strictSame(Object.fromEntries(phases.map((from) => [from, phases.filter((to) => mayFollow(from, to))])), steps)
})

const stepsAfterTheEnd: readonly (readonly [step: string, run: (call: Call) => void, invariant: string])[] = [
  ['end', (call) => call.end(new Error('again')), 'no call goes from ended to ended'],
  ['complete', (call) => call.complete({ type: 'miss' }), 'no call goes from ended to ended'],
  ['succeed', (call) => call.succeed({ type: 'miss' }), 'only an attempt in flight has a result'],
  ['fail', (call) => call.fail(lost), 'only an attempt in flight has a result'],
  ['send', (call) => call.send(call.endpoint as Endpoint), 'no call goes from ended to sent'],
]

for (const [step, run, invariant] of stepsAfterTheEnd) {
  test(`${step}() of a call that has ended is reported and changes nothing`, async (t) => {
    const { client, lastCall } = await watchedClient(t)
    await client.set('a', 1)
    const before = client.stats()
    t.strictSame(await brokenInvariantsOf(() => run(lastCall())), [invariant])
    t.strictSame(client.stats(), before)
    t.equal(await client.get('a'), 1)
  })
}

test('a call that is begun or sent twice still gets its one result', async (t) => {
  const { client, lastCall } = await watchedClient(t)
  const stored = client.set('a', 1)
  const call = lastCall()
  const broken = await brokenInvariantsOf(() => {
    call.begin(undefined)
    call.send(call.endpoint as Endpoint)
  })
  t.strictSame(broken, ['a call begins once', 'no call goes from sent to sent'])
  t.match(await stored, { stored: true })
  t.match(client.stats(), { requests: 1, inFlight: 0, inFlightBytes: 0 })
})

test('a call whose result is ignored ends at its deadline', async (t) => {
  const { client, node, lastCall } = await watchedClient(t)
  node.onCommand = silent
  const read = client.get('a', { timeoutMs: 50 })
  const call = lastCall()
  call.moveTo('routing')
  t.strictSame(await brokenInvariantsOf(() => call.fail(lost)), ['only an attempt in flight has a result'])
  await t.rejects(read, { code: 'RINGHOLD_TIMEOUT' })
})

test('a failed assertion is an error event and a warning, until the client is closed', async (t) => {
  const listeners = selfChecks.listeners.size
  const { client, warnings, lastCall } = await watchedClient(t)
  const errors: RingholdError[] = []
  client.on('error', (error) => errors.push(error))
  await client.get('a')
  const call = lastCall()
  await brokenInvariantsOf(() => [call.end(undefined), call.end(undefined)])
  await until(() => errors.length > 0, 'the error is emitted')
  t.match(errors, [
    { code: 'RINGHOLD_INTERNAL', message: /assertion failed: expected that no call goes from ended to ended/ },
  ])
  t.match(warnings.calls.at(-1)?.args, [
    /no call goes from ended to ended/,
    { type: 'RingholdWarning', code: 'RINGHOLD_INTERNAL' },
  ])
  t.equal(selfChecks.listeners.size, listeners + 1)
  await client.close()
  t.equal(selfChecks.listeners.size, listeners)
})

test('releasing other capacity than was reserved is reported, and the counts recover', async (t) => {
  t.capture(process, 'emitWarning')
  for (const releases of [[10, 0], [4], [11]]) {
    const inFlight = new InFlightLimit(systemRuntime, 1, 10)
    inFlight.enter(10)
    const broken = await brokenInvariantsOf(() => releases.map((bytes) => inFlight.leave(bytes)))
    t.strictSame(broken, ['calls release exactly the capacity that they have reserved'])
    t.strictSame([inFlight.calls, inFlight.bytes], [0, 0])
  }
})

test('the end of a write that has not begun is reported, and does not block hedged reads', async (t) => {
  const writes = new RecentWrites()
  t.strictSame(await brokenInvariantsOf(() => writes.ended(7, true, () => 0)), ['only a write that has begun ends'])
  t.notOk(writes.blocks(7, 0))
})

test('a repeated registration and a wrong size of the pending requests are reported', async (t) => {
  const pending = new PendingRequests({ valueBytesMax: 1, onRing: () => {} })
  const attempt = { id: 0, command: { type: 'get' } } as Attempt
  pending.add(attempt)
  t.strictSame(await brokenInvariantsOf(() => pending.add(attempt)), ['an attempt is registered once'])
  pending.size = 0
  t.strictSame(await brokenInvariantsOf(() => pending.clear()), ['the size of the pending requests is their number'])
})

test('the send window reports a negative count, but not a pong that the node sends unasked', async (t) => {
  const window = new SendWindow(1)
  window.isLimited = true
  t.strictSame(await brokenInvariantsOf(() => window.ponged(0)), [])
  t.strictSame(await brokenInvariantsOf(() => window.sent(-1)), ['the number of sent commands never falls'])
  t.equal(window.available, windowMin)
})

test('aborting a large batch with a timeout as the reason ends each call once', async (t) => {
  const { client } = await watchedClient(t)
  const abort = new AbortController()
  const reason = new RingholdError('RINGHOLD_TIMEOUT')
  const keys = Array.from({ length: 5_000 }, (_, at) => `k${at}`)
  const onProgress = () => setImmediate(() => abort.abort(reason))
  const read = () => t.rejects(client.getMany(keys, { signal: abort.signal, onProgress }), { code: 'RINGHOLD_PARTIAL' })
  t.strictSame(await brokenInvariantsOf(read), [])
})
