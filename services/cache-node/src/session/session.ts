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
  type CommandView,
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
  readTrace,
  writeError,
  writeHello,
  writeRing,
  writeSignal,
} from '@ringhold/sdk/protocol'
import { AnswerBuffers, CommandBuffers } from '../net/buffer-pools.ts'
import { TimeSlice, type TurnClock } from '../net/slice.ts'
import { FrameBuffer } from './frame-buffer.ts'
import type { SessionHandler } from './handler.ts'
import { codedError, Responder } from './responder.ts'

export interface SessionOptions {
  readonly handler: SessionHandler
  readonly port: Port
  readonly turns: TurnClock
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
  /** The most commands that the session accepts in total. Default: unlimited. */
  readonly commandsMax?: number
}

/** A session stops reading commands while this many of its commands are waiting for another node. */
export const waitingMax = 256
/**
 * The high-water mark for a session's output. Replies are flushed when they reach this size, and no more commands are
 * executed while the client is this far behind.
 */
export const outputBytes = 262_144
/** The lower high-water mark that applies while unsent replies use too much memory in the whole process. */
const outputBytesTight = 65_536
/** The session checks its time slice after this many commands or bytes of commands, whichever comes first. */
const commandsBetweenLooks = 32
const bytesBetweenLooks = 65_536
/**
 * During a large read, replies are flushed after this many time checks, so that the client can process them while the
 * remaining commands execute.
 */
export const portionLooks = 4

export class Session {
  readonly #options: SessionOptions
  readonly #reader: FrameReader
  readonly #names: Names
  readonly #frameBuffer: FrameBuffer
  readonly #slice: TimeSlice
  readonly #room: CommandBuffers
  readonly #answers: AnswerBuffers
  readonly #writer: FrameWriter
  readonly #responder: Responder
  #client: Hello | undefined
  #isPaused = false
  #isScheduled = false
  /** The time of the last clock check. It serves as the arrival time of the commands executed until the next check. */
  #lookedAt = 0
  /** Whether the session has used up its time slice for this event-loop iteration. */
  #isLate = false
  #isWorking = false
  #isFinished = false
  #isOver = false

