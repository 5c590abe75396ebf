/**
 * One connection of a Redis client:
 *
 *      socket ─► parser ─► client ─► pipeline ─► output ─► one write per batch of replies
 *
 * A connection uses at most one time slice of an event-loop iteration. It stops executing commands while its client
 * does not read the replies or exceeds its rate limit, and stops reading when it holds too much input.
 */
import type { Socket } from 'node:net'
import type { Authorizer } from '../auth/authorizer.ts'
import type { Unreadiness } from '../http/admin/health-routes.ts'
import { acceptBurst } from '../net/accept-burst.ts'
import type { BufferPools } from '../net/buffer-pools.ts'
import { type LoopCounter, TimeSlice } from '../net/time-slice.ts'
import { countCopiedBytes } from '../runtime/tuning/buffer-garbage.ts'
import { outputBytesMax, SocketTransport } from '../session/command-stream.ts'
import { Access } from './access.ts'
import { Client } from './client.ts'
import type { ServerInfo } from './commands/command.ts'
import { ConnectionMemory } from './connection-memory.ts'
import type { Backend, Caller } from './execution/backend.ts'
import type { LargeReplies } from './execution/large-replies.ts'
import { Output } from './execution/output.ts'
import { Pipeline } from './execution/pipeline.ts'
import { type Arrivals, Presence, type Watched } from './execution/presence.ts'
import { type Part, Sequence } from './execution/steps.ts'
import type { FairShare } from './fair-share.ts'
import type { InputBudget } from './input-budget.ts'
import { ReadSizes } from './read-sizes.ts'
import type { Refusals } from './refusals.ts'
import type { RespTimeouts } from './timeouts.ts'
import { abortSocket } from './tls.ts'
import { type CommandError, HttpRequestError, ProtocolError } from './wire/errors.ts'
import { RequestParser } from './wire/parser.ts'
import { largeRequestBytes, type Request } from './wire/request.ts'

/**
 * How much input a connection buffers while its client does not read replies. Many clients send a whole pipeline before
 * they read, and would otherwise wait for the node while the node waits for them.
 */
export const readAheadBytesMax = 16_777_216
/** A connection starts no further request while its unanswered requests have this many bytes. */
export const inFlightBytesMax = 4_194_304
/** How much input a connection buffers while it waits for other nodes or for its next time slice. */
const bufferedBytes = 65_536
/** How many commands, or keys of a multi-key command, a connection starts between checks of its time slice. */
const partsBetweenChecks = 32

/** The most reads with which `readToEnd` looks for a disconnect. A client that keeps sending counts as connected. */
const readsToEndMax = 16

/** The objects and settings that all connections of the Redis port share. */
export interface Shared {
  readonly backend: Backend
  readonly authorizer: Authorizer
  readonly pools: BufferPools
  readonly largeReplies: LargeReplies
  readonly arrivals: Arrivals
  readonly share: FairShare
  readonly budget: InputBudget
  readonly loop: LoopCounter
  readonly timeouts: RespTimeouts
  readonly counters: { commands: number; errors: number }
  readonly refusals: Refusals
  readonly facts: () => ServerInfo
  readonly unreadiness: () => Unreadiness
}

