/**
 * A hierarchical timing wheel that finds expired entries without keeping an object for each. It has two rings of
 * buckets. Each bucket is the head of a doubly linked list that runs through the entries' headers (words 7 and 8).
 *
 *       near   │ 1 s │ 1 s │ …     4,096 buckets: entries that expire within 68 minutes, by second
 *                 ^ now
 *       far    │ 68 min │ …        4,096 buckets: 194 days; later deadlines wrap around
 *                 ^ moved to the near ring one minute before it is due
 *
 * Unlinking an entry takes constant time when it is overwritten, deleted, evicted or moved. Expiry is incremental:
 * every call has a budget of entries. Time must not go backwards, and new deadlines must not be in the past.
 */
import { assert } from '@ringhold/sdk/internal/protocol'
import type { EntryFields } from './entry.ts'

const bucketCount = 4_096
const secondMs = 1_000
const spreadLeadSeconds = 60

/** The remaining work budget of an `expire` call: `frees` entries to free, and `steps` entries to examine. */
export interface ExpiryBudget {
  frees: number
  steps: number
}

export class TimingWheel {
  readonly #fields: EntryFields
  readonly #near = new Uint32Array(bucketCount)
  readonly #far = new Uint32Array(bucketCount)
  /** The second whose bucket is processed next. All entries that expired before it have been freed. */
  #second: number
  /** The number of the next 68-minute bucket whose entries move from the coarse wheel to the per-second wheel. */
  #round: number

  constructor(fields: EntryFields, now: number) {
    this.#fields = fields
    this.#second = secondOf(now)
    this.#round = roundOf(this.#second) + 1
  }

  add(address: number): void {
    const due = secondOf(this.#fields.deadline(address))
    if (roundOf(due) < this.#round) this.#link(this.#near, due % bucketCount, address)
    else this.#link(this.#far, roundOf(due) % bucketCount, address)
  }

  remove(address: number): void {
    const fields = this.#fields
    const next = fields.next(address)
    const previous = fields.previous(address)
    if (next !== 0) fields.setPrevious(next, previous)
    if (previous !== 0) fields.setNext(previous, next)
    else this.#setFirst(address, next)
  }

  /** Repairs a bucket's linked list after one of its entries has moved from the address `from` to the address `to`. */
  relocate(from: number, to: number): void {
    const fields = this.#fields
    const next = fields.next(to)
    const previous = fields.previous(to)
    if (next !== 0) fields.setPrevious(next, to)
    if (previous !== 0) fields.setNext(previous, to)
    else this.#setFirst(from, to)
  }

  /** Passes expired entries to `free`, which must remove them, until none are left or the budget is used up. */
  expire(now: number, budget: ExpiryBudget, free: (address: number) => void): void {
    this.#spread(now, budget)
    const current = secondOf(now)
    // After a long pause, all per-second buckets are overdue. Skip ahead, so that the loop goes around the wheel only
    // once.
    if (current - this.#second > bucketCount) this.#second = current - bucketCount
    for (;;) {
      if (!this.#empty(this.#second % bucketCount, now, budget, free) || this.#second >= current) return
      this.#second++
    }
  }

  clear(): void {
    this.#near.fill(0)
    this.#far.fill(0)
  }

  /**
   * Returns whether expiry has fallen behind, meaning that the bucket of a past second has not been fully processed.
   */
  isBehind(now: number): boolean {
    return this.#second < secondOf(now)
  }

  /** Returns whether `expire` may have work, because a new second has begun or entries expire in the current one. */
  hasWork(now: number): boolean {
    const second = secondOf(now)
    const isSpreading = second + spreadLeadSeconds >= this.#round * bucketCount
    return this.#second < second || this.#near[second % bucketCount] !== 0 || isSpreading
  }

  /** Returns how far the freeing of expired entries lags behind their expiry times, in milliseconds. */
  lagMs(now: number): number {
    return Math.max(0, now - (this.#second + 1) * secondMs)
  }

  /** Asserts that the wheel holds exactly those of the entries at `addresses` that expire. */
  audit(addresses: readonly number[]): void {
    const fields = this.#fields
    const unseen = new Set(addresses.filter((address) => fields.expires(address)))
    for (const ring of [this.#near, this.#far]) {
      for (let bucket = 0; bucket < bucketCount; bucket++) {
        for (let address = ring[bucket] as number, last = 0; address !== 0; address = fields.next(address)) {
          assert(unseen.delete(address), 'the timing wheel holds only live entries that expire, each once')
          assert(fields.previous(address) === last, "a bucket's entries are linked in both directions")
          const due = secondOf(fields.deadline(address))
          const expected = (ring === this.#near ? due : roundOf(due)) % bucketCount
          assert(bucket === expected, 'an entry is in the bucket of its deadline')
          last = address
        }
      }
    }
    for (const address of unseen)
      assert(fields.deadline(address) === Number.POSITIVE_INFINITY, 'every entry that expires is in the timing wheel')
  }

  #empty(bucket: number, now: number, budget: ExpiryBudget, free: (address: number) => void): boolean {
    for (let address = this.#near[bucket] as number; address !== 0;) {
      if (budget.frees <= 0 || budget.steps <= 0) return false
      const next = this.#fields.next(address)
      budget.steps--
      if (this.#fields.deadline(address) <= now) {
        budget.frees--
        free(address)
      }
      address = next
    }
    return true
  }

  #spread(now: number, budget: ExpiryBudget): void {
    while (secondOf(now) + spreadLeadSeconds >= this.#round * bucketCount) {
      for (let address = this.#far[this.#round % bucketCount] as number; address !== 0;) {
        if (budget.steps <= 0) return
        const next = this.#fields.next(address)
        const due = secondOf(this.#fields.deadline(address))
        budget.steps--
        if (roundOf(due) <= this.#round) {
          this.remove(address)
          this.#link(this.#near, due % bucketCount, address)
        }
        address = next
      }
      this.#round++
    }
  }

  #link(ring: Uint32Array, bucket: number, address: number): void {
    const first = ring[bucket] as number
    this.#fields.setNext(address, first)
    this.#fields.setPrevious(address, 0)
    if (first !== 0) this.#fields.setPrevious(first, address)
    ring[bucket] = address
  }

  #setFirst(address: number, first: number): void {
    const due = secondOf(this.#fields.deadline(address))
    const near = due % bucketCount
    if (this.#near[near] === address) this.#near[near] = first
    else this.#far[roundOf(due) % bucketCount] = first
  }
}

function secondOf(ms: number): number {
  return Math.floor(ms / secondMs)
}

function roundOf(second: number): number {
  return Math.floor(second / bucketCount)
}
