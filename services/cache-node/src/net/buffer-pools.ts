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

/** What a writer gets at least: all that is put together for one write, and a little. */
const answerStepBytes = 294_912

/** Share of the memory for entries that each room may be, and its limits: the largest command fits, or the largest answer behind others. Only what is used of it takes memory. */
const share = 1 / 8
const commandBytesMin = highestLimits.valueBytesMax + frameOverheadBytesMax
const answerBytesMin = commandBytesMin + answerStepBytes
/** The least of ownBytesMax. */
const ownBytesMin = 1_048_576
const bytesMax = 33_554_432
/** Share of what is above the least size that is left to who comes new. */
const spareShare = 1 / 4
/** How often BufferPools.look() is to be called, in milliseconds, and for how many looks a sender that pauses in the middle, or a reader that does not read, may hold room that others wait for. */
export const lookEveryMs = 125
const looksMax = 8

export class BufferPools {
  readonly commands: BufferPool
  readonly answers: BufferPool
  /** Bytes of answers in memory of their own, and how many there should be at most. */
  ownBytes = 0
  readonly ownBytesMax: number

  /** `memoryBytes` is the memory for entries. */
  constructor(memoryBytes: number) {
    const bytes = Math.min(bytesMax, memoryBytes * share)
    this.commands = poolOf(bytes, commandBytesMin)
    this.answers = poolOf(bytes, answerBytesMin)
    this.ownBytesMax = Math.max(ownBytesMin, bytes)
  }

  /** look is to be called now and then: it evicts who holds up others. */
  look(): void {
    this.commands.look()
    this.answers.look()
  }
}

function poolOf(wantedBytes: number, bytesMin: number): BufferPool {
  const bytes = Math.max(wantedBytes, bytesMin)
  return new BufferPool({ bytes, spareBytes: (bytes - bytesMin) * spareShare, looksMax })
}

/** CommandBuffers is what a reader of commands borrows from. */
export class CommandBuffers implements FrameRoom {
  readonly #room: BufferPool
  readonly #user: PoolUser
  /** What it was lent for a command that is not whole yet. */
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

  /** progress says that more has come of the command that room was taken for. */
  progress(): void {
    if (this.lent !== undefined) this.#room.progress(this.lent)
  }

  leave(): void {
    this.#room.leave(this.#user)
  }
}

/** AnswerBuffers is what a writer of answers borrows from. */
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

  /** leave takes its owner off the queue. */
  leave(): void {
    this.#pools.answers.leave(this.#user)
  }
}
