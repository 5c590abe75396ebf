/**
 * Measures how long real node processes take to see a member's status change. A busy machine delays everything, so time
 * bounds are widened by the response delays observed during the measurement.
 */
import type { NodeStats } from '@ringhold/cache-node'
import type { Topology } from '@ringhold/sdk/protocol'
import type { NodeProcess } from '#support/node-process.js'
import { until } from '#support/until.js'

export interface Detection {
  /** Milliseconds until the last node saw the change. */
  readonly ms: number
  /** The slowest response during the measurement in milliseconds, as an estimate of the machine's scheduling delay. */
  readonly latestMs: number
  /** The largest factor by which a node stretched its timeouts because it was short of CPU. */
  readonly stretch: number
}

const everyMs = 20
/**
 * The number of scheduling delays that can add up before the test sees a membership change. Four processes must run in
 * turn: the member, a neighbour, another node and the test itself.
 */
const schedulingSteps = 4

/** Waits until every node sees the member in one of the given statuses, and returns the timing. */
export async function waitForStatus(
  nodes: readonly NodeProcess[],
  member: string,
  statuses: readonly string[],
  since: number,
): Promise<Detection> {
  let latestMs = 0
  let stretch = 1
  const ask = async (node: NodeProcess): Promise<boolean> => {
    const asked = performance.now()
    const status = await statusAt(node, member).finally(() => {
      latestMs = Math.max(latestMs, performance.now() - asked)
    })
    if (statuses.includes(status ?? '')) return true
    const { gossip } = (await (await fetch(`${node.url}/v1/stats`)).json()) as NodeStats
    stretch = Math.max(stretch, gossip.stretch)
    return false
  }
  const times = nodes.map(async (node) => {
    await until(() => ask(node), `${node.name} sees ${member} ${statuses.join(' or ')}`, { everyMs })
    return performance.now() - since
  })
  const ms = Math.round(Math.max(...(await Promise.all(times))))
  return { ms, latestMs: Math.round(latestMs), stretch }
}

/** Returns a member's status in one node's view. */
async function statusAt({ url }: NodeProcess, member: string): Promise<string | undefined> {
  const reply = await fetch(`${url}/v1/topology`, { signal: AbortSignal.timeout(2_000) })
  const { members } = (await reply.json()) as Topology
  return members.find(({ name }) => name === member)?.status
}

/** Widens a time bound by the scheduling delay that was observed during a measurement. */
export function within(boundMs: number, { latestMs }: Detection): number {
  return boundMs + schedulingSteps * latestMs
}

export function described({ ms, latestMs, stretch }: Detection): string {
  return `${ms} ms (the slowest answer took ${latestMs} ms, timeouts were stretched by ${stretch})`
}