export class Connection implements Caller, Watched {
  readonly #shared: Shared
  readonly #socket: Socket
  readonly #transport: SocketTransport
  readonly #parser = new RequestParser()
  readonly #reads = new ReadSizes((bytes) => this.#memory.fitsRead(bytes))
  readonly #memory: ConnectionMemory
  readonly #client: Client
  readonly #output: Output
  readonly #pipeline: Pipeline
  readonly #presence: Presence
  readonly #slice: TimeSlice
  /** The steps and replies of the current request that have not been added to the pipeline yet. */
  #parts: Iterator<Part> | undefined
  /** The request that waits for the rate limit. */
  #throttled: Request | undefined
  /**
   * A running total of the memory of all parsed requests, in bytes. A transaction's commands are added again when it
   * ends. The total only grows, so it serves as a position in the input.
   */
  #parsedBytes = 0
  /** The input position (see `#parsedBytes`) of the oldest request that is not yet completely in the pipeline. */
  #position = 0
  /** The position after the last `EXEC` that has begun, or 0 if the node has given up on the connection. */
  #execEnd = 0
  #finishTimer: NodeJS.Timeout | undefined
  /**
   * When the client was last seen to be authenticated, or when it connected. The timeout for authenticating counts from
   * this time.
   */
  #authenticatedAt: number
  /** Whether execution last stopped because the next request had not arrived completely. */
  #needsInput = true
  /** Whether the parser's last call returned no command to execute, although it may have more input to parse. */
  #isMidRequest = false
  #hasInputEnded = false
  /** The callbacks to call once the socket's pending input has been read (see `readToEnd`). */
  #onReadToEnd: (() => void)[] | undefined
  #receivedChunks = 0
  /** When replies were first held back since the last flush. */
  #heldSince: number | undefined
  /** When the client was last seen waiting for the node, which explains its silence. */
  #waitedAt = Number.NEGATIVE_INFINITY
  #isLeaving = false
  #isPaused = false
  #isScheduled = false
  #isSliceExhausted = false
  #isWorking = false
  /** Whether the connection executes nothing more. The socket may still be open, to deliver the last replies. */
  #isClosed = false

