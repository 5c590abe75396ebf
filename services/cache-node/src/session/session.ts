/**
 * A binary protocol session: it reads commands and writes replies over any transport (command-stream.ts,
 * commands-route.ts).
 *
 *      chunks ─► frame buffer ─► responder ─► writer ─► one write per read, or per batch of a large read
 *
 * A session uses at most `sliceMs` of an event-loop iteration. It applies backpressure when the client does not read
 * its replies or too many commands are in flight. A malformed frame ends only this session, with an error frame. The
 * session uses only the clock that it is given, and no sockets.
 */

import {
  FrameReader,
  FrameWriter,
  frameFlags,
  frameOverheadBytesMax,
  frameTypes,
  type Hello,
  isCommand,
  Names,
  protocolRelease,
  type RingholdError,
  readHello,
  readSilent,
  readTrace,
  writeError,
  writeHello,
  writeRing,
  writeSignal,
} from '@ringhold/sdk/protocol'
import { InputBuffers, OutputBuffers, outputBytes, type Sender, scarceOutputBytes } from '../memory/accounts.ts'
import { acceptBurst } from '../net/accept-burst.ts'
import { followUps } from '../net/follow-ups.ts'
import { type LoopCounter, TimeSlice } from '../net/time-slice.ts'
import type { ClientRecord } from '../observability/client-list.ts'
import type { NodeCommand } from '../replication/commands/node-command.ts'
import { FrameBuffer } from './frame-buffer.ts'
import type { SessionHandler } from './handler.ts'
import { codedError, Responder } from './responder.ts'

export interface SessionOptions {
  readonly handler: SessionHandler
  readonly transport: SessionTransport
  readonly loop: LoopCounter
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
  /** The connection's entry in the client list. */
  readonly record?: ClientRecord | undefined
  /** The most commands that the session accepts in total. Default: unlimited. */
  readonly commandsMax?: number
}

/** A session stops reading commands while this many of its commands are waiting for another node. */
export const waitingMax = 256
/** A session checks whether to yield to the event loop after this many commands or bytes, whichever comes first. */
const commandsBetweenChecks = 32
const bytesBetweenChecks = 65_536
/**
 * The number of time-slice checks between two flushes of a session's replies. Flushing partway through a large input
 * lets the client process the first replies while the remaining commands execute.
 */
export const checksBetweenFlushes = 4

export class Session {
  readonly #options: SessionOptions
  readonly #reader: FrameReader
  readonly #names: Names
  readonly #frameBuffer: FrameBuffer
  readonly #slice: TimeSlice
  readonly #inputBuffers: InputBuffers
  readonly #outputBuffers: OutputBuffers
  readonly #writer: FrameWriter
  readonly #responder: Responder
  #client: Hello | undefined
  #receivedBytes = 0
  #isPaused = false
  #isScheduled = false
  /** When the session last read the clock. Commands use it as their arrival time, to avoid a clock read for each. */
  #checkedAt = 0
  /** Whether the session has used up its time slice for this event-loop iteration. */
  #isSliceExhausted = false
  #isWorking = false
  #isFinished = false
  #isClosed = false

