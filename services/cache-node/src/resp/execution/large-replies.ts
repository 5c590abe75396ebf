/**
 * Bounds the memory for large replies outside the node's buffer pool, for all connections together. An operation, such
 * as `GETSET` on a large value, reserves its share before it runs, because its reply cannot be dropped afterwards. A
 * plain read drops its value while memory is scarce, and runs again when the pool has a buffer for it.
 */
import type { BufferPools } from '../../net/buffer-pools.ts'
import type { Output } from './output.ts'

/** The most bytes of large replies that may be on their way from coordinators. One reply is always allowed. */
export const largeReplyBytesMax = 8_388_608
/** Reply memory counts as scarce above this total of replies that are queued in pipelines or in unpooled buffers. */
export const waitingReplyBytesMax = 8_388_608

export class LargeReplies {
  /** The total size of the complete replies that connections have not written yet. */
  heldBytes = 0
  readonly #pools: BufferPools
  #reservedBytes = 0

  constructor(pools: BufferPools) {
    this.#pools = pools
  }

  get isScarce(): boolean {
    return this.heldBytes + this.#pools.unpooledBytes > waitingReplyBytesMax
  }

  /**
   * Reserves memory for a reply. Returns false while too many replies are on their way, or are waiting to be read. A
   * connection with `mustNotWait` ignores unread replies. It has a turn (input-budget.ts), and other clients may read
   * their replies only after that turn has ended.
   */
  reserve(bytes: number, { mustNotWait }: Pick<Output, 'mustNotWait'>): boolean {
    const { unpooledBytes, unpooledBytesMax } = this.#pools
    const isFull = this.#reservedBytes > 0 && this.#reservedBytes + bytes > largeReplyBytesMax
    if (isFull || (unpooledBytes > unpooledBytesMax && !mustNotWait)) return false
    this.#reservedBytes += bytes
    return true
  }

  release(bytes: number): void {
    this.#reservedBytes -= bytes
  }
}
