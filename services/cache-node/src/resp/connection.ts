/**
 * One connection of a Redis client:
 *
 *      socket ─► parser ─► client ─► pipeline ─► output ─► one write per batch of replies
 *
 * A connection uses at most one time slice of an event-loop iteration. It stops executing commands while its client
 * does not read the replies, and stops reading when it holds too much input.
 */
import type { Socket } from 'node:net'
import type { Authorizer } from '../auth/authorizer.ts'
import { acceptBurst } from '../net/accept-burst.ts'
import type { BufferPools } from '../net/buffer-pools.ts'
import type { Overload } from '../net/load-shedding.ts'
import { type LoopCounter, TimeSlice } from '../net/time-slice.ts'
import { outputBytesMax, SocketTransport } from '../session/command-stream.ts'
import { Access } from './access.ts'
import { Client } from './client.ts'
import type { ServerInfo } from './commands/command.ts'
import type { Backend, Caller } from './execution/backend.ts'
import { Output } from './execution/output.ts'
import { Pipeline } from './execution/pipeline.ts'
import { type Part, Sequence } from './execution/steps.ts'
import type { Updates } from './execution/updates.ts'
import type { InputBudget, InputHolder } from './input-budget.ts'
import { HttpRequestError, ProtocolError } from './wire/errors.ts'
import { RequestParser } from './wire/parser.ts'

/**
 * How much input a connection buffers while its client does not read replies. Many clients send a whole pipeline before
 * they read, and would otherwise wait for the node while the node waits for them.
 */
export const readAheadBytesMax = 16_777_216
/** A connection starts no further request while its unanswered requests have this many bytes. */
export const inFlightBytesMax = 4_194_304
/** How much input a connection buffers while it waits for other nodes or for its next time slice. */
const bufferedBytes = 65_536
/** How many steps a connection starts before it checks again whether its time slice is used up. */
const partsBetweenChecks = 32

/** The timeouts of a connection, in milliseconds. As in Redis, an idle connection stays open. */
export interface RespTimeouts {
  /** The time allowed for a TLS handshake. */
  readonly handshakeMs: number
  /** The time allowed to authenticate, and the longest pause in the middle of a request. */
  readonly requestMs: number
  /** How long a client may neither read its pending replies nor send anything. */
  readonly stuckMs: number
  /** How long a silent client may hold input memory for which other clients are waiting. */
  readonly stalledMs: number
  /** How long a client may be silent without closing its side, after the node has sent its last reply. */
  readonly lingerMs: number
  /** The interval between timeout checks. A timeout can fire this much later. */
  readonly checkMs: number
}

export const defaultRespTimeouts: RespTimeouts = {
  handshakeMs: 8_000,
  requestMs: 30_000,
  stuckMs: 10_000,
  stalledMs: 3_000,
  lingerMs: 1_000,
  checkMs: 1_000,
}

/** The objects and settings that all connections of the Redis port share. */
export interface Shared {
  readonly backend: Backend
  readonly authorizer: Authorizer
  readonly pools: BufferPools
  readonly updates: Updates
  readonly budget: InputBudget
  readonly overload: Pick<Overload, 'sheds'>
  readonly loop: LoopCounter
  readonly timeouts: RespTimeouts
  readonly counters: { commands: number; errors: number }
  readonly facts: () => ServerInfo
}

export class Connection implements Caller, InputHolder {
  readonly onBudget = (): void => this.#workSoon()
  readonly #shared: Shared
  readonly #socket: Socket
  readonly #transport: SocketTransport
  readonly #parser = new RequestParser()
  readonly #client: Client
  readonly #output: Output
  readonly #pipeline: Pipeline
  readonly #slice: TimeSlice
  /** The steps and replies of the current request that have not been added to the pipeline yet. */
  #parts: Iterator<Part> | undefined
  /** The total memory of all requests parsed so far. It only grows, and so serves as a position in the input. */
  #parsedBytes = 0
  /** The value that `#parsedBytes` had before the oldest request whose steps have not all been started. */
  #position = 0
  /**
   * When the client was last seen to be authenticated, or when it connected. The timeout for authenticating counts from
   * this time.
   */
  #authenticatedAt: number
  /** Whether execution last stopped because the next request had not arrived completely. */
  #needsInput = true
  #hasInputEnded = false
  #isLeaving = false
  #isPaused = false
  #isScheduled = false
  #isSliceExhausted = false
  #isWorking = false
  /** Whether the connection executes nothing more. The socket may still be open, to deliver the last replies. */
  #isClosed = false

