/**
 * Commands to a node as requests: the frames of a stream as their bodies, where connections cannot be upgraded.
 *
 *      submit ─► queue ─► POST /v1/commands      what comes while all connections are busy goes with the next request
 *
 * Requests overtake each other, so what concerns one key waits until those before it have answered for it. A request that
 * was cancelled by all who waited for it is dropped, and so makes room for the next.
 */

import type { Dispatcher } from 'undici'
import {
  allCapabilities,
  batchCommandsMax,
  errorOf,
  FrameWriter,
  framesContentType,
  type Hello,
  type HttpReply,
  type Limits,
  RingholdError,
  writeHello,
} from '../protocol/index.ts'
import { now, soon } from '../time/timers.ts'
import {
  type Attempt,
  type Carrier,
  isRefused,
  sendingOf,
  type Transport,
  type Unanswered,
  writeAttempt,
} from './attempt.ts'
import { brokenOff, misunderstood } from './broken-off.ts'
import { CollectedReply } from './collected-reply.ts'
import { Credentials } from './credentials.ts'
import { HttpPool } from './http-pool.ts'
import { KeysUnderWay } from './keys-in-flight.ts'
import { PendingRequests, type PendingRequestsOptions, pendingMax } from './pending-requests.ts'
import type { TlsOptions } from './upgrade.ts'

export interface PostTransportOptions {
  readonly url: string
  readonly connectionsMax: number
  readonly connectTimeoutMs: number
  readonly limits: Limits
  readonly credentials?: Credentials | undefined
  readonly tls?: TlsOptions | undefined
  readonly client?: number | undefined
  readonly onRing: (ring: string) => void
  readonly onHello?: ((hello: Hello) => void) | undefined
}

/** A body is closed when it is so long: the largest command still fits into what a node takes. */
const bodyBytesHigh = 1_048_576
/** Longest body of a reply that is no frames. */
const problemBytesMax = 65_536

export class PostTransport implements Transport {
  readonly #options: PostTransportOptions
  #pool: HttpPool
  #queue: Attempt[] = []
  #sweepAt = pendingMax
  /** Requests of this pool, and the keys of what they have not answered. */
  #active = 0
  #keys = this.#newKeys()
  /** When this pool brought something last; 0: it has not yet. */
  #heardMs = 0
  #isScheduled = false
  /** What the node knows; undefined before it has said so, here or elsewhere. */
  knows: number | undefined

  constructor(options: PostTransportOptions) {
    this.#options = options
    this.#pool = poolOf(options)
  }

