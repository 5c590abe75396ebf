/**
 * Clears a cache while one node is partitioned, and checks that the node's old entries do not reappear when it rejoins.
 */
import { patienceMs, until } from '#support/until.ts'
import type { Scenario } from '../scenario.ts'
import { keysOf } from './steps.ts'

const batchSize = 10_000

export const clearThroughSplit: Scenario = {
  name: 'clear-through-split',
  title: 'a cache is cleared during a partition; then the partition heals, a node joins and another restarts',
  async play(stage) {
    const network = await stage.network(4)
    const fleet = await stage.fleet({ size: 3, memory: '1GiB', network })
    const { sdk } = await stage.client(fleet.urls, { timeoutMs: patienceMs })
    const cleared = keysOf(stage.isLong ? 1_000_000 : 20_000)
    const kept = keysOf(1_000)
    for (let at = 0; at < cleared.length; at += batchSize)
      await sdk.setMany(cleared.slice(at, at + batchSize).map((key) => [key, 1] as const))
    await sdk.cache('kept').setMany(kept.map((key) => [key, 1] as const))

    await network.partition([0, 1], [2])
    const isPartitioned = async () => {
      const dead = (await fleet.topologies()).map(({ members }) => members.filter(({ status }) => status === 'dead'))
      return dead.map(({ length }) => length).join() === '1,1,2'
    }
    await until(isPartitioned, 'each side has declared the other side dead', { everyMs: 100 })
    const { ok, status } = await fetch(`${fleet.node(0).url}/v1/caches/default/keys?all=true`, { method: 'DELETE' })
    stage.check('the majority side accepts the clear', ok, { status })
    const away = (await fleet.reports())[2]?.entries ?? 0
    stage.check('the partitioned node still has entries', away > cleared.length / 4, { away })

    const checkCleared = async (after: string) => {
      await fleet.settle()
      const values = await sdk.getMany(cleared)
      const seen = {
        read: values.filter((value) => value !== undefined).length,
        counted: await sdk.count(),
        others: await sdk.cache('kept').count(),
      }
      const isKept = seen.read + seen.counted === 0 && seen.others === kept.length
      stage.check(
        `none of the ${cleared.length} cleared keys reappears after ${after}, and another cache is intact`,
        isKept,
        seen,
      )
    }
    await network.heal()
    await checkCleared('the partition heals')
    fleet.spawn(3)
    await checkCleared('a join')
    await fleet.node(0).end('SIGTERM')
    fleet.spawn(0)
    await checkCleared('a restart')
  },
}
