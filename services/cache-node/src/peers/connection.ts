/**
 * One end of a connection between two nodes. The requesting side and the responding side both use this class.
 *
 *       socket ─► chunk ─► reader ─► handle messages for 5 ms ─► yield to the event loop ─► handle more …
 *       writer ─► everything written in one event-loop callback is sent in one write ─► socket
 *
 * One socket read can hold tens of milliseconds of work, so messages are handled in time slices, and clients and other
 * peers are served in between. Handling stops between `hold()` and `release()`. The responding side also applies
 * backpressure: it stops while the peer is behind in reading replies.
 *
 * Client connections have their own input queue (session/frame-buffer.ts), which relies on each read being one chunk.
 * Here, MAC verification splits a read into several chunks, of which some are borrowed and others are copies.
 */
import { performance } from 'node:perf_hooks'
import type { Duplex } from 'node:stream'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { BufferPool } from '../memory/buffer-pool.ts'
import { WriteView } from '../memory/write-view.ts'
import { acceptBurst } from '../net/accept-burst.ts'
import { followUps } from '../net/follow-ups.ts'
import { sliceMs } from '../net/time-slice.ts'
import { countCopiedBytes } from '../runtime/tuning/buffer-garbage.ts'
import { freeRead } from '../runtime/tuning/free.ts'
import { useSharedReadBuffer } from '../runtime/tuning/shared-read-buffer.ts'
import type { Macs } from './keyring.ts'
import type { MessageReader, MessageWriter } from './protocol.ts'

export interface ConnectionOptions {
  readonly socket: Duplex
  readonly reader: Pick<
    MessageReader<unknown, unknown>,
    'feed' | 'next' | 'close' | 'recordsRead' | 'chunk' | 'unread' | 'keepChunk'
  >
  /** The write buffer. It outlives the connection, so that its owner can send any unsent data on the next one. */
  readonly writer: Pick<MessageWriter<never, never>, 'length' | 'buffer' | 'isLent' | 'handOver' | 'take' | 'clear'>
  readonly pool: Pick<BufferPool, 'give'>
  /** The MACs with which both sides authenticate their writes. Default: none. */
  readonly macs?: Macs | undefined
  /**
   * Whether this end sends requests ('client') or answers them ('server'). Only a server stops reading when its output
   * backs up. If both ends did, they could deadlock.
   */
  readonly side: 'client' | 'server'
  /**
   * Whether messages are handled even while the node postpones other work to accept new connections. Default: false.
   */
  readonly isUrgent?: boolean
  /** Handles the message at the reader's current position. */
  readonly onMessage: () => void
  /** Called when all buffered output has been passed to the socket. */
  readonly sent?: () => void
  /**
   * Called once if input is malformed or the message handler throws a RingholdError. No more messages are handled
   * afterwards.
   */
  readonly failed: (error: RingholdError) => void
  /** Called once when the socket has closed and all messages received before that have been handled. */
  readonly closed: () => void
}

/** The socket's high-water mark. While more than this many bytes are waiting to be sent, small output is held back. */
export const unreadBytesMax = 1_048_576
/**
 * Output of this size is queued in the socket at once, even above the high-water mark. The write buffer would otherwise
 * keep growing, and copy its contents each time.
 */
const largeOutputBytes = 262_144

export class Connection {
  /** The number of socket reads so far, which shows whether the peer is still sending. */
  reads = 0
  readonly #options: ConnectionOptions
  readonly #socket: Duplex
  #chunks: Uint8Array[] = []
  /** The received chunk that the reader is currently parsing. */
  #chunk: Uint8Array | undefined
  readonly #slice = new WorkSlice()
  readonly #view = new WriteView()
  #isWorking = false
  #isDeferred = false
  #isHeld = false
  /**
   * `#isClosed` means that the socket has closed but buffered messages are still handled. `#isOver` means that no more
   * messages are handled.
   */
  #isClosed = false
  #isOver = false
  #isFlushing = false

