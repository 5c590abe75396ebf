import { test } from 'tap'
import { Maintenance } from '#node/runtime/maintenance.js'
import { SharedTimer } from '#node/runtime/shared-timer.js'

const sliceMs = 4
const deadlineMs = 10_000

test('maintenance idles three times as long as each slice takes, however much work is pending', async (t) => {
  const begunAt = performance.now()
  let slices = 0
  const isDone = new Promise<void>((resolve) => {
    const upkeep = new Maintenance(
      {
        sweep: () => 0,
        cleanUp: () => {
          const until = performance.now() + sliceMs
          while (performance.now() < until);
          slices++
          if (slices < 10) return true
          upkeep.stop()
          resolve()
          return false
        },
        compact: () => false,
        isFragmented: false,
      },
      new SharedTimer(),
      performance,
    )
    upkeep.start()
    t.teardown(() => upkeep.stop())
  })
  await isDone
  const ms = performance.now() - begunAt
  t.ok(ms >= 9 * 4 * sliceMs, `${slices} slices of ${sliceMs} ms in ${ms.toFixed(0)} ms`)
})

test('pending work continues without waiting for the next poll, and compaction comes last', async (t) => {
  const done: string[] = []
  await new Promise<void>((resolve) => {
    const upkeep = new Maintenance(
      {
        sweep: (_, budget) => (done.push('sweep') === 1 ? budget : 0),
        cleanUp: () => done.push('settle') < 4,
        compact: () => {
          done.push('compact')
          upkeep.stop()
          resolve()
          return false
        },
        isFragmented: true,
      },
      new SharedTimer(),
      performance,
    )
    upkeep.start()
    t.teardown(() => upkeep.stop())
  })
  t.same(done, ['sweep', 'sweep', 'settle', 'sweep', 'settle', 'compact'])
})

test('a poll during the idle period does nothing', (t) => {
  let look = () => {}
  let slices = 0
  const timer = {
    every: (_: number, play: () => void) => {
      look = play
      return () => {}
    },
  }
  const compact = () => {
    const until = performance.now() + sliceMs
    while (performance.now() < until);
    slices++
    return false
  }
  const upkeep = new Maintenance(
    { sweep: () => 0, cleanUp: () => false, compact, isFragmented: true },
    timer,
    performance,
  )
  t.teardown(() => upkeep.stop())
  upkeep.start()
  look()
  const endedAt = performance.now()
  while (slices === 1 && performance.now() < endedAt + deadlineMs) look()
  t.equal(slices, 2, 'work resumes after the idle period')
  t.ok(performance.now() - endedAt >= 3 * sliceMs)
  t.end()
})
