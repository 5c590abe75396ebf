/** A connection's replies on their way to the socket. The store copies the value of a hit straight into this buffer. */
import { FrameWriter, hashType } from '@ringhold/sdk/protocol'
import { type BufferPools, ReplyBuffers, type ReplyUser } from '../../net/buffer-pools.ts'
import { HitSink } from '../../replication/hit-sink.ts'
import { highWaterMarkOf, type SessionTransport } from '../../session/session.ts'
import { nowhere } from '../../store/store.ts'
import { CommandError } from '../wire/errors.ts'
import { bytesOf, encode, framingBytes, type Protocol, Replies, type Reply, writeBulkFrame } from '../wire/reply.ts'

/** A value larger than this needs a buffer from the shared pool, and waits if none is free. */
const smallValueBytes = 16_384

export interface OutputOptions {
  readonly transport: SessionTransport
  readonly pools: BufferPools
  readonly user: ReplyUser
  /** Called for each error reply. */
  readonly onError: (error: CommandError) => void
}

export class Output extends HitSink {
  protocol: Protocol = 2
  readonly #options: OutputOptions
  readonly #buffers: ReplyBuffers
  readonly #writer: FrameWriter
  /** Caches a positive result of `hasCapacity()` until the next write to the socket. */
  #isKeepingUp = false

  constructor(options: OutputOptions) {
    super()
    this.#options = options
    this.#buffers = new ReplyBuffers(options.pools, options.user)
    this.#writer = new FrameWriter(undefined, this.#buffers)
  }

  /** Whether the unsent replies have outgrown the connection's own buffer. */
  get isLarge(): boolean {
    return this.#writer.isLent
  }

  /** Whether the connection must not wait for the replies of other connections to be read (see `ReplyUser`). */
  get mustNotWait(): boolean {
    return this.#options.user.mustNotWait?.() === true
  }

  /** Returns whether the client reads its replies fast enough to get more. Flushes a full buffer first. */
  hasCapacity(): boolean {
    if (this.#isKeepingUp && !this.#writer.isLent) return true
    const { transport, pools } = this.#options
    const bytes = highWaterMarkOf(pools)
    if (this.#writer.length >= bytes) this.flush()
    this.#isKeepingUp = !transport.isFull(bytes)
    return this.#isKeepingUp
  }

  write(reply: Reply): void {
    if (reply instanceof Replies) {
      for (const each of reply.list) this.write(each)
      return
    }
    if (reply instanceof CommandError) this.#options.onError(reply)
    this.#writer.reserve(bytesOf(reply))
    encode(this.#writer, reply, this.protocol)
  }

  /** Borrows a buffer for a value of this size. If the pool has none, returns false and joins its wait queue. */
  reserve(valueBytes: number): boolean {
    const writer = this.#writer
    const bytes = valueBytes + framingBytes
    // Return an unused buffer that is too small, because the pool may need it to form the larger one.
    if (writer.length === 0 && bytes > writer.buffer.length) writer.clear()
    return writer.reserveOrWait(bytes)
  }

  override onFound(): void {
    const writer = this.#writer
    const bytes = this.length + framingBytes
    // Do not copy a hash to the output. The caller replies with WRONGTYPE, or with null for `MGET`.
    const isHash = this.contentType === hashType
    this.isDeferred = !isHash && this.length > smallValueBytes && !this.reserve(this.length)
    if (isHash || this.isDeferred) this.target = nowhere
    else {
      writer.reserve(bytes)
      this.at = writeBulkFrame(writer, this.length)
      this.target = writer.buffer
    }
  }

  flush(): void {
    const writer = this.#writer
    if (writer.length === 0) return
    const { transport } = this.#options
    this.#isKeepingUp = false
    this.target = nowhere
    if (writer.isLent) {
      const { bytes, buffer } = writer.handOver()
      const give = (): void => this.#buffers.give(buffer)
      if (transport.send(bytes, give)) give()
    } else if (transport.send(writer.bytes)) writer.clear()
    else writer.take()
  }

  /** Leaves the wait queue of the buffer pool. */
  stopWaiting(): void {
    this.#buffers.leave()
  }

  /** Discards the unsent replies and releases their buffer. */
  close(): void {
    this.#writer.clear()
    this.stopWaiting()
  }
}
