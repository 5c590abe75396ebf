/**
 * Runs in a test process, and reports its progress to the runner's watchdog (watchdog.ts). Progress is an assertion, or
 * the start or end of a test or of an `until`. It also fails the running test if that hangs or an error is not caught.
 */
import { subscribe } from 'node:diagnostics_channel'
import { writeSync } from 'node:fs'
import { inspect } from 'node:util'
import { type WaitEvent, waitChannel } from '#support/until.ts'
import type { Test } from '#tap'
import { expirySignal, type Progress, progressDescriptor } from './watchdog.ts'

/** Assertions are reported at most this often, because some tests make thousands. */
const reportGapMs = 200
/** An `until` gets this long after its own deadline to fail, because its error says what it has waited for. */
const waitMarginMs = 2_000

export function reportProgress(root: Test): void {
  // Some tests replace the clocks.
  const now = performance.now.bind(performance)
  /** The tests that have started and not ended, outermost first. */
  const running = new Set<Test>()
  /** The timeouts with which tests have started. Under coverage, tap.ts then removes them from the options. */
  const timeouts = new WeakMap<Test, number | undefined>()
  const waits = new Set<WaitEvent['wait']>()
  let reportedAt = 0

  const report = (): void => {
    reportedAt = now()
    const progress: Progress = {
      title: Array.from(running, ({ name }) => name).join(' > '),
      declaredMs: Math.max(
        0,
        ...Array.from(running, (test) => test.options.timeout ?? timeouts.get(test) ?? 0),
        ...Array.from(waits, ({ withinMs }) => withinMs + waitMarginMs),
      ),
    }
    writeSync(progressDescriptor, `${JSON.stringify(progress)}\n`)
  }
  const watch = (parent: Test): void => {
    parent.on('assert', () => {
      if (now() - reportedAt >= reportGapMs) report()
    })
    parent.on('subtestStart', (test) => {
      if (!running.has(test as Test)) {
        timeouts.set(test as Test, test.options.timeout)
        watch(test as Test)
        endOnlyOnce(test as Test)
      }
      running.add(test as Test)
      report()
    })
    parent.on('subtestEnd', (test) => {
      running.delete(test as Test)
      report()
    })
  }

  watch(root)
  report()
  subscribe(waitChannel, (event) => {
    const { wait, hasEnded } = event as WaitEvent
    if (hasEnded) waits.delete(wait)
    else waits.add(wait)
    report()
  })
  // Node.js also reports unhandled rejections here. A test that expects such an error has its own listener.
  process.on('uncaughtException', (thrown: unknown) => {
    if (process.listenerCount('uncaughtException') > 1) return
    const test = [...running].at(-1) ?? root
    test.threw(thrown instanceof Error ? thrown : new Error(`uncaught: ${inspect(thrown)}`))
    // The test may have ended already.
    process.once('exit', () => {
      process.exitCode = 1
    })
  })
  // Failing the test through tap runs its teardown, and lets the remaining tests run.
  process.on(expirySignal, () => {
    const test = [...running].at(-1)
    test?.timeout({ expired: test.name, message: `the test hung: ${test.name}` })
  })
}

/**
 * Hides from tap that the function of a hung test has ended after all. tap would end the test a second time, and would
 * from then on run two tests at once, which fails those that share a fleet or a mock.
 */
function endOnlyOnce(test: Test): void {
  const { cb } = test
  if (cb === undefined) return
  test.cb = (...args) => {
    const result = cb.apply(test, args)
    return result instanceof Promise ? result.finally(() => test.timedOut && new Promise(() => {})) : result
  }
}
