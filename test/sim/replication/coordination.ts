/**
 * Checks after every event that no ring token of the workload has two coordinators. There are two exceptions:
 *
 *   - The two nodes recently had a reason to consider each other dead: a faulty link, a pause, or a false failure
 *     detection.
 *   - Nodes A and B both coordinate a token for such a reason, and A hands the token to a node C that saw no fault.
 *     B and C may then both coordinate the token until B is also asked to release it.
 */
import type { Overlaps } from './overlaps.ts'
import type { SimNode } from './sim-node.ts'

/** How long after a fault has ended two nodes may still coordinate the same ring token. */
const overlapGraceMs = 15_000

export interface CoordinationEvents {
  readonly overlaps: Overlaps
  readonly now: () => number
  readonly breach: (text: string) => void
  /**
   * Called when the invariants that assume a healthy network, such as linearizability, must be suspended until the
   * fleet converges again.
   */
  readonly unsettled: (why: string) => void
  readonly isBroken: (a: SimNode, b: SimNode) => boolean
}

export class Coordination {
  readonly #tokens: readonly number[]
  readonly #coordinators: Set<SimNode>[]
  /**
   * For each ring token, the nodes that coordinated it simultaneously because of a fault. Each node maps to the end of
   * its grace period. Until then, a second coordinator alongside that node is not a violation.
   */
  readonly #excusedUntil: Map<SimNode, number>[]
  readonly #events: CoordinationEvents
  readonly #faultAt = new Map<string, number>()
  /** How many times a replica has temporarily taken over a ring token from an unreachable coordinator. */
  provisional = 0

  constructor(tokens: Iterable<number>, events: CoordinationEvents) {
    this.#tokens = [...new Set(tokens)]
    this.#coordinators = this.#tokens.map(() => new Set())
    this.#excusedUntil = this.#tokens.map(() => new Map())
    this.#events = events
  }

  /** Records that two nodes have, or have just had, a reason to consider each other dead. */
  noteFault(a: string, b: string): void {
    this.#faultAt.set(a < b ? `${a} ${b}` : `${b} ${a}`, this.#events.now())
  }

  check(node: SimNode): void {
    for (let index = 0; index < this.#tokens.length; index++) {
      const token = this.#tokens[index] as number
      const ownership = node.isParticipating ? node.engine.ownershipOf(token) : 'none'
      const coordinators = this.#coordinators[index] as Set<SimNode>
      const isCoordinator = ownership === 'held' || ownership === 'provisional'
      if (isCoordinator === coordinators.has(node)) continue
      if (!isCoordinator) {
        coordinators.delete(node)
        this.#events.overlaps.ended(node, token)
        this.#excusedUntil[index]?.delete(node)
      } else {
        if (ownership === 'provisional') this.#failedOver(node)
        for (const other of coordinators) this.#both(node, other, index)
        this.#events.overlaps.began(node, token, coordinators)
        coordinators.add(node)
      }
    }
  }

  gone(node: SimNode): void {
    for (const token of this.#tokens) this.#events.overlaps.ended(node, token)
    for (const coordinators of this.#coordinators) coordinators.delete(node)
    for (const excused of this.#excusedUntil) excused.delete(node)
  }

  /** Returns a coordinator of the token other than the given node, if there is one. */
  otherThan(node: SimNode, token: number): SimNode | undefined {
    const coordinators = this.#coordinators[this.#tokens.indexOf(token)] ?? []
    for (const coordinator of coordinators) if (coordinator !== node) return coordinator
    return undefined
  }

  /** Returns a description of each token that currently has more than one coordinator. */
  doubles(): string[] {
    const found: string[] = []
    for (const [index, coordinators] of this.#coordinators.entries()) {
      if (coordinators.size > 1)
        found.push(`${this.#tokens[index]}: ${[...coordinators].map(({ name }) => name).join(', ')}`)
    }
    return found
  }

  /**
   * Records a failover. A node that has only just become a replica may still lack entries when it takes over. In that
   * case, the checks that assume no data loss, such as linearizability, are suspended.
   */
  #failedOver(node: SimNode): void {
    const { now, unsettled } = this.#events
    this.provisional++
    if (now() - node.ringChangedAt < overlapGraceMs)
      unsettled(`${node.name} took over a token soon after its ring changed`)
  }

  #both(a: SimNode, b: SimNode, index: number): void {
    const { now, breach, isBroken } = this.#events
    const pair = a.name < b.name ? `${a.name} ${b.name}` : `${b.name} ${a.name}`
    // The two nodes may be partitioned, or may wrongly consider each other dead. While that lasts, either node may take
    // back a ring token that it has just handed over.
    if (isBroken(a, b)) this.#faultAt.set(pair, now())
    const lastFaultAt = this.#faultAt.get(pair) ?? Number.NEGATIVE_INFINITY
    const excusedUntil = this.#excusedUntil[index] as Map<SimNode, number>
    if (now() - lastFaultAt < overlapGraceMs) {
      for (const node of [a, b]) excusedUntil.set(node, now() + overlapGraceMs)
    } else if ((excusedUntil.get(b) ?? Number.NEGATIVE_INFINITY) < now()) {
      const [mine, theirs] = [a, b].map(({ engine }) => engine.ownershipOf(this.#tokens[index] as number))
      breach(`${a.name} (${mine}) and ${b.name} (${theirs}) both coordinate token ${this.#tokens[index]}`)
    }
  }
}
