/** Measures and prints how quickly real node processes detect that a member joins, freezes, crashes or leaves. */
import { test } from 'tap'
import { Fleet } from '#chaos/fleet.js'
import { patienceMs, until } from '#support/until.js'
import { noneDiesUnderLoad } from './cpu-load.ts'
import { described, waitForStatus, within } from './detection.ts'

test('five nodes detect membership changes in time', { timeout: 5 * patienceMs }, async (t) => {
  const fleet = await Fleet.start({ size: 5 })
  t.teardown(() => fleet.end())

  await t.test('under full load on every core no node declares any other dead', (t) =>
    noneDiesUnderLoad(t, fleet.running, 5_000),
  )

  await t.test('a joining node is alive in all views within 1 s of its first message', async (t) => {
    const joiner = fleet.spawn(5)
    // Start the clock when the new process first answers, so that its start-up time is not counted.
    await until(async () => (await fetch(`${joiner.url}/livez`)).ok, 'the new process answers')
    const seen = await waitForStatus(fleet.running, joiner.name, ['alive'], performance.now())
    t.comment(`join seen by all after ${described(seen)}`)
    t.ok(seen.ms <= within(1_000, seen), described(seen))
  })

  await fleet.settle()
  await t.test('a frozen node is declared dead by all others within 7 s, and rejoins when it resumes', async (t) => {
    const victim = fleet.node(0)
    const others = fleet.running.filter((node) => node !== victim)
    const since = performance.now()
    victim.signal('SIGSTOP')
    const seen = await waitForStatus(others, victim.name, ['dead'], since)
    t.comment(`SIGSTOP seen by all others after ${described(seen)}`)
    // A node that is short of CPU stretches its failure detection timeouts, so scale the bound by the same factor.
    t.ok(seen.ms <= within(7_000 * seen.stretch, seen), described(seen))
    const woken = performance.now()
    victim.signal('SIGCONT')
    const back = await waitForStatus(others, victim.name, ['alive'], woken)
    t.comment(`SIGCONT: alive again in all views after ${described(back)}`)
  })

  await fleet.settle()
  await t.test('a killed node is declared dead by all survivors within 2.5 s', async (t) => {
    const victim = fleet.node(1)
    const since = performance.now()
    await victim.end('SIGKILL')
    const seen = await waitForStatus(fleet.running, victim.name, ['dead'], since)
    t.comment(`SIGKILL seen by all survivors after ${described(seen)}`)
    t.ok(seen.ms <= within(2_500, seen), described(seen))
  })

  await fleet.settle()
  await t.test('a graceful leave is seen by all others within 0.5 s, and the process exits with code 0', async (t) => {
    const leaver = fleet.node(2)
    const others = fleet.running.filter((node) => node !== leaver)
    const since = performance.now()
    const ended = leaver.end('SIGTERM')
    const seen = await waitForStatus(others, leaver.name, ['leaving', 'left'], since)
    t.comment(`planned leave seen by all others after ${described(seen)}`)
    t.ok(seen.ms <= within(500, seen), described(seen))
    t.equal(await ended, 0)
    await waitForStatus(others, leaver.name, ['left'], since)
  })
})
