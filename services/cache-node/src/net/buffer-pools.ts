/**
 * A node's buffer pools for client traffic. Incoming commands and unsent replies have separate pools, so that neither
 * waits for the other.
 *
 * Large commands and values wait for a buffer. Small replies and replies from other nodes never wait: if the pool is
 * full, they are allocated outside the pool. When those allocations exceed a limit, the node stops reading from clients
 * that are not reading their replies.
 */
import { type FrameRoom, frameOverheadBytesMax, highestLimits, type WriterMemory } from '@ringhold/sdk/protocol'
import { allocateManual, free } from '../runtime/tuning/free.ts'
import { BufferPool, type PoolUser } from './buffer-pool.ts'

/**
 * The smallest buffer that a connection borrows for replies. A connection batches 256 KiB of replies per socket write,
 * and the other 32 KiB are headroom.
 */
const replyStepBytes = 294_912

/**
 * The size of each buffer pool, as a fraction of the memory for entries. Each pool also has a minimum size. The command
 * pool must fit the largest command. The reply pool must fit the largest reply together with one batch of other
 * replies. The unused part of a pool takes no physical memory.
 */
const share = 1 / 8
const commandBytesMin = highestLimits.valueBytesMax + frameOverheadBytesMax
const replyBytesMin = commandBytesMin + replyStepBytes
/** Even a node with little memory may allocate this many bytes for replies outside the pool. */
const unpooledBytesMin = 1_048_576
const bytesMax = 33_554_432
/**
 * The part of a pool that is kept free for new borrowers instead of being offered to those in the wait queue, as a
 * fraction of the capacity above the pool's minimum size.
 */
const spareShare = 1 / 4
/**
 * The interval between calls of `BufferPools.tick()`. A client may stall while sending a command or reading a reply. If
 * other clients are waiting for a buffer, the stalled client loses its buffer after at most `idleTicksMax` ticks.
 */
export const tickEveryMs = 125
const idleTicksMax = 8
/**
 * The most bytes of writes that may wait for replicas before large commands are slowed down. A node with less than
 * 1 GiB for entries allows 1/32 of that memory, and at least the minimum.
 */
const unreplicatedBytesMax = 33_554_432
const unreplicatedBytesMin = 2_097_152
/**
 * The further bytes that are admitted while replication is stalled, as when a replica is paused. Backpressure would
 * otherwise also delay the small commands behind a large one, until that replica times out.
 */
const stalledExtraBytes = 12_582_912

export class BufferPools {
  readonly commands: BufferPool
  readonly replies: BufferPool
  /** Bytes of replies that are allocated outside the pool. `unpooledBytesMax` is the soft limit for them. */
  unpooledBytes = 0
  readonly unpooledBytesMax: number
  readonly #unreplicatedBytesMax: number
  #unreplicatedBytes = 0
  /** The bytes that replicas have confirmed since the last tick. It is infinite unless backpressure has lasted that long. */
  #confirmedBytes = Number.POSITIVE_INFINITY

  /** Sizes both pools in proportion to `memoryBytes`, the node's memory for entries. */
  constructor(memoryBytes: number) {
    const bytes = Math.min(bytesMax, memoryBytes * share)
    this.commands = poolOf(bytes, commandBytesMin)
    this.replies = poolOf(bytes, replyBytesMin)
    this.unpooledBytesMax = Math.max(unpooledBytesMin, bytes)
    this.#unreplicatedBytesMax = Math.min(unreplicatedBytesMax, Math.max(unreplicatedBytesMin, memoryBytes / 32))
  }

  /**
   * Applies backpressure to large commands, given the size of the writes that wait for replicas. Above the limit, the
   * pool admits half as many bytes as the replicas confirm. It does not stop altogether, because writes from other nodes
   * and from Redis clients could then keep it closed.
   */
  setUnreplicatedBytes(bytes: number): void {
    const { commands } = this
    const before = this.#unreplicatedBytes
    const limit = this.#unreplicatedBytesMax
    this.#unreplicatedBytes = bytes
    if (bytes <= limit && before <= limit) return
    this.#confirmedBytes += before <= limit ? Number.POSITIVE_INFINITY : Math.max(0, before - bytes)
    if (bytes <= limit) commands.credit = Number.POSITIVE_INFINITY
    else if (before <= limit) commands.credit = 0
    else if (bytes < before) commands.credit = Math.min(stalledExtraBytes, commands.credit + (before - bytes) / 2)
  }

