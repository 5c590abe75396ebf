/** Pauses a node with SIGSTOP, like a suspended VM. The node resumes with an outdated view of the fleet. */
import { setTimeout as pause } from 'node:timers/promises'
import { until } from '#support/until.ts'
import { getAt, setAt } from '../direct.ts'
import type { Fleet } from '../fleet.ts'
import type { Operation } from '../operation.ts'
import type { Scenario } from '../scenario.ts'
import { keysOf, sizeOf, traffic, wait } from './steps.ts'

const entries = 2_000
const probeConcurrency = 8
const probeForMs = { short: 2_000, long: 4_000 }
const deadWithinMs = 60_000

export const freeze: Scenario = {
  name: 'freeze',
  title: 'one node is paused and resumed, under load',
  async play(stage) {
    const fleet = await stage.fleet({ size: sizeOf(stage, 3) })
    const keys = keysOf(entries)
    const filler = await stage.client(fleet.urls)
    const filled = await stage.fill(filler, keys)
    const zombie = fleet.node(2)
    const own = keys.filter((key) => filler.sdk.ownerOf(key) === zombie.name)
    const { stop } = await traffic(stage, fleet, { keys })
    await wait(stage, 1, 20)
    zombie.signal('SIGSTOP')
    await until(() => isDead(fleet, zombie.name), 'the other nodes have declared the paused node dead', {
      withinMs: deadWithinMs,
    })
    await wait(stage, 0, 25)
    // Requests sent to the paused node wait in its socket buffers, and the node reads them as soon as it resumes.
    const probing = probe(zombie.url, own, stage.isLong ? probeForMs.long : probeForMs.short)
    await pause(500)
    zombie.signal('SIGCONT')
    const answered = await probing
    const backMs = await fleet.settle()
    await wait(stage, 1, 20)
    const loaded = await stop()
    const operations = [...filled, ...answered, ...loaded]
    stage.record('answeredByTheWoken', answered.filter(({ result }) => result === 'done').length)
    stage.record('settledMs', Math.round(backMs))
    stage.record('failed', loaded.filter(({ result }) => result !== 'done').length)
    stage.checkHistory(operations)
    await stage.checkFinalState(fleet, keys, operations)
    await stage.checkCopies(fleet, entries)
  },
}

/** Returns whether all other nodes have declared the paused node dead. */
async function isDead(fleet: Fleet, name: string): Promise<boolean> {
  const others = await fleet.topologies(({ name: other }) => other !== name)
  return others.every(({ members }) => members.some((member) => member.name === name && member.status === 'dead'))
}

/**
 * Continuously reads and writes the given keys directly on one node, and returns the operations for the consistency
 * check.
 */
async function probe(url: string, keys: readonly string[], forMs: number): Promise<Operation[]> {
  const end = performance.now() + forMs
  const operations: Operation[] = []
  const work = async (worker: number) => {
    for (let count = 0; performance.now() < end; count++) {
      const key = keys[(worker + count * probeConcurrency) % keys.length] as string
      const isRead = (worker + count) % 2 === 0
      const operation = await (isRead ? getAt(url, key) : setAt(url, key, `${key} probe:${worker}:${count}`))
      if (operation !== undefined) operations.push(operation)
      await pause(5)
    }
  }
  await Promise.all(Array.from({ length: probeConcurrency }, (_, worker) => work(worker)))
  return operations
}
