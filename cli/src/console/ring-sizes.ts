/**
 * Tells the ring sizes that the fleet has had from a node's passing view. A node learns of changes late and in any
 * order, so its ring counts only if it has as many nodes as the earliest reports of all nodes put on the ring by then.
 */
import type { Status } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'

/** A member's status at a time. `era` is the number of its fleet. */
export interface MemberState {
  readonly era: number
  readonly name: string
  readonly status: Status | 'forgotten'
  readonly at: number
}

/** The number of nodes on the ring that one node has reported. */
export interface RingSize {
  readonly era: number
  readonly members: number
}

export class RingSizes {
  /** The earliest known state of each member, by era and name. It accounts for changes that the history lacks. */
  readonly #origins = new Map<string, MemberState>()

  /** Takes a state that is no change, as when a node has found a member at its start. */
  observe(state: MemberState): void {
    const known = this.#origins.get(idOf(state))
    if (known === undefined || state.at < known.at) this.#origins.set(idOf(state), state)
  }

  /** Takes the oldest change, which the history drops. */
  drop(change: MemberState): void {
    if (hasRingTokens(change)) this.#origins.set(idOf(change), change)
    else this.#origins.delete(idOf(change))
    for (const [id, { era }] of this.#origins) if (era < change.era - 1) this.#origins.delete(id)
  }

  /** Leaves out the rings that the fleet never had, and those that repeat a size. The events must be sorted by time. */
  filter<T>(events: readonly T[], factOf: (event: T) => MemberState | RingSize | undefined): T[] {
    const changes = events.map(factOf).filter((fact) => fact !== undefined && 'status' in fact)
    const rings = new Map<number, { readonly names: Set<string>; shown: number | undefined }>()
    return events.filter((event) => {
      const fact = factOf(event)
      if (fact === undefined) return true
      const ring = rings.get(fact.era) ?? { names: this.#membersBefore(changes, fact.era), shown: undefined }
      rings.set(fact.era, ring)
      if ('status' in fact) {
        if (hasRingTokens(fact)) ring.names.add(fact.name)
        else ring.names.delete(fact.name)
        return true
      }
      if (fact.members !== ring.names.size || fact.members === ring.shown) return false
      ring.shown = fact.members
      return true
    })
  }

  /** Returns the names on an era's ring before the first of its changes. */
  #membersBefore(changes: readonly MemberState[], era: number): Set<string> {
    const firsts = new Map(
      changes.toReversed().flatMap((change) => (change.era === era ? [[change.name, change]] : [])),
    )
    const names = new Set<string>()
    for (const { name, status } of firsts.values()) if (statusesAfterRing.includes(status)) names.add(name)
    for (const origin of this.#origins.values()) {
      if (origin.era !== era || origin.at >= (firsts.get(origin.name)?.at ?? Number.POSITIVE_INFINITY)) continue
      if (hasRingTokens(origin)) names.add(origin.name)
      else names.delete(origin.name)
    }
    return names
  }
}

function hasRingTokens({ status }: MemberState): boolean {
  return status !== 'forgotten' && isOnRing(status)
}

/** The statuses that a member usually gets while it is on the ring. */
const statusesAfterRing: readonly MemberState['status'][] = ['suspect', 'dead', 'leaving', 'left']

function idOf({ era, name }: MemberState): string {
  return `${era} ${name}`
}
