/**
 * Allocates the large buffers for requests, replies and replication. Leaving these to the garbage collector used five
 * times the bytes in flight.
 *
 * Buffers come from one block, of which only the used part takes physical memory. When it is full, they are allocated
 * separately and freed as soon as they are returned. Callers never wait here: the accounts bound what clients take, and
 * two nodes that waited for each other's buffers would deadlock.
 *
 * Every borrowed buffer must be returned, even when a connection breaks. Clients borrow through `Buffers`
 * (accounts.ts), which ensures that.
 */
import { type FrameRoom, selfChecks, violated, type WriterMemory } from '@ringhold/sdk/internal/protocol'
import { allocateManual, free } from '../runtime/tuning/free.ts'

/** Buffers are aligned to this many bytes. */
const granuleBytes = 4_096
/** The smallest buffer that a frame writer borrows. */
const pooledBytesMin = 32_768
const stepBytes = 262_144
const poisonByte = 0xdb

interface Range {
  at: number
  bytes: number
}

export class BufferPool implements FrameRoom {
  /** The allocator for frames to other nodes. */
  readonly writers: WriterMemory = {
    take: (bytes) => this.take(stepped(bytes)),
    takeOrWait: (bytes) => this.take(stepped(bytes)),
    give: (bytes) => this.give(bytes),
  }
  /** The number of bytes currently borrowed, including buffers outside the block. */
  borrowedBytes = 0
  readonly #block: ArrayBuffer
  /** The free ranges of the block, sorted by offset. Adjacent ranges are merged. */
  readonly #free: Range[]
  readonly #borrowed = new Set<Uint8Array>()

  constructor(blockBytes: number) {
    this.#block = new ArrayBuffer(roundedUp(blockBytes, granuleBytes))
    this.#free = [{ at: 0, bytes: this.#block.byteLength }]
  }

  /** Borrows a buffer of `bytes`, which must be at least 1. It is not zeroed and may hold old data. */
  take(bytes: number): Uint8Array {
    const range = selfChecks.poisons ? undefined : this.#free.find((each) => each.bytes >= bytes)
    const buffer = range === undefined ? allocateManual(bytes) : this.#cut(range, bytes)
    this.#borrowed.add(buffer)
    this.borrowedBytes += bytes
    return buffer
  }

  /** Returns a borrowed buffer to the block, or frees it if it was allocated separately. */
  give(buffer: Uint8Array): void {
    if (!this.#borrowed.delete(buffer)) return void violated('only a borrowed buffer returns to the pool')
    this.borrowedBytes -= buffer.length
    // Overwrite the buffer, so that a later use shows up even if the buffer is too small to be freed.
    if (selfChecks.poisons) buffer.fill(poisonByte)
    if (buffer.buffer === this.#block) this.#insert(buffer.byteOffset, roundedUp(buffer.length, granuleBytes))
    else free(buffer)
  }

  #cut(range: Range, bytes: number): Uint8Array {
    const { at } = range
    const taken = roundedUp(bytes, granuleBytes)
    range.at += taken
    range.bytes -= taken
    if (range.bytes === 0) this.#free.splice(this.#free.indexOf(range), 1)
    return new Uint8Array(this.#block, at, bytes)
  }

  /** Adds a range to the free list and merges it with adjacent ranges. */
  #insert(at: number, bytes: number): void {
    const free = this.#free
    const next = free.findIndex((range) => range.at > at)
    const index = next < 0 ? free.length : next
    const before = free[index - 1]
    const after = free[index]
    const begin = before !== undefined && before.at + before.bytes === at ? before.at : at
    const end = after !== undefined && at + bytes === after.at ? after.at + after.bytes : at + bytes
    const first = begin < at ? index - 1 : index
    free.splice(first, (begin < at ? 1 : 0) + (end > at + bytes ? 1 : 0), { at: begin, bytes: end - begin })
  }
}

/**
 * Rounds up the size of a writer's buffer, because the writer copies its contents each time it grows. Sizes double up
 * to `stepBytes` and then grow in steps of that size.
 */
export function stepped(bytes: number): number {
  const doubled = Math.max(pooledBytesMin, 2 ** Math.ceil(Math.log2(bytes)))
  return doubled <= stepBytes ? doubled : roundedUp(bytes, stepBytes)
}

function roundedUp(bytes: number, unitBytes: number): number {
  return Math.ceil(bytes / unitBytes) * unitBytes
}
