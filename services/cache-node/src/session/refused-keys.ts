/**
 * Keeps a client's pipelined commands from overtaking one that the client will retry. After a retryable refusal, the
 * session refuses the later commands on that key too, until a `resume` frame shows that the client has seen the error.
 *
 *      client   set A ── set B ───────────── resume 2 ── set A ── set B
 *      node        error 1 ── error 2 (because of A)        ok       ok
 *
 * A refused write blocks reads and writes, and a refused read blocks only writes. Lease requests are not ordered. A
 * forwarded command blocks its key in the same way when it fails later, even if its outcome is unknown.
 */
import { type CommandView, RingholdError } from '@ringhold/sdk/internal/protocol'
import { hash32Range } from '@ringhold/sdk/ring'

/** Keys are hashed into this many buckets to bound memory. A refused command blocks all keys of its bucket. */
const bucketCount = 1_024
/** Stands for the bucket of a command whose failure blocks no key. */
export const noBucket = -1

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
   * Records that an error frame was sent for a command of this type, and blocks the bucket of its key if the client will
   * retry.
   */
  sent(error: RingholdError, type: CommandView['type'], bucket: number): void {
    const number = ++this.#errorsSent
    if (bucket === noBucket || type === 'lease' || !error.retryable) return
    const refusals = type === 'get' ? this.#reads : this.#writes
    // Delete the old entry first, so that the Map's insertion order stays sorted by error number.
    refusals.delete(bucket)
    refusals.set(bucket, { error: error.executed === 'no' ? error : behindUnknownOutcome(), number })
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

export function bucketOf(command: CommandView): number {
  return hash32Range(command, 0) % bucketCount
}

/** Returns the refusal of a command that follows a write with an unknown outcome. */
function behindUnknownOutcome(): RingholdError {
  const detail = 'an earlier command on this key has failed, and its retry must run first'
  return new RingholdError('RINGHOLD_RING_UNSETTLED', { detail, executed: 'no' })
}
