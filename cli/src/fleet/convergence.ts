/** Waits for the fleet to converge after a membership change, by polling every node's topology until they all agree. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Topology } from '@ringhold/sdk/internal/protocol'
import { hasConverged, statusIn } from './agreement.ts'
import { fetchHealth, fetchTopology } from './node-api.ts'

/** Timeout for one request. A node that takes longer is queried again in the next poll. */
const answerMsMax = 1_000

export interface NodeAddress {
  readonly name: string
  readonly url: string
}

export interface ConvergenceOptions {
  readonly deadlineMs: number
  /** The access token for the requests to the nodes. */
  readonly token: string | undefined
  readonly signal?: AbortSignal | undefined
}

/**
 * Waits until all nodes report each other as alive and agree on the ring. Returns their topologies, or undefined on
 * timeout.
 */
export function waitForConvergence(
  nodes: readonly NodeAddress[],
  options: ConvergenceOptions,
): Promise<Topology[] | undefined> {
  return waitUntil(() => convergedViews(nodes, options.token), options)
}

/**
 * Waits until all running nodes are ready. Returns false on timeout or abort. The list of nodes is fetched again for
 * each poll, because a node may stop in the meantime.
 */
export async function waitForReadiness(
  runningNow: () => readonly NodeAddress[],
  options: ConvergenceOptions,
): Promise<boolean> {
  const poll = async () => (await areReady(runningNow(), options.token)) || undefined
  return (await waitUntil(poll, options)) ?? false
}

/** Polls the nodes once, and returns whether all of them pass their readiness probe. */
export async function areReady(nodes: readonly NodeAddress[], token: string | undefined): Promise<boolean> {
  const answers = await Promise.allSettled(
    nodes.map(({ url }) => fetchHealth({ url }, { timeoutMs: answerMsMax, token })),
  )
  return answers.every((answer) => answer.status === 'fulfilled' && answer.value.unready === undefined)
}

/**
 * Polls the nodes once. Returns their topologies if all of them report each other as alive and agree on the ring,
 * otherwise undefined. The nodes are queried one at a time, stopping at the first incomplete view, so that polling
 * takes little CPU from nodes that are still starting.
 */
export async function convergedViews(
  nodes: readonly NodeAddress[],
  token: string | undefined,
): Promise<Topology[] | undefined> {
  const names = nodes.map(({ name }) => name)
  const views: Topology[] = []
  for (const node of nodes) {
    const [view] = await fetchViews([node], token)
    if (view === undefined || names.some((name) => statusIn(view, name) !== 'alive')) return undefined
    views.push(view)
  }
  return hasConverged(names, views) ? views : undefined
}

/**
 * Waits until all remaining nodes report the named member as dead, left or unknown. Returns their topologies, or
 * undefined on timeout. The list of remaining nodes is fetched again for each poll, because another node may stop in
 * the meantime.
 */
export function waitForRemoval(
  name: string,
  survivorsNow: () => Promise<readonly NodeAddress[]>,
  options: ConvergenceOptions,
): Promise<Topology[] | undefined> {
  return waitUntil(async () => {
    const survivors = await survivorsNow()
    const views = await fetchViews(survivors, options.token)
    const isGone = views.every((view) => ['dead', 'left', undefined].includes(statusIn(view, name)))
    return isGone && views.length === survivors.length ? views : undefined
  }, options)
}

async function fetchViews(nodes: readonly NodeAddress[], token: string | undefined): Promise<Topology[]> {
  const answers = await Promise.allSettled(
    nodes.map(({ url }) => fetchTopology({ url }, { timeoutMs: answerMsMax, token })),
  )
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
}

/**
 * The polling interval. It is much shorter than the gossip interval (500 ms) and much longer than a loopback request (2
 * ms).
 */
const pollEveryMs = 40

/**
 * Polls a function until it returns a value other than undefined, and returns that value. Returns undefined on timeout
 * or abort.
 */
export async function waitUntil<T>(
  poll: () => Promise<T | undefined>,
  { deadlineMs, signal }: { deadlineMs: number; signal?: AbortSignal | undefined },
): Promise<T | undefined> {
  const endAt = performance.now() + deadlineMs
  while (signal?.aborted !== true) {
    const answer = await poll()
    if (answer !== undefined) return answer
    if (performance.now() >= endAt) return undefined
    await sleep(pollEveryMs)
  }
  return undefined
}
