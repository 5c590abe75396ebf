/**
 * Tracks one listener's open streams, which are client connections upgraded for commands or pub/sub. Once per second
 * it closes those that have gone silent (idle clients send pings), or have not completed the handshake.
 */
import { performance } from 'node:perf_hooks'
import type { Duplex } from 'node:stream'
import type { ClientReaderOptions } from '../net/client-reader.ts'
import { SocketTransport } from '../net/socket-transport.ts'
import { LoopCounter } from '../net/time-slice.ts'
import { ChannelStream, type ChannelStreamOptions } from './channel-stream.ts'
import type { SessionHandler } from './handler.ts'
import { Session } from './session.ts'

/** The timeouts of a stream, in milliseconds. */
export interface StreamTimeouts {
  /** The time allowed for the client's hello frame to arrive. */
  readonly handshakeMs: number
  /** How long the client may neither send nor read. An idle client pings four times in this period. */
  readonly silenceMs: number
  /** The interval between timeout checks. A timeout can fire this much later. */
  readonly checkMs: number
}

export const defaultStreamTimeouts: StreamTimeouts = {
  handshakeMs: 10_000,
  silenceMs: 60_000,
  checkMs: 1_000,
}

/** The grace period between asking a stream to close and destroying it. */
const closeGraceMs = 1_000

export interface StreamsOptions {
  readonly timeouts?: StreamTimeouts
  /** Returns the monotonic time in milliseconds. Default: performance.now. */
  readonly now?: () => number
}

type Stream = Session | ChannelStream

export class Streams {
  readonly #timeouts: StreamTimeouts
  readonly #now: () => number
  readonly #loop = new LoopCounter()
  readonly #open = new Map<Stream, SocketTransport>()
  #checkTimer: NodeJS.Timeout | undefined
  #isClosing = false

  constructor({ timeouts = defaultStreamTimeouts, now = () => performance.now() }: StreamsOptions = {}) {
    this.#timeouts = timeouts
    this.#now = now
  }

  /** The number of open streams. */
  get size(): number {
    return this.#open.size
  }

  /** Bytes waiting in the output buffers of all streams. */
  get unsentBytes(): number {
    let bytes = 0
    for (const { unsentBytes } of this.#open.values()) bytes += unsentBytes
    return bytes
  }

  /** Starts a stream on an upgraded socket. `head` holds any bytes that arrived after the upgrade request. */
  add(socket: Duplex, head: Uint8Array, handler: SessionHandler): void {
    this.#start(socket, head, (options) => {
      const session = new Session({ ...options, handler, record: handler.recordOf?.(socket) })
      session.sendHello()
      return session
    })
  }

  /** Starts a pub/sub connection like `add`. Returns a function that closes it after a grace period for the move. */
  addChannels(options: Omit<ChannelStreamOptions, keyof ClientReaderOptions>, head: Uint8Array): () => void {
    const stream = this.#start(options.socket, head, (reading) => new ChannelStream({ ...options, ...reading }))
    return () => this.#closeGracefully([stream])
  }

  #start(socket: Duplex, head: Uint8Array, create: (options: ClientReaderOptions) => Stream): Stream {
    const transport = new SocketTransport(socket, this.#now)
    const stream = create({ transport, loop: this.#loop, now: this.#now })
    transport.listen(stream)
    this.#open.set(stream, transport)
    this.#checkTimer ??= setInterval(() => this.#checkTimeouts(), this.#timeouts.checkMs).unref()
    socket.on('close', () => {
      this.#open.delete(stream)
      if (this.#open.size > 0) return
      clearInterval(this.#checkTimer)
      this.#checkTimer = undefined
    })
    if (head.length > 0) stream.receive(head)
    if (this.#isClosing) stream.sendGoodbye()
    return stream
  }

  /** Notifies all connected clients that the ring has changed. */
  notifyRingChange(ring: string): void {
    for (const stream of this.#open.keys()) stream.notifyRingChange(ring)
  }

  /** Closes all streams that use `handler`, after a grace period for commands in flight, and then calls `onClosed`. */
  closeAllOf(handler: SessionHandler, onClosed: () => void): void {
    const ending = [...this.#open.keys()].filter((stream) => stream instanceof Session && stream.handler === handler)
    this.#closeGracefully(ending, onClosed)
  }

  #closeGracefully(ending: readonly Stream[], onClosed?: () => void): void {
    for (const stream of ending) stream.sendGoodbye()
    setTimeout(() => {
      for (const stream of ending) this.#open.get(stream)?.abort()
      onClosed?.()
    }, closeGraceMs).unref()
  }

  /** Asks all clients to stop sending commands and to disconnect once they have their replies. */
  sendGoodbye(): void {
    this.#isClosing = true
    for (const stream of this.#open.keys()) stream.sendGoodbye()
  }

  /** Closes all open streams immediately. */
  destroy(): void {
    for (const stream of this.#open.keys()) stream.destroy()
  }

  #checkTimeouts(): void {
    const now = this.#now()
    const { handshakeMs, silenceMs } = this.#timeouts
    for (const [stream, transport] of this.#open) {
      const isHandshakeOverdue = !stream.hasHandshake && now - transport.openedMs > handshakeMs
      if (isHandshakeOverdue || transport.silentMs(now) > silenceMs) stream.destroy()
    }
  }
}
