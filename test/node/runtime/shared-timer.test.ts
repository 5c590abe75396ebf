import { type Test, test } from 'tap'
import { SharedTimer, tickMs } from '#node/runtime/shared-timer.js'

/** Returns a shared timer that the test ticks manually, along with the intervals that it has registered. */
function metronomeOf(t: Test) {
  const timers = new Map<object, () => void>()
  t.intercept(globalThis, 'setInterval', {
    value: (run: () => void, ms: number) => {
      t.equal(ms, tickMs)
      const timer = {}
      timers.set(timer, run)
      return timer
    },
  })
  t.intercept(globalThis, 'clearInterval', { value: (timer: object) => timers.delete(timer) })
  const beat = (times = 1) => {
    for (let count = 0; count < times; count++) for (const run of timers.values()) run()
  }
  return { timer: new SharedTimer(), timers, beat }
}

test('periodic tasks share one timer', async (t) => {
  const { timer, timers, beat } = metronomeOf(t)
  const played: string[] = []
  timer.every(100, () => played.push('often'))
  timer.every(500, () => played.push('rarely'))
  t.equal(timers.size, 1)
  beat(10)
  const often = ['often', 'often', 'often', 'often', 'often']
  t.strictSame(played, [...often, 'rarely', ...often, 'rarely'], 'tasks on the same tick run in registration order')
})

test('a task that is added later first runs within its interval', async (t) => {
  const { timer, beat } = metronomeOf(t)
  timer.every(100, () => {})
  beat(3)
  let beats = 0
  let isPlayed = false
  timer.every(500, () => {
    isPlayed = true
  })
  for (; !isPlayed && beats < 5; beats++) beat()
  t.ok(isPlayed, `after ${beats} ticks`)
})

test('an interval is rounded to whole ticks, and is at least one tick', async (t) => {
  const { timer, beat } = metronomeOf(t)
  const played = { 1: 0, 240: 0, 260: 0 }
  timer.every(1, () => played[1]++)
  timer.every(240, () => played[240]++)
  timer.every(260, () => played[260]++)
  beat(6)
  t.strictSame(played, { 1: 6, 240: 3, 260: 2 })
})

test('the timer exists only while there are tasks', async (t) => {
  const { timer, timers, beat } = metronomeOf(t)
  t.equal(timers.size, 0)
  let plays = 0
  const endFirst = timer.every(100, () => plays++)
  const endSecond = timer.every(100, () => endFirst())
  beat()
  beat()
  t.equal(plays, 1, 'a task can cancel another during a tick')
  endSecond()
  t.equal(timers.size, 0)
  endSecond()
  timer.every(100, () => plays++)
  beat()
  t.strictSame([timers.size, plays], [1, 2], 'the timer restarts for a new task')
})

test('a late tick marks the event loop as lagging for a few seconds', async (t) => {
  const { timer, beat } = metronomeOf(t)
  let now = 1_000
  t.intercept(performance, 'now', { value: () => now })
  timer.every(100, () => {})
  const beatAfter = (ms: number) => {
    now += ms
    beat()
    return timer.isBehind
  }
  t.strictSame([beatAfter(100), beatAfter(110), beatAfter(900), beatAfter(100)], [false, false, true, true])
  for (let count = 0; count < 50; count++) beatAfter(100)
  t.notOk(timer.isBehind)
})
