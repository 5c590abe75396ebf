/**
 * The accounts for which clients can wait, and the buffers that connections borrow against them. Input and output are
 * separate, so that a client that does not read cannot stop the writes of others.
 */
import type { FrameRoom, FrameWriter, WriterMemory } from '@ringhold/sdk/protocol'
import { WriteView } from '../net/write-view.ts'
import { Account, Balance, type Holder } from './account.ts'
import { BufferPool, stepped } from './buffer-pool.ts'
import { ReplicationAccount } from './replication-account.ts'
import type { AccountSizes } from './sizes.ts'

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

  constructor({ inputBytes, outputBytes, replicationBytes, turnBytes }: AccountSizes) {
    this.input = new Account(inputBytes, turnBytes)
    this.output = new Account(outputBytes, turnBytes)
    this.replication = new ReplicationAccount(replicationBytes)
    this.pool = new BufferPool(inputBytes)
  }

  /** Returns the number of stalled connections that it has closed. Call it every `tickMs`. */
  tick(): number {
    this.replication.tick()
    return this.input.tick() + this.output.tick()
  }
}

/** Borrows the buffer for a request whose size is known, which is a large frame or an HTTP body. */
export class InputBuffers implements FrameRoom {
  readonly #accounts: Accounts
  readonly #balance: Balance
  #isAdmitted = false

  constructor(accounts: Accounts, holder: Holder) {
    this.#accounts = accounts
    this.#balance = new Balance(accounts.input, holder)
  }

  /** Returns undefined if the request must wait until `onAvailable` is called. */
  take(bytes: number): Uint8Array | undefined {
    const balance = this.#balance
    this.#isAdmitted ||= this.#accounts.replication.admit(bytes, balance.holder)
    if (!this.#isAdmitted || !balance.reserve(bytes)) return undefined
    this.#isAdmitted = false
    balance.add(bytes)
    return this.#accounts.pool.take(bytes)
  }

  give(buffer: Uint8Array): void {
    this.#balance.add(-buffer.length)
    this.#accounts.pool.give(buffer)
  }

  /** Stops waiting for a buffer. */
  cancel(): void {
    this.#accounts.replication.cancel(this.#balance.holder)
    this.#balance.cancel()
  }
}

export interface Sender {
  /**
   * Writes bytes to the client and returns whether the caller may reuse them at once. If not, they must stay unchanged
   * until `done` is called, which also happens when the connection closes.
   */
  send(bytes: Uint8Array, done?: () => void): boolean
}

/** Borrows the buffers for a connection's replies. Only large values wait, because they can be read again later. */
export class OutputBuffers implements WriterMemory {
  readonly balance: Balance
  readonly #pool: BufferPool
  readonly #mayWait: () => boolean
  readonly #view = new WriteView()

  /** `mayWait` returns false if the connections that hold the memory may be waiting for this one. */
  constructor({ output, pool }: Accounts, holder: Holder, mayWait = () => true) {
    this.balance = new Balance(output, holder)
    this.#pool = pool
    this.#mayWait = mayWait
  }

  /** The number of unsent bytes from which the connection executes no more commands. */
  get highWaterMark(): number {
    return this.balance.account.isScarce ? scarceOutputBytes : outputBytes
  }

  take(bytes: number): Uint8Array {
    return this.#borrow(bytes > replyStepBytes || this.balance.account.isScarce ? stepped(bytes) : replyStepBytes)
  }

  takeOrWait(bytes: number): Uint8Array | undefined {
    const size = Math.max(bytes, replyStepBytes)
    return !this.#mayWait() || this.balance.reserve(size) ? this.#borrow(size) : undefined
  }

  give(buffer: Uint8Array): void {
    this.balance.add(-buffer.length)
    this.#pool.give(buffer)
  }

  /** Sends what a writer has written. A borrowed buffer is returned when the client has read it. */
  send(writer: FrameWriter, sender: Sender): void {
    if (writer.length === 0) return
    if (writer.isLent) {
      const { bytes, buffer } = writer.handOver()
      const give = (): void => this.give(buffer)
      if (sender.send(bytes, give)) give()
    } else if (sender.send(this.#view.of(writer))) writer.clear()
    else writer.take()
  }

  #borrow(bytes: number): Uint8Array {
    this.balance.add(bytes)
    return this.#pool.take(bytes)
  }
}
