/**
 * The life of one Redis connection, from its first request until its socket is closed:
 *
 *      socket ─► input ─► requests ─► pipeline ─► output ─► one write per batch of replies
 *
 * A connection stops executing commands while its client does not read the replies or exceeds its rate limit, and
 * stops reading when it holds too much input.
 *
 * A connection that is reset drops its requests, with two exceptions. An `EXEC` that has begun runs to its end. If a
 * request can publish, all that have been read run as after an orderly close, so that no write loses its message.
 */

import type { Socket } from 'node:net'
import { violated } from '@ringhold/sdk/internal/protocol'
import type { Authorizer } from '../auth/authorizer.ts'
import { type Accounts, OutputBuffers } from '../memory/accounts.ts'
import { outputBytesMax } from '../memory/sizes.ts'
import { abortSoon } from '../net/abort-socket.ts'
import { ClientReader } from '../net/client-reader.ts'
import { SocketTransport } from '../net/socket-transport.ts'
import type { LoopCounter } from '../net/time-slice.ts'
import type { Unreadiness } from '../observability/health.ts'
import type { CommandError } from '../operations/wire/errors.ts'
import { Access } from './access.ts'
import { Client } from './client.ts'
import type { ServerInfo } from './commands/command.ts'
import type { Backend, Caller } from './execution/backend.ts'
import { Output } from './execution/output.ts'
import { Pipeline } from './execution/pipeline.ts'
import { type Arrivals, Presence, type Watched } from './execution/presence.ts'
import type { FairShare } from './fair-share.ts'
import { Input } from './input.ts'
import type { Refusals } from './refusals.ts'
import { Requests } from './requests.ts'
import { RespSubscriptions } from './subscriptions.ts'
import type { RespTimeouts } from './timeouts.ts'
import { HttpRequestError } from './wire/errors.ts'

/** The most reads with which `readToEnd` looks for a disconnect. A client that keeps sending counts as connected. */
const readsToEndMax = 16
/**
 * For this long after a subscription, publishers run after the other connections. The kernel reports a socket that was
 * just read before the others, so a `PUBLISH` could overtake a `SUBSCRIBE` that arrived first.
 */
const subscribersFirstMs = 1_000

/**
 * How far a connection is on its way to closing. In any phase, it can also end in order after `QUIT` or its last input.
 *
 *      open                  It serves its client.
 *      leaving               The node is stopping. The connection ends when its client falls silent.
 *      finishing-exec        The socket has closed. Only an `EXEC` that has begun still runs.
 *      finishing-messages    The socket has closed while a request could publish. All that was read still runs.
 *      abandoned             The node has given up on it. Nothing runs once the socket has closed.
 */
type ConnectionPhase = 'open' | 'leaving' | 'finishing-exec' | 'finishing-messages' | 'abandoned'

const nextPhases: Readonly<Record<ConnectionPhase, readonly ConnectionPhase[]>> = {
  open: ['leaving', 'finishing-exec', 'finishing-messages', 'abandoned'],
  leaving: ['finishing-exec', 'finishing-messages', 'abandoned'],
  'finishing-exec': ['abandoned'],
  'finishing-messages': ['abandoned'],
  abandoned: ['abandoned'],
}

/** The objects and settings that all connections of the Redis port share. */
export interface Shared {
  readonly backend: Backend
  readonly authorizer: Authorizer
  readonly accounts: Accounts
  readonly arrivals: Arrivals
  readonly share: FairShare
  readonly loop: LoopCounter
  readonly timeouts: RespTimeouts
  readonly counters: { commands: number; errors: number }
  readonly refusals: Refusals
  readonly facts: () => ServerInfo
  readonly unreadiness: () => Unreadiness
  /** The connections whose socket has closed, and that still execute requests. Each has a promise of its end. */
  readonly finishing: Map<RespConnection, Promise<void>>
  /** When a connection last subscribed. */
  subscribedAt: number
}

