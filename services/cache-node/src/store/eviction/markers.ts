/**
 * Protects markers: small entries that matter because they exist, such as locks, one-time codes and idempotency keys.
 * Clients never read them, so S3-FIFO would evict them from its probation queue, long before older unread entries.
 *
 * An entry is a marker if the write that created it depended on the key's absence. A marker moves from probation to the
 * main queue without a read, and a later write of it, such as the renewal of a lock, counts as a read.
 *
 * Some applications write all their values only if absent. Promoting those would turn eviction into plain FIFO, so
 * promotions draw on a budget (a token bucket) that only the evictions of other entries refill. The SDK's locks have
 * their own content type, and need no budget.
 */

/** The largest value that can be a marker. */
export const markerValueBytesMax = 256
/** The budget for promoting markers holds at most this fraction of the store's memory. */
const markerShareMax = 0.04
/** The bytes that the budget gains for each evicted byte of other entries. */
const refillShare = 1 / 16

export class MarkerBudget {
  readonly #capacityBytes: number
  #bytes: number

  constructor(storeBytes: number) {
    this.#capacityBytes = storeBytes * markerShareMax
    this.#bytes = this.#capacityBytes
  }

  /** Records the eviction of an entry that is not a marker. */
  refill(evictedBytes: number): void {
    this.#bytes = Math.min(this.#capacityBytes, this.#bytes + evictedBytes * refillShare)
  }

  /** Returns whether a marker of this size may be promoted, and if so, charges it to the budget. */
  take(bytes: number): boolean {
    if (bytes > this.#bytes) return false
    this.#bytes -= bytes
    return true
  }
}
