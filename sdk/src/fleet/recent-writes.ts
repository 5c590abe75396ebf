/**
 * Tracks the keys that a client must not read from a replica, because the replica may lack the client's own write: the
 * write is in flight, or recently ended without all of its copies. Keys are tracked by ring token, so a write also
 * prevents hedged reads of a few other keys.
 */
import { violated } from '../protocol/index.ts'

/**
 * How long a key is not read from a replica after a write that may have missed one. By then the coordinator has updated
 * its replicas or is gone.
 */
export const incompleteWriteMs = 5_000
/**
 * Writes are tracked in this many buckets, by ring token. An extra bucket is for writes whose token is not known yet.
 */
const bucketCount = 4_096

export class RecentWrites {
  readonly #inFlight = new Uint32Array(bucketCount + 1)
  /**
   * For each bucket of ring tokens, the time until which its keys must not be read from a replica. It is allocated on
   * first use.
   */
  #blockedUntil: Float64Array | undefined

  /** Records the start of a write. `token` is -1 if the ring is not known yet. */
  began(token: number): void {
    const bucket = bucketOf(token)
    this.#inFlight[bucket] = (this.#inFlight[bucket] as number) + 1
  }

  /** Records the end of a write. `isComplete` says whether every owner of the key is known to have it. */
  ended(token: number, isComplete: boolean, now: () => number): void {
    const bucket = bucketOf(token)
    const inFlight = this.#inFlight[bucket] as number
    if (inFlight > 0) this.#inFlight[bucket] = inFlight - 1
    else violated('only a write that has begun ends')
    if (isComplete) return
    this.#blockedUntil ??= new Float64Array(bucketCount + 1)
    this.#blockedUntil[bucket] = now() + incompleteWriteMs
  }

  /** Returns whether a replica may lack one of this client's writes to a ring token. */
  blocks(token: number, nowMs: number): boolean {
    return this.#blocks(bucketOf(token), nowMs) || this.#blocks(bucketCount, nowMs)
  }

  #blocks(bucket: number, nowMs: number): boolean {
    return (this.#inFlight[bucket] as number) > 0 || nowMs < (this.#blockedUntil?.[bucket] ?? 0)
  }
}

function bucketOf(token: number): number {
  return token < 0 ? bucketCount : token % bucketCount
}
