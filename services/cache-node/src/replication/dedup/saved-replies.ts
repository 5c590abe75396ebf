/**
 * Kept answers: what the callers of increments, touches and takes heard, by the numbers of their outcomes.
 *
 * Counts and touches come by the hundred thousand, so they lie in columns outside the heap, whose pages take memory once they are written to.
 */
import type { Outcome, Version } from '@ringhold/sdk/protocol'

/** overheadBytes is the heap memory of one kept take, without its value. */
export const overheadBytes = 384
const kinds = { counted: 0, created: 1, touched: 2 } as const

export class SavedReplies {
  readonly #size: number
  readonly #bytesMax: number
  #columns: ReplyColumns | undefined
  readonly #others = new Map<number, Outcome>()
  #bytes = 0
  /** None of the others has a lower number. A Map that is asked for its first entry walks over all that were deleted. */
  #oldest = 0

  /** `size` is the capacity of the deduplication table, and `bytesMax` bounds the taken values. */
  constructor(size: number, bytesMax: number) {
    this.#bytesMax = bytesMax
    this.#size = size
  }

  /** keep takes answers in the order of their numbers. */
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

  /** forget frees those up to a number. */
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
  /** NaN: it does not expire. */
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
