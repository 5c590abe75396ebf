/**
 * Reads one client's input, for command streams, pub/sub connections and Redis connections alike. A subclass parses and
 * executes its protocol, and this class decides when:
 *
 *      chunk ─► input ─► execute, for at most one time slice ─► regulate: flush, and pause or resume the transport
 *
 * The reader owns everything that its connection borrows from the memory accounts. All of it returns once the reader
 * and its transport have both closed, because the transport may send from a borrowed buffer until then.
 */
import type { Holder } from '../memory/account.ts'
import type { OutputSender } from '../memory/accounts.ts'
import { acceptBurst } from './accept-burst.ts'
import { followUps } from './follow-ups.ts'
import { TimeSlice, type TimeSliceOptions } from './time-slice.ts'

/** A reader's transport: a socket (socket-transport.ts), or an HTTP request and its reply. */
export interface Transport extends OutputSender {
  /** Returns whether more than `bytes` wait to be sent. The transport calls `drained` when the client catches up. */
  isFull(bytes: number): boolean
  /** Returns a number that changes when the client reads its output, or undefined if none is waiting. */
  sendProgress(): number | undefined
  /** Stops delivering input chunks until `resume` is called. */
  pause(): void
  resume(): void
  /** Closes the transport after the pending output has been sent. */
  end(): void
  /** Closes the transport immediately. However it closes, the transport calls `disconnected` afterwards. */
  destroy(): void
}

/** Holds a connection's input until its protocol has parsed it. */
export interface InputQueue {
  /** Adds a chunk. Returns true if more input follows at once, and execution should wait for it. */
  add(chunk: Uint8Array, isBorrowed: boolean): boolean
  /** Copies what is still needed of a borrowed chunk. */
  keep?(): void
}

export interface ClientReaderOptions<T extends Transport = Transport> extends TimeSliceOptions {
  readonly transport: T
}

export abstract class ClientReader<T extends Transport = Transport> {
  readonly transport: T
  readonly slice: TimeSlice
  receivedBytes = 0
  isPaused = false
  hasInputEnded = false
  /** Whether the reader executes nothing more. The transport may still be open, to deliver the last replies. */
  isClosed = false
  protected abstract readonly input: InputQueue
  protected isWorking = false
  /** Whether the connection has used up its time slice for this event-loop iteration. */
  protected isSliceExhausted = false
  #isScheduled = false
  #isDisconnected = false
  readonly #releases: (() => void)[] = []

  constructor(options: ClientReaderOptions<T>) {
    this.transport = options.transport
    this.slice = new TimeSlice(options)
  }

  /** Executes the buffered requests. Returns true if it stopped because the time slice ran out. */
  protected abstract execute(): boolean
  /** Sends the replies, ends the connection if it is finished, and decides whether to read more. */
  protected abstract regulate(): void
  /** Ends the connection after an error, because no input after a malformed request can be trusted. */
  protected abstract fail(error: unknown): void
  /** Discards unread input and unsent replies, and stops using borrowed memory. It is called once. */
  protected abstract discard(): void

  /** Processes a chunk of input. The reader takes ownership of it, unless it is valid only during this call. */
  receive(chunk: Uint8Array, isBorrowed = false): void {
    if (this.isClosed) return
    this.receivedBytes += chunk.length
    if (this.input.add(chunk, isBorrowed)) this.workSoon()
    else this.work()
    if (isBorrowed) this.input.keep?.()
  }

  /** For the transport: the client has read the pending output. */
  drained(): void {
    this.work()
  }

  /** For the transport: the input has ended. */
  finish(): void {
    this.hasInputEnded = true
    this.work()
  }

  /** For the transport: it has closed. A reader that `isFinishing` Redis requests calls `close` later. */
  disconnected(isFinishing = false): void {
    this.#isDisconnected = true
    if (!isFinishing || this.isClosed) this.close()
  }

  setPaused(isPaused: boolean): void {
    if (isPaused === this.isPaused || (isPaused && this.isClosed)) return
    this.isPaused = isPaused
    if (isPaused) this.transport.pause()
    else this.transport.resume()
  }

  /** Stops executing. Further input is read and ignored, so that a client that still sends gets the last replies. */
  protected close(): void {
    try {
      if (this.isClosed) return
      this.isClosed = true
      this.setPaused(false)
      this.discard()
    } finally {
      if (this.#isDisconnected) for (const release of this.#releases.splice(0)) release()
    }
  }

  /** Returns the owner of the connection's memory in one account. */
  protected holder(account: 'input' | 'output', hasDeadline: boolean): Holder {
    return {
      hasDeadline,
      onAvailable: () => this.workSoon(),
      progress: () => (account === 'input' ? this.inputProgress() : this.outputProgress()),
      close: () => this.destroy(),
      whenClosed: (release) => this.#releases.push(release),
    }
  }

  destroy(): void {
    this.transport.destroy()
  }

  /** A paused connection waits for its client only if there are replies to read. */
  protected inputProgress(): number | undefined {
    return this.isPaused ? this.transport.sendProgress() : this.receivedBytes
  }

  protected outputProgress(): number | undefined {
    return this.transport.sendProgress()
  }

  protected work(): void {
    if (this.isWorking || this.isClosed) return
    if (acceptBurst.isActive) {
      this.setPaused(true)
      this.workSoon()
      return
    }
    this.isWorking = true
    try {
      this.isSliceExhausted ||= this.execute()
      if (this.isSliceExhausted) this.workSoon()
      this.regulate()
    } catch (error) {
      this.fail(error)
    } finally {
      this.isWorking = false
    }
  }

  /**
   * Schedules work for the next event-loop iteration, which batches replies that complete separately into one write.
   * A reply that has no others to wait for (`isOnlyReply`) leaves as soon as the current peer messages are handled.
   */
  protected workSoon(isOnlyReply = false): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    if (!isOnlyReply || !followUps.add(this.#workScheduled)) acceptBurst.whenOver(this.#workScheduled)
  }

  readonly #workScheduled = (): void => {
    this.#isScheduled = false
    this.isSliceExhausted = false
    this.work()
  }
}
