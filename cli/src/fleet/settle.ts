/** Waits for the fleet to converge after a membership change, by polling every node's topology until they all agree. */
import type { Topology } from '@ringhold/sdk/protocol'
import { isSettled, statusIn } from './agreement.ts'
import { fetchTopology, ownAsking } from './node-api.ts'
import { waitUntil } from './wait-until.ts'

/** Timeout for one topology request. A node that takes longer is queried again in the next poll. */
const answerMsMax = 1_000

export interface NodeAddress {
  readonly name: string
  readonly url: string
}

export interface SettleOptions {
  readonly deadlineMs: number
  readonly signal?: AbortSignal | undefined
}

/**
 * Waits until all nodes report each other as alive and agree on the ring. Returns their topologies, or undefined on
 * timeout.
 */
export function waitSettled(nodes: readonly NodeAddress[], options: SettleOptions): Promise<Topology[] | undefined> {
  return waitUntil(() => settledViews(nodes), options)
}

/**
 * Polls the nodes once. Returns their topologies if all of them report each other as alive and agree on the ring,
 * otherwise undefined. The nodes are queried one at a time, stopping at the first incomplete view, so that polling
 * takes little CPU from nodes that are still starting.
 */
export async function settledViews(nodes: readonly NodeAddress[]): Promise<Topology[] | undefined> {
  const names = nodes.map(({ name }) => name)
  const views: Topology[] = []
  for (const node of nodes) {
    const [view] = await askAll([node])
    if (view === undefined || names.some((name) => statusIn(view, name) !== 'alive')) return undefined
    views.push(view)
  }
  return isSettled(names, views) ? views : undefined
}

/**
 * Waits until all remaining nodes report the named member as dead, left or unknown. Returns their topologies, or
 * undefined on timeout. The list of remaining nodes is fetched again for each poll, because another node may stop in
 * the meantime.
 */
export function waitGone(
  name: string,
  survivorsNow: () => Promise<readonly NodeAddress[]>,
  options: SettleOptions,
): Promise<Topology[] | undefined> {
  return waitUntil(async () => {
    const survivors = await survivorsNow()
    const views = await askAll(survivors)
    const isGone = views.every((view) => ['dead', 'left', undefined].includes(statusIn(view, name)))
    return isGone && views.length === survivors.length ? views : undefined
  }, options)
}

async function askAll(nodes: readonly NodeAddress[]): Promise<Topology[]> {
  const answers = await Promise.allSettled(nodes.map(({ url }) => fetchTopology(url, ownAsking(answerMsMax))))
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
}
