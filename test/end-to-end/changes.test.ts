/**
 * Checks that real node processes detect that a member joins, freezes, crashes or leaves, and prints how long they take.
 * test/sim/faults.test.ts and test/sim/join.test.ts assert the documented times, in virtual time.
 */
import type { Topology } from '@ringhold/sdk/internal/protocol'
import { Fleet } from '#chaos/fleet.ts'
import type { NodeProcess } from '#support/node-process.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { noneDiesUnderLoad } from './cpu-load.ts'

/** Polling faster would take CPU time away from the nodes. */
const everyMs = 100

test('five nodes detect membership changes', { timeout: 5 * patienceMs }, async (t) => {
  const fleet = await Fleet.start({ size: 5 })
  t.teardown(() => fleet.end())

  /** Asserts that all other running nodes come to see a member in a status, and prints how long that took. */
  const allSee = async (t: Test, member: NodeProcess, status: string): Promise<void> => {
    const sinceMs = performance.now()
    const sees = async ({ url }: NodeProcess) => {
      const { members } = (await (await fetch(`${url}/v1/topology`)).json()) as Topology
      return members.find(({ name }) => name === member.name)?.status === status
    }
    const waits = fleet.running
      .filter((node) => node !== member)
      .map((node) => until(() => sees(node), `${node.name} sees ${member.name} ${status}`, { everyMs }))
    await t.resolves(Promise.all(waits), `all see it ${status}`)
    t.comment(`all saw it ${status} after ${Math.round(performance.now() - sinceMs)} ms`)
  }

  await t.test('under full load on every core no node declares any other dead', (t) =>
    noneDiesUnderLoad(t, fleet.running, 5_000),
  )

  await t.test('a joining node becomes alive in all views', async (t) => {
    const joiner = fleet.spawn(5)
    // Wait until the new process answers, so that the printed time does not include its start.
    await until(async () => (await fetch(`${joiner.url}/livez`)).ok, 'the new process answers', { everyMs })
    await allSee(t, joiner, 'alive')
  })

  await fleet.settle()
  await t.test('a frozen node is declared dead by all others, and rejoins when it resumes', async (t) => {
    const victim = fleet.node(0)
    victim.signal('SIGSTOP')
    await allSee(t, victim, 'dead')
    victim.signal('SIGCONT')
    await allSee(t, victim, 'alive')
  })

  await fleet.settle()
  await t.test('a killed node is declared dead by all survivors', async (t) => {
    await fleet.kill(1)
    await allSee(t, fleet.node(1), 'dead')
  })

  await fleet.settle()
  await t.test('a graceful leave is seen by all others, and the process exits with code 0', async (t) => {
    const leaver = fleet.node(2)
    const ended = leaver.end('SIGTERM')
    await allSee(t, leaver, 'left')
    t.equal(await ended, 0)
  })
})
