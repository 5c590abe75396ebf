/**
 * Partitions the fleet in two, writes and deletes on both sides, and checks that the data converges after the partition
 * heals.
 */
import { until } from '#support/until.ts'
import type { Fleet } from '../fleet.ts'
import type { Network } from '../network.ts'
import type { Client, Operation } from '../operation.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import { keysOf, wait } from './steps.ts'

const sides = [
  [0, 1],
  [2, 3, 4],
] as const
const partitionedWithinMs = 60_000
/**
 * A replica counts as a copy once it has been sent a token's keys, so a settled fleet may still have deletes to apply.
 * This is the time for one more periodic comparison.
 */
const lastRepairWithinMs = 15_000

export const split: Scenario = {
  name: 'split',
  title: 'a partition into two and three nodes with conflicting writes and deletes, which then heals',
  async play(stage) {
    const network = await stage.network(6)
    const fleet = await stage.fleet({ size: 5, network })
    const count = stage.isLong ? 2_000 : 300
    const both = keysOf(count, 'both')
    const deleted = [keysOf(count, 'deleted-by-two'), keysOf(count, 'deleted-by-three')]
    const untouched = keysOf(count, 'untouched')
    const keys = [...both, ...deleted.flat(), ...untouched]
    const filler = await stage.client(fleet.urls)
    const history = [...(await stage.fill(filler, keys))]

    await network.partition(sides[0], sides[1])
    await waitForPartition(fleet)
    await wait(stage, 0, 10)
    const clients = await Promise.all(sides.map((side) => clientOf(stage, { fleet, network, side })))
    for (let round = 0; round < 2; round++) {
      const written = await Promise.all(clients.map((client, at) => stage.fill(client, both, `side-${at}:${round}`)))
      history.push(...written.flat())
      if (round === 0)
        history.push(...(await Promise.all(clients.map((client, at) => deleteAll(client, deleted[at] ?? [])))).flat())
      await wait(stage, 1, 20)
    }
    const failed = history.filter(({ result }) => result !== 'done')
    stage.check('both sides serve requests', failed.length === 0, {
      failed: failed.length,
      codes: [...new Set(failed.map(({ code }) => code))],
    })

    const since = performance.now()
    await network.heal()
    stage.record('oneRingMs', Math.round(await fleet.agree(60_000)))
    await fleet.settle(60_000)
    stage.record('settledMs', Math.round(performance.now() - since))
    await stage.checkFinalState(fleet, keys, history)
    await stage.checkCopies(fleet, both.length + untouched.length, lastRepairWithinMs)
  },
}

/** Waits until each side of the partition has formed its own ring and taken ownership of all ring tokens. */
async function waitForPartition(fleet: Fleet): Promise<void> {
  const isPartitioned = async () => {
    const rings = (await fleet.topologies()).map(
      ({ members }) => members.filter(({ status }) => status === 'alive').length,
    )
    if (!sides.every((side) => side.every((index) => rings[index] === side.length))) return false
    return (await fleet.reports()).every(({ copies }) => copies.tokens.claiming === 0)
  }
  await until(isPartitioned, 'each side has its own ring and serves requests', {
    withinMs: partitionedWithinMs,
    everyMs: 25,
  })
}

/**
 * Connects a client that can reach only one side of the partition. The other nodes are mapped to an unassigned address.
 */
function clientOf(
  stage: Stage,
  { fleet, network, side }: { readonly fleet: Fleet; readonly network: Network; readonly side: readonly number[] },
): Promise<Client> {
  const names = side.map((index) => fleet.node(index).name)
  const addressMap = ({ name }: { readonly name: string }) =>
    names.includes(name) ? undefined : `http://${network.unusedAddress}:7001`
  return stage.client(
    side.map((index) => fleet.node(index).url),
    { addressMap },
  )
}

function deleteAll(client: Client, keys: readonly string[]): Promise<Operation[]> {
  return Promise.all(keys.map((key) => client.delete(key)))
}
