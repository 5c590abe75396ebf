/**
 * A node's buffer pools for client traffic: one for incoming commands and one for unsent replies, so that neither waits
 * for the other.
 *
 * Large commands and values wait for a buffer. Small replies and replies from other nodes never wait: if the pool is
 * full, they are allocated outside it. While too much is allocated that way, the node reads from a connection only if
 * its client reads its replies.
 */
import { type FrameRoom, frameOverheadBytesMax, highestLimits, type WriterMemory } from '@ringhold/sdk/protocol'
import { free } from '../runtime/tuning/free.ts'
import { BufferPool, type PoolUser } from './buffer-pool.ts'

/** The smallest buffer that a reply writer borrows. It holds one full batch of replies, with a little to spare. */
const answerStepBytes = 294_912

/**
 * Each pool's size as a fraction of the memory for entries. The limits below ensure that the largest command fits, and
 * that the largest reply fits behind a batch of others. Only the part of a pool that is used takes physical memory.
 */
const share = 1 / 8
const commandBytesMin = highestLimits.valueBytesMax + frameOverheadBytesMax
const answerBytesMin = commandBytesMin + answerStepBytes
/** The lower bound of `unpooledBytesMax`. */
const ownBytesMin = 1_048_576
const bytesMax = 33_554_432
/** The fraction of a pool's capacity above its minimum size that is reserved for new arrivals. */
const spareShare = 1 / 4
/**
 * The interval between calls of `BufferPools.tick()`. A client that stalls while sending a command or reading a reply
 * may hold a buffer that others wait for during at most `idleTicksMax` ticks.
 */
export const lookEveryMs = 125
const looksMax = 8

export class BufferPools {
  readonly commands: BufferPool
  readonly answers: BufferPool
  /** Bytes of replies that are allocated outside the pool. `unpooledBytesMax` is the soft limit for them. */
  ownBytes = 0
  readonly ownBytesMax: number

  /** Sizes both pools in proportion to `memoryBytes`, the node's memory for entries. */
  constructor(memoryBytes: number) {
    const bytes = Math.min(bytesMax, memoryBytes * share)
    this.commands = poolOf(bytes, commandBytesMin)
    this.answers = poolOf(bytes, answerBytesMin)
    this.ownBytesMax = Math.max(ownBytesMin, bytes)
  }

  /** Evicts stalled borrowers that hold up other users. Call it every `tickEveryMs`. */
  look(): void {
    this.commands.look()
    this.answers.look()
  }
}

function poolOf(wantedBytes: number, bytesMin: number): BufferPool {
  const bytes = Math.max(wantedBytes, bytesMin)
  return new BufferPool({ bytes, spareBytes: (bytes - bytesMin) * spareShare, looksMax })
}

/** One connection's access to the pool for incoming commands. */
export class CommandBuffers implements FrameRoom {
  readonly #room: BufferPool
  readonly #user: PoolUser
  /** The buffer borrowed for a command that has only partly arrived. */
  lent: Uint8Array | undefined

  constructor({ commands }: BufferPools, { onRoom, evicted }: PoolUser) {
    this.#room = commands
    this.#user = { onRoom, evicted }
  }

  take(bytes: number): Uint8Array | undefined {
    this.lent = this.#room.take(bytes, this.#user)
    return this.lent
  }

  give(bytes: Uint8Array): void {
    this.lent = undefined
    this.#room.give(bytes)
  }

  /** Records that more bytes of the incomplete command have arrived, which postpones eviction. */
  progress(): void {
    if (this.lent !== undefined) this.#room.progress(this.lent)
  }

  leave(): void {
    this.#room.leave(this.#user)
  }
}

/** One connection's access to the pool for unsent replies. */
export class AnswerBuffers implements WriterMemory {
  readonly #pools: BufferPools
  readonly #user: PoolUser

  constructor(pools: BufferPools, { onRoom, evicted }: PoolUser) {
    this.#pools = pools
    this.#user = { onRoom, evicted }
  }

  take(bytes: number): Uint8Array {
    const pools = this.#pools
    const lent = pools.answers.takeNow(Math.max(bytes, answerStepBytes), this.#user)
    if (lent !== undefined) return lent
    const own = new Uint8Array(2 ** Math.ceil(Math.log2(bytes)))
    pools.ownBytes += own.length
    return own
  }

  takeOrWait(bytes: number): Uint8Array | undefined {
    return this.#pools.answers.take(Math.max(bytes, answerStepBytes), this.#user)
  }

  give(bytes: Uint8Array): void {
    const pools = this.#pools
    if (pools.answers.owns(bytes)) pools.answers.give(bytes)
    else {
      pools.ownBytes -= bytes.length
      free(bytes)
    }
  }

  /** Removes this connection from the pool's wait queue. */
  leave(): void {
    this.#pools.answers.leave(this.#user)
  }
}