  /**
   * Closes stalled connections that hold a buffer while others wait for one, and eases backpressure if replication has
   * stalled. Call it every `tickEveryMs`.
   */
  tick(): void {
    this.commands.tick()
    this.replies.tick()
    const excessBytes = this.#unreplicatedBytes - this.#unreplicatedBytesMax
    const isStalled = excessBytes > 0 && this.#confirmedBytes < unreplicatedBytesMin
    if (isStalled) this.commands.credit = Math.max(this.commands.credit, stalledExtraBytes - excessBytes)
    this.#confirmedBytes = 0
  }
}

function poolOf(wantedBytes: number, bytesMin: number): BufferPool {
  const bytes = Math.max(wantedBytes, bytesMin)
  return new BufferPool({ bytes, spareBytes: (bytes - bytesMin) * spareShare, idleTicksMax })
}

/** One connection's access to the pool for incoming commands. */
export class CommandBuffers implements FrameRoom {
  readonly #pool: BufferPool
  readonly #user: PoolUser
  /** The buffer borrowed for a command that has only partly arrived. */
  borrowed: Uint8Array | undefined

  constructor({ commands }: BufferPools, { onAvailable, evicted }: PoolUser) {
    this.#pool = commands
    this.#user = { onAvailable, evicted }
  }

  take(bytes: number): Uint8Array | undefined {
    this.borrowed = this.#pool.take(bytes, this.#user)
    return this.borrowed
  }

  give(bytes: Uint8Array): void {
    this.borrowed = undefined
    this.#pool.give(bytes)
  }

  /** Records that more bytes of an incomplete command have arrived, so that the connection is not closed as stalled. */
  progress(): void {
    if (this.borrowed !== undefined) this.#pool.progress(this.borrowed)
  }

  leave(): void {
    this.#pool.leave(this.#user)
  }
}

export interface ReplyUser extends PoolUser {
  /**
   * Returns true if waiting for a buffer could deadlock, because the connections that hold the buffers may be waiting
   * for this one. If the pool is full, memory is then allocated outside it. Default: the connection waits.
   */
  readonly mustNotWait?: () => boolean
}

/** One connection's access to the pool for unsent replies. */
export class ReplyBuffers implements WriterMemory {
  readonly #pools: BufferPools
  readonly #user: PoolUser
  readonly #mustNotWait: ReplyUser['mustNotWait']

  constructor(pools: BufferPools, { onAvailable, evicted, hasNoDeadline, mustNotWait }: ReplyUser) {
    this.#mustNotWait = mustNotWait
    this.#pools = pools
    this.#user = { onAvailable, evicted, hasNoDeadline }
  }

  take(bytes: number): Uint8Array {
    const pools = this.#pools
    const borrowed = pools.replies.takeNow(Math.max(bytes, replyStepBytes), this.#user)
    if (borrowed !== undefined) return borrowed
    const unpooled = allocateManual(Math.min(2 ** Math.ceil(Math.log2(bytes)), bytes + replyStepBytes))
    pools.unpooledBytes += unpooled.length
    return unpooled
  }

  takeOrWait(bytes: number): Uint8Array | undefined {
    if (this.#mustNotWait?.()) return this.take(bytes)
    return this.#pools.replies.take(Math.max(bytes, replyStepBytes), this.#user)
  }

  give(bytes: Uint8Array): void {
    const pools = this.#pools
    if (pools.replies.owns(bytes)) pools.replies.give(bytes)
    else {
      pools.unpooledBytes -= bytes.length
      free(bytes)
    }
  }

  /** Removes this connection from the pool's wait queue. */
  leave(): void {
    this.#pools.replies.leave(this.#user)
  }
}