  constructor(socket: Socket, id: number, shared: Shared) {
    const { backend, authorizer, pools, updates, overload, loop, counters, facts } = shared
    const { now } = backend
    const transport = new SocketTransport(socket, now)
    const workSoon = this.onBudget
    const access = new Access(authorizer, socket, () => this.quit())
    const user = { onAvailable: workSoon, evicted: () => this.destroy() }
    this.#shared = shared
    this.#socket = socket
    this.#transport = transport
    this.#authenticatedAt = now()
    this.#client = new Client({ id, backend, access, overload, facts })
    this.#output = new Output({ transport, pools, user, counters })
    this.#pipeline = new Pipeline({ backend, updates, caller: this, output: this.#output, onChange: workSoon })
    this.#slice = new TimeSlice({ loop, now })
    const receive = (chunk: Uint8Array): void => this.#receive(chunk)
    transport.listen({
      receive,
      receiveBorrowed: receive,
      drained: () => this.#work(),
      finish: () => {
        this.#hasInputEnded = true
        this.#work()
      },
      abort: () => this.#close(),
    })
  }

  get destroyed(): boolean {
    return this.#socket.destroyed
  }

  /** Bytes waiting in the socket's output buffer. */
  get unsentBytes(): number {
    return this.#transport.unsentBytes
  }

