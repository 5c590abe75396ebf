/** Node crash scenarios: one node under load, every node in sequence, and two nodes at once. */
import { patienceMs } from '#support/until.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import { checkFailures, keysOf, sizeOf, traffic, wait } from './steps.ts'

const entries = 5_000
const repairWithinMs = 30_000

export const killOne: Scenario = {
  name: 'kill-one',
  title: 'fill 5,000 keys, kill one node under load',
  play: (stage) => playKillOne(stage),
}

/**
 * Plays `kill-one`. A patient run waits for every call and for the repair much longer than a user would, so that it
 * bounds no latency and passes on a busy machine.
 */
export async function playKillOne(stage: Stage, { isPatient = false } = {}): Promise<void> {
  const clientOptions = isPatient ? { timeoutMs: patienceMs } : {}
  const fleet = await stage.fleet({ size: 5 })
  const keys = keysOf(entries)
  const filler = await stage.client(fleet.urls, clientOptions)
  const filled = await stage.fill(filler, keys)
  // A replica that has just started may respond late. The write then reports one copy, and the second copy follows
  // asynchronously.
  stage.record('acknowledgedWithOne', filled.filter(({ copies }) => copies !== 2).length)
  await fleet.settle()
  await stage.checkCopies(fleet, entries)
  const { stop } = await traffic(stage, fleet, { keys, clientOptions })
  await wait(stage, 2, 60)
  await fleet.kill(1)
  stage.record('repairedMs', Math.round(await fleet.settle(isPatient ? patienceMs : repairWithinMs)))
  await wait(stage, 2, 60)
  const operations = [...filled, ...(await stop())]
  checkFailures(stage, operations)
  stage.checkHistory(operations)
  await stage.checkFinalState(fleet, keys, operations)
  await fleet.settle()
  await stage.checkCopies(fleet, entries)
}

export const killEach: Scenario = {
  name: 'kill-each',
  title: 'kill each node in sequence, waiting for repair in between',
  async play(stage) {
    const size = sizeOf(stage, 3)
    const fleet = await stage.fleet({ size })
    const keys = keysOf(entries)
    const filler = await stage.client(fleet.urls)
    const filled = await stage.fill(filler, keys)
    const repairs: number[] = []
    for (let index = 0; index < size; index++) {
      await fleet.kill(index)
      repairs.push(Math.round(await fleet.settle(repairWithinMs)))
      await stage.checkCopies(fleet, entries)
      fleet.spawn(index)
      await fleet.settle(repairWithinMs)
      await stage.checkCopies(fleet, entries)
    }
    stage.record('repairedMs', repairs)
    await stage.checkFinalState(fleet, keys, filled)
  },
}

export const killTwoOfThree: Scenario = {
  name: 'kill-two-of-three-copies',
  title: 'three copies of 10,000 keys, two nodes killed at once',
  async play(stage) {
    const count = stage.isLong ? 10_000 : 3_000
    const fleet = await stage.fleet({ size: sizeOf(stage, 4), copies: 3 })
    const keys = keysOf(count)
    const filler = await stage.client(fleet.urls)
    const filled = await stage.fill(filler, keys)
    await stage.checkCopies(fleet, count)
    await Promise.all([fleet.kill(1), fleet.kill(3)])
    stage.record('survivorsAgreeMs', Math.round(await fleet.agree()))
    await stage.checkFinalState(fleet, keys, filled)
    fleet.spawn(1)
    fleet.spawn(3)
    stage.record('backMs', Math.round(await fleet.settle(60_000)))
    await stage.checkCopies(fleet, count)
    await stage.checkFinalState(fleet, keys, filled)
  },
}
