/** Tracks what the nodes have refused recently, for the console's headline. Nodes only count since their start. */
import type { NodeStats } from '../fleet/node-api.ts'

/** How long the console shows a refusal or a gap as recent. */
export const recentMs = 5 * 60_000
/** Stands for the writes that were too large, among the names of refused commands. */
export const oversized = 'writes that are too large'
/** Stands for the denied commands in the same way. */
export const denied = 'commands for which an access token has no permission'

type Counts = Pick<NodeStats, 'node' | 'uptimeMs' | 'refusedCommands' | 'deniedCommands' | 'oversizedWrites'>

export class RefusalWatch {
  /** The previous statistics of each node that responded to the previous poll. */
  #before = new Map<string, Counts>()
  readonly #refusedAt = new Map<string, number>()

  /** Takes the nodes' latest statistics, and returns the names of the recent refusals in alphabetical order. */
  update(nodes: readonly Counts[], now: number): string[] {
    for (const node of nodes) {
      const before = this.#before.get(node.node)
      const isKnown = before !== undefined && before.uptimeMs <= node.uptimeMs
      const known = isKnown ? countsOf(before) : undefined
      // A refusal that a node has counted before its first poll can be as old as the node.
      const at = isKnown ? now : now - node.uptimeMs
      for (const [name, count] of countsOf(node))
        if (count > (known?.get(name) ?? 0)) this.#refusedAt.set(name, Math.max(at, this.#refusedAt.get(name) ?? at))
    }
    this.#before = new Map(nodes.map((node) => [node.node, node]))
    for (const [name, at] of this.#refusedAt) if (now - at >= recentMs) this.#refusedAt.delete(name)
    return [...this.#refusedAt.keys()].sort()
  }
}

function countsOf({ refusedCommands = {}, deniedCommands = {}, oversizedWrites = 0 }: Counts): Map<string, number> {
  const denials = Object.values(deniedCommands).reduce((sum, count) => sum + count, 0)
  return new Map(Object.entries(refusedCommands)).set(oversized, oversizedWrites).set(denied, denials)
}
