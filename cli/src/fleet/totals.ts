/** Pure functions that add up the nodes' statistics and measure how evenly the entries are distributed. */

export interface Load {
  /** Number of entries that the node coordinates. Summed over the fleet, this counts each key once. */
  readonly entries: number
  /** Number of entries that the node holds but does not coordinate. */
  readonly replicas: number
  readonly bytes: number
}

/** Progress of the rebalancing towards one node. */
export interface Moves {
  /** Number of ring tokens that the node is taking over or pulling entries for. */
  readonly tokens: number
  /** Number of entries that the node still has to pull. */
  readonly entries: number
  readonly bytesPerSecond: number
}

export interface Total extends Load {
  /**
   * Each node's entry count divided by the mean, in input order. Undefined for a node that did not respond, or if the
   * fleet is empty.
   */
  readonly ofMean: readonly (number | undefined)[]
}

/** Adds up the entries and bytes of the nodes that responded. The mean covers only those nodes. */
export function totalOf(loads: readonly (Load | undefined)[]): Total {
  const known = loads.filter((load) => load !== undefined)
  const entries = sumOf(known, (load) => load.entries)
  const mean = entries / known.length
  return {
    entries,
    replicas: sumOf(known, (load) => load.replicas),
    bytes: sumOf(known, (load) => load.bytes),
    ofMean: loads.map((load) => (load && mean > 0 ? load.entries / mean : undefined)),
  }
}

/** Adds up the rebalancing progress of the nodes that responded. */
export function movesOf(moves: readonly (Moves | undefined)[]): Moves {
  const known = moves.filter((each) => each !== undefined)
  return {
    tokens: sumOf(known, (each) => each.tokens),
    entries: sumOf(known, (each) => each.entries),
    bytesPerSecond: sumOf(known, (each) => each.bytesPerSecond),
  }
}

function sumOf<T>(items: readonly T[], figure: (item: T) => number): number {
  return items.reduce((sum, item) => sum + figure(item), 0)
}
