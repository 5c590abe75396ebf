/** Planned changes that must be invisible to clients: adding a node, and a rolling restart. */
import { ringOf, type Topology } from '@ringhold/sdk/internal/protocol'
import { readThroughAnyNode } from '../any-node.ts'
import type { Fleet } from '../fleet.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import { checkMessagesDuring } from './messages.ts'
import { checkFailures, keysOf, sizeOf, traffic, wait } from './steps.ts'

const entries = 5_000
const movedMax = 1.05

export const join: Scenario = {
  name: 'join',
  title: 'a node joins a fleet that holds 5,000 keys',
  async play(stage) {
    const size = sizeOf(stage, 3)
    const fleet = await stage.fleet({ size })
    const keys = keysOf(entries)
    const filler = await stage.client(fleet.urls)
    const filled = await stage.fill(filler, keys)
    const urls = fleet.urls
    let isOver = false
    const rounds = { rounds: 0, least: entries, failures: 0, codes: {} as Record<string, number> }
    const reading = (async () => {
      for (let turn = 0; !isOver || turn < 2; turn++) {
        const { hits, failures, codes } = await readThroughAnyNode(urls, keys, turn)
        rounds.rounds++
        rounds.least = Math.min(rounds.least, hits)
        rounds.failures += failures
        for (const [code, count] of Object.entries(codes)) rounds.codes[code] = (rounds.codes[code] ?? 0) + count
      }
    })()
    const before = await topologyOf(fleet)
    fleet.spawn(size)
    const settledMs = await fleet.settle(60_000)
    isOver = true
    await reading
    stage.check('all 5,000 keys stay readable through any node', rounds.least === entries, rounds)
    stage.record('settledMs', Math.round(settledMs))
    await checkMoves(stage, fleet, { keys, before })
    await stage.checkCopies(fleet, entries)
    await stage.checkFinalState(fleet, keys, filled)
  },
}

/**
 * Checks that rebalancing copied at most 5% more entries than necessary. The minimum is one copy of each key for each
 * node that became an owner of that key.
 */
async function checkMoves(
  stage: Stage,
  fleet: Fleet,
  { keys, before }: { readonly keys: readonly string[]; readonly before: Topology },
): Promise<void> {
  const [ringBefore, ringAfter] = [ringOf(before), ringOf(await topologyOf(fleet))]
  let byRing = 0
  for (const key of keys) {
    const ownersBefore = ringBefore.owners(ringBefore.token(key))
    byRing += ringAfter.owners(ringAfter.token(key)).filter((owner) => !ownersBefore.includes(owner)).length
  }
  const pulled = (await fleet.reports()).reduce((sum, { copies }) => sum + copies.pulledEntries, 0)
  // The new node's share of all copies in a perfectly balanced ring.
  const least = Math.round((keys.length * fleet.copies) / ringAfter.members.length)
  const times = Math.round((pulled / byRing) * 1_000) / 1_000
  stage.check('at most 1.05 × the necessary number of entries moved', times <= movedMax, {
    pulled,
    byRing,
    least,
    times,
  })
}

async function topologyOf(fleet: Fleet): Promise<Topology> {
  return (await fleet.topologies())[0] as Topology
}

export const rollingRestart: Scenario = {
  name: 'rolling-restart',
  title: 'rolling restart of all nodes with SIGTERM, under reads, writes and numbered messages',
  async play(stage) {
    const size = sizeOf(stage, 3)
    const fleet = await stage.fleet({ size })
    const keys = keysOf(entries)
    const filler = await stage.client(fleet.urls)
    const filled = await stage.fill(filler, keys)
    const { stop } = await traffic(stage, fleet, { keys })
    // Warm up first, because clients and nodes are slow right after startup.
    await wait(stage, 1, 2)
    const nodes: { stopMs: number; backMs: number }[] = []
    await checkMessagesDuring(stage, fleet, async () => {
      for (let turn = 0; turn < (stage.isLong ? 2 : 1) * size; turn++) {
        const index = turn % size
        const since = performance.now()
        const code = await fleet.node(index).end('SIGTERM')
        const stopMs = Math.round(performance.now() - since)
        if (code !== 0)
          stage.check(`node-${index + 1} leaves with exit code 0`, false, { code, output: fleet.node(index).output })
        fleet.spawn(index)
        nodes.push({ stopMs, backMs: Math.round(await fleet.settle(60_000)) })
      }
    })
    await wait(stage, 1, 10)
    const operations = [...filled, ...(await stop())]
    stage.record('nodes', nodes)
    checkFailures(stage, operations)
    stage.checkHistory(operations)
    await stage.checkFinalState(fleet, keys, operations)
    await stage.checkCopies(fleet, entries)
  },
}
