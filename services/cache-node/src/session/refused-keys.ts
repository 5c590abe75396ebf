/**
 * Keeps a client's pipelined commands from overtaking one that the client will retry. After a retryable refusal, the
 * session refuses the later commands on that key too, until a `resume` frame shows that the client has seen the error.
 *
 *      client   set A ── set B ───────────── resume 2 ── set A ── set B
 *      node        error 1 ── error 2 (because of A)        ok       ok
 *
 * A refused write blocks reads and writes, and a refused read blocks only writes. Lease requests are not ordered.
 */
import type { CommandView, RingholdError } from '@ringhold/sdk/protocol'
import { hash32Bytes } from '@ringhold/sdk/ring'

/** Keys are hashed into this many buckets to bound memory. A refused command blocks all keys of its bucket. */
const bucketCount = 1_024

interface Refusal {
  readonly error: RingholdError
  /** The position of this refusal's error frame among all error frames that the session has sent, starting at 1. */
  readonly number: number
}

export class RefusedKeys {
  /** The latest refused read and write for each bucket of keys, until the client confirms that it has seen the error. */
  readonly #reads = new Map<number, Refusal>()
  readonly #writes = new Map<number, Refusal>()
  #errorsSent = 0

  /** Returns the error with which a command must be refused, or undefined if it may be executed. */
  errorFor(command: CommandView): RingholdError | undefined {
    if (this.#reads.size + this.#writes.size === 0 || command.type === 'lease') return undefined
    const bucket = bucketOf(command)
    return (this.#writes.get(bucket) ?? (command.isWrite ? this.#reads.get(bucket) : undefined))?.error
  }

  /**
   * Records that an error frame was sent, and blocks the key if the client will retry. Pass `command` only if it was
   * refused before it began to execute.
   */
  sent(error: RingholdError, command: CommandView | undefined): void {
    const number = ++this.#errorsSent
    if (command === undefined || command.type === 'lease' || !error.retryable || error.executed !== 'no') return
    const refusals = command.isWrite ? this.#writes : this.#reads
    const bucket = bucketOf(command)
    // Delete the old entry first, so that the Map's insertion order stays sorted by error number.
    refusals.delete(bucket)
    refusals.set(bucket, { error, number })
  }

  /** Unblocks the keys whose errors the client has received. `errorsSeen` counts its error frames, modulo 2^32. */
  resume(errorsSeen: number): void {
    for (const refusals of [this.#reads, this.#writes]) {
      for (const [bucket, { number }] of refusals) {
        if (((errorsSeen - number) | 0) < 0) break
        refusals.delete(bucket)
      }
    }
  }
}

function bucketOf({ key }: CommandView): number {
  return hash32Bytes(key, 0) % bucketCount
}
