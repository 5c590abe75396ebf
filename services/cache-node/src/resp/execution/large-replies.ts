/**
 * Bounds the memory for the large replies of operations, such as `GETSET` on a large value, for all connections
 * together. An operation reserves its share before it runs, because its reply cannot be dropped afterwards.
 */
import type { BufferPools } from '../../net/buffer-pools.ts'

/** The most bytes of large replies that may be on their way from coordinators. One reply is always allowed. */
export const largeReplyBytesMax = 8_388_608

export class LargeReplies {
  readonly #pools: BufferPools
  #reservedBytes = 0

  constructor(pools: BufferPools) {
    this.#pools = pools
  }

  /** Reserves memory for a reply. Returns false while too many replies are on their way, or are waiting to be read. */
  reserve(bytes: number): boolean {
    const { unpooledBytes, unpooledBytesMax } = this.#pools
    const isFull = this.#reservedBytes > 0 && this.#reservedBytes + bytes > largeReplyBytesMax
    if (isFull || unpooledBytes > unpooledBytesMax) return false
    this.#reservedBytes += bytes
    return true
  }

  release(bytes: number): void {
    this.#reservedBytes -= bytes
  }
}