export class RespConnection extends ClientReader<SocketTransport> implements Caller, Watched {
  protected readonly input: Input
  readonly #shared: Shared
  readonly #socket: Socket
  readonly #client: Client
  readonly #requests: Requests
  readonly #pipeline: Pipeline
  readonly #output: Output
  readonly #presence: Presence
  /** Set while the connection outlives its socket. It must be called when the connection closes. */
  #onFinished: (() => void) | undefined
  #phase: ConnectionPhase = 'open'
  /**
   * When the client was last seen to be authenticated, or when it connected. The timeout for authenticating counts from
   * this time.
   */
  #authenticatedAt: number
  /** The callbacks to call once the socket's pending input has been read (see `readToEnd`). */
  #onReadToEnd: (() => void)[] | undefined
  /** When replies were first held back since the last flush. */
  #heldSince: number | undefined

  constructor(socket: Socket, shared: Shared) {
    const { backend, authorizer, accounts, arrivals, share, loop, counters, facts, unreadiness } = shared
    const { now } = backend
    super({ transport: new SocketTransport(socket, now), loop, now })
    const { transport, slice } = this
    const workSoon = (): void => this.workSoon()
    const record = backend.clients.of(socket, 'redis')
    const onAccessToken = (name: string | undefined): void => {
      record.accessToken = name
    }
    const access = new Access(authorizer, socket, {
      onRevoked: () => this.#revoke(),
      onAdmitted: workSoon,
      onAccessToken,
    })
    const input = new Input({
      reader: this,
      account: accounts.input,
      holder: this.holder('input', false),
      parsedBytes: () => this.#requests.memoryBytes,
      goesLast: () => record.lastCommand === 'publish' && now() - shared.subscribedAt < subscribersFirstMs,
    })
    // Other clients may read their replies only after this one's overdraft has ended, so it must not wait for them.
    const mayWait = () => !input.balance.hasOverdraft
    const buffers = new OutputBuffers(accounts, this.holder('output', false), mayWait)
    const output = new Output({ transport, buffers, onError: (error) => this.#countError(error), onEmpty: workSoon })
    const subscriptions = new RespSubscriptions({
      pubsub: backend.pubsub,
      socket,
      output,
      access,
      record,
      close: () => this.destroy(),
      onSubscribe: () => {
        shared.subscribedAt = now()
      },
    })
    const client = new Client({ record, backend, access, facts, unreadiness, workingMemory: input, subscriptions })
    const presence = new Presence(arrivals, this, now)
    const onChange = (): void => this.workSoon(this.#pipeline.size === 1)
    const pipeline = new Pipeline({ output, presence, record, share, backend, caller: this, onChange })
    this.#shared = shared
    this.#socket = socket
    this.#authenticatedAt = now()
    this.input = input
    this.#client = client
    this.#requests = new Requests({ parser: input.parser, client, pipeline, loop, slice, counters })
    this.#pipeline = pipeline
    this.#output = output
    this.#presence = presence
    transport.listen(this, () => input.isNextReadShort)
  }

  /** Whether the socket is closed, and neither a transaction nor a message is left to finish. */
  get destroyed(): boolean {
    if (!this.#socket.destroyed) return false
    if (this.isClosed || this.#phase === 'abandoned') return true
    return this.#phase === 'finishing-exec' && !this.#requests.isInExec
  }

  get hasGone(): boolean {
    return this.hasInputEnded || this.#socket.destroyed
  }

  /** Bytes waiting in the socket's output buffer. */
  get unsentBytes(): number {
    return this.transport.unsentBytes
  }

  checkHangUp(): void {
    if (this.hasInputEnded) this.destroy()
  }

  readToEnd(done: () => void): void {
    if (this.#onReadToEnd !== undefined) {
      this.#onReadToEnd.push(done)
      return
    }
    const waiting = [done]
    this.#onReadToEnd = waiting
    this.workSoon()
    const check = (bytes: number, attempts: number): void => {
      const { receivedBytes } = this
      if (bytes !== receivedBytes && !this.hasGone && attempts > 0) {
        setImmediate(() => setImmediate(check, receivedBytes, attempts - 1))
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
    if (this.#phase === 'open') this.#become('leaving')
    this.workSoon()
  }

  /** Starts no further request, and closes the connection when the started ones have been answered. */
  quit(): void {
    this.#client.isQuitting = true
    this.workSoon()
  }

  override destroy(): void {
    this.#become('abandoned')
    if (this.#socket.destroyed) this.workSoon()
    else this.transport.destroy()
  }

  /** Closes the connection if its client has fallen silent, and sends replies that were held back. Call it periodically. */
  checkTimeouts(now: number): void {
    const { parser, balance } = this.input
    const silentMs = this.transport.silentMs(now)
    if (this.#client.access.isAuthenticated) this.#authenticatedAt = now
    if (this.#heldSince !== undefined) this.workSoon()
    // A client that waits for input memory is blocked sending, so it is not expected to read.
    const isAwaited =
      !balance.isWaiting && (this.unsentBytes > 0 || (this.#requests.needsInput && parser.unreadBytes > 0))
    if (Math.max(now - this.#authenticatedAt, isAwaited ? silentMs : 0) > this.#shared.timeouts.requestMs)
      this.destroy()
  }

  /** The input memory is freed when the client reads its replies or, if there are none, when it sends the rest. */
  protected override inputProgress(): number | undefined {
    const { receivedBytes, isPaused } = this
    if (this.input.balance.isWaiting) return undefined
    const sent = this.transport.sendProgress()
    if (sent !== undefined) return sent + receivedBytes
    return this.#requests.isIdle && this.#requests.needsInput && !isPaused ? receivedBytes : undefined
  }

  /** A client that is still sending its pipeline will read when it has finished, so sending counts as progress. */
  protected override outputProgress(): number | undefined {
    const { balance } = this.input
    const sent = this.transport.sendProgress()
    if (sent === undefined || (balance.isWaiting && this.#shared.accounts.output.waiting.size === 0)) return undefined
    return balance.hasOverdraft ? sent + this.receivedBytes : sent
  }

  #become(phase: ConnectionPhase): void {
    if (!nextPhases[this.#phase].includes(phase)) violated('a Redis connection only moves towards its end')
    this.#phase = phase
  }

  /** Decides what is left to finish, the first time that it finds the socket closed. */
  #checkSocket(): void {
    if (!this.#socket.destroyed || this.isClosed || (this.#phase !== 'open' && this.#phase !== 'leaving')) return
    this.#become(this.#requests.mayPublish() ? 'finishing-messages' : 'finishing-exec')
  }

  #countError(error: CommandError): void {
    const { record, access, database } = this.#client
    const { name } = record
    this.#shared.counters.errors++
    if (!access.isAuthenticated) return
    this.#shared.refusals.record(error, { name, address: this.#socket.remoteAddress, cache: database.cache, access })
  }

  /** Lets the commands in flight finish briefly, and then discards everything that the client has not received. */
  #revoke(): void {
    this.#client.subscriptions.clear()
    this.quit()
    this.#become('abandoned')
    abortSoon(this.#socket, this.#shared.timeouts.revokedMs)
  }

  /** Closes the connection. Transactions and messages are finished first, for at most the request timeout. */
  override disconnected(): void {
    const { finishing, timeouts } = this.#shared
    const { access } = this.#client
    this.#checkSocket()
    if (this.destroyed) {
      access.close()
      super.disconnected()
      return
    }
    super.disconnected(true)
    const timer = setTimeout(() => this.destroy(), timeouts.requestMs).unref()
    const finished = new Promise<void>((resolve) => {
      this.#onFinished = () => {
        clearTimeout(timer)
        access.close()
        finishing.delete(this)
        resolve()
      }
    })
    finishing.set(this, finished)
    this.#presence.gone()
    if (this.#phase === 'finishing-messages') super.finish()
    else {
      this.input.parser.clear()
      this.quit()
    }
  }

  override receive(chunk: Uint8Array): void {
    if (this.#client.isQuitting) return
    this.#requests.needsInput = false
    super.receive(chunk)
  }

  override finish(): void {
    this.#presence.gone()
    super.finish()
  }

  protected override work(): void {
    this.#checkSocket()
    if (!this.destroyed) super.work()
    if (this.destroyed && !this.isWorking) this.close()
  }

  protected fail(error: unknown): void {
    if (error instanceof HttpRequestError) this.#client.access.auditRefusal('HTTP request on the Redis port')
    else this.#shared.backend.onFault(error)
    this.destroy()
  }

  /**
   * Sends the buffered replies. Small output is held back while commands remain and the client may have closed its
   * socket, because writing would provoke a TCP reset that ends the connection before those commands run.
   */
  #flush(): void {
    const mayHaveClosed = this.isSliceExhausted || (this.hasInputEnded && this.#pipeline.first !== undefined)
    if ((mayHaveClosed || this.#mayHaveClosedUnseen()) && !this.#output.isLarge) return
    this.#heldSince = undefined
    this.#output.flush()
  }

  /** Returns whether input waits for memory, behind which the client may have closed its socket. */
  #mayHaveClosedUnseen(): boolean {
    const { isHeldUp, parser } = this.input
    const { first, now } = this.#pipeline
    const hasUnread = parser.unreadBytes > 0
    const isStillBehind = this.#heldSince !== undefined && (this.isPaused || hasUnread)
    if (!(isHeldUp || isStillBehind) || (first === undefined && !hasUnread)) return false
    this.#heldSince ??= now
    return now - this.#heldSince < this.#shared.timeouts.heldRepliesMs
  }

  protected execute(): boolean {
    const now = this.#shared.backend.now()
    this.#pipeline.now = now
    this.#presence.observe(now, !this.isPaused && !this.hasGone)
    return this.#requests.run()
  }

  protected regulate(): void {
    this.#flush()
    const { first, heldBytes } = this.#pipeline
    const { isIdle, isThrottled, needsInput } = this.#requests
    const isOutputFull = !this.#output.hasCapacity()
    if (first?.state !== 'deferred' || isOutputFull) this.#output.balance.cancel()
    if (heldBytes > outputBytesMax) this.destroy()
    else if (isIdle && (this.#client.isQuitting || (this.hasInputEnded && needsInput))) this.#end()
    else {
      const isBatch = this.#client.transaction !== undefined || this.input.parser.isInBatch
      this.input.regulate({
        isBlocked: isOutputFull || (isIdle && !isThrottled),
        needsInput,
        readsAhead: isOutputFull || this.#onReadToEnd !== undefined,
        need: isOutputFull ? 'read-ahead' : isBatch ? 'batch' : 'request',
      })
      if (this.#phase === 'leaving' && isIdle && needsInput) this.#quitIfSilent()
    }
  }

  /**
   * Closes the connection unless more input arrives within two event-loop iterations. That is long enough to read any
   * input that has already reached this machine.
   */
  #quitIfSilent(): void {
    const requests = this.#requests
    const { parsedBytes } = requests
    const check = (): void => {
      const isBetweenRequests = this.input.parser.unreadBytes === 0 && this.#client.transaction === undefined
      if (isBetweenRequests && !requests.isThrottled && parsedBytes === requests.parsedBytes) this.quit()
    }
    setImmediate(() => setImmediate(check))
  }

  #end(): void {
    this.#output.flush()
    this.close()
    const end = (): void => void this.#socket.end(() => this.#linger(this.#shared.backend.now()))
    const { outbox } = this.#output
    if (outbox === undefined) end()
    else outbox.whenEmpty(end)
  }

  /**
   * Discards input until the client closes or falls silent, but not for long. A client that is still sending an
   * oversized request would otherwise get a TCP reset instead of the error.
   */
  #linger(since: number): void {
    const { backend, timeouts } = this.#shared
    const check = (): void => {
      const now = backend.now()
      const isSending = this.transport.silentMs(now) < timeouts.lingerMs && now - since < timeouts.closingMs
      if (isSending && !this.destroyed) this.#linger(since)
      else this.destroy()
    }
    // `setImmediate` lets pending input be read first, so that a pause of this process is not mistaken for a silent
    // client.
    setTimeout(() => setImmediate(check), timeouts.lingerMs).unref()
  }

  protected discard(): void {
    this.#onFinished?.()
    this.#client.subscriptions.clear()
    this.#requests.close()
    this.#pipeline.close()
    this.#output.close()
    this.input.close()
  }
}
