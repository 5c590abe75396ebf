/** Pure functions that compare the topologies reported by the nodes, to check whether the nodes agree. */
import type { Status } from '@ringhold/sdk/internal/membership'
import type { Topology } from '@ringhold/sdk/internal/protocol'
import { byName } from './survey.ts'

export interface Agreement {
  readonly agree: boolean
  /** The ring checksum that all nodes report. Undefined if the checksums differ or no node responded. */
  readonly ring: string | undefined
  /** One human-readable description for each disagreement between the nodes. */
  readonly differences: readonly string[]
}

/** Compares the ring checksums and the member statuses that the nodes report. */
export function agreementOf(views: readonly Topology[]): Agreement {
  const names = [...new Set(views.flatMap((view) => view.members.map(({ name }) => name)))].sort(byName)
  const rings = groupBy(views, (view) => view.ring)
  const differences = rings.size > 1 ? [`ring checksums differ: ${groupsText(rings, 'on')}`] : []
  for (const name of names) {
    const statuses = groupBy(views, (view) => comparableStatus(view, name))
    if (statuses.size > 1) differences.push(`${name} is ${groupsText(statuses, 'according to')}`)
  }
  return {
    agree: views.length > 0 && differences.length === 0,
    ring: rings.size === 1 ? views[0]?.ring : undefined,
    differences,
  }
}

/** Returns true if all expected nodes responded, report each other as alive and have the same ring checksum. */
export function hasConverged(expected: readonly string[], views: readonly Topology[]): boolean {
  const answered = new Set(views.map(({ node }) => node))
  return (
    expected.every((name) => answered.has(name)) &&
    new Set(views.map(({ ring }) => ring)).size === 1 &&
    views.every((view) => expected.every((name) => statusIn(view, name) === 'alive'))
  )
}

/** Returns a member's status in a node's view, or undefined if the view does not contain the member. */
export function statusIn(view: Topology, name: string): Status | undefined {
  return view.members.find((member) => member.name === name)?.status
}

/**
 * Returns a member's status for comparing views, with dead, left and unknown all mapped to 'gone'. The three have the
 * same effect on the ring, and a node that joined later never learns about members that were already gone.
 */
function comparableStatus(view: Topology, name: string): Status | 'gone' {
  const status = statusIn(view, name)
  return status === undefined || status === 'dead' || status === 'left' ? 'gone' : status
}

function groupBy(views: readonly Topology[], keyOf: (view: Topology) => string): Map<string, string[]> {
  const groups = new Map<string, string[]>()
  for (const view of views) groups.set(keyOf(view), [...(groups.get(keyOf(view)) ?? []), view.node])
  return groups
}

function groupsText(groups: ReadonlyMap<string, string[]>, preposition: string): string {
  return [...groups].map(([what, nodes]) => `${what} ${preposition} ${nodes.sort(byName).join(', ')}`).join('; ')
}
