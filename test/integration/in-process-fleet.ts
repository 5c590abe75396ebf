import { type CacheNode, type NodeConfig, startNode } from '#node/index.js'
import { newNode } from '#node/start-node.js'
import { until } from '#support/until.ts'
import root, { type Test } from '#tap'
import { endNode } from '../node/end-node.ts'

const sharedFleets = new Map<number, Promise<readonly CacheNode[]>>()

/**
 * Returns a settled fleet that the tests of this file share, after clearing its default cache. A test that changes
 * the nodes or reads their statistics needs `startFleet` instead.
 */
export async function sharedFleet(count: number): Promise<readonly CacheNode[]> {
  if (!sharedFleets.has(count)) {
    sharedFleets.set(count, startFleet(root, count))
    root.teardown(() => sharedFleets.delete(count))
  }
  const nodes = await (sharedFleets.get(count) as Promise<readonly CacheNode[]>)
  await settle(nodes)
  const reply = await fetch(`${nodes[0]?.clientUrl}/v1/caches/default/keys?all=true`, { method: 'DELETE' })
  if (!reply.ok) throw new Error(`could not clear the shared fleet: ${await reply.text()}`)
  return nodes
}

/** Starts nodes `n1`, `n2`, … in this process, and resolves when they agree on a ring that contains all of them. */
export async function startFleet(t: Test, count: number): Promise<CacheNode[]> {
  const nodes: CacheNode[] = []
  for (let at = 1; at <= count; at++) nodes.push(await addNode(t, nodes, `n${at}`))
  await agree(nodes)
  return nodes
}

/** Starts one more node, which is stopped abruptly when the test ends. */
export async function addNode(
  t: Test,
  others: readonly CacheNode[],
  name: string,
  config: Partial<NodeConfig> = {},
): Promise<CacheNode> {
  const seeds = others.map(({ peerUrl }) => peerUrl)
  const node = await startNode({ name, port: 0, peerPort: 0, seeds, logLevel: 'silent', ...config })
  t.teardown(() => endNode(node))
  return node
}

/** Starts a node that cannot join, and resolves when it knows why. */
export async function addWaitingNode(
  t: Test,
  others: readonly CacheNode[],
  name: string,
  config: Partial<NodeConfig>,
): Promise<CacheNode> {
  const seeds = others.map(({ peerUrl }) => peerUrl)
  const node = newNode({ name, port: 0, peerPort: 0, seeds, logLevel: 'silent', ...config })
  t.teardown(() => endNode(node))
  node.start().catch((error) => t.error(error))
  await until(() => node.obstacle !== undefined, `${name} knows why it cannot join`)
  return node
}

/** Resolves when every given node has the same ring, made of exactly these nodes. */
export async function agree(nodes: readonly CacheNode[]): Promise<void> {
  const names = nodes.map(({ config }) => config.name).sort()
  const isAgreed = (): boolean =>
    nodes.every(({ ring }) => ring.members.map(({ name }) => name).join() === names.join()) &&
    new Set(nodes.map(({ ring }) => ring.checksum)).size === 1
  await until(isAgreed, `${names} agree on one ring`)
}

/**
 * Resolves when the nodes have finished taking over their ring tokens and rebalancing. The nodes must already agree on
 * the ring.
 */
export async function settle(nodes: readonly CacheNode[]): Promise<void> {
  const isSettled = (status: CacheNode['replication']): boolean =>
    status.tokens.claiming + status.tokens.provisional + status.syncingTokens === 0 &&
    status.underReplicatedTokens === 0 &&
    status.strayTokens + status.entries.strays === 0
  // The last fields visit every ring token, so frequent polling would slow down the nodes.
  await until(() => nodes.every((node) => isSettled(node.replication)), 'rebalancing has finished', { everyMs: 25 })
}
