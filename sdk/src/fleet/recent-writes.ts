/**
 * Tracks the keys that a client must not read from a replica, because the replica may lack the client's own write: the
 * write is in flight, or recently ended without all of its copies. Keys are grouped by ring token, so a write also
 * prevents hedged reads of a few other keys.
 */

/**
 * How long a key is not read from a replica after a write that may have missed one. By then the coordinator has updated
 * its replicas or is gone.
 */
export const incompleteWriteMs = 5_000
/**
 * Writes are tracked in this many buckets, by ring token. An extra bucket is for writes whose token is not known yet.
 */
const groups = 4_096

export class RecentWrites {
  readonly #inFlight = new Uint32Array(groups + 1)
  /**
   * For each bucket of ring tokens, the time until which its keys must not be read from a replica. It is allocated on
   * first use.
   */
  #blockedUntil: Float64Array | undefined

  /** Records the start of a write. `token` is -1 if the ring is not known yet. */
  began(token: number): void {
    const group = groupOf(token)
    this.#inFlight[group] = (this.#inFlight[group] as number) + 1
  }

  /** Records the end of a write. `isComplete` says whether every owner of the key is known to have it. */
  ended(token: number, isComplete: boolean, now: () => number): void {
    const group = groupOf(token)
    this.#inFlight[group] = (this.#inFlight[group] as number) - 1
    if (isComplete) return
    this.#blockedUntil ??= new Float64Array(groups + 1)
    this.#blockedUntil[group] = now() + incompleteWriteMs
  }

  /** Returns whether a replica may lack one of this client's writes to a ring token. */
  blocks(token: number, nowMs: number): boolean {
    return this.#blocks(groupOf(token), nowMs) || this.#blocks(groups, nowMs)
  }

  #blocks(group: number, nowMs: number): boolean {
    return (this.#inFlight[group] as number) > 0 || nowMs < (this.#blockedUntil?.[group] ?? 0)
  }
}

function groupOf(token: number): number {
  return token < 0 ? groups : token % groups
}
