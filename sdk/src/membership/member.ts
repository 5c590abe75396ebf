/**
 * Member records, and the rules for merging them into a view of the fleet.
 *
 *       joining → alive → suspect → dead          Only a node itself raises its incarnation, to refute a rumour about
 *                   └───→ leaving → left          it. Within one incarnation, a status only moves to the right.
 *
 * Merging is commutative, associative and idempotent (views form a join-semilattice). Nodes that receive the same
 * records, in any order and any number of times, therefore end up with the same view.
 */

/**
 * Member statuses in ascending order of precedence. Within one incarnation, a later status overrides an earlier one.
 */
export const statuses = ['joining', 'alive', 'suspect', 'leaving', 'dead', 'left'] as const

export type Status = (typeof statuses)[number]

/** The gossiped record that describes one node of the fleet. */
export interface Member {
  /** The node's name, which is unique in the fleet and stays the same across restarts. */
  readonly name: string
  readonly urls: {
    /** The URL for clients, such as http://127.0.0.1:7001, without a trailing slash. */
    readonly client: string
    /** The URL for other nodes, such as http://127.0.0.1:7101, without a trailing slash. */
    readonly peer: string
  }
  /**
   * SWIM's incarnation number, a positive integer. Only the node itself raises it: at every start, and to refute a
   * suspicion.
   */
  readonly incarnation: number
  readonly status: Status
  readonly zone: string
  readonly weight: number
  /** A random id chosen at every process start, which distinguishes two processes with the same name. */
  readonly instance: string
}

/**
 * Compares two records of the same member, and returns a positive number if `a` overrides `b`. The order is total
 * (incarnation, then status, then the other fields), so the winning record does not depend on the order in which
 * records arrive.
 */
export function compareMembers(a: Member, b: Member): number {
  if (a === b) return 0
  return (
    a.incarnation - b.incarnation ||
    statuses.indexOf(a.status) - statuses.indexOf(b.status) ||
    compareText(a.instance, b.instance) ||
    compareText(a.urls.client, b.urls.client) ||
    compareText(a.urls.peer, b.urls.peer) ||
    compareText(a.zone, b.zone) ||
    a.weight - b.weight
  )
}

/**
 * Returns whether a member with this status has stopped running, because it is dead or has left. Its record is still
 * kept.
 */
export function isGone(status: Status): boolean {
  return status === 'dead' || status === 'left'
}

function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/** A map from each member's name to its winning record. Treat it as immutable. */
export type View = ReadonlyMap<string, Member>
