/**
 * Tracks the open streams of one listener. Once per second it closes those that have gone silent (idle clients send
 * pings), have not completed the handshake, or do not read their replies.
 */
import type { Duplex } from 'node:stream'
import { TurnClock } from '../net/slice.ts'
import { CommandStream } from './command-stream.ts'
import type { SessionHandler } from './handler.ts'

/** StreamPatience is how long things may take, in milliseconds. */
export interface StreamPatience {
  /** Until the other side has greeted. */
  readonly greetingMs: number
  /** Without a byte from the other side, which pings four times in this time. */
  readonly silenceMs: number
  /** Without the other side taking any of the answers that lie ready for it. */
  readonly stuckMs: number
  /** Between two looks: limits are late by that at most. */
  readonly lookMs: number
}

export const defaultStreamPatience: StreamPatience = {
  greetingMs: 10_000,
  silenceMs: 60_000,
  stuckMs: 10_000,
  lookMs: 1_000,
}

/** For how long a stream that is ended may go on. */
const endingMs = 1_000

export interface StreamsOptions {
  readonly patience?: StreamPatience
  /** Milliseconds on the monotonic clock. Default: performance.now. */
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

  /** size is how many are open. */
  get size(): number {
    return this.#open.size
  }

  /** unsentBytes is what lies ready for those who have not read it yet. */
  get unsentBytes(): number {
    let bytes = 0
    for (const stream of this.#open) bytes += stream.unsentBytes
    return bytes
  }

  /** add makes a stream of a socket that was upgraded; `head` is what came behind the request already. */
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

  /** tellRing passes on that the node has another ring. */
  tellRing(ring: string): void {
    for (const { session } of this.#open) session.tellRing(ring)
  }

  /** endOf ends the streams with this handler: they have a moment for what is under way, then `ended` is called. */
  endOf(handler: SessionHandler, ended: () => void): void {
    const ending = [...this.#open].filter((stream) => stream.handler === handler)
    for (const { session } of ending) session.sayGoodbye()
    setTimeout(() => {
      for (const stream of ending) stream.destroy()
      ended()
    }, endingMs).unref()
  }

  /** sayGoodbye asks everybody to send nothing more, and to close when they have their answers. */
  sayGoodbye(): void {
    this.#isClosing = true
    for (const { session } of this.#open) session.sayGoodbye()
  }

  /** destroy closes all that are open. */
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
