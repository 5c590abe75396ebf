/**
 * A stream is one upgraded connection to a node: frames out, frames in, answers in any order.
 *
 *      submit ─► queue ─► one write        at once when the client has nothing else under way: a lone call pays no wait;
 *                                          else with all that comes in this turn of the event loop, or in several writes
 *
 * What does not fit into the socket stays in the queue, where it can still be cancelled without having been sent. What the
 * system refuses goes back there: the connection has broken, which the system knows before the event loop tells. A stream
 * does not keep the process alive.
 *
 * Firewalls, balancers and machines that were replaced forget connections without a word. So whoever owes an answer is pinged,
 * and given up when nothing at all comes within a second: what was under way is sent again over a new connection. A stream on
 * which a call waited in vain gets no more of them before that.
 */

import type { Duplex } from 'node:stream'
import {
  allCapabilities,
  FrameWriter,
  type Hello,
  type Limits,
  RingholdError,
  writeAsk,
  writeHello,
  writeSignal,
} from '../protocol/index.ts'
import { clearInterval, now, setImmediate, setInterval } from '../time/timers.ts'
import { flushMin, flushSizeOf } from '../tuning/flush-size.ts'
import { type Attempt, isRefused, sendingOf, type Unanswered, writeAttempt } from './attempt.ts'
import { brokenOff, misunderstood } from './broken-off.ts'
import type { InvalidationListener } from './invalidation-stream.ts'
import { InvalidationStream } from './invalidation-stream.ts'
import { PendingRequests, pendingMax } from './pending-requests.ts'
import type { Opened } from './upgrade.ts'

/** While so much waits in the socket, nothing more is written. */
const outputBytesHigh = 1_048_576
/** So much is put together for one write. */
const writeBytes = 262_144
/** How often a stream looks whether the node owes it something, and after how many of these times without a byte it is given up. */
export const checkMs = 200
export const silentChecksMax = 3
/** A slow line has one more of them for so many bytes that are on their way. */
const bytesInCheck = 262_144
/** A stream at rest pings after so many. */
const restingChecksMax = 75

export interface StreamOptions {
  readonly url: string
  readonly limits: Limits
  /** The number of the client, see Hello. */
  readonly client?: number | undefined
  /** The near caches that are told of changes. Default: none. */
  readonly near?: InvalidationListener | undefined
  /** How many calls of the client are under way. Default: those of this stream. */
  readonly underWay?: { readonly calls: number } | undefined
  /** Called with the checksum of the node's ring: at first, and when it has changed. */
  readonly onRing: (ring: string) => void
  readonly onHello?: ((hello: Hello) => void) | undefined
  /** Called once when the stream takes nothing more: the node leaves, or the connection is closed. */
  readonly onGone: (stream: Stream) => void
}