  submit(attempt: Attempt): void {
    if (this.#queue.length >= this.#sweepAt) this.#sweep()
    this.#queue.push(attempt)
    this.#flushSoon()
  }

  distrust(sinceMs: number): void {
    if (this.#heardMs === 0 || this.#heardMs >= sinceMs) return
    // Its requests end by the deadlines of their commands.
    void this.#pool.close()
    this.#pool = poolOf(this.#options)
    this.#active = 0
    this.#keys = this.#newKeys()
    this.#heardMs = 0
    this.#flushSoon()
  }

  async close(): Promise<void> {
    await this.#pool.close()
  }

  async destroy(): Promise<void> {
    await this.#pool.destroy()
  }

  #newKeys(): KeysUnderWay {
    return new KeysUnderWay(() => {
      if (this.#queue.length > 0) this.#flushSoon()
    })
  }

  /** At the end of this turn: what is submitted in it goes together, and what is cancelled in it does not go. */
  #flushSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    soon(() => {
      this.#isScheduled = false
      this.#flush()
    })
  }

  /** Those under way are bounded by the executor; those that were cancelled are not. */
  #sweep(): void {
    this.#queue = this.#queue.filter(({ isCancelled }) => !isCancelled)
    this.#sweepAt = Math.max(pendingMax, 2 * this.#queue.length)
  }

  #flush(): void {
    let isSent = true
    while (isSent && this.#queue.length > 0 && this.#active < this.#options.connectionsMax) isSent = this.#post()
  }

  /** Sends one request with what can go now, and tells whether there was anything. */
  #post(): boolean {
    const { limits, client } = this.#options
    const writer = new FrameWriter()
    const pool = this.#pool
    const keys = this.#keys
    const post = new Post({
      ...this.#options,
      keys,
      valueBytesMax: limits.valueBytesMax,
      onHello: (hello) => {
        this.knows = hello.knows
        this.#options.onHello?.(hello)
      },
      onHeard: () => {
        this.#heardMs = now()
      },
      onEnd: () => {
        if (pool === this.#pool) this.#active--
        this.#flushSoon()
      },
    })
    const { pending } = post
    writeHello(writer, { limits, name: '', ring: '', client })
    let taken = 0
    const later: Attempt[] = []
    const keysLater = new KeysUnderWay()
    for (const attempt of this.#queue) {
      if (pending.size === batchCommandsMax || writer.length > bodyBytesHigh) break
      taken++
      if (attempt.isCancelled) continue
      if (keys.mustWait(attempt, post) || keysLater.mustWait(attempt, post)) {
        later.push(attempt)
        keysLater.add(attempt, later)
        continue
      }
      if (isRefused(attempt, this.knows ?? allCapabilities, this.#options.url)) continue
      pending.take(attempt)
      keys.add(attempt, post)
      attempt.carrier = post
      writeAttempt(writer, attempt, this.knows ?? 0, sendingOf(attempt, this.knows ?? 0))
    }
    this.#queue = [...later, ...this.#queue.slice(taken)]
    if (pending.size === 0) return false
    this.#active++
    const body = writer.take()
    const { credentials = new Credentials() } = this.#options
    credentials.use(
      (token) => pool.dispatch({ method: 'POST', path: '/v1/commands', headers: { ...headers, ...token }, body }, post),
      (error) => post.refuse(error),
    )
    return true
  }
}

function poolOf({ url, connectionsMax, connectTimeoutMs, tls }: PostTransportOptions): HttpPool {
  // Deadlines are those of the commands, which are exact where these timers are coarse.
  const timeouts = { connect: { timeout: connectTimeoutMs, ...tls }, headersTimeout: 0, bodyTimeout: 0 }
  return new HttpPool(url, { ...timeouts, connections: connectionsMax })
}

const headers = { 'content-type': framesContentType }

interface PostOptions extends PendingRequestsOptions {
  readonly url: string
  /** The keys of all requests: an attempt is taken off when it is answered or cancelled. */
  readonly keys: KeysUnderWay
  /** Called when a part of the reply comes. */
  readonly onHeard: () => void
  /** Called once when the request is over. */
  readonly onEnd: () => void
}

/** Post is one request with its commands. Answers are handed out as they come. */
class Post implements Dispatcher.DispatchHandler, Carrier {
  readonly pending: PendingRequests
  readonly #options: PostOptions
  #controller: Dispatcher.DispatchController | undefined
  /** A reply that is no frames. */
  readonly #problem = new CollectedReply(problemBytesMax)
  #isOver = false

  constructor(options: PostOptions) {
    this.#options = options
    this.pending = new PendingOfKeys(options)
  }

  /** When nobody waits any more, the request makes room for the next. */
  left(attempt: Attempt): void {
    this.#options.keys.delete(attempt)
    if (this.pending.isAwaited) return
    this.#controller?.abort(aborted)
    this.#end(undefined)
  }

  /** refuse ends the request before it was sent. */
  refuse(error: RingholdError): void {
    this.#end({ type: 'reply', error, ring: undefined })
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller
    if (this.#isOver) controller.abort(aborted)
  }

  onResponseStart(_controller: Dispatcher.DispatchController, status: number, headers: HttpReply['headers']): void {
    this.#options.onHeard()
    this.#problem.begin(status, headers)
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Uint8Array): void {
    if (this.#isOver) return
    try {
      if (this.#isOfFrames()) this.pending.receive(chunk)
      else if (!this.#problem.add(chunk)) throw this.#unknown()
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      this.#end(misunderstood(this.#options.url, error))
      controller.abort(aborted)
    }
  }

  onResponseEnd(): void {
    if (this.#isOfFrames()) {
      this.#end(
        brokenOff(this.#options.url, {
          isSent: true,
          cause: new Error('the response ended before all commands were answered'),
        }),
      )
    } else {
      const error = errorOf(this.#problem.whole())
      this.#end({ type: 'reply', error, ring: error.facts.ring })
    }
  }

  onResponseError(_controller: Dispatcher.DispatchController, cause: Error): void {
    this.#end(brokenOff(this.#options.url, { isSent: this.#controller !== undefined, cause }))
  }

  #isOfFrames(): boolean {
    const { status, headers } = this.#problem
    return status === 200 && headers['content-type'] === framesContentType
  }

  #unknown(): RingholdError {
    const detail = `the server responded with status ${this.#problem.status} and no Ringhold error code`
    return new RingholdError('RINGHOLD_BAD_REPLY', { detail })
  }

  #end(failure: Unanswered | undefined): void {
    if (this.#isOver) return
    this.#isOver = true
    for (const attempt of this.pending.clear()) {
      if (attempt.isCancelled) continue
      this.#options.keys.delete(attempt)
      if (failure !== undefined) attempt.fail(failure)
    }
    this.#options.onEnd()
  }
}

/** PendingOfKeys takes each attempt that is answered off the keys under way, before its caller hears of it. */
class PendingOfKeys extends PendingRequests {
  readonly #keys: KeysUnderWay

  constructor(options: PostOptions) {
    super(options)
    this.#keys = options.keys
  }

  override give(id: number): Attempt | undefined {
    const attempt = super.give(id)
    if (attempt?.isCancelled === false) this.#keys.delete(attempt)
    return attempt
  }
}

const aborted = new Error('all commands in the request were cancelled')
