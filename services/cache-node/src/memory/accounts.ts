/**
 * The accounts for which clients can wait, and the buffers that connections borrow against them. Input and output are
 * separate, so that a client that does not read cannot stop the writes of others.
 */
import { type FrameRoom, type FrameWriter, violated, type WriterMemory } from '@ringhold/sdk/internal/protocol'
import { Account, Balance, type Holder } from './account.ts'
import { BufferPool, stepped } from './buffer-pool.ts'
import { ReplicationAccount } from './replication-account.ts'
import type { AccountSizes } from './sizes.ts'
import { WriteView } from './write-view.ts'

/**
 * The high-water mark for a connection's output. Replies are flushed when they reach this size, and no more commands are
 * executed while the client is this far behind.
 */
export const outputBytes = 262_144
/** The high-water mark while memory for output is scarce. A socket emits no `drain` event for less than this. */
export const scarceOutputBytes = 65_536
/** The buffer that a connection normally borrows for replies. It fits `outputBytes` and the reply that crosses them. */
const replyStepBytes = outputBytes + 32_768

export class Accounts {
  readonly input: Account
  readonly output: Account
  readonly replication: ReplicationAccount
  readonly pool: BufferPool

  constructor({ inputBytes, outputBytes, replicationBytes, overdraftBytes }: AccountSizes) {
    this.input = new Account(inputBytes, overdraftBytes)
    this.output = new Account(outputBytes, overdraftBytes)
    this.replication = new ReplicationAccount(replicationBytes)
    this.pool = new BufferPool(inputBytes)
  }

  /** Returns the number of stalled connections that it has closed. Call it every `tickMs`. */
  tick(): number {
    this.replication.tick()
    return this.input.tick() + this.output.tick()
  }
}

/** The pooled buffers of one holder, which count against its balance. They return to the pool when the holder closes. */
export class Buffers {
  readonly balance: Balance
  readonly #pool: BufferPool
  readonly #borrowed = new Set<Uint8Array>()

  constructor(account: Account, pool: BufferPool, holder: Holder) {
    this.balance = new Balance(account, holder)
    this.#pool = pool
    holder.whenClosed(() => {
      for (const buffer of this.#borrowed) pool.give(buffer)
      this.#borrowed.clear()
    })
  }

  /** Borrows a buffer without waiting. A closed holder gets ordinary memory, which it need not return. */
  borrow(bytes: number): Uint8Array {
    if (this.balance.isClosed) return new Uint8Array(bytes)
    const buffer = this.#pool.take(bytes)
    this.#borrowed.add(buffer)
    this.balance.add(bytes)
    return buffer
  }

  /** Returns a buffer before the holder closes. Afterwards it does nothing. */
  give(buffer: Uint8Array): void {
    if (this.balance.isClosed) return
    if (!this.#borrowed.delete(buffer)) return void violated('a holder returns only its own buffers, and each once')
    const { length } = buffer
    this.#pool.give(buffer)
    this.balance.add(-length)
  }
}

/** Borrows the buffer for a request whose size is known, which is a large frame or an HTTP body. */
export class InputBuffers extends Buffers implements FrameRoom {
  readonly #replication: ReplicationAccount
  #isAdmitted = false

  constructor({ input, replication, pool }: Accounts, holder: Holder) {
    super(input, pool, holder)
    this.#replication = replication
    holder.whenClosed(() => replication.cancel(holder))
  }

  /** Returns undefined if the request must wait until `onAvailable` is called, or if the holder has closed. */
  take(bytes: number): Uint8Array | undefined {
    const { balance } = this
    this.#isAdmitted ||= balance.isClosed || this.#replication.admit(bytes, balance.holder)
    if (!this.#isAdmitted || !balance.reserve(bytes)) return undefined
    this.#isAdmitted = false
    return this.borrow(bytes)
  }

  /** Stops waiting for a buffer. */
  cancel(): void {
    this.#replication.cancel(this.balance.holder)
    this.balance.cancel()
  }
}

export interface OutputSender {
  /**
   * Writes bytes to the client and returns whether the caller may reuse them at once. If not, they must stay unchanged
   * until `done` is called or the connection has closed.
   */
  send(bytes: Uint8Array, done?: () => void): boolean
}

/** Borrows the buffers for a connection's replies. Only large values wait, because they can be read again later. */
export class OutputBuffers extends Buffers implements WriterMemory {
  readonly #mayWait: () => boolean
  readonly #view = new WriteView()

  /** `mayWait` returns false if the connections that hold the memory may be waiting for this one. */
  constructor({ output, pool }: Accounts, holder: Holder, mayWait = () => true) {
    super(output, pool, holder)
    this.#mayWait = mayWait
  }

  /** The number of unsent bytes from which the connection executes no more commands. */
  get highWaterMark(): number {
    return this.balance.account.isScarce ? scarceOutputBytes : outputBytes
  }

  take(bytes: number): Uint8Array {
    return this.borrow(bytes > replyStepBytes || this.balance.account.isScarce ? stepped(bytes) : replyStepBytes)
  }

  takeOrWait(bytes: number): Uint8Array | undefined {
    const size = Math.max(bytes, replyStepBytes)
    return !this.#mayWait() || this.balance.reserve(size) ? this.borrow(size) : undefined
  }

  /** Sends what a writer has written. A borrowed buffer is returned when the client has read it. */
  send(writer: FrameWriter, sender: OutputSender): void {
    if (writer.length === 0) return
    if (writer.isLent) {
      const { bytes, buffer } = writer.handOver()
      const give = (): void => this.give(buffer)
      if (sender.send(bytes, give)) give()
    } else if (sender.send(this.#view.of(writer))) writer.clear()
    else writer.take()
  }
}
