/**
 * Tracks the open streams of one listener. Once per second it closes those that have gone silent (idle clients send
 * pings), have not completed the handshake, or do not read their replies.
 */
import type { Duplex } from 'node:stream'
import { TurnClock } from '../net/slice.ts'
import { CommandStream } from './command-stream.ts'
import type { SessionHandler } from './handler.ts'

/** The timeouts of a stream, in milliseconds. */
export interface StreamPatience {
  /** The time allowed for the client's hello frame to arrive. */
  readonly greetingMs: number
  /** How long the client may send nothing. An idle client pings four times in this period. */
  readonly silenceMs: number
  /** How long the client may go without reading any of its pending replies. */
  readonly stuckMs: number
  /** The interval between timeout checks. A timeout can fire this much later. */
  readonly lookMs: number
}

export const defaultStreamPatience: StreamPatience = {
  greetingMs: 10_000,
  silenceMs: 60_000,
  stuckMs: 10_000,
  lookMs: 1_000,
}

/** The grace period between asking a stream to close and destroying it. */
const endingMs = 1_000

export interface StreamsOptions {
  readonly patience?: StreamPatience
  /** Returns the monotonic time in milliseconds. Default: performance.now. */
  readonly now?: () => number
}

export class Streams {
  readonly #patience: StreamPatience
  readonly #now: () => number
  readonly #turns = new TurnClock()
  readonly #open = new Set<CommandStream>()
  #looks: NodeJS.Timeout | undefined
  #isClosing = false

  constructor({ patience = defaultStreamPatience, now = () => performance.now() }: StreamsOptions = {}) {
    this.#patience = patience
    this.#now = now
  }

  /** The number of open streams. */
  get size(): number {
    return this.#open.size
  }

  /** Bytes waiting in the output buffers of all streams. */
  get unsentBytes(): number {
    let bytes = 0
    for (const stream of this.#open) bytes += stream.unsentBytes
    return bytes
  }

  /** Starts a stream on an upgraded socket. `head` holds any bytes that arrived after the upgrade request. */
  add(socket: Duplex, head: Uint8Array, handler: SessionHandler): void {
    const stream = new CommandStream({ socket, handler, turns: this.#turns, now: this.#now }, head)
    this.#open.add(stream)
    this.#looks ??= setInterval(() => this.#look(), this.#patience.lookMs).unref()
    socket.on('close', () => {
      this.#open.delete(stream)
      if (this.#open.size > 0) return
      clearInterval(this.#looks)
      this.#looks = undefined
    })
    if (this.#isClosing) stream.session.sayGoodbye()
  }

  /** Notifies all connected clients that the ring has changed. */
  tellRing(ring: string): void {
    for (const { session } of this.#open) session.tellRing(ring)
  }

  /** Closes all streams that use `handler`, after a grace period for commands in flight, and then calls `ended`. */
  endOf(handler: SessionHandler, ended: () => void): void {
    const ending = [...this.#open].filter((stream) => stream.handler === handler)
    for (const { session } of ending) session.sayGoodbye()
    setTimeout(() => {
      for (const stream of ending) stream.destroy()
      ended()
    }, endingMs).unref()
  }

  /** Asks all clients to stop sending commands and to disconnect once they have their replies. */
  sayGoodbye(): void {
    this.#isClosing = true
    for (const { session } of this.#open) session.sayGoodbye()
  }

  /** Closes all open streams immediately. */
  destroy(): void {
    for (const stream of this.#open) stream.destroy()
  }

  #look(): void {
    const now = this.#now()
    const { greetingMs, silenceMs, stuckMs } = this.#patience
    for (const stream of this.#open) {
      const isMute = stream.session.client === undefined && now - stream.openedMs > greetingMs
      if (isMute || stream.silentMs(now) > silenceMs || stream.stuckMs(now) > stuckMs) stream.destroy()
    }
  }
}