  constructor(options: SessionOptions) {
    this.#options = options
    const { handler, port } = options
    const { pools } = handler
    const user = { onRoom: () => this.#workSoon(), evicted: () => port.destroy() }
    this.#room = new CommandBuffers(pools, user)
    this.#answers = new AnswerBuffers(pools, user)
    const writer = new FrameWriter(undefined, this.#answers)
    const reader = new FrameReader({
      frameBytesMax: handler.limits.valueBytesMax + frameOverheadBytesMax,
      fault: 'RINGHOLD_BAD_REQUEST',
      room: this.#room,
    })
    const names = new Names()
    this.#writer = writer
    this.#reader = reader
    this.#frameBuffer = new FrameBuffer(reader)
    this.#slice = new TimeSlice(options)
    const mayWait = options.commandsMax === undefined
    const onAnswer = () => this.#workSoon()
    const hasRoom = () => writer.length < outputBytes && !port.isFull(outputBytes)
    this.#responder = new Responder({ handler, reader, names, writer, mayWait, onAnswer, hasRoom })
    this.#names = names
  }

  /** The client's hello frame, or undefined before the handshake. */
  get client(): Hello | undefined {
    return this.#client
  }

  /** Sends the node's hello frame, which starts the handshake. */
  greet(): void {
    const { self, limits, ringChecksum } = this.#options.handler
    writeHello(this.#writer, { limits, name: self, ring: ringChecksum() })
    this.#flush()
  }

  /** Processes a chunk of input and takes ownership of it. Its memory is freed once it has been consumed. */
  receive(chunk: Uint8Array): void {
    if (this.#isOver) return
    if (this.#room.lent !== undefined) this.#room.progress()
    this.#frameBuffer.receive(chunk)
    this.#work()
  }

  /** Processes a chunk of input that is valid only during this call. Any unread remainder is copied. */
  receiveLent(chunk: Uint8Array): void {
    if (this.#isOver) return
    if (this.#room.lent !== undefined) this.#room.progress()
    this.#frameBuffer.lend(chunk)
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
    if (!this.#isOver) this.#fail(error)
  }

  /** Notifies the client that the ring has changed, with the new checksum. */
  tellRing(ring: string): void {
    if (this.#isOver) return
    writeRing(this.#writer, ring)
    this.#workSoon()
  }

  /** Asks the client to stop sending commands and to close the connection once it has all its replies. */
  sayGoodbye(): void {
    if (this.#isOver) return
    writeSignal(this.#writer, 'goodbye')
    this.#workSoon()
  }

  /** Ends the session immediately and releases its buffers. Replies to pending commands are discarded. */
  cut(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#responder.close()
    this.#frameBuffer.clear()
    this.#writer.clear()
    this.#room.leave()
    this.#answers.leave()
  }

  #work(): void {
    if (this.#isWorking || this.#isOver || this.#isLate) return
    this.#isWorking = true
    try {
      this.#isLate = this.#takeCommands()
      this.#flush()
      if (this.#isLate) this.#workSoon()
      this.#finishIfDone()
    } catch (error) {
      this.#fail(error)
    }
    this.#isWorking = false
    this.#setPause()
  }

  /** Executes the buffered commands. Returns true if it stopped because the time slice ran out. */
  #takeCommands(): boolean {
    let left = commandsBetweenLooks
    let looks = 0
    let bytes = 0
    const { keys } = this.#options.handler.ahead.keysAhead
    let frames = 0
    let taken = 0
    this.#lookedAt = this.#options.now()
    const mayGoOn = () => (left < commandsBetweenLooks && this.#hasRoom()) || this.#mayGoOn()
    while (mayGoOn() && (this.#responder.putOff === undefined || this.#takePutOff()) && this.#frameBuffer.next()) {
      bytes += this.#reader.end - this.#reader.at
      if (taken === frames) {
        frames = this.#lookAhead()
        taken = 0
      }
      this.#takeFrame(keys[taken++] as CommandView)
      this.#reader.release()
      if (--left > 0 && bytes < bytesBetweenLooks) continue
      if (this.#slice.isExhausted(this.#lookedAt)) return true
      if (++looks >= portionLooks && this.#maySendPortion(bytes)) {
        this.#flush()
        looks = 0
      }
      this.#lookedAt = this.#options.now()
      left = commandsBetweenLooks
      bytes = 0
    }
    return false
  }

  /**
   * Returns whether an early flush pays off: enough input remains, and the replies would not just queue behind earlier
   * output.
   */
  #maySendPortion(bytesSinceLook: number): boolean {
    return this.#reader.unread >= bytesSinceLook && !this.#options.port.isFull(0)
  }

  /** Prefetches the store's memory for the keys of the next few frames, and returns the number of frames covered. */
  #lookAhead(): number {
    const { ahead } = this.#options.handler
    const { keysAhead } = ahead
    keysAhead.visit(this.#reader, this.#names)
    // Prefetching helps by overlapping the cache misses of several keys, so a single frame gains nothing.
    if (keysAhead.frames > 1) ahead.prepare()
    return keysAhead.frames
  }

  /** A cheap backpressure check. It is valid only if `#mayGoOn()` returned true and nothing has been sent since. */
  #hasRoom(): boolean {
    return this.#writer.length < outputBytesTight && this.#responder.underWay < waitingMax && !this.#isOver
  }

  #mayGoOn(): boolean {
    const { ownBytes, ownBytesMax } = this.#options.handler.pools
    const bytes = ownBytes > ownBytesMax ? outputBytesTight : outputBytes
    if (this.#writer.length >= bytes) this.#flush()
    if (!this.#isOver && this.#responder.underWay < waitingMax && !this.#options.port.isFull(bytes)) return true
    // A session under backpressure leaves the buffer pools' wait queues.
    this.#room.leave()
    this.#answers.leave()
    return false
  }

  #takeFrame(view: CommandView): void {
    const reader = this.#reader
    const { type } = reader
    if (this.#client === undefined) {
      if (type !== frameTypes.hello) throw reader.bad('the first frame must be a hello frame')
      this.#client = readHello(reader)
      this.#responder.greeted(this.#client)
      if (this.#client.release < protocolRelease)
        throw reader.bad(
          `protocol version ${this.#client.release} is not supported; this node requires at least ${protocolRelease}`,
        )
    } else if (isCommand(type)) this.#takeCommand(view)
    else if (type === frameTypes.ping) {
      if ((reader.flags & frameFlags.watch) === 0) writeSignal(this.#writer, 'pong')
      else this.#responder.confirm(reader.id)
    } else if (type === frameTypes.trace) this.#responder.trace(readTrace(reader))
    else throw reader.bad('nodes do not accept this frame type from clients')
  }

  #takeCommand(view: CommandView): void {
    const { commandsMax = Number.POSITIVE_INFINITY } = this.#options
    if (++this.#frameBuffer.commands > commandsMax)
      throw this.#reader.bad(`a request may contain at most ${commandsMax} commands`)
    this.#responder.respond(view, this.#lookedAt)
  }

  /** Retries the read that is waiting for a reply buffer. Returns false if it must keep waiting. */
  #takePutOff(): boolean {
    if (!this.#responder.resume(this.#lookedAt)) return false
    this.#answers.leave()
    return true
  }

  /** Sends an error frame and ends the session, because no input after a malformed frame can be trusted. */
  #fail(error: unknown): void {
    this.#reader.close()
    writeError(this.#writer, 0, codedError(error, this.#options.handler))
    this.#flush()
    this.#options.port.end()
    this.cut()
  }

  #flush(): void {
    if (this.#writer.length === 0 || this.#isOver) return
    const { port } = this.#options
    if (this.#writer.isLent) {
      const { bytes, buffer } = this.#writer.handOver()
      const give = () => this.#answers.give(buffer)
      if (port.send(bytes, give)) give()
    } else if (port.send(this.#writer.bytes)) this.#writer.clear()
    else this.#writer.take()
  }

  /**
   * Schedules work for the next event-loop iteration. This batches replies that complete separately into one write, and
   * continues work that exceeded the time slice.
   */
  #workSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#isLate = false
      this.#work()
    })
  }

  #finishIfDone(): void {
    if (!this.#isFinished || this.#isOver || this.#hasMore() || this.#responder.waiting > 0) return
    this.#reader.finish()
    this.#options.port.end()
    this.cut()
  }

  /** Returns whether received input is still unprocessed, because it waits for a buffer or the next time slice. */
  #hasMore(): boolean {
    return this.#responder.putOff !== undefined || this.#frameBuffer.hasMore()
  }

  #setPause(): void {
    const isBehind = !this.#isOver && (this.#hasMore() || !this.#mayGoOn())
    if (isBehind === this.#isPaused) return
    this.#isPaused = isBehind
    if (isBehind) this.#options.port.pause()
    else this.#options.port.resume()
  }
}

/** A session's transport: a socket (command-stream.ts) or an HTTP request and its reply (commands-route.ts). */
export interface Port {
  /**
   * Writes bytes to the client and returns whether the caller may reuse them at once. If not, they must stay unchanged
   * until `done` is called, which also happens when the connection closes.
   */
  send(bytes: Uint8Array, done?: () => void): boolean
  /**
   * Returns whether more than `bytes` are unsent. The transport calls `Session.drained()` when the client catches up.
   */
  isFull(bytes: number): boolean
  /** Stops delivering input chunks until `resume` is called. */
  pause(): void
  resume(): void
  /** Closes the transport after the pending output has been sent. */
  end(): void
  /** Closes the transport immediately. The transport then calls `Session.abort()`. */
  destroy(): void
}
