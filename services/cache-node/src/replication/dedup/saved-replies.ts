/**
 * Stores the replies to `increment`, `touch` and `take` (read and delete) commands by their entry number in the
 * deduplication table, so that a retry gets the same reply.
 *
 * There can be hundreds of thousands of increments and touches, so their replies are kept in off-heap typed arrays,
 * whose pages use memory only once they are written.
 */
import type { Outcome, Version } from '@ringhold/sdk/protocol'

/** The heap memory used by one saved reply to a `take`, excluding the returned value. */
export const overheadBytes = 384
const kinds = { counted: 0, created: 1, touched: 2 } as const

export class SavedReplies {
  readonly #size: number
  readonly #bytesMax: number
  #columns: ReplyColumns | undefined
  readonly #others = new Map<number, Outcome>()
  #bytes = 0
  /**
   * A lower bound on the entry numbers in `#others`. It is tracked separately because asking a Map for its first entry
   * walks over all deleted ones.
   */
  #oldest = 0

  /** `size` is the capacity of the deduplication table, and `bytesMax` limits the memory for saved `take` replies. */
  constructor(size: number, bytesMax: number) {
    this.#bytesMax = bytesMax
    this.#size = size
  }

  /**
   * Saves a write's reply so that a retry can get the same one. `number` is the write's entry number in the
   * deduplication table, and must increase from call to call.
   */
  save(number: number, reply: Outcome): void {
    if (reply.type === 'counted' || reply.type === 'replaced') {
      this.#columns ??= new ReplyColumns(this.#size)
      this.#columns.set(number, reply)
      return
    }
    if (this.#others.size === 0) this.#oldest = number
    this.#others.set(number, reply)
    this.#bytes += bytesOf(reply)
    while (this.#bytes > this.#bytesMax) this.#dropOldest()
  }

  get(number: number, version: Version): Outcome | undefined {
    return this.#columns?.get(number, version) ?? this.#others.get(number)
  }

  /** Frees the saved replies up to and including this entry number. */
  forget(number: number): void {
    while (this.#others.size > 0 && this.#oldest <= number) this.#dropOldest()
  }

  #dropOldest(): void {
    this.#bytes -= bytesOf(this.#others.get(this.#oldest))
    this.#others.delete(this.#oldest++)
  }
}

class ReplyColumns {
  readonly #numbers: Float64Array
  readonly #values: BigInt64Array
  /** The TTL in each saved increment reply, or NaN if the counter does not expire. */
  readonly #ttlsMs: Float64Array
  readonly #kinds: Uint8Array

  constructor(size: number) {
    this.#numbers = new Float64Array(size)
    this.#values = new BigInt64Array(size)
    this.#ttlsMs = new Float64Array(size)
    this.#kinds = new Uint8Array(size)
  }

  set(number: number, reply: Outcome): void {
    const at = number % this.#numbers.length
    this.#numbers[at] = number
    this.#kinds[at] = kinds.touched
    if (reply.type !== 'counted') return
    this.#kinds[at] = reply.created ? kinds.created : kinds.counted
    this.#values[at] = reply.value
    this.#ttlsMs[at] = reply.ttlMs ?? Number.NaN
  }

  get(number: number, version: Version): Outcome | undefined {
    const at = number % this.#numbers.length
    if (this.#numbers[at] !== number) return undefined
    if (this.#kinds[at] === kinds.touched) return { type: 'replaced', version, copies: 1 }
    const value = this.#values[at] as bigint
    const ttlMs = Number.isNaN(this.#ttlsMs[at]) ? undefined : this.#ttlsMs[at]
    return { type: 'counted', value, created: this.#kinds[at] === kinds.created, version, copies: 1, ttlMs }
  }
}

function bytesOf(reply: Outcome | undefined): number {
  if (reply === undefined) return 0
  return overheadBytes + (reply.type === 'hit' ? reply.value.length : 0)
}
