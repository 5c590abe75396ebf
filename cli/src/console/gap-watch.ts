/**
 * Counts the gaps that subscribers have had recently, for the console. Nodes only count since their start, and a node
 * that fails cannot count the gaps of its own subscribers, so its latest number of subscribers stands in for them.
 */
import type { NodeStats } from '../fleet/node-api.ts'
import type { PubSubStats } from '../fleet/pubsub-activity.ts'
import { byName, type SurveyedMember } from '../fleet/survey.ts'
import { recentMs } from './refusal-watch.ts'

export interface RecentGaps {
  /** How often a subscriber may have missed messages. It is an estimate if there are `lostNodes`. */
  readonly count: number
  /** The nodes that have failed, and may have had subscribers. */
  readonly lostNodes: readonly string[]
}

type Counts = Pick<NodeStats, 'node' | 'uptimeMs'> & {
  readonly pubsub?: Partial<Pick<PubSubStats, 'gaps' | 'subscribers' | 'published'>> | undefined
}

interface Reading {
  readonly at: number
  readonly uptimeMs: number
  readonly gaps: number
  readonly subscribers: number
  /** Whether the node has left as planned since, which hands the SDK's subscribers over without a gap. */
  readonly hasLeft?: true
}

export class GapWatch {
  /** The latest reading of each node. It outlasts the polls that a stalled node misses, and an outage of all nodes. */
  readonly #before = new Map<string, Reading>()
  /** The members that were dead at the previous poll. */
  #dead = new Set<string>()
  #increases: { readonly at: number; readonly gaps: number; readonly lostNode?: string }[] = []
  /** When a node was last seen that had subscribers, or had ever published. */
  #usedAt = Number.NEGATIVE_INFINITY

  /** Takes the names of nodes that have left as planned, and may be back by the next poll. */
  excuse(names: readonly string[]): void {
    for (const [name, reading] of this.#before)
      if (names.includes(name)) this.#before.set(name, { ...reading, hasLeft: true })
  }

  /** Takes the nodes' latest statistics and the fleet's members, and returns the recent gaps in the fleet. */
  update(
    nodes: readonly Counts[],
    members: readonly Pick<SurveyedMember, 'name' | 'status'>[],
    now: number,
  ): RecentGaps {
    for (const node of nodes) this.#read(node, now)
    const statuses = new Map(members.map(({ name, status }) => [name, status]))
    const dead = new Set([...statuses.keys()].filter((name) => statuses.get(name) === 'dead'))
    for (const name of dead.difference(this.#dead)) this.#lose(name, now)
    for (const name of this.#before.keys()) {
      if (statuses.get(name) === 'left') this.#before.delete(name)
      else if (!statuses.has(name)) {
        if (!this.#dead.has(name)) this.#lose(name, now)
        this.#before.delete(name)
      }
    }
    this.#dead = dead
    this.#increases = this.#increases.filter(({ at }) => now - at < recentMs)
    // A client may have subscribed since the last reading, but not if the fleet has no use for channels.
    const isUsed = now - this.#usedAt < recentMs
    const lost = this.#increases.flatMap(({ gaps, lostNode }) => (lostNode && (gaps > 0 || isUsed) ? lostNode : []))
    const count = this.#increases.reduce((sum, { gaps }) => sum + gaps, 0)
    return { count, lostNodes: [...new Set(lost)].sort(byName) }
  }

  #read({ node, uptimeMs, pubsub: { gaps = 0, subscribers = 0, published = 0 } = {} }: Counts, now: number): void {
    const before = this.#before.get(node)
    const isKnown = before !== undefined && isSameProcess(before, uptimeMs, now)
    if (before !== undefined && !isKnown && !this.#dead.has(node)) this.#lose(node, now)
    // A gap that a node has counted before its first poll can be as old as the node.
    const increase = isKnown ? { at: now, gaps: gaps - before.gaps } : { at: now - uptimeMs, gaps }
    if (increase.gaps > 0) this.#increases.push(increase)
    if (subscribers + published > 0) this.#usedAt = now
    this.#before.set(node, { at: now, uptimeMs, gaps, subscribers })
  }

  #lose(node: string, now: number): void {
    const before = this.#before.get(node)
    if (before?.hasLeft) return
    this.#increases.push({ at: now, gaps: before?.subscribers ?? 0, lostNode: node })
    if (before) this.#before.set(node, { ...before, subscribers: 0 })
  }
}

/** Returns whether a node was already running at its previous reading. The feed repeats that of a slow node. */
function isSameProcess(before: Reading, uptimeMs: number, now: number): boolean {
  return uptimeMs === before.uptimeMs || uptimeMs >= Math.max(before.uptimeMs, now - before.at)
}