  constructor(options: SessionOptions) {
    this.#options = options
    const { handler, transport, record } = options
    const holder = { hasDeadline: true, onAvailable: () => this.#workSoon(), close: () => transport.destroy() }
    // A paused session waits for its client only if there are replies to read.
    const progress = () => (this.#isPaused ? transport.sendProgress() : this.#receivedBytes)
    this.#inputBuffers = new InputBuffers(handler.accounts, { ...holder, progress })
    this.#outputBuffers = new OutputBuffers(handler.accounts, { ...holder, progress: () => transport.sendProgress() })
    const writer = new FrameWriter(undefined, this.#outputBuffers)
    const reader = new FrameReader({
      frameBytesMax: handler.limits.valueBytesMax + frameOverheadBytesMax,
      fault: 'RINGHOLD_BAD_REQUEST',
      room: this.#inputBuffers,
    })
    const names = new Names()
    this.#writer = writer
    this.#reader = reader
    this.#frameBuffer = new FrameBuffer(reader)
    this.#slice = new TimeSlice(options)
    const mayWait = options.commandsMax === undefined
    const onReply = () => this.#replied()
    const onInvalidation = () => this.#workSoon()
    const hasRoom = () => writer.length < outputBytes && !transport.isFull(outputBytes)
    this.#responder = new Responder({
      handler,
      record,
      reader,
      names,
      writer,
      mayWait,
      onReply,
      onInvalidation,
      hasRoom,
    })
    this.#names = names
  }

  /** The client's hello frame, or undefined before the handshake. */
  get client(): Hello | undefined {
    return this.#client
  }

  /** Sends the node's hello frame, which starts the handshake. */
  sendHello(): void {
    const { self, limits, ringChecksum } = this.#options.handler
    writeHello(this.#writer, { limits, name: self, ring: ringChecksum() })
    this.#flush()
  }

  /** Processes a chunk of input and takes ownership of it. Its memory is freed once it has been consumed. */
  receive(chunk: Uint8Array): void {
    if (this.#isClosed) return
    this.#receivedBytes += chunk.length
    this.#frameBuffer.receive(chunk)
    this.#work()
  }

  /** Processes a chunk of input that is valid only during this call. Any unread remainder is copied. */
  receiveBorrowed(chunk: Uint8Array): void {
    if (this.#isClosed) return
    this.#receivedBytes += chunk.length
    this.#frameBuffer.receiveBorrowed(chunk)
    this.#work()
    this.#frameBuffer.keep()
  }

  /** Signals the end of the input. The session ends once all commands have been answered. */
  finish(): void {
    this.#isFinished = true
    this.#work()
  }

  /** Resumes work after backpressure. Call it when the client has read the pending output. */
  drained(): void {
    this.#work()
  }

  /** Ends the session with an error frame. */
  refuse(error: RingholdError): void {
    if (!this.#isClosed) this.#fail(error)
  }

  /** Notifies the client that the ring has changed, with the new checksum. */
  notifyRingChange(ring: string): void {
    if (this.#isClosed) return
    writeRing(this.#writer, ring)
    this.#workSoon()
  }

  /** Asks the client to stop sending commands and to close the connection once it has all its replies. */
  sendGoodbye(): void {
    if (this.#isClosed) return
    writeSignal(this.#writer, 'goodbye')
    this.#workSoon()
  }

  /** Ends the session immediately and releases its buffers. Replies to pending commands are discarded. */
  abort(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#responder.close()
    this.#frameBuffer.clear()
    this.#writer.clear()
    this.#inputBuffers.cancel()
    this.#outputBuffers.balance.cancel()
  }

  #work(): void {
    if (this.#isWorking || this.#isClosed || this.#isSliceExhausted) return
    if (acceptBurst.isActive) {
      this.#workSoon()
      this.#setPause()
      return
    }
    this.#isWorking = true
    try {
      this.#isSliceExhausted = this.#takeCommands()
      this.#flush()
      if (this.#isSliceExhausted) this.#workSoon()
      this.#finishIfDone()
    } catch (error) {
      this.#fail(error)
    }
    this.#isWorking = false
    this.#setPause()
  }

  /** Executes the buffered commands. Returns true if it stopped because the time slice ran out. */
  #takeCommands(): boolean {
    let left = commandsBetweenChecks
    let checks = 0
    let bytes = 0
    const { keys } = this.#options.handler.ahead.keysAhead
    let frames = 0
    let taken = 0
    this.#checkedAt = this.#options.now()
    while (
      ((left < commandsBetweenChecks && this.#hasCapacity()) || this.#mayContinue()) &&
      (this.#responder.blocked === undefined || this.#retryBlocked()) &&
      this.#frameBuffer.next()
    ) {
      bytes += this.#reader.end - this.#reader.at
      if (taken === frames) {
        frames = this.#prefetch()
        taken = 0
      }
      this.#takeFrame(keys[taken++] as NodeCommand)
      this.#reader.release()
      if (--left > 0 && bytes < bytesBetweenChecks) continue
      if (this.#slice.isExhausted(this.#checkedAt)) return true
      if (++checks >= checksBetweenFlushes && this.#shouldFlushEarly(bytes)) {
        this.#flush()
        checks = 0
      }
      this.#checkedAt = this.#options.now()
      left = commandsBetweenChecks
      bytes = 0
    }
    return false
  }

  /**
   * Returns whether to flush replies before all received commands have been executed. An early flush pays off only if
   * enough input remains to be executed. It is skipped if earlier output is still unsent, because the replies would
   * only queue behind that output.
   */
  #shouldFlushEarly(bytesSinceCheck: number): boolean {
    return this.#reader.unread >= bytesSinceCheck && !this.#options.transport.isFull(0)
  }

  /**
   * Loads the store's index entries for the keys of the next few frames into the CPU cache. Returns the number of
   * frames that it looked at.
   */
  #prefetch(): number {
    const { ahead } = this.#options.handler
    const { keysAhead } = ahead
    keysAhead.visit(this.#reader, this.#names)
    // Prefetching saves time by overlapping the CPU cache misses of several keys, so it is useless for one key.
    if (keysAhead.frames > 1) ahead.prepare()
    return keysAhead.frames
  }

  /**
   * Returns whether the session may execute another command. It is a cheaper form of `#mayContinue()` that does not
   * look at the transport, so it is valid only if `#mayContinue()` returned true and nothing has been sent since.
   */
  #hasCapacity(): boolean {
    return this.#writer.length < scarceOutputBytes && this.#responder.inFlight < waitingMax && !this.#isClosed
  }

  /** Returns whether the session may execute another command, or must apply backpressure. Flushes a full buffer. */
  #mayContinue(): boolean {
    const bytes = this.#outputBuffers.highWaterMark
    if (this.#writer.length >= bytes) this.#flush()
    if (!this.#isClosed && this.#responder.inFlight < waitingMax && !this.#options.transport.isFull(bytes)) return true
    // The session is under backpressure and cannot use a buffer yet. Stop waiting, so that it does not hold up others.
    this.#inputBuffers.cancel()
    this.#outputBuffers.balance.cancel()
    return false
  }

  #takeFrame(view: NodeCommand): void {
    const reader = this.#reader
    const { type } = reader
    if (this.#client === undefined) {
      if (type !== frameTypes.hello) throw reader.bad('the first frame must be a hello frame')
      this.#client = readHello(reader)
      this.#responder.onHello(this.#client)
      if (this.#client.release < protocolRelease)
        throw reader.bad(
          `protocol version ${this.#client.release} is not supported; this node requires at least ${protocolRelease}`,
        )
    } else if (isCommand(type)) this.#takeCommand(view)
    else if (type === frameTypes.ping) {
      if ((reader.flags & frameFlags.watch) === 0) writeSignal(this.#writer, 'pong')
      else this.#responder.confirm(reader.id)
    } else if (type === frameTypes.trace) this.#responder.trace(readTrace(reader))
    else if (type === frameTypes.silent) this.#options.handler.reportSilent(readSilent(reader))
    else if (type === frameTypes.resume) this.#responder.onResume(reader.id)
    else throw reader.bad('nodes do not accept this frame type from clients')
  }

  #takeCommand(view: NodeCommand): void {
    const { commandsMax = Number.POSITIVE_INFINITY } = this.#options
    if (++this.#frameBuffer.commands > commandsMax)
      throw this.#reader.bad(`a request may contain at most ${commandsMax} commands`)
    this.#responder.respond(view, this.#checkedAt)
  }

  /** Retries the read that is waiting for a reply buffer. Returns false if it must keep waiting. */
  #retryBlocked(): boolean {
    if (!this.#responder.resume(this.#checkedAt)) return false
    this.#outputBuffers.balance.cancel()
    return true
  }

  /** Sends an error frame and ends the session, because no input after a malformed frame can be trusted. */
  #fail(error: unknown): void {
    this.#reader.close()
    writeError(this.#writer, 0, codedError(error, this.#options.handler))
    this.#flush()
    this.#options.transport.end()
    this.abort()
  }

  #flush(): void {
    if (!this.#isClosed) this.#outputBuffers.send(this.#writer, this.#options.transport)
  }

  /**
   * Schedules work for the next event-loop iteration. This batches replies that complete separately into one write, and
   * continues work that exceeded the time slice.
   */
  #workSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    acceptBurst.whenOver(this.#workScheduled)
  }

  /** Schedules the flush of a late reply. The last reply that the client waits for has no others to be batched with. */
  #replied(): void {
    if (!this.#isScheduled && this.#responder.inFlight === 0) this.#isScheduled = followUps.add(this.#workScheduled)
    this.#workSoon()
  }

  readonly #workScheduled = (): void => {
    this.#isScheduled = false
    this.#isSliceExhausted = false
    this.#work()
  }

  #finishIfDone(): void {
    if (!this.#isFinished || this.#isClosed || this.#hasMore() || this.#responder.waiting > 0) return
    this.#reader.finish()
    this.#options.transport.end()
    this.abort()
  }

  /** Returns whether received input is still unprocessed, because it waits for a buffer or the next time slice. */
  #hasMore(): boolean {
    return this.#responder.blocked !== undefined || this.#frameBuffer.hasMore()
  }

  #setPause(): void {
    const isBehind = !this.#isClosed && (this.#hasMore() || !this.#mayContinue())
    if (isBehind === this.#isPaused) return
    this.#isPaused = isBehind
    if (isBehind) this.#options.transport.pause()
    else this.#options.transport.resume()
  }
}

/** A session's transport: a socket (command-stream.ts) or an HTTP request and its reply (commands-route.ts). */
export interface SessionTransport extends Sender {
  /**
   * Returns whether more than the given number of bytes are waiting to be sent. The transport calls `Session.drained()`
   * when the client catches up.
   */
  isFull(bytes: number): boolean
  /** Returns a number that changes when the client reads its output, or undefined if none is waiting. */
  sendProgress(): number | undefined
  /** Stops delivering input chunks until `resume` is called. */
  pause(): void
  resume(): void
  /** Closes the transport after the pending output has been sent. */
  end(): void
  /** Closes the transport immediately. The transport then calls `Session.abort()`. */
  destroy(): void
}
