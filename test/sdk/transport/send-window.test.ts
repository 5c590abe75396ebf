import { setTimeout as pause } from 'node:timers/promises'
import { Ringhold, RingholdError } from '#sdk/index.js'
import { calmChecks, SendWindow, windowMin } from '#sdk/transport/send-window.js'
import { checkMs } from '#sdk/transport/stream.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { fakeFleet } from '../fake-fleet.ts'
import type { Exchange } from '../fake-session.ts'

const get = { type: 'get', cache: 'c', key: 'k' } as const
const servedPerMs = 3

interface Model {
  /** Returns the number of calls that start in this millisecond. */
  readonly arrivals: (ms: number) => number
  readonly timeoutMs?: number
  readonly roundTripMs?: number
}

/** Runs a window for 40 virtual seconds against a node with a fixed rate. Returns the start times of the calls. */
function simulate({ arrivals, timeoutMs = 2_000, roundTripMs = 0 }: Model) {
  const window = new SendWindow(roundTripMs)
  const [queue, served, failed]: [number[], number[], number[]] = [[], [], []]
  const pongs: number[] = []
  const timeouts = new Set<number>()
  let [next, busyUntilMs] = [0, 0]
  const send = (sentMs: number, ms: number) => {
    const dueMs = sentMs + timeoutMs
    if (window.sheds({ command: get, sentMs, leftMs: timeoutMs }, ms)) return failed
    if (ms < dueMs) {
      window.sent(1)
      busyUntilMs = Math.max(busyUntilMs, ms) + 1 / servedPerMs
      if (busyUntilMs + roundTripMs < dueMs) return served
    }
    timeouts.add(Math.max(ms + 1, dueMs))
    return failed
  }
  for (let ms = 0; ms < 40_000; ms++) {
    for (; (pongs[0] ?? Number.POSITIVE_INFINITY) <= ms; pongs.shift()) window.ponged(ms)
    if (timeouts.has(ms) && window.isLimited) window.timedOut(timeoutMs)
    if (ms % checkMs === 0) window.check(ms)
    for (let count = arrivals(ms); count > 0; count--) queue.push(ms)
    for (; next < queue.length && window.available > 0; next++)
      send(queue[next] as number, ms).push(queue[next] as number)
    if (!window.wantsPing || !(window.isLimited || ms % checkMs === 0)) continue
    window.pinged(ms)
    pongs.push(busyUntilMs + roundTripMs)
  }
  return { served, failed, window }
}

test('an overloaded node stays busy with calls that are still awaited, and the window opens afterwards', async (t) => {
  for (const [times, timeoutMs] of [
    [2, 2_000],
    [3, 2_000],
    [10, 2_000],
    [3, 200],
  ] as const) {
    const { served, failed, window } = simulate({
      timeoutMs,
      arrivals: (ms) => (ms < 30_000 ? times * servedPerMs : 1),
    })
    const share = served.filter((ms) => ms < 30_000).length / (30_000 * servedPerMs)
    t.ok(share >= 0.8, `${share} of the capacity at ${times} times the load, with a timeout of ${timeoutMs} ms`)
    t.ok((failed.at(-1) as number) < 31_000)
    t.notOk(window.isLimited)
  }
})

test('a burst that the node can serve within the timeout loses no call', async (t) => {
  const { served } = simulate({ timeoutMs: 33_500, arrivals: (ms) => (ms < 1_000 ? 100 : 0) })
  t.equal(served.length, 100_000)
})

test('a distant node is not taken for an overloaded one', async (t) => {
  const { failed, window } = simulate({ roundTripMs: 600, arrivals: () => 2 })
  t.strictSame([failed.length, window.isLimited], [0, false])
})

test('a stall of the client does not limit the window, but a ping that outlasts two checks does', async (t) => {
  const window = new SendWindow(0)
  window.pinged(0)
  window.check(10_000)
  t.notOk(window.isLimited)
  window.check(10_200)
  t.equal(window.available, windowMin)
})

test('shedding needs a recent timeout, spares calls with a longer one, and gives deletes more time', async (t) => {
  const window = new SendWindow(0)
  const read = { command: get, sentMs: 0, leftMs: 1_000 }
  const removal = { ...read, command: { ...get, type: 'delete' } } as const
  t.notOk(window.sheds(read, 900))
  window.timedOut(1_000)
  t.strictSame([window.sheds(read, 500), window.sheds(read, 501)], [false, true])
  t.strictSame([window.sheds(removal, 750), window.sheds(removal, 751)], [false, true])
  t.notOk(window.sheds({ ...read, leftMs: 2_000 }, 1_900))
  for (let check = 0; check <= calmChecks; check++) window.check(900)
  t.notOk(window.sheds(read, 900))
})

test('a client holds back the calls for a node that has fallen behind, and does not count it as failed', async (t) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.owner('k')
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  const held: Exchange[] = []
  node.onCommand = (exchange) => exchange.command.key === 'held' && held.push(exchange) > 0
  const patient: Promise<unknown>[] = Array.from({ length: 500 }, () => cache.get('held'))
  await cache.get('k')
  node.onCommand = undefined
  // The node reads no more commands, but still sends replies.
  node.deaf = true
  for (let count = 0; count < windowMin; count++) patient.push(cache.set('k', count))
  const errors: RingholdError[] = []
  const impatient: Promise<unknown>[] = []
  for (let step = 0; errors.length === 0; step++) {
    held.pop()?.answer({ type: 'miss' })
    await pause(checkMs / 4)
    if (step === 16) held.pop()?.answer(new RingholdError('RINGHOLD_TIMEOUT'))
    if (step >= 16)
      impatient.push(cache.set(`late-${step}`, 1, { timeoutMs: 1_000 }).catch((error) => errors.push(error)))
  }
  patient.push(cache.set('k', 'last'))
  t.equal(node.streams, 1)
  node.deaf = false
  for (const exchange of held) exchange.answer({ type: 'miss' })
  await Promise.all([...patient, ...impatient])
  t.strictSame([...new Set(errors.map(({ code }) => code))], ['RINGHOLD_TIMEOUT', 'RINGHOLD_OVERLOADED'])
  t.ok(errors.every(({ executed }) => executed === 'no'))
  t.equal(node.store.size, 1 + impatient.length - errors.length)
  t.equal(await cache.get('k'), 'last')
  t.equal(Object.values(cache.stats().nodes)[0]?.failures, 0)
})
