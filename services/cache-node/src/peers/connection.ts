/**
 * A connection between two nodes, as either of them has it.
 *
 *      socket ─► chunk ─► reader ─► take, take, take … 5 ms ─ pause ─ the next turn ─► take …
 *      writer ─► all that is written in one go of the event loop leaves in one write ─► socket
 *
 * What comes in one read may be worth tens of milliseconds of work: it is taken in slices, and clients and other peers
 * have their turns in between. Nothing is taken while hold() says so, nor, on the side that answers, while the other side
 * is behind with reading the replies.
 */
import type { Duplex } from 'node:stream'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { PeerBufferPool } from '../net/peer-buffer-pool.ts'
import { sliceMs } from '../net/slice.ts'
import { freeRead } from '../runtime/tuning/free.ts'
import { lendReads } from '../runtime/tuning/lent-reads.ts'
import type { Bond } from './keyring.ts'
import type { MessageReader, MessageWriter } from './protocol.ts'

export interface ConnectionOptions {
  readonly socket: Duplex
  readonly reader: Pick<
    MessageReader<unknown, unknown>,
    'feed' | 'next' | 'close' | 'copiesRead' | 'chunk' | 'unread' | 'keepChunk'
  >
  /** It outlives the connection: what has not left is its owner's to send again. */
  readonly writer: Pick<MessageWriter<never, never>, 'length' | 'bytes' | 'isLent' | 'handOver' | 'take' | 'clear'>
  readonly pool: Pick<PeerBufferPool, 'give'>
  /** What both sides seal their writes with. Default: they do not. */
  readonly bond?: Bond | undefined
  /** The side that asks reads on while the other is behind: else two nodes could wait for each other. */
  readonly side: 'asks' | 'answers'
  /** Takes the message in which the reader stands. */
  readonly take: () => void
  /** Called when all that was written has gone to the socket. */
  readonly sent?: () => void
  /** Called once, with what could not be read or was thrown by take; nothing is taken any more. */
  readonly failed: (error: RingholdError) => void
  /** Called once, when all that came before the end has been taken. */
  readonly closed: () => void
}

/** unreadBytesMax is how much may wait in a socket for the other side before no more is put into it. */
export const unreadBytesMax = 1_048_576

export class Connection {
  /** How often something has come. */
  reads = 0
  readonly #options: ConnectionOptions
  readonly #socket: Duplex
  #chunks: Uint8Array[] = []
  /** The chunk that is being read. */
  #chunk: Uint8Array | undefined
  #isWorking = false
  #isPutOff = false
  #isHeld = false
  /** Nothing comes any more, but what came is still taken; and: nothing is. */
  #isClosed = false
  #isOver = false
  #isFlushing = false

