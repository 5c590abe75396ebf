import { execFileSync } from 'node:child_process'
import { MessageChannel } from 'node:worker_threads'
import * as fc from 'fast-check'
import { Alarm, Deadlines, slowItemsPerTick } from '#sdk/time/deadlines.js'
import { systemRuntime } from '#sdk/time/timers.js'
import { test } from '#tap'

const { now } = systemRuntime

/** Adds a deadline, and resolves with the elapsed milliseconds when it fires. */
function met(deadlines: Deadlines, timeoutMs: number, begunMs = now()): Promise<number> {
  return new Promise((resolve) => {
    deadlines.add(new Alarm(() => resolve(now() - begunMs)), timeoutMs, begunMs)
  })
}

test('deadlines of any length and order all fire, and never early', async (t) => {
  const deadlines = new Deadlines(systemRuntime)
  const lengths = [250, 1, 5, 14, 30, 0.5, 30, 75, 85, 170]
  const took = await Promise.all(lengths.map((timeoutMs) => met(deadlines, timeoutMs)))
  for (const [index, tookMs] of took.entries())
    t.ok(tookMs >= (lengths[index] as number), `${lengths[index]}: ${tookMs}`)
})

test('a removed deadline does not fire, and removing it twice or after expiry has no effect', async (t) => {
  for (const removals of await fc.sample(fc.array(fc.nat(19), { maxLength: 30 }), { numRuns: 20 })) {
    const deadlines = new Deadlines(systemRuntime)
    const expired: number[] = []
    const alarms = Array.from({ length: 20 }, (_, index) => new Alarm(() => expired.push(index)))
    for (const [index, alarm] of alarms.entries()) deadlines.add(alarm, index % 3 === 0 ? 5 : 10, now())
    for (const index of removals) deadlines.remove(alarms[index] as Alarm)
    await met(deadlines, 30)
    for (const alarm of alarms) deadlines.remove(alarm)
    const left = alarms.map((_, index) => index).filter((index) => !removals.includes(index))
    t.strictSame(
      expired.toSorted((a, b) => a - b),
      left,
    )
  }
})

test('an expiry callback may remove and add deadlines', async (t) => {
  const deadlines = new Deadlines(systemRuntime)
  const expired: string[] = []
  const other = new Alarm(() => expired.push('other'))
  await new Promise<void>((resolve) => {
    const first = new Alarm(() => {
      expired.push('first')
      deadlines.remove(other)
      deadlines.add(new Alarm(resolve), 5, now())
    })
    deadlines.add(first, 5, now())
    deadlines.add(other, 5, now())
  })
  t.strictSame(expired, ['first'])
})

test('a deadline added by an expiry callback fires, even if the list for its timeout has just been emptied', async (t) => {
  const deadlines = new Deadlines(systemRuntime)
  const begunMs = now()
  const nothing = () => {}
  const tooLate = met(deadlines, 2_000).then(() => false)
  const added = new Promise<void>((resolve) => {
    deadlines.add(new Alarm(nothing), 5, begunMs)
    deadlines.add(new Alarm(() => deadlines.add(new Alarm(resolve), 5, now())), 6, begunMs)
    deadlines.add(new Alarm(nothing), 5, begunMs)
  })
  const isMet = await Promise.race([added.then(() => true), tooLate])
  t.equal(isMet, true)
})

test('expireAll fires all existing deadlines, but not those added meanwhile', async (t) => {
  const deadlines = new Deadlines(systemRuntime)
  let expired = 0
  const next = new Alarm(() => expired++)
  const again = () => {
    expired++
    deadlines.remove(next)
    deadlines.add(next, 60_000, now())
  }
  for (const timeoutMs of [60_000, 60_000, 50_000]) deadlines.add(new Alarm(again), timeoutMs, now())
  deadlines.expireAll()
  t.equal(expired, 3)
  deadlines.remove(next)
})

test('after an event-loop stall, pending messages are handled before deadlines fire', async (t) => {
  const deadlines = new Deadlines(systemRuntime)
  const order: string[] = []
  const { port1, port2 } = new MessageChannel()
  port1.on('message', () => order.push('message'))
  const deadline = met(deadlines, 20).then(() => order.push('deadline'))
  port2.postMessage('arrived')
  for (const end = now() + 100; now() < end;);
  await deadline
  port1.close()
  t.strictSame(order, ['message', 'deadline'])
})

test('at most 250 ms of an event-loop stall count towards a timeout', async (t) => {
  const deadlines = new Deadlines(systemRuntime)
  await met(deadlines, 1)
  const begunMs = now()
  const deadline = met(deadlines, 400, begunMs)
  while (now() < begunMs + 600);
  const tookMs = await deadline
  t.ok(tookMs >= 750, `${tookMs} ms`)
})

test('a deadline added after a long idle period gets its full timeout', async (t) => {
  const deadlines = new Deadlines(systemRuntime)
  await met(deadlines, 1)
  await new Promise((resolve) => setTimeout(resolve, 300))
  t.ok((await met(deadlines, 30)) >= 30)
})

/**
 * A script that adds and removes 10,000 deadlines, 8 at a time, each referencing about 10 kB. It prints the peak growth
 * of V8's old generation in bytes.
 */
const littering = `
  import { getHeapSpaceStatistics } from 'node:v8'
  import { Alarm, Deadlines } from ${JSON.stringify(new URL(import.meta.resolve('#sdk/time/deadlines.js')).href)}
  import { systemRuntime } from ${JSON.stringify(import.meta.resolve('#sdk/time/timers.js'))}
  const deadlines = new Deadlines(systemRuntime)
  const open = []
  const turn = async (times) => {
    for (let time = 0; time < times; time++) {
      const things = Array.from({ length: 100 }, (_, index) => ({ index, more: [index] }))
      const alarm = new Alarm(() => things.length)
      deadlines.add(alarm, 60_000, performance.now())
      open.push(alarm)
      if (open.length > 8) deadlines.remove(open.shift())
      await undefined
    }
  }
  const oldBytes = () => getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space').space_used_size
  await turn(3_000)
  // Promote the pending deadlines, and all objects that reference them, to V8's old generation.
  for (let time = 0; time < 3; time++) gc({ type: 'minor' })
  const before = oldBytes()
  let most = 0
  for (let time = 0; time < 20; time++) {
    await turn(500)
    most = Math.max(most, oldBytes() - before)
  }
  console.log(most)
  process.exit()
`

/** Fix the size of V8's young generation, so that the amount of promoted memory depends only on the deadlines. */
const flags = ['--expose-gc', '--min-semi-space-size=16', '--max-semi-space-size=16', '--input-type=module', '--eval']

test('removed deadlines are collected in the young generation', async (t) => {
  const most = Number(execFileSync(process.execPath, [...flags, littering], { env: {} }))
  t.ok(most < 4_000_000, `${most} bytes of 100 MB were kept`)
})

test('many slow items are reported less often than few', async (t) => {
  const deadlines = new Deadlines(systemRuntime, 1)
  let reports = 0
  const add = (timeoutMs: number, slow: () => unknown) =>
    deadlines.add(Object.assign(new Alarm(() => {}), { slow }), timeoutMs, now())
  for (let item = 0; item < 10 * slowItemsPerTick; item++) add(60_000, () => reports++)
  let ticks = 0
  await new Promise((resolve) => add(60_001, () => ++ticks === 15 && resolve(undefined)))
  deadlines.expireAll()
  t.ok(reports >= 10 * slowItemsPerTick && reports <= 30 * slowItemsPerTick, `${reports} reports`)
})
