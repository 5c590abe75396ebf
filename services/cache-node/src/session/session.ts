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
  /** Milliseconds on the monotonic clock. */
  readonly now: () => number
  /** Most commands in the whole session. Default: any number. */
  readonly commandsMax?: number
}

/** waitingMax is how many commands of a session may wait for another node before no more are read. */
export const waitingMax = 256
/** Answers are sent when they are so many bytes, also before a read is used up, and no more are made while so many are not taken. */
export const outputBytes = 262_144
/** The same as long as answers take too much memory in the whole process. */
const outputBytesTight = 65_536
/** How often the clock is looked at: after so many commands, or bytes of them. */
const commandsBetweenLooks = 32
const bytesBetweenLooks = 65_536
/** After so many looks what is answered is sent, if enough is left: the other side goes on with it while the rest is executed. */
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
  /** The clock when it was last looked at: whatever is executed until the next look was here by then. */
  #lookedAt = 0
  /** Whether the slice of this turn is used up. */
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

  /** client is how the other side introduced itself; undefined before it has. */
  get client(): Hello | undefined {
    return this.#client
  }

  /** greet sends the first frame. */
  greet(): void {
    const { self, limits, ringChecksum } = this.#options.handler
    writeHello(this.#writer, { limits, name: self, ring: ringChecksum() })
    this.#flush()
  }

  /** receive takes a chunk of the other side's bytes, for good: its memory is given back when it is used up. */
  receive(chunk: Uint8Array): void {
    if (this.#isOver) return
    if (this.#room.lent !== undefined) this.#room.progress()
    this.#frameBuffer.receive(chunk)
    this.#work()
  }

  /** receiveLent takes a chunk that is good until it returns. */
  receiveLent(chunk: Uint8Array): void {
    if (this.#isOver) return
    if (this.#room.lent !== undefined) this.#room.progress()
    this.#frameBuffer.lend(chunk)
    this.#work()
    this.#frameBuffer.keep()
  }

  /** finish says that nothing comes any more; the session ends when all is answered. */
  finish(): void {
    this.#isFinished = true
    this.#work()
  }

  /** drained says that the other side has taken what was sent. */
  drained(): void {
    this.#work()
  }

  /** refuse ends the session with an error frame. */
  refuse(error: RingholdError): void {
    if (!this.#isOver) this.#fail(error)
  }

  /** tellRing passes on that the node has another ring. */
  tellRing(ring: string): void {
    if (this.#isOver) return
    writeRing(this.#writer, ring)
    this.#workSoon()
  }

  /** sayGoodbye asks the other side to send nothing more, and to close when it has its answers. */
  sayGoodbye(): void {
    if (this.#isOver) return
    writeSignal(this.#writer, 'goodbye')
    this.#workSoon()
  }

  /** cut ends the session from outside: what still waits is answered to nobody. */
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

  /** Executes what there is; true when the slice of this turn is used up before. */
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

  /** Whether what is left of the read is worth a write of its own, and what is sent now does not only wait behind what was sent before. */
  #maySendPortion(bytesSinceLook: number): boolean {
    return this.#reader.unread >= bytesSinceLook && !this.#options.port.isFull(0)
  }

  /** Prepares for the frame that is next and those that follow it closely; returns how many these are. */
  #lookAhead(): number {
    const { ahead } = this.#options.handler
    const { keysAhead } = ahead
    keysAhead.visit(this.#reader, this.#names)
    // One alone has no other to wait for the memory with.
    if (keysAhead.frames > 1) ahead.prepare()
    return keysAhead.frames
  }

  /** Whether what #mayGoOn() said still holds: nothing was sent since. */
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

  /** Tries again what waits for room; false when it still does. */
  #takePutOff(): boolean {
    if (!this.#responder.resume(this.#lookedAt)) return false
    this.#answers.leave()
    return true
  }

  /** A frame that cannot be read: nothing after it can be trusted. */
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

  /** Answers that come one by one leave together; what did not fit into the slice of this turn is done in the next. */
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

  /** Whether something has come that is not taken yet. Then it is being waited for what that needs, or for the next turn. */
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

/** Port is where the bytes of a session go: to a socket (command-stream.ts) or into a reply (commands-route.ts). */
export interface Port {
  /**
   * send passes bytes on, and tells whether they are used up: if not, they must not change any more, and `done` is called
   * when they are, also where the connection is closed.
   */
  send(bytes: Uint8Array, done?: () => void): boolean
  /** isFull tells whether the other side is more than so many bytes behind. Session.drained() is to be called when it has caught up. */
  isFull(bytes: number): boolean
  /** pause and resume stop and start the chunks. */
  pause(): void
  resume(): void
  /** end closes the session after what was sent. */
  end(): void
  /** destroy cuts it off. Session.cut() follows. */
  destroy(): void
}