  constructor(options: ConnectionOptions) {
    const { socket } = options
    this.#options = options
    this.#socket = socket
    socket.on('data', (chunk: Uint8Array) => this.receive(chunk))
    lendReads(socket, (chunk) => this.receiveLent(chunk))
    socket.on('drain', () => {
      this.flush()
      this.#work(sliceMs)
    })
    socket.on('end', () => socket.end())
    // What is wrong with a socket shows in its close, which always follows.
    socket.on('error', () => {})
    socket.on('close', () => this.#close())
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  /** receive takes a chunk, for good. */
  receive(chunk: Uint8Array): void {
    // Not as a Buffer: its views take several times as long to make.
    this.#receive(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length))
  }

  /** receiveLent takes a chunk that is good until it returns: what cannot be taken now is copied. */
  receiveLent(chunk: Uint8Array): void {
    this.#receive(chunk)
    if (this.#chunk === undefined && this.#chunks.length === 0) return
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
    const { bond } = this.#options
    try {
      if (bond === undefined) this.#chunks.push(bytes)
      else this.#chunks.push(...bond.unsealer.unseal(bytes))
    } catch (error) {
      this.#fail(error)
    }
    this.#work(sliceMs)
  }

  /** hold takes nothing more, until release(). */
  hold(): void {
    this.#isHeld = true
  }

  release(): void {
    this.#isHeld = false
    this.#work(sliceMs)
  }

  /** flushSoon sends what was written, with what else is written until the present callback is over. */
  flushSoon(): void {
    if (this.#isFlushing) return
    this.#isFlushing = true
    if (!this.#isWorking) process.nextTick(this.#flushDue)
  }

  readonly #flushDue = (): void => {
    if (!this.#isFlushing) return
    this.#isFlushing = false
    this.flush()
  }

  /** flush sends what was written now, unless the other side is behind: then it leaves when that has caught up. */
  flush(): void {
    const { writer, pool, sent } = this.#options
    const socket = this.#socket
    if (writer.length === 0 || this.#isBehind || !socket.writable) return
    if (writer.isLent) {
      const { bytes, buffer } = writer.handOver()
      this.#write(bytes, () => pool.give(buffer))
    } else {
      this.#write(writer.bytes)
      // What the system has taken at once may be overwritten; what waits in the socket may not.
      if (socket.writableLength === 0) writer.clear()
      else writer.take()
    }
    sent?.()
  }

  /** What is sealed leaves in one go all the same. */
  #write(bytes: Uint8Array, written?: () => void): void {
    const { socket, bond } = this.#options
    if (bond === undefined) return void socket.write(bytes, written)
    const parts = bond.sealer.seal(bytes)
    if (parts.length === 1) return void socket.write(parts[0], written)
    socket.cork()
    for (const part of parts) socket.write(part, part === parts.at(-1) ? written : undefined)
    socket.uncork()
  }

  /** finish sends what was written and closes the connection. */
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

  get #mayTake(): boolean {
    if (this.#isClosed) return true
    return !this.#isHeld && !this.#isPutOff && !(this.#options.side === 'answers' && this.#isBehind)
  }

  /** Takes what has come, for so long at most; nothing is read from the socket before all of that is taken. */
  #work(forMs: number): void {
    if (this.#isWorking || this.#isOver) return
    this.#isWorking = true
    const slice = new WorkSlice(forMs)
    try {
      while (this.#mayTake && !this.#isOver && this.#next()) {
        this.#options.take()
        if (slice.isOver()) this.#putOff()
      }
    } catch (error) {
      this.#fail(error)
    }
    this.#isWorking = false
    this.#flushDue()
    // A socket that is paused does not tell that it was closed.
    const isLeft = this.#chunks.length > 0 || this.#options.reader.unread > 0
    if (!this.#mayTake && (isLeft || !this.#isHeld)) this.#socket.pause()
    else if (this.#socket.isPaused()) this.#socket.resume()
  }

  #fail(error: unknown): void {
    if (!(error instanceof RingholdError)) throw error
    this.#isOver = true
    this.#options.failed(error)
  }

  /** Goes to the next message; false when all that came is used up. */
  #next(): boolean {
    const { reader } = this.#options
    for (;;) {
      if (this.#chunk !== undefined) {
        if (reader.next()) return true
        // Left to the collector, the memory of what moves entries would come for it many times a second.
        freeRead(this.#chunk, reader.copiesRead)
      }
      this.#chunk = this.#chunks.shift()
      if (this.#chunk === undefined) return false
      reader.feed(this.#chunk)
    }
  }

  #putOff(): void {
    this.#isPutOff = true
    setImmediate(() => {
      this.#isPutOff = false
      this.#work(sliceMs)
    })
  }

  #close(): void {
    this.#isClosed = true
    this.#work(Number.POSITIVE_INFINITY)
    this.#isOver = true
    this.#options.reader.close()
    this.#options.closed()
  }
}

/** Asking for processor time takes some itself: not more often than so, however little of a slice is left. */
const lookGapMs = 1

/**
 * The second half of a slice is processor time: where the machine is busy, a turn takes long by the clock whatever is done
 * in it, and who then did a fraction of its work in each would never be done.
 */
class WorkSlice {
  readonly #halfMs: number
  #nextLookAt: number
  #begun: NodeJS.CpuUsage | undefined

  constructor(ms: number) {
    this.#halfMs = ms / 2
    this.#nextLookAt = performance.now() + this.#halfMs
  }

  isOver(): boolean {
    const now = performance.now()
    if (now < this.#nextLookAt) return false
    this.#begun ??= process.cpuUsage()
    const { user, system } = process.cpuUsage(this.#begun)
    const leftMs = this.#halfMs - (user + system) / 1_000
    this.#nextLookAt = now + Math.max(leftMs, lookGapMs)
    return leftMs <= 0
  }
}
