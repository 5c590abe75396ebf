/** A connection's replies on their way to the socket. The store copies the value of a hit straight into this buffer. */
import { collectionTypeOf, FrameWriter } from '@ringhold/sdk/internal/protocol'
import { allowanceBytes, type Balance } from '../../memory/account.ts'
import type { OutputBuffers } from '../../memory/accounts.ts'
import type { Transport } from '../../net/client-reader.ts'
import { CommandError } from '../../operations/wire/errors.ts'
import {
  encode,
  framingBytes,
  type Protocol,
  Replies,
  type Reply,
  replyBytesMaxOf,
  writeBulkFrame,
} from '../../operations/wire/reply.ts'
import { latin1Of } from '../../operations/wire/request.ts'
import type { Outbox } from '../../pubsub/outboxes.ts'
import { HitSink } from '../../replication/hit-sink.ts'
import { nowhere } from '../../store/store.ts'

export interface OutputOptions {
  readonly transport: Transport
  readonly buffers: OutputBuffers
  /** Called for each error reply. */
  readonly onError: (error: CommandError) => void
  /** Called when an outbox that has held up the replies is empty. */
  readonly onEmpty: () => void
}

export class Output extends HitSink {
  protocol: Protocol = 2
  /** The connection's memory in the output account. */
  readonly balance: Balance
  /** The messages of a connection that has subscribed. Replies queue behind those that are unsent. */
  outbox: Outbox | undefined = undefined
  #awaitsOutbox = false
  readonly #options: OutputOptions
  readonly #writer: FrameWriter
  /** Caches a positive result of `hasCapacity()` until the next write to the socket. */
  #isKeepingUp = false

  constructor(options: OutputOptions) {
    super()
    this.#options = options
    this.balance = options.buffers.balance
    this.#writer = new FrameWriter(undefined, options.buffers)
  }

  /** Whether the unsent replies have outgrown the connection's own buffer. */
  get isLarge(): boolean {
    return this.#writer.isLent
  }

  /** Returns whether the client reads its replies fast enough to get more. Flushes a full buffer first. */
  hasCapacity(): boolean {
    if (this.#isKeepingUp && !this.#writer.isLent) return true
    const { transport, buffers } = this.#options
    const bytes = buffers.highWaterMark
    if (this.#writer.length >= bytes) this.flush()
    this.#isKeepingUp = !transport.isFull(bytes) && !this.#isOutboxFull(bytes)
    return this.#isKeepingUp
  }

  write(reply: Reply): void {
    if (reply instanceof Replies) {
      for (const each of reply.list) this.write(each)
      return
    }
    if (reply instanceof CommandError) this.#options.onError(reply)
    this.#writer.reserve(replyBytesMaxOf(reply))
    encode(this.#writer, reply, this.protocol)
  }

  /** Borrows a buffer for a value of this size. Returns false if the connection must wait for memory. */
  reserve(valueBytes: number): boolean {
    const writer = this.#writer
    const bytes = valueBytes + framingBytes
    // Return an unused buffer that is too small, so that the connection holds no memory while it waits.
    if (writer.length === 0 && bytes > writer.buffer.length) writer.clear()
    return writer.reserveOrWait(bytes)
  }

  /**
   * Like `reserve`, for a value that arrives later. Earlier replies are flushed first, because a flush afterwards would
   * give the reserved buffer away.
   */
  reserveAlone(valueBytes: number): boolean {
    this.flush()
    return this.hasCapacity() && this.reserve(valueBytes)
  }

  override onFound(): void {
    const writer = this.#writer
    const bytes = this.length + framingBytes
    // Do not copy a collection to the output. The caller replies with WRONGTYPE, or with null for `MGET`.
    const isCollection = collectionTypeOf(this.contentType) !== undefined
    this.isDeferred = !isCollection && this.length > allowanceBytes && !this.reserve(this.length)
    if (isCollection || this.isDeferred) this.target = nowhere
    else {
      writer.reserve(bytes)
      this.at = writeBulkFrame(writer, this.length)
      this.target = writer.buffer
    }
  }

  flush(): void {
    if (this.#writer.length === 0) return
    this.#isKeepingUp = false
    this.target = nowhere
    if (this.outbox?.unsentBytes) {
      this.outbox.write(latin1Of(this.#writer.bytes))
      this.#writer.clear()
    } else this.#options.buffers.send(this.#writer, this.#options.transport)
  }

  /** Discards the unsent replies and releases their buffer. */
  close(): void {
    this.#writer.clear()
    this.balance.cancel()
  }

  #isOutboxFull(bytes: number): boolean {
    if (this.outbox === undefined || this.outbox.unsentBytes <= bytes) return false
    if (this.#awaitsOutbox) return true
    this.#awaitsOutbox = true
    this.outbox.whenEmpty(() => {
      this.#awaitsOutbox = false
      this.#options.onEmpty()
    })
    return true
  }
}
