import { Ringhold, type RingholdError } from '#sdk/index.js'
import { ReadLag } from '#sdk/transport/read-lag.js'
import { calmChecks } from '#sdk/transport/send-window.js'
import { checkMs } from '#sdk/transport/stream.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { fakeFleet } from '../fake-fleet.ts'
import type { Exchange } from '../fake-session.ts'

test('a process lags if its event loop is saturated, and it stalls or keeps receiving replies', async (t) => {
  const rows = [
    ['busy with many replies', checkMs, 1, 500_000, true],
    ['stalled', 3 * checkMs, 1, 0, true],
    ['busy, while the node sends little', checkMs, 1, 2_000, false],
    ['waiting for a node that sends much', checkMs, 0.5, 500_000, false],
    ['in a runtime without measurements', 3 * checkMs, 0, 500_000, false],
  ] as const
  for (const [name, elapsedMs, utilization, bytes, isLagging] of rows) {
    const lag = new ReadLag(1_000, 50)
    lag.bytes += bytes
    lag.check(1_000 + elapsedMs, 50 + utilization * elapsedMs)
    t.equal(lag.isLagging, isLagging, name)
  }
})

test('a lag is remembered for a second', async (t) => {
  const lag = new ReadLag(0, 0)
  const seen = Array.from({ length: calmChecks + 2 }, (_, at) => {
    lag.check(1_000 + at * checkMs, 1_000)
    return lag.isLagging
  })
  t.strictSame(seen, [...new Array(calmChecks + 1).fill(true), false])
})

test('the errors of a saturated process name it as the cause, and not the node', async (t) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.owner('k')
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  // The node sends large replies but no pongs, which is what a process sees while it works through a backlog.
  const held: Exchange[] = []
  const value = new Uint8Array(100_000)
  node.onCommand = (exchange) => exchange.command.key === 'held' && held.push(exchange) > 0
  const calls: Promise<unknown>[] = Array.from({ length: 500 }, () => cache.get('held'))
  await cache.get('k')
  node.deaf = true
  for (let count = 0; count < 256; count++) calls.push(cache.get('k'))
  const errors: RingholdError[] = []
  const hasBothCodes = () => new Set(errors.map(({ code }) => code)).size > 1
  for (let step = 0; !hasBothCodes() && held.length > 0; step++) {
    held.pop()?.answer({ type: 'hit', value, contentType: 'application/octet-stream', version: 1 })
    // This blocks the event loop as work would, but takes no CPU time.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, checkMs / 4)
    // After the first timeout, the next pong makes the client shed the calls that have waited too long.
    if (errors.length > 0) node.deaf = false
    await new Promise((resolve) => setImmediate(resolve))
    if (step >= 16) calls.push(cache.get(`late-${step}`, { timeoutMs: 400 }).catch((error) => errors.push(error)))
  }
  node.deaf = false
  for (const exchange of held) exchange.answer({ type: 'miss' })
  await Promise.all(calls)
  t.strictSame([...new Set(errors.map(({ code }) => code))], ['RINGHOLD_TIMEOUT', 'RINGHOLD_QUEUE_FULL'])
  t.ok(errors.every(({ advice }) => advice.includes('event loop of this process')))
})
