/**
 * A binary protocol session: it reads commands and writes replies over any transport (streams.ts,
 * commands-route.ts).
 *
 *      chunks ─► frame buffer ─► responder ─► writer ─► one write per read, or per batch of a large read
 *
 * A session applies backpressure when the client does not read its replies or too many commands are in flight. A
 * malformed frame ends only this session, with an error frame. The session uses only the clock that it is given, and
 * no sockets.
 */

import {
  FrameReader,
  FrameWriter,
  frameFlags,
  frameOverheadBytesMax,
  frameTypes,
  type Hello,
  isCommand,
  isOperation,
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
} from '@ringhold/sdk/internal/protocol'
import { InputBuffers, OutputBuffers, outputBytes, scarceOutputBytes } from '../memory/accounts.ts'
import { ClientReader, type ClientReaderOptions } from '../net/client-reader.ts'
import type { ClientRecord } from '../observability/client-list.ts'
import type { NodeCommand } from '../replication/node-command.ts'
import { FrameBuffer } from './frame-buffer.ts'
import type { SessionHandler } from './handler.ts'
import { codedError, Responder } from './responder.ts'

export interface SessionOptions extends ClientReaderOptions {
  readonly handler: SessionHandler
  /** The connection's entry in the client list. */
  readonly record?: ClientRecord | undefined
  /** The most commands that the session accepts in total. Default: unlimited. */
  readonly commandsMax?: number
  /** Whether a command may wait for a lease. Default: only without `commandsMax`. */
  readonly mayWait?: boolean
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

export class Session extends ClientReader {
  protected readonly input: FrameBuffer
  readonly #options: SessionOptions
  readonly #reader: FrameReader
  readonly #names: Names
  readonly #inputBuffers: InputBuffers
  readonly #outputBuffers: OutputBuffers
  readonly #writer: FrameWriter
  readonly #responder: Responder
  #client: Hello | undefined
  /** When the session last read the clock. Commands use it as their arrival time, to avoid a clock read for each. */
  #checkedAt = 0

  constructor(options: SessionOptions) {
    super(options)
    this.#options = options
    const { handler, transport, record } = options
    this.#inputBuffers = new InputBuffers(handler.accounts, this.holder('input', true))
    this.#outputBuffers = new OutputBuffers(handler.accounts, this.holder('output', true))
    const writer = new FrameWriter(undefined, this.#outputBuffers)
    const reader = new FrameReader({
      frameBytesMax: handler.limits.valueBytesMax + frameOverheadBytesMax,
      fault: 'RINGHOLD_BAD_REQUEST',
      room: this.#inputBuffers,
    })
    const names = new Names()
    this.#writer = writer
    this.#reader = reader
    this.input = new FrameBuffer(reader)
    const isStream = options.commandsMax === undefined
    const onReply = () => this.workSoon(this.#responder.inFlight === 0)
    const onInvalidation = () => this.workSoon()
    const hasRoom = () => writer.length < outputBytes && !transport.isFull(outputBytes)
    this.#responder = new Responder({
      handler,
      record,
      reader,
      names,
      writer,
      isStream,
      mayWait: options.mayWait ?? isStream,
      onReply,
      onInvalidation,
      hasRoom,
    })
    this.#names = names
  }

  get handler(): SessionHandler {
    return this.#options.handler
  }

  get hasHandshake(): boolean {
    return this.#client !== undefined
  }

