/**
 * Tracks the keys that a client must not read from a replica, because the replica may lack the client's own write: the
 * write is in flight, or recently ended without all of its copies. Keys are grouped by ring token, so a write also
 * prevents hedged reads of a few other keys.
 */

/** How long a key is not hedged after a write with missing copies. By then the coordinator has caught up or is gone. */
export const incompleteWriteMs = 5_000
/** The number of groups of ring tokens. One more group holds the writes that began before the ring was known. */
const groups = 4_096

export class RecentWrites {
  readonly #inFlight = new Uint32Array(groups + 1)
  /** For each group, the time until which it is not hedged. It is allocated on first use. */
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