export class Stream {
  readonly #options: StreamOptions
  readonly #socket: Duplex
  readonly #head: Uint8Array
  readonly #writer = new FrameWriter()
  readonly #pending: PendingRequests
  readonly #checks: NodeJS.Timeout
  readonly #flushNow = () => {
    this.#isScheduled = false
    this.#flush()
  }
  readonly #feed: InvalidationStream | undefined
  #queue: Attempt[] = []
  /** What the node knows; undefined before it has greeted: nothing is sent until then. */
  #knows: number | undefined
  /** Whether that is all that this client knows: then it takes every command. */
  #isCurrent = false
  #sweepAt = pendingMax
  #isScheduled = false
  #isGone = false
  #isClosing = false
  /** Checks since something came, and whether a ping is to be answered. */
  #silentChecks = 0
  #isPinged = false
  #heardMs = now()
  /** What was written since something came. */
  #unheardBytes = 0
  readonly #closed: Promise<void>

  constructor({ socket, head, listen }: Opened, options: StreamOptions) {
    this.#socket = socket
    this.#head = head
    this.#options = options
    this.#feed = options.near && new InvalidationStream(options.near, (id) => this.#ask(id))
    this.#pending = new PendingRequests({
      valueBytesMax: options.limits.valueBytesMax,
      onRing: options.onRing,
      onHello: (hello) => {
        this.#knows = hello.knows
        this.#isCurrent = (hello.knows & allCapabilities) === allCapabilities
        options.onHello?.(hello)
      },
      onGoodbye: () => this.#leave(),
      onNews: (news) => this.#feed?.take(news),
    })
    // In the check phase, after the sockets were read: this process may have stood still.
    this.#checks = setInterval(() => setImmediate(() => this.#check()), checkMs).unref()
    listen((chunk) => this.#receive(chunk))
    socket.on('drain', () => this.#flush())
    socket.on('end', () => socket.destroy())
    socket.on('error', (cause) => this.#break(cause))
    this.#closed = new Promise((resolve) => {
      socket.on('close', () => {
        this.#break()
        resolve()
      })
    })
    writeHello(this.#writer, { limits: options.limits, name: '', ring: '', client: options.client })
    this.#write()
  }

  /** begin reads what came together with the upgrade. That may be a goodbye: whoever keeps the stream must know it before. */
  begin(): void {
    if (this.#head.length > 0) this.#receive(this.#head)
  }

  /** load is how many attempts are under way. */
  get load(): number {
    return this.#pending.size + this.#queue.length
  }

  /** owesSince tells whether an answer is outstanding and nothing came since then. */
  owesSince(sinceMs: number): boolean {
    return this.load > 0 && this.#heardMs < sinceMs
  }

  submit(attempt: Attempt): void {
    if (this.#isLone()) {
      // Past the queue: to empty an array takes the engine as long as to write the frame.
      this.#put(attempt)
      if (!this.#write()) this.#queue.push(this.#takenBack(attempt))
      return
    }
    if (this.#queue.length >= this.#sweepAt) this.#sweep()
    const queued = this.#queue.push(attempt)
    if (queued % flushMin === 0 && this.#isWorthWriting(queued)) this.#flush()
    else if (!this.#isScheduled) {
      this.#isScheduled = true
      setImmediate(this.#flushNow)
    }
  }

  /** close resolves when all is answered and the connection is closed. */
  close(): Promise<void> {
    this.#leave()
    return this.#closed
  }

  /** destroy breaks the connection: what is under way fails. */
  destroy(): Promise<void> {
    this.#socket.destroy()
    return this.#closed
  }

  /** Whether what is submitted has no other to leave with. */
  #isLone(): boolean {
    return (
      this.load === 0 &&
      this.#knows !== undefined &&
      !this.#isScheduled &&
      this.#underWay() <= 1 &&
      this.#socket.writableLength < outputBytesHigh
    )
  }

  #isWorthWriting(commands: number): boolean {
    // What finds others in the socket would only wait there.
    return commands >= flushSizeOf(this.#underWay()) && this.#socket.writableLength === 0
  }

  #underWay(): number {
    return this.#options.underWay?.calls ?? this.load
  }

  #flush(): void {
    if (this.#knows === undefined) return
    const queue = this.#queue
    let sent = 0
    let next = 0
    const pending = this.#pending
    while (next < queue.length && pending.size < pendingMax && this.#socket.writableLength < outputBytesHigh) {
      while (next < queue.length && pending.size < pendingMax && this.#writer.length < writeBytes)
        this.#put(queue[next++] as Attempt)
      if (!this.#write()) break
      sent = next
    }
    for (let at = sent; at < next; at++) this.#takenBack(queue[at] as Attempt)
    if (sent === queue.length) queue.length = 0
    else if (sent > 0) this.#queue = queue.slice(sent)
    if (pending.size === pendingMax && !pending.isAwaited)
      this.#break(new Error(`${pendingMax} responses are outstanding`))
  }

  /** Those under way are bounded by the executor; those that were cancelled are not. */
  #sweep(): void {
    this.#queue = this.#queue.filter(({ isCancelled }) => !isCancelled)
    this.#sweepAt = Math.max(pendingMax, 2 * this.#queue.length)
  }

  #put(attempt: Attempt): void {
    const knows = this.#knows as number
    if (attempt.isCancelled) return
    if (!this.#isCurrent && isRefused(attempt, knows, this.#options.url)) return
    this.#pending.take(attempt)
    const { command } = attempt
    const isUsual = this.#isCurrent && (command.type !== 'get' || command.watch === undefined)
    writeAttempt(this.#writer, attempt, knows, isUsual ? attempt : sendingOf(attempt, knows, this.#feed))
  }

  /** Asks the node whether it has told of all changes. */
  #ask(id: number): void {
    writeAsk(this.#writer, id)
    this.#write()
  }

  /** An attempt that was put and not sent. */
  #takenBack(attempt: Attempt): Attempt {
    this.#pending.give(attempt.id)
    attempt.id = 0
    return attempt
  }

  /** Sends what was put; false where the system refuses it, of which it has taken nothing then. */
  #write(): boolean {
    if (this.#writer.length === 0) return true
    // The other side has ended it, of which the event loop tells later.
    if (this.#socket.destroyed) {
      this.#writer.clear()
      return false
    }
    this.#unheardBytes += this.#writer.length
    this.#socket.write(this.#writer.bytes)
    // What the system has taken at once may be overwritten; what waits in the socket may not.
    if (this.#socket.writableLength === 0) this.#writer.clear()
    else this.#writer.take()
    return this.#socket.errored === null
  }

  #receive(chunk: Uint8Array): void {
    this.#silentChecks = 0
    this.#isPinged = false
    this.#heardMs = now()
    this.#unheardBytes = 0
    try {
      this.#pending.receive(chunk)
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      this.#break(error)
    }
    // What had no room until something was answered.
    if (this.#queue.length > 0 && !this.#isScheduled) this.#flush()
    if (this.#isClosing) this.#endWhenDone()
  }

  #check(): void {
    this.#silentChecks++
    if (this.#isPinged) {
      const allowed = silentChecksMax + this.#unheardBytes / bytesInCheck
      if (this.#silentChecks > allowed) this.#break(new Error('the node did not respond to a ping'))
    } else if (this.#silentChecks > (this.load > 0 ? 1 : restingChecksMax)) {
      this.#isPinged = true
      this.#silentChecks = 0
      writeSignal(this.#writer, 'ping')
      this.#write()
    }
  }

  /** Takes nothing more, and closes when all is answered. */
  #leave(): void {
    this.#isClosing = true
    this.#goneOnce()
    this.#endWhenDone()
  }

  #endWhenDone(): void {
    if (this.load === 0 && !this.#socket.writableEnded) this.#socket.end()
  }

  #goneOnce(): void {
    if (this.#isGone) return
    this.#isGone = true
    this.#options.onGone(this)
  }

  #break(cause?: Error): void {
    clearInterval(this.#checks)
    this.#feed?.end()
    this.#socket.destroy()
    this.#goneOnce()
    const sent = this.#pending.clear()
    const queued = this.#queue
    this.#queue = []
    for (const attempt of sent) if (!attempt.isCancelled) attempt.fail(this.#failureOf(true, cause))
    for (const attempt of queued) if (!attempt.isCancelled) attempt.fail(this.#failureOf(false, cause))
  }

  #failureOf(isSent: boolean, cause: Error | undefined): Unanswered {
    const { url } = this.#options
    return isSent && cause instanceof RingholdError ? misunderstood(url, cause) : brokenOff(url, { isSent, cause })
  }
}