  /** Sends the node's hello frame, which starts the handshake. */
  sendHello(): void {
    const { self, limits, ringChecksum } = this.#options.handler
    writeHello(this.#writer, { limits, name: self, ring: ringChecksum() })
    this.#flush()
  }

  /** Ends the session with an error frame. */
  refuse(error: RingholdError): void {
    if (!this.isClosed) this.fail(error)
  }

  /** Notifies the client that the ring has changed, with the new checksum. */
  notifyRingChange(ring: string): void {
    if (this.isClosed) return
    writeRing(this.#writer, ring)
    this.workSoon()
  }

  /** Asks the client to stop sending commands and to close the connection once it has all its replies. */
  sendGoodbye(): void {
    if (this.isClosed) return
    writeSignal(this.#writer, 'goodbye')
    this.workSoon()
  }

  protected discard(): void {
    this.#responder.close()
    this.input.clear()
    this.#writer.clear()
    this.#stopWaiting()
  }

  protected regulate(): void {
    this.#flush()
    if (this.isClosed) return
    const hasMore = this.#responder.blocked !== undefined || this.input.hasMore()
    if (this.hasInputEnded && !hasMore && this.#responder.waiting === 0) {
      this.#reader.finish()
      this.transport.end()
      this.close()
    } else this.setPaused(hasMore || !this.#mayContinue())
  }

  protected execute(): boolean {
    let left = commandsBetweenChecks
    let checks = 0
    let bytes = 0
    const { keys } = this.#options.handler.ahead.keysAhead
    let frames = 0
    let taken = 0
    this.#checkedAt = this.#options.now()
    this.#responder.leaseMissed(this.#checkedAt)
    while (
      ((left < commandsBetweenChecks && this.#hasCapacity()) || this.#mayContinue()) &&
      (this.#responder.blocked === undefined || this.#retryBlocked()) &&
      this.input.next()
    ) {
      bytes += this.#reader.end - this.#reader.at
      if (taken === frames) {
        frames = this.#prefetch()
        taken = 0
      }
      this.#takeFrame(keys[taken++] as NodeCommand)
      this.#reader.release()
      if (--left > 0 && bytes < bytesBetweenChecks) continue
      if (this.slice.isExhausted(this.#checkedAt)) return true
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
    return this.#reader.unread >= bytesSinceCheck && !this.transport.isFull(0)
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
    return this.#writer.length < scarceOutputBytes && this.#mayWaitForMore() && !this.isClosed
  }

  #mayWaitForMore(): boolean {
    return this.#responder.inFlight < waitingMax && !this.#responder.expectsTooMuch
  }

  /** Returns whether the session may execute another command, or must apply backpressure. Flushes a full buffer. */
  #mayContinue(): boolean {
    const bytes = this.#outputBuffers.highWaterMark
    if (this.#writer.length >= bytes) this.#flush()
    if (!this.isClosed && this.#mayWaitForMore() && !this.transport.isFull(bytes)) return true
    this.#stopWaiting()
    return false
  }

  /** Stops waiting for buffers that the session cannot use, so that it does not hold up others. */
  #stopWaiting(): void {
    this.#inputBuffers.cancel()
    this.#outputBuffers.balance.cancel()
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
    } else if (isCommand(type) || isOperation(type) || type === frameTypes.batch) this.#takeCommand(view)
    else if (type === frameTypes.ping) {
      if ((reader.flags & frameFlags.watch) === 0) writeSignal(this.#writer, 'pong')
      else this.#responder.confirm(reader.id)
    } else if (type === frameTypes.trace) this.#responder.trace(readTrace(reader))
    else if (type === frameTypes.silent) this.#options.handler.reportSilent(readSilent(reader))
    else if (type === frameTypes.resume) this.#responder.onResume(reader.id)
    else if (type === frameTypes.retry) this.#responder.onRetry(this.#checkedAt - reader.id)
    else throw reader.bad('nodes do not accept this frame type from clients')
  }

  #takeCommand(view: NodeCommand): void {
    const { commandsMax = Number.POSITIVE_INFINITY } = this.#options
    if (++this.input.commands > commandsMax)
      throw this.#reader.bad(`a request may contain at most ${commandsMax} commands`)
    this.#responder.respond(view, this.#checkedAt)
  }

  /** Retries the read that is waiting for a reply buffer. Returns false if it must keep waiting. */
  #retryBlocked(): boolean {
    if (!this.#responder.resume(this.#checkedAt)) return false
    this.#outputBuffers.balance.cancel()
    return true
  }

  protected fail(error: unknown): void {
    this.#reader.close()
    writeError(this.#writer, 0, codedError(error, this.#options.handler))
    this.#flush()
    this.transport.end()
    this.close()
  }

  #flush(): void {
    if (!this.isClosed) this.#outputBuffers.send(this.#writer, this.transport)
  }
}
