/**
 * Checks the numbers of copies that nodes report while a ring token has two coordinators (an overlap):
 *
 *   - A coordinator does not count a copy on the other coordinator.
 *   - With a replication factor of 2, two coordinators never both acknowledge with two copies. This is checked until a
 *     member is declared dead, or two coordinators do not know of each other.
 */
import type { SimNode } from './sim-node.ts'

interface Overlap {
  readonly nodes: readonly [SimNode, SimNode]
  readonly since: number
  until: number
  /** The nodes that have acknowledged, with two copies, a write that they began during the overlap. */
  readonly replicated: Set<SimNode>
}

/** A write that a node has executed and acknowledged. */
export interface Acknowledgement {
  readonly node: SimNode
  readonly token: number
  readonly beganAt: number
  readonly copies: number
}

export interface OverlapsOptions {
  readonly now: () => number
  readonly copies: number
  readonly breach: (text: string) => void
  readonly count: (what: string) => void
}

export class Overlaps {
  readonly #options: OverlapsOptions
  /** For each node and ring token, the overlaps since the node last began to coordinate the token. */
  readonly #overlaps = new Map<SimNode, Map<number, Overlap[]>>()
  #isOneFleet = true

  constructor(options: OverlapsOptions) {
    this.#options = options
  }

  memberDeclaredDead(): void {
    this.#isOneFleet = false
  }

  /** Called when a node begins to coordinate a ring token, with the token's other coordinators. */
  began(node: SimNode, token: number, others: Iterable<SimNode>): void {
    const own: Overlap[] = []
    this.#overlaps.set(node, (this.#overlaps.get(node) ?? new Map()).set(token, own))
    for (const other of others) {
      const since = this.#options.now()
      const overlap: Overlap = { nodes: [node, other], since, until: Number.POSITIVE_INFINITY, replicated: new Set() }
      own.push(overlap)
      this.#of(other, token).push(overlap)
      if (node.member(other.name) === undefined || other.member(node.name) === undefined) this.#isOneFleet = false
    }
  }

  ended(node: SimNode, token: number): void {
    for (const overlap of this.#of(node, token)) overlap.until = Math.min(overlap.until, this.#options.now())
  }

  acknowledged({ node, token, beganAt, copies }: Acknowledgement): void {
    const { now, breach, count } = this.#options
    for (const { nodes, since, until, replicated } of this.#of(node, token)) {
      if (beganAt < since || beganAt > until) continue
      const other = nodes[0] === node ? nodes[1] : nodes[0]
      const replicas = node.ring.owners(token).filter((name) => name !== node.name && name !== other.name)
      if (until > now() && node.ringChangedAt < beganAt && copies > 1 + replicas.length)
        breach(`${node.name} counted a copy on ${other.name}, which also coordinates token ${token}`)
      if (this.#options.copies !== 2 || !this.#isOneFleet) continue
      count('write beside another coordinator')
      if (copies > 1 && replicated.add(node).size > 1)
        breach(`${node.name} and ${other.name} both acknowledged with two copies while they coordinated token ${token}`)
    }
  }

  #of(node: SimNode, token: number): Overlap[] {
    return this.#overlaps.get(node)?.get(token) ?? []
  }
}
