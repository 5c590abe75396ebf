/** Monotonic command counters, which the replication engine increments and /v1/stats reports. */
export interface Counters {
  hits: number
  misses: number
  /** The number of values written. */
  sets: number
  /** The number of entries deleted. */
  deletes: number
  /** The number of commands forwarded to another node. */
  forwarded: number
  /** The number of commands refused with RINGHOLD_WRONG_OWNER (HTTP 421). */
  wrongOwner: number
}

export function newCounters(): Counters {
  return { hits: 0, misses: 0, sets: 0, deletes: 0, forwarded: 0, wrongOwner: 0 }
}
