/**
 * The buffer pool for traffic between nodes: large writes that await replication, outgoing batches, and
 * messages that arrive in several chunks. Leaving these to the garbage collector used five times the bytes in flight.
 *
 * Buffers come from one fixed-size block. When it is full, they are allocated separately and freed as soon as they are
 * returned. Unlike with the client pools (buffer-pools.ts), callers never wait: two nodes waiting for each other's
 * buffers would deadlock, and the bytes in flight between nodes are bounded elsewhere.
 *
 * Every borrowed buffer must be returned, even when a connection breaks.
 */
import type { FrameRoom, WriterMemory } from '@ringhold/sdk/protocol'
import type { RecordMemory } from '../replication/commands/replica-logs.ts'
import { allocateManual, free } from '../runtime/tuning/free.ts'
import { BufferPool, type PoolUser } from './buffer-pool.ts'

/** The smallest buffer that a frame writer borrows. */
const pooledBytesMin = 32_768
const stepBytes = 262_144
/** The pool's size as a fraction of the memory for entries, within the limits below. */
const share = 1 / 32
/** The pool's minimum size, which fits one message with a maximum-size value plus some small messages. */
const bytesMin = 9 * 2 ** 20
const bytesMax = 64 * 2 ** 20

/** The callbacks that `BufferPool` requires of a borrower. They never run, because no caller waits for this pool. */
const user: PoolUser = { onAvailable: () => {}, evicted: () => {} }

export class PeerBufferPool implements FrameRoom, RecordMemory {
  /** The allocator for outgoing frames. It rounds sizes up, so that a growing write buffer is rarely replaced. */
  readonly writers: WriterMemory = {
    take: (bytes) => this.take(stepped(bytes)),
    takeOrWait: (bytes) => this.take(stepped(bytes)),
    give: (bytes) => this.give(bytes),
  }
  readonly #pool: BufferPool
  /** Borrowed buffers that were allocated outside the pool because it was full. */
  readonly #unpooled = new Set<Uint8Array>()
  #unpooledBytes = 0

  /** Sizes the pool in proportion to `memoryBytes`, the node's memory for entries. */
  constructor(memoryBytes: number) {
    const bytes = Math.min(bytesMax, Math.max(bytesMin, memoryBytes * share))
    this.#pool = new BufferPool({ bytes, idleTicksMax: Number.POSITIVE_INFINITY })
  }

  /** The capacity of the pool in bytes. */
  get bytes(): number {
    return this.#pool.bytes
  }

  /** The number of bytes currently borrowed, including buffers allocated outside the pool. */
  get borrowedBytes(): number {
    return this.#pool.borrowedBytes + this.#unpooledBytes
  }

  /** Borrows a buffer of `bytes`. It is not zeroed and may hold old data. */
  take(bytes: number): Uint8Array {
    const piece = this.#pool.takeNow(bytes, user)
    if (piece !== undefined) return piece
    const unpooled = allocateManual(bytes)
    this.#unpooled.add(unpooled)
    this.#unpooledBytes += bytes
    return unpooled
  }

  /** Returns a borrowed buffer to the pool, or frees it if it was allocated separately. */
  give(bytes: Uint8Array): void {
    if (this.#pool.owns(bytes)) this.#pool.give(bytes)
    else if (this.#unpooled.delete(bytes)) {
      this.#unpooledBytes -= bytes.length
      free(bytes)
    } else throw new TypeError('the buffer is not currently borrowed from this pool')
  }
}

/**
 * Rounds up the size of a writer's buffer, because the writer copies its contents each time it grows. Sizes double up
 * to `stepBytes` and then grow in steps of that size.
 */
function stepped(bytes: number): number {
  const doubled = Math.max(pooledBytesMin, 2 ** Math.ceil(Math.log2(bytes)))
  return doubled <= stepBytes ? doubled : Math.ceil(bytes / stepBytes) * stepBytes
}