  constructor(socket: Socket, shared: Shared) {
    const { backend, authorizer, pools, largeReplies, arrivals, budget, loop, facts, unreadiness } = shared
    const { now } = backend
    const transport = new SocketTransport(socket, now)
    const workSoon = (): void => this.#workSoon()
    const memory = new ConnectionMemory(shared, () => this.#inputBytes(), workSoon)
    const record = backend.clients.of(socket, 'redis')
    const onAccessToken = (name: string | undefined): void => {
      record.accessToken = name
    }
    const access = new Access(authorizer, socket, {
      onRevoked: () => this.#revoke(),
      onAdmitted: workSoon,
      onAccessToken,
    })
    const user = {
      onAvailable: workSoon,
      evicted: (isUrgent: boolean) => this.#evict(isUrgent),
      hasNoDeadline: true,
      mustNotWait: () => budget.hasTurn(memory),
    }
    this.#memory = memory
    this.#shared = shared
    this.#socket = socket
    this.#transport = transport
    this.#authenticatedAt = now()
    this.#client = new Client({ record, backend, access, facts, unreadiness, listingMemory: memory })
    this.#output = new Output({ transport, pools, user, onError: (error) => this.#countError(error) })
    this.#presence = new Presence(arrivals, this, now)
    const parts = { output: this.#output, presence: this.#presence, record, share: shared.share }
    this.#pipeline = new Pipeline({ ...parts, backend, largeReplies, caller: this, onChange: workSoon })
    this.#slice = new TimeSlice({ loop, now })
    const receive = (chunk: Uint8Array): void => this.#receive(chunk)
    const reader = {
      receive,
      receiveBorrowed: receive,
      drained: () => this.#work(),
      finish: () => {
        this.#hasInputEnded = true
        this.#presence.gone()
        this.#work()
      },
      abort: () => {
        access.close()
        if (this.destroyed) this.#close()
        else this.#finishTransaction()
      },
    }
    transport.listen(reader, () => this.#reads.isNextShort)
  }

  /** Whether the socket is closed, and no transaction is left half done. */
  get destroyed(): boolean {
    if (!this.#socket.destroyed) return false
    return this.#isClosed || (this.#pipeline.first?.position ?? this.#position) >= this.#execEnd
  }

  get hasGone(): boolean {
    return this.#hasInputEnded || this.#socket.destroyed
  }

  /** Bytes waiting in the socket's output buffer. */
  get unsentBytes(): number {
    return this.#transport.unsentBytes
  }

  checkHangUp(): void {
    if (this.#hasInputEnded) this.destroy()
  }

  readToEnd(done: () => void): void {
    if (this.#onReadToEnd !== undefined) {
      this.#onReadToEnd.push(done)
      return
    }
    const waiting = [done]
    this.#onReadToEnd = waiting
    this.#workSoon()
    const check = (chunks: number, attempts: number): void => {
      if (chunks !== this.#receivedChunks && !this.hasGone && attempts > 0) {
        const current = this.#receivedChunks
        setImmediate(() => setImmediate(check, current, attempts - 1))
        return
      }
      this.#onReadToEnd = undefined
      this.#presence.observe(this.#shared.backend.now(), !this.hasGone)
      for (const callback of waiting) callback()
    }
    check(-1, readsToEndMax)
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
    this.#execEnd = 0
    if (this.#socket.destroyed) this.#workSoon()
    else this.#transport.destroy()
  }

  /** Closes the connection if its client has stalled, and sends replies that were held back. Call it periodically. */
  checkTimeouts(now: number): void {
    const { timeouts, budget } = this.#shared
    const silentMs = this.#transport.silentMs(now)
    // A client that the node has paused for lack of input memory is blocked sending, so it is not expected to read.
    const isStuck = this.#transport.stuckMs(now) > timeouts.stuckMs && !budget.isWaiting(this.#memory)
    if (this.#client.access.isAuthenticated) this.#authenticatedAt = now
    const isHalfSent = this.#needsInput && this.#parser.unreadBytes > 0
    const isOverdue = Math.max(now - this.#authenticatedAt, isHalfSent ? silentMs : 0) > timeouts.requestMs
    if (this.#pipeline.first !== undefined && this.unsentBytes === 0) this.#waitedAt = now
    if (this.#heldSince !== undefined) this.#workSoon()
    const stalledMs = isHalfSent ? silentMs : Math.min(silentMs, now - this.#waitedAt)
    const isStalled = this.#needsInput && stalledMs > timeouts.stalledMs && budget.holdsUpOthers(this.#memory)
    if ((isStuck && !this.#hasSentWithin(now, timeouts.stuckMs)) || isOverdue || isStalled) this.destroy()
  }

  #hasSentWithin(now: number, ms: number): boolean {
    return !this.#isPaused && !this.#isClosed && this.#transport.silentMs(now) <= ms
  }

  /**
   * Gives up a reply buffer that other clients need, by closing the connection. A client that is still sending its
   * pipeline gets more time, because it will read when it has finished. So does a slow reader unless the buffer is
   * needed urgently, because the kernel reports a reader's progress only in steps of about a megabyte.
   */
  #evict(isUrgent: boolean): void {
    const { backend, budget, timeouts } = this.#shared
    const now = backend.now()
    // The client is not at fault if the buffer is waiting for a value from another node.
    if (this.unsentBytes === 0 && this.#pipeline.first?.awaitedBytes) return
    const isSending =
      budget.isWaiting(this.#memory) || (budget.hasTurn(this.#memory) && this.#hasSentWithin(now, timeouts.lingerMs))
    const isGivenTime = isSending || (!isUrgent && this.unsentBytes > 0)
    const allowedMs = isSending ? timeouts.stalledMs : timeouts.unreadMs
    if (!isGivenTime || this.#transport.stuckMs(now) > allowedMs) this.destroy()
  }

  #countError(error: CommandError): void {
    const { record, access } = this.#client
    const { name } = record
    this.#shared.counters.errors++
    if (access.isAuthenticated) this.#shared.refusals.record(error, { name, address: this.#socket.remoteAddress })
  }

  /** Lets the commands in flight finish briefly, and then discards everything that the client has not received. */
  #revoke(): void {
    this.quit()
    this.#execEnd = 0
    setTimeout(() => abortSocket(this.#socket), this.#shared.timeouts.revokedMs).unref()
  }

  /** Runs the rest of an `EXEC` whose socket has closed, for as long as any client may leave its replies unread. */
  #finishTransaction(): void {
    this.#presence.gone()
    this.#parser.clear()
    this.quit()
    const { stuckMs } = this.#shared.timeouts
    this.#finishTimer = setTimeout(() => this.destroy(), stuckMs).unref()
  }

  #receive(chunk: Uint8Array): void {
    if (this.#isClosed || this.#client.isQuitting) return
    countCopiedBytes(chunk.length)
    this.#parser.feed(chunk)
    this.#receivedChunks++
    this.#needsInput = false
    // If a full read follows, wait for it, so that a short pipeline is received whole before any reply is sent.
    if (this.#reads.received(chunk.length)) this.#workSoon()
    else this.#work()
  }

  #work(): void {
    if (this.#isWorking || this.#isClosed) return
    if (this.destroyed) {
      this.#close()
      return
    }
    if (acceptBurst.isActive) {
      this.#setPaused(true)
      this.#workSoon()
      return
    }
    this.#isWorking = true
    try {
      if (!this.#isSliceExhausted) this.#run()
      this.#flush()
      this.#afterRun()
    } catch (error) {
      if (error instanceof HttpRequestError) this.#client.access.auditRefusal('HTTP request on the Redis port')
      else this.#shared.backend.onFault(error)
      this.destroy()
    }
    this.#isWorking = false
    if (this.destroyed) this.#close()
  }

  /**
   * Sends the buffered replies. Small output is held back while commands remain and the client may have closed its
   * socket, because writing would provoke a TCP reset that ends the connection before those commands run.
   */
  #flush(): void {
    const mayHaveClosed = this.#isSliceExhausted || (this.#hasInputEnded && this.#pipeline.first !== undefined)
    if ((mayHaveClosed || this.#mayHaveClosedUnseen()) && !this.#output.isLarge) return
    this.#heldSince = undefined
    this.#output.flush()
  }

  /** Returns whether a crowded node is delaying input, behind which the client may have closed its socket. */
  #mayHaveClosedUnseen(): boolean {
    if (!this.#shared.share.isCrowded && this.#heldSince === undefined) return false
    const { first, now } = this.#pipeline
    const hasUnread = this.#parser.unreadBytes > 0
    const isBehind = !this.#reads.isDrained || this.#isPaused || (hasUnread && !this.#needsInput)
    if (!isBehind || (first === undefined && !hasUnread)) return false
    this.#heldSince ??= now
    return now - this.#heldSince < this.#shared.timeouts.heldRepliesMs
  }

  /** Executes requests until the input, the pipeline's capacity or the time slice runs out. */
  #run(): void {
    const pipeline = this.#pipeline
    const { backend, loop } = this.#shared
    const { now } = backend
    pipeline.now = now()
    this.#presence.observe(pipeline.now, !this.#isPaused && !this.hasGone)
    pipeline.advance()
    for (let parts = 1; (pipeline.hasCapacity() && this.#addPart()) || pipeline.advance(); parts++) {
      // The time slice is checked after every key of a large request, because a long key takes milliseconds.
      const isLarge = this.#isMidRequest || this.#parsedBytes - this.#position >= largeRequestBytes
      // A shortened time slice is checked after every command or key, because a few slow ones can use it up.
      if (parts % partsBetweenChecks !== 0 && !isLarge && !loop.isCrowded && !pipeline.hasOperated) continue
      pipeline.hasOperated = false
      this.#isSliceExhausted = this.#slice.isExhausted(pipeline.now)
      if (this.#isSliceExhausted) break
      pipeline.now = now()
    }
    if (this.#needsInput && this.#parser.unreadBytes >= largeRequestBytes)
      this.#isSliceExhausted ||= this.#slice.isExhausted(pipeline.now)
    if (!this.#isSliceExhausted) return
    pipeline.advance()
    this.#workSoon()
  }

  /**
   * Adds the next step or reply to the pipeline, parsing a new request if necessary. Returns false if there is none, or
   * if too much input is in flight, or if the request must wait for the rate limit.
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
    if (client.access.isThrottled) return false
    try {
      const request = this.#throttled ?? this.#parser.next(client.access.isAuthenticated)
      this.#needsInput = request === undefined
      this.#isMidRequest = request?.count === 0
      if (request === undefined) return false
      if (this.#isMidRequest) return true
      if (this.#throttled === undefined) {
        this.#shared.counters.commands++
        client.record.commands++
        if (request.isTransient) client.buffers.add(request.bytes)
      }
      const { transaction } = client
      const work = client.dispatch(request)
      this.#throttled = work === undefined ? request : undefined
      if (work === undefined) return false
      this.#parsedBytes += request.memoryBytes
      // When a transaction ends, start counting the memory of its queued commands as in flight.
      if (transaction !== undefined && transaction !== client.transaction) {
        this.#parsedBytes += transaction.memoryBytes
        this.#execEnd = this.#parsedBytes
      }
      if (client.transaction?.calls === undefined) client.buffers.neededUntil(this.#parsedBytes)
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
    if (this.#parts === undefined) this.#position = this.#parsedBytes
  }

  /** Returns the memory that the connection's requests occupy, from their arrival until they are answered. */
  #inputBytes(): number {
    const { transaction } = this.#client
    const queuedBytes = transaction === undefined || transaction.isAborted ? 0 : transaction.memoryBytes
    const inFlightBytes = this.#parsedBytes - (this.#pipeline.first?.position ?? this.#position)
    return this.#parser.memoryBytes + (this.#throttled?.memoryBytes ?? 0) + queuedBytes + inFlightBytes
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
      this.#updatePosition()
      this.#client.buffers.freeUpTo(first?.position ?? this.#position)
      this.#memory.grantListing()
      this.#setPaused(!this.#mayRead(isIdle && this.#throttled === undefined, isOutputFull))
      if (this.#isLeaving && isIdle && this.#needsInput) this.#quitIfSilent()
    }
  }

  /** Records the connection's memory in the budget, and returns whether it may read more input. */
  #mayRead(isIdle: boolean, isOutputFull: boolean): boolean {
    const readsAhead = isOutputFull || this.#onReadToEnd !== undefined
    const wantsInput = this.#needsInput || this.#parser.unreadBytes < (readsAhead ? readAheadBytesMax : bufferedBytes)
    const isBatch = this.#client.transaction !== undefined || this.#parser.isInBatch
    const need = isOutputFull ? 'read-ahead' : isBatch ? 'batch' : 'request'
    if (wantsInput) return this.#memory.mayRead(need, isIdle || isOutputFull)
    this.#memory.stopReading()
    return false
  }

  /**
   * Closes the connection unless more input arrives within two event-loop iterations. That is long enough to read any
   * input that has already reached this machine.
   */
  #quitIfSilent(): void {
    const parsedBytes = this.#parsedBytes
    const check = (): void => {
      const isBetweenRequests = this.#parser.unreadBytes === 0 && this.#client.transaction === undefined
      if (isBetweenRequests && this.#throttled === undefined && parsedBytes === this.#parsedBytes) this.quit()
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
    this.#output.flush()
    this.#close()
    this.#setPaused(false)
    this.#socket.end(() => this.#linger(this.#shared.backend.now()))
  }

  /**
   * Discards input until the client closes or falls silent, but not for long. A client that is still sending an
   * oversized request would otherwise get a TCP reset instead of the error.
   */
  #linger(since: number): void {
    const { backend, timeouts } = this.#shared
    const check = (): void => {
      const now = backend.now()
      const isSending = this.#transport.silentMs(now) < timeouts.lingerMs && now - since < timeouts.closingMs
      if (isSending && !this.destroyed) this.#linger(since)
      else this.destroy()
    }
    // `setImmediate` lets pending input be read first, so that a pause of this process is not mistaken for a silent
    // client.
    setTimeout(() => setImmediate(check), timeouts.lingerMs).unref()
  }

  #close(): void {
    this.#isClosed = true
    clearTimeout(this.#finishTimer)
    this.#parts = undefined
    this.#client.transaction = undefined
    this.#throttled = undefined
    this.#parser.clear()
    this.#client.buffers.close(this.#pipeline.first === undefined ? 'unused' : 'in-use')
    this.#pipeline.close()
    this.#output.close()
    this.#memory.close()
  }
}