  constructor(options: ConnectionOptions) {
    const { socket } = options
    this.#options = options
    this.#socket = socket
    socket.on('data', (chunk: Uint8Array) => this.receive(chunk))
    useSharedReadBuffer(socket, (chunk) => this.receiveBorrowed(chunk))
    socket.on('drain', () => {
      this.flush()
      this.#work(sliceMs)
    })
    socket.on('end', () => socket.end())
    // Socket errors need no handling here, because a 'close' event always follows.
    socket.on('error', () => {})
    socket.on('close', () => this.#close())
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  /** The bytes that are queued in the socket. */
  get unsentBytes(): number {
    return this.#socket.writableLength
  }

  /** Whether received messages may be waiting, because handling is paused for backpressure or for other connections. */
  get hasBacklog(): boolean {
    return !this.#mayHandle
  }

  /** Processes a received chunk, and takes ownership of its memory. */
  receive(chunk: Uint8Array): void {
    // Use a plain Uint8Array, because creating views of a Buffer is several times slower.
    this.#receive(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length))
  }

  /**
   * Processes a received chunk that is only valid during this call. Bytes that cannot be handled immediately are
   * copied.
   */
  receiveBorrowed(chunk: Uint8Array): void {
    followUps.begin()
    try {
      this.#receive(chunk)
      if (this.#chunk !== undefined || this.#chunks.length > 0) this.#keep(chunk)
    } finally {
      followUps.end()
    }
  }

  #keep(chunk: Uint8Array): void {
    const { reader } = this.#options
    if (this.#chunk?.buffer === chunk.buffer) {
      reader.keepChunk()
      this.#chunk = reader.chunk
    }
    this.#chunks = this.#chunks.map((left) => (left.buffer === chunk.buffer ? left.slice() : left))
  }

  #receive(bytes: Uint8Array): void {
    if (this.#isOver) return
    this.reads++
    countCopiedBytes(bytes.length)
    const { macs } = this.#options
    try {
      if (macs === undefined) this.#add(bytes)
      else for (const verified of macs.verifier.verify(bytes)) this.#add(verified)
    } catch (error) {
      this.#fail(error)
    }
    this.#work(sliceMs)
  }

  #add(chunk: Uint8Array): void {
    if (this.#chunk !== undefined || this.#chunks.length > 0) this.#chunks.push(chunk)
    else {
      this.#chunk = chunk
      this.#options.reader.feed(chunk)
    }
  }

  /** Stops handling incoming messages until `release()` is called. */
  hold(): void {
    this.#isHeld = true
  }

  release(): void {
    this.#isHeld = false
    this.#work(sliceMs)
  }

  /** Schedules a flush for the end of the current callback, so that all its writes are sent together. */
  flushSoon(): void {
    if (this.#options.writer.length >= largeOutputBytes) this.flush()
    if (this.#isFlushing) return
    this.#isFlushing = true
    if (!followUps.add(this.#flushDue)) process.nextTick(this.#flushDue)
  }

  readonly #flushDue = (): void => {
    this.#isFlushing = false
    this.flush()
  }

  /** Writes the buffered output to the socket now. Under backpressure, small output is sent when the socket drains. */
  flush(): void {
    const { writer, pool, sent } = this.#options
    const socket = this.#socket
    if (writer.length === 0 || (this.#isBehind && writer.length < largeOutputBytes) || !socket.writable) return
    if (writer.isLent) {
      const { bytes, buffer } = writer.handOver()
      this.#write(bytes, () => pool.give(buffer))
      countCopiedBytes(bytes.length)
    } else {
      this.#write(this.#view.of(writer))
      // The buffer can be reused only if the kernel accepted all of it. If the socket still references it, the writer
      // needs a new one.
      if (socket.writableLength === 0) writer.clear()
      else writer.take()
    }
    sent?.()
  }

  /**
   * Writes bytes to the socket, with MAC headers if the connection has MACs. The socket is corked so that all
   * segments go out in one write.
   */
  #write(bytes: Uint8Array, written?: () => void): void {
    const { socket, macs } = this.#options
    if (macs === undefined) return void socket.write(bytes, written)
    const parts = macs.signer.sign(bytes)
    if (parts.length === 1) return void socket.write(parts[0], written)
    socket.cork()
    for (const part of parts) socket.write(part, part === parts.at(-1) ? written : undefined)
    socket.uncork()
  }

  /** Sends the buffered output and then closes the connection. */
  finish(): void {
    this.#isOver = true
    this.flush()
    this.#socket.end(() => this.#socket.destroy())
  }

  destroy(): void {
    this.#socket.destroy()
  }

  get #isBehind(): boolean {
    return this.#socket.writableLength > unreadBytesMax
  }

  get #mayHandle(): boolean {
    if (this.#isClosed) return true
    return !this.#isHeld && !this.#isDeferred && !(this.#options.side === 'server' && this.#isBehind)
  }

  /** Handles received messages for at most `forMs`. The socket is paused until the backlog has been handled. */
  #work(forMs: number): void {
    if (this.#isWorking || this.#isOver) return
    if (acceptBurst.isActive && !this.#options.isUrgent && !this.#isDeferred) this.#defer()
    this.#isWorking = true
    const slice = this.#slice
    slice.begin(forMs)
    followUps.begin()
    try {
      while (this.#mayHandle && !this.#isOver && this.#next()) {
        this.#options.onMessage()
        if (slice.isOver()) this.#defer()
      }
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#isWorking = false
      followUps.end()
    }
    // Pause the socket while messages cannot be handled. During `hold()`, do so only if input is already waiting,
    // because a paused socket would not report that the peer has disconnected.
    const isLeft = this.#chunks.length > 0 || this.#options.reader.unread > 0
    if (!this.#mayHandle && (isLeft || !this.#isHeld)) this.#socket.pause()
    else if (this.#socket.isPaused()) this.#socket.resume()
  }

  #fail(error: unknown): void {
    if (!(error instanceof RingholdError)) throw error
    this.#isOver = true
    this.#options.failed(error)
  }

  /** Advances the reader to the next message. Returns false when all received data has been consumed. */
  #next(): boolean {
    const { reader } = this.#options
    for (;;) {
      if (this.#chunk !== undefined) {
        if (reader.next()) return true
        // Free the chunk explicitly. During bulk transfers of entries, these buffers would otherwise trigger many
        // garbage collections per second.
        freeRead(this.#chunk, reader.recordsRead)
      }
      this.#chunk = this.#chunks.shift()
      if (this.#chunk === undefined) return false
      reader.feed(this.#chunk)
    }
  }

  #defer(): void {
    this.#isDeferred = true
    const resume = (): void => {
      this.#isDeferred = false
      this.#work(sliceMs)
    }
    if (this.#options.isUrgent) setImmediate(resume)
    else acceptBurst.whenOver(resume)
  }

  #close(): void {
    this.#isClosed = true
    this.#work(Number.POSITIVE_INFINITY)
    this.#isOver = true
    this.#options.reader.close()
    this.#options.closed()
  }
}

/**
 * The minimum time between two `process.cpuUsage()` calls within a time slice, because the call itself costs CPU time.
 */
const cpuCheckGapMs = 1

/**
 * Limits how long a connection may handle messages in one go. The first half of the limit is wall-clock time, and the
 * second half is CPU time. With the wall clock alone, the time could run out on a busy machine before any work is done.
 */
class WorkSlice {
  #halfMs = 0
  #nextCheckAt = 0
  #begun: NodeJS.CpuUsage | undefined

  begin(ms: number): void {
    this.#begun = undefined
    this.#halfMs = ms / 2
    this.#nextCheckAt = performance.now() + this.#halfMs
  }

  isOver(): boolean {
    const now = performance.now()
    if (now < this.#nextCheckAt) return false
    this.#begun ??= process.cpuUsage()
    const { user, system } = process.cpuUsage(this.#begun)
    const leftMs = this.#halfMs - (user + system) / 1_000
    this.#nextCheckAt = now + Math.max(leftMs, cpuCheckGapMs)
    return leftMs <= 0
  }
}
