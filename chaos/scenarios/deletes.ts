/** Checks that deleted keys stay deleted while nodes join, leave, crash and are partitioned. */
import type { Network } from '../network.ts'
import type { Operation } from '../operation.ts'
import type { Scenario } from '../scenario.ts'
import { keysOf, sizeOf, wait } from './steps.ts'

const concurrency = 500

export const deletes: Scenario = {
  name: 'deletes',
  title: 'keys are deleted while nodes join, leave and crash; then the fleet rebalances again',
  play: (stage) => runDeletes(stage, undefined),
}

export const deletesThroughSplit: Scenario = {
  name: 'deletes-through-split',
  title: 'keys are deleted while nodes join, leave and crash, and one node is partitioned',
  play: async (stage) => runDeletes(stage, await stage.network(6)),
}

async function runDeletes(stage: Parameters<Scenario['play']>[0], network: Network | undefined): Promise<void> {
  const size = network ? 5 : sizeOf(stage, 3)
  const fleet = await stage.fleet({ size, network })
  const [leaver, victim] = [0, 2]
  const gone = keysOf(stage.isLong ? 100_000 : 4_000, 'gone')
  const kept = keysOf(gone.length / 10, 'kept')
  const client = await stage.client(fleet.urls, { timeoutMs: 5_000 })
  const history: Operation[] = await stage.fill(client, [...gone, ...kept])
  const faults: (() => Promise<unknown>)[] = [
    async () => fleet.spawn(size),
    () => fleet.node(leaver).end('SIGTERM'),
    () => fleet.kill(victim),
    // Wait for the node to exit before restarting it. A graceful leave lasts until other nodes have copied its entries.
    () => fleet.node(leaver).ended.then(() => fleet.spawn(leaver)),
    ...(network ? [() => network.partition([4], [0, 2, 5]), () => network.heal()] : []),
  ]
  const keysPerStep = Math.ceil(gone.length / (faults.length + 1))
  const busy: Promise<unknown>[] = []
  for (let at = 0; at < gone.length; at += keysPerStep) {
    for (let from = at; from < Math.min(at + keysPerStep, gone.length); from += concurrency) {
      const keys = gone.slice(from, Math.min(from + concurrency, at + keysPerStep))
      history.push(...(await Promise.all(keys.map((key) => client.delete(key)))))
    }
    busy.push((faults.shift() ?? (async () => undefined))())
    await wait(stage, network ? 3 : 1, network ? 15 : 10)
  }
  await Promise.all(busy)
  fleet.spawn(victim)
  await fleet.settle(60_000)
  const unacknowledged = history.filter(({ kind, result }) => kind === 'delete' && result !== 'done')
  stage.record('deletesNotAcknowledged', unacknowledged.length)
  const unacknowledgedKeys = new Set(unacknowledged.map(({ key }) => key))
  const keys = [...gone.filter((key) => !unacknowledgedKeys.has(key)), ...kept]
  await stage.checkFinalState(fleet, keys, history)
  await wait(stage, 0, 60)
  await fleet.node(1).end('SIGTERM')
  await fleet.settle(60_000)
  await stage.checkFinalState(fleet, keys, history)
}
