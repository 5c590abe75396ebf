/** Counts the gaps that subscribers have had recently, for the console. Nodes only count since their start. */
import type { NodeStats } from '../fleet/node-api.ts'
import { recentMs } from './refusal-watch.ts'

type Counts = Pick<NodeStats, 'node' | 'uptimeMs'> & { readonly pubsub?: { readonly gaps: number } }

export class GapWatch {
  /** The latest reading of each node. It outlasts the polls that a stalled node misses. */
  readonly #before = new Map<string, { readonly at: number; readonly uptimeMs: number; readonly gaps: number }>()
  #increases: { readonly at: number; readonly gaps: number }[] = []

  /** Takes the nodes' latest statistics, and returns the number of recent gaps in the fleet. */
  update(nodes: readonly Counts[], now: number): number {
    for (const { node, uptimeMs, pubsub: { gaps } = { gaps: 0 } } of nodes) {
      const before = this.#before.get(node)
      const isKnown = before !== undefined && before.uptimeMs <= uptimeMs
      // A gap that a node has counted before its first poll can be as old as the node.
      const increase = isKnown ? { at: now, gaps: gaps - before.gaps } : { at: now - uptimeMs, gaps }
      if (increase.gaps > 0) this.#increases.push(increase)
      this.#before.set(node, { at: now, uptimeMs, gaps })
    }
    for (const [node, { at }] of this.#before) if (now - at >= recentMs) this.#before.delete(node)
    this.#increases = this.#increases.filter(({ at }) => now - at < recentMs)
    return this.#increases.reduce((sum, { gaps }) => sum + gaps, 0)
  }
}
