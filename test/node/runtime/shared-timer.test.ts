import { type Test, test } from 'tap'
import { SharedTimer, tickMs } from '#node/runtime/shared-timer.js'

/** A shared timer whose beats the test gives, and the timers that it holds. */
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

test('what is done now and then shares one timer', async (t) => {
  const { timer, timers, beat } = metronomeOf(t)
  const played: string[] = []
  timer.every(100, () => played.push('often'))
  timer.every(500, () => played.push('rarely'))
  t.equal(timers.size, 1)
  beat(10)
  const often = ['often', 'often', 'often', 'often', 'often']
  t.strictSame(played, [...often, 'rarely', ...often, 'rarely'], 'on a beat that both share, in the order they came in')
})

test('a part that comes in late waits no longer than its interval', async (t) => {
  const { timer, beat } = metronomeOf(t)
  timer.every(100, () => {})
  beat(3)
  let beats = 0
  let isPlayed = false
  timer.every(500, () => {
    isPlayed = true
  })
  for (; !isPlayed && beats < 5; beats++) beat()
  t.ok(isPlayed, `after ${beats} beats`)
})

test('an interval is a whole number of beats, one at least', async (t) => {
  const { timer, beat } = metronomeOf(t)
  const played = { 1: 0, 240: 0, 260: 0 }
  timer.every(1, () => played[1]++)
  timer.every(240, () => played[240]++)
  timer.every(260, () => played[260]++)
  beat(6)
  t.strictSame(played, { 1: 6, 240: 3, 260: 2 })
})

test('there is a timer as long as there is a part, and no longer', async (t) => {
  const { timer, timers, beat } = metronomeOf(t)
  t.equal(timers.size, 0)
  let plays = 0
  const endFirst = timer.every(100, () => plays++)
  const endSecond = timer.every(100, () => endFirst())
  beat()
  beat()
  t.equal(plays, 1, 'a part may end another in a beat')
  endSecond()
  t.equal(timers.size, 0)
  endSecond()
  timer.every(100, () => plays++)
  beat()
  t.strictSame([timers.size, plays], [1, 2], 'and may be begun again')
})

test('a beat that comes late tells that the event loop is behind, for some seconds', async (t) => {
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