  checkHangUp(): void {
    if (this.#hasInputEnded) this.destroy()
  }

  /** Closes the connection as soon as it has answered everything that it has received. */
  leave(): void {
    this.#isLeaving = true
    this.#workSoon()
  }

  /** Starts no further request, and closes the connection when the started ones have been answered. */
  quit(): void {
    this.#client.isQuitting = true
    this.#workSoon()
  }

  destroy(): void {
    this.#transport.destroy()
  }

  /** Closes the connection if its client has stalled. Call it periodically. */
  checkTimeouts(now: number): void {
    const { timeouts, budget } = this.#shared
    const silentMs = this.#transport.silentMs(now)
    const isStuck = this.#transport.stuckMs(now) > timeouts.stuckMs
    const isReceiving = !this.#isPaused && !this.#isClosed && silentMs <= timeouts.stuckMs
    if (this.#client.access.isAuthenticated) this.#authenticatedAt = now
    const isHalfSent = this.#needsInput && this.#parser.unreadBytes > 0
    const isOverdue = Math.max(now - this.#authenticatedAt, isHalfSent ? silentMs : 0) > timeouts.requestMs
    const isStalled = this.#needsInput && silentMs > timeouts.stalledMs && budget.holdsUpOthers(this)
    if ((isStuck && !isReceiving) || isOverdue || isStalled) this.destroy()
  }

  #receive(chunk: Uint8Array): void {
    if (this.#isClosed || this.#client.isQuitting) return
    this.#parser.feed(chunk)
    this.#needsInput = false
    this.#work()
  }

  #work(): void {
    if (this.#isWorking || this.#isClosed || this.destroyed) return
    if (acceptBurst.isActive) {
      this.#setPaused(true)
      this.#workSoon()
      return
    }
    this.#isWorking = true
    try {
      if (!this.#isSliceExhausted) this.#run()
      this.#output.flush()
      this.#afterRun()
    } catch (error) {
      if (error instanceof HttpRequestError) this.#client.access.auditRefusal('HTTP request on the Redis port')
      else this.#shared.backend.onFault(error)
      this.destroy()
    }
    this.#isWorking = false
  }

  /** Executes requests until the input, the pipeline's capacity or the time slice runs out. */
  #run(): void {
    const pipeline = this.#pipeline
    const { now } = this.#shared.backend
    pipeline.now = now()
    pipeline.advance()
    for (let parts = 1; pipeline.hasCapacity() && this.#addPart(); parts++) {
      if (parts % partsBetweenChecks !== 0) continue
      this.#isSliceExhausted = this.#slice.isExhausted(pipeline.now)
      if (this.#isSliceExhausted) break
      pipeline.now = now()
    }
    if (this.#isSliceExhausted) this.#workSoon()
  }

  /**
   * Adds the next step or reply to the pipeline, parsing a new request if necessary. Returns false if there is none, or
   * if too much input is in flight.
   */
  #addPart(): boolean {
    const client = this.#client
    const pipeline = this.#pipeline
    if (this.#parts !== undefined) {
      const { done, value } = this.#parts.next()
      if (done) this.#parts = undefined
      else pipeline.add(value, this.#position)
      return true
    }
    this.#updatePosition()
    const { first } = pipeline
    if (client.isQuitting || (first !== undefined && this.#position - first.position >= inFlightBytesMax)) return false
    try {
      const request = this.#parser.next(client.access.isAuthenticated)
      this.#needsInput = request === undefined
      if (request === undefined) return false
      if (request.count === 0) return true
      this.#parsedBytes += request.memoryBytes
      this.#shared.counters.commands++
      const work = client.dispatch(request)
      if (work instanceof Sequence) this.#parts = work.parts
      else pipeline.add(work, this.#position)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      client.isQuitting = true
      this.#parser.clear()
      pipeline.add(error, this.#position)
    }
    return true
  }

  #updatePosition(): void {
    const { transaction } = this.#client
    if (this.#parts === undefined && (transaction === undefined || transaction.isAborted))
      this.#position = this.#parsedBytes
  }

  /** Ends the connection if it is finished, and otherwise decides whether it reads more input. */
  #afterRun(): void {
    const { first, heldBytes } = this.#pipeline
    const isIdle = first === undefined && this.#parts === undefined
    const isOutputFull = !this.#output.hasCapacity()
    if (first?.state !== 'deferred' || isOutputFull) this.#output.stopWaiting()
    if (heldBytes > outputBytesMax) this.destroy()
    else if (isIdle && (this.#client.isQuitting || (this.#hasInputEnded && this.#needsInput))) this.#end()
    else {
      const { budget } = this.#shared
      const parser = this.#parser
      this.#updatePosition()
      budget.set(this, parser.memoryBytes + this.#parsedBytes - (first?.position ?? this.#position))
      const wantsInput = this.#needsInput || parser.unreadBytes < (isOutputFull ? readAheadBytesMax : bufferedBytes)
      this.#setPaused(!wantsInput || !budget.mayRead(this, !isIdle && !isOutputFull))
      if (this.#isLeaving && isIdle && this.#needsInput) this.#quitIfSilent()
    }
  }

  /**
   * Closes the connection unless more input arrives within two event-loop iterations. That is long enough to read any
   * input that has already reached this machine.
   */
  #quitIfSilent(): void {
    const parsedBytes = this.#parsedBytes
    const check = (): void => {
      const isBetweenRequests = this.#parser.unreadBytes === 0 && this.#client.transaction === undefined
      if (isBetweenRequests && parsedBytes === this.#parsedBytes) this.quit()
    }
    setImmediate(() => setImmediate(check))
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    if (isPaused) this.#transport.pause()
    else this.#transport.resume()
  }

  /** Schedules work for the next event-loop iteration, which batches replies that complete separately. */
  #workSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    acceptBurst.whenOver(() => {
      this.#isScheduled = false
      this.#isSliceExhausted = false
      this.#work()
    })
  }

  #end(): void {
    this.#close()
    this.#setPaused(false)
    this.#socket.end(() => this.#linger(this.#shared.backend.now()))
  }

  /**
   * Discards input until the client closes or falls silent. A client that is still sending an oversized request would
   * otherwise get a TCP reset instead of the error.
   */
  #linger(since: number): void {
    const { backend, timeouts } = this.#shared
    const check = (): void => {
      const now = backend.now()
      const isSending = this.#transport.silentMs(now) < timeouts.lingerMs && now - since < timeouts.requestMs
      if (isSending && !this.destroyed) this.#linger(since)
      else this.destroy()
    }
    // `setImmediate` lets pending input be read first, so that a pause of this process is not mistaken for a silent
    // client.
    setTimeout(() => setImmediate(check), timeouts.lingerMs).unref()
  }

  #close(): void {
    this.#isClosed = true
    this.#parts = undefined
    this.#client.transaction = undefined
    this.#client.access.close()
    this.#parser.clear()
    this.#output.close()
    this.#shared.budget.set(this, 0)
  }
}
