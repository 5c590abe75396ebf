/**
 * The connection to one node: attempts in, answers out. What carries them is its own business:
 *
 *      submit ─┬─► streams       frames over an upgraded connection
 *              └─► requests      where somebody on the way declines the upgrade; streams are tried again now and then
 *
 * Guarantees: every attempt is answered once, or cancelled; what is cancelled before it was sent is never sent. Replies
 * are read within bounds. The topology does not queue behind commands: it is needed most when they pile up.
 */

import {
  capabilityOf,
  defaultLimits,
  errorOf,
  FrameReader,
  framesContentType,
  frameTypes,
  type Hello,
  type HttpReply,
  type Limits,
  RingholdError,
  readHello,
  readTopology,
  type Topology,
} from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import { now, setImmediate, soon, Waiters } from '../time/timers.ts'
import type { Attempt, Unanswered } from './attempt.ts'
import { brokenOff } from './broken-off.ts'
import { Credentials } from './credentials.ts'
import { type Exchanged, type ExchangeRequest, HttpExchange } from './http-exchange.ts'
import { HttpPool } from './http-pool.ts'
import type { InvalidationListener } from './invalidation-stream.ts'
import { PostTransport } from './post-transport.ts'
import { StreamTransport } from './stream-transport.ts'
import type { TlsOptions } from './upgrade.ts'

/** TopologyAnswer is what became of a request for the topology; 'aborted': by its signal. */
export type TopologyAnswer = { readonly type: 'topology'; readonly reply: TopologyReply } | Unanswered | Aborted

interface Aborted {
  readonly type: 'aborted'
}

/** TopologyReply is a topology with its ETag; undefined: it is still the one of the ETag that was sent. */
export type TopologyReply = { readonly topology: Topology; readonly etag: string | undefined } | undefined

/** Connection is everything that the rest of the client knows of the wire. */
export interface Connection {
  /** Scheme, host and port. */
  readonly url: string
  /** What the node knows, as far as it has said so, see capabilities.ts. */
  readonly knows: number
  /** introduce resolves when the node has said what it knows, or has had the time to. */
  introduce(): Promise<void>
  submit(attempt: Attempt): void
  /** distrust says that a call waited in vain from `sinceMs` until now: what brought nothing in that time is replaced. */
  distrust(sinceMs: number): void
  topology(etag: string | undefined, signal: AbortSignal): Promise<TopologyAnswer>
  /** exchange sends a plain HTTP request. */
  exchange(request: ExchangeRequest, signal: AbortSignal): Promise<Exchanged | Aborted>
  /** close resolves when what is under way is done. */
  close(): Promise<void>
  /** destroy breaks what is under way. */
  destroy(): Promise<void>
}

/** TransportName is how commands travel. 'stream': over upgraded connections, by requests where that is declined. 'post': by requests only. */
export type TransportName = 'stream' | 'post'

export interface ConnectionOptions {
  readonly url: string
  readonly transport: TransportName
  readonly streams: number
  readonly connectionsMax: number
  readonly connectTimeoutMs: number
  readonly limits: Limits
  /** Default: none are shown. */
  readonly credentials?: Credentials | undefined
  /** For https URLs. */
  readonly tls?: TlsOptions | undefined
  /** The number by which nodes know this client, see Hello. */
  readonly client?: number | undefined
  /** The near caches that are told of changes. Default: none. */
  readonly near?: InvalidationListener | undefined
  /** How many calls of the client are under way: one alone leaves at once, many in a few writes. Default: those of each stream. */
  readonly underWay?: { readonly calls: number } | undefined
  /** Called with the checksum of the node's ring: with each greeting, and when it has changed. */
  readonly onRing: (ring: string) => void
  /** How long commands go by requests after an upgrade was declined, before streams are tried again; up to half as long again. Default: 30,000. */
  readonly declinedMs?: number
}

/** replyBytesMax is room for the records of tens of thousands of members. */
const replyBytesMax = 16_777_216
/** Plain requests at a time: the topology and what takes long, like counting all keys, do not wait for each other. */
const plainConnectionsMax = 16
/** How long a node has to say what it knows. */
const introductionMs = 500

/** openConnection makes a connection, which connects when it is first used. */
export function openConnection(options: ConnectionOptions): Connection {
  return new NodeConnection(options)
}

class NodeConnection implements Connection {
  readonly url: string
  knows = 0
  #hasGreeted = false
  readonly #greeting = new Waiters()
  readonly #posts: PostTransport
  readonly #streams: StreamTransport
  readonly #plainPool: HttpPool
  readonly #declinedMs: number
  readonly #connectTimeoutMs: number
  readonly #credentials: Credentials
  #usesStreams: boolean
  /** Largest value that the node takes: as every node, until it says otherwise. */
  #valueBytesMax = defaultLimits.valueBytesMax
  /** What waits for its greeting, and the request that asks for that. */
  #held: Attempt[] | undefined
  #asking: Promise<Unanswered | undefined> | undefined
  /** When streams are tried again. */
  #retryMs = Number.POSITIVE_INFINITY

  constructor(options: ConnectionOptions) {
    const { url, connectTimeoutMs, transport, declinedMs = 30_000, credentials = new Credentials(), tls } = options
    const onHello = (hello: Hello) => this.#onHello(hello)
    this.#declinedMs = declinedMs
    this.#connectTimeoutMs = connectTimeoutMs
    this.#credentials = credentials
    this.url = url
    this.#usesStreams = transport === 'stream'
    this.#posts = new PostTransport({ ...options, onHello })
    this.#streams = new StreamTransport({ ...options, onHello, onDeclined: (waiting) => this.#declined(waiting) })
    const timeouts = { connect: { timeout: connectTimeoutMs, ...tls }, headersTimeout: 0, bodyTimeout: 0 }
    this.#plainPool = new HttpPool(url, { ...timeouts, connections: plainConnectionsMax })
  }

  #onHello({ limits, knows }: Hello): void {
    this.knows = knows
    this.#posts.knows = knows
    this.#hasGreeted = true
    this.#greeting.notify()
    this.#valueBytesMax = limits.valueBytesMax
  }

  async introduce(): Promise<void> {
    if (!this.#hasGreeted) await this.#greet(introductionMs)
  }

  submit(attempt: Attempt): void {
    if (this.#held !== undefined) this.#held.push(attempt)
    else if (this.#needsGreeting(attempt)) void this.#hold(attempt)
    else this.#send(attempt)
  }

  distrust(sinceMs: number): void {
    this.#streams.distrust(sinceMs)
    this.#posts.distrust(sinceMs)
  }

  async topology(etag: string | undefined, signal: AbortSignal): Promise<TopologyAnswer> {
    const headers: Record<string, string> = etag === undefined ? {} : { 'if-none-match': etag }
    const exchanged = await this.exchange({ method: 'GET', path: '/v1/topology', headers }, signal)
    return exchanged.type === 'aborted' ? exchanged : topologyAnswerOf(exchanged)
  }

  exchange(request: ExchangeRequest, signal: AbortSignal): Promise<Exchanged | Aborted> {
    if (signal.aborted) return Promise.resolve({ type: 'aborted' })
    return new Promise((resolve) => {
      const wire = {
        url: this.url,
        pool: this.#plainPool,
        bytesMax: replyBytesMax,
        credentials: this.#credentials,
      }
      const exchange = new HttpExchange(wire, request, (exchanged) => {
        offAbort(signal, onAborted)
        resolve(exchanged)
      })
      const onAborted = () => {
        exchange.abort()
        resolve({ type: 'aborted' })
      }
      onAbort(signal, onAborted)
    })
  }

  async close(): Promise<void> {
    await Promise.all([this.#posts.close(), this.#streams.close(), this.#plainPool.close()])
  }

  async destroy(): Promise<void> {
    await Promise.all([this.#posts.destroy(), this.#streams.destroy(), this.#plainPool.destroy()])
  }

  /** A stream waits for the greeting by itself. A request that went ahead of it would carry its writes without their identity. */
  #needsGreeting({ command }: Attempt): boolean {
    if (command.type === 'get') return false
    if (this.#usesStreams || this.#streams.isOpen)
      return !this.#hasGreeted && command.type === 'set' && command.value.length > this.#valueBytesMax
    // Nothing tells between requests that the node was upgraded.
    return !this.#hasGreeted || (capabilityOf(command) & ~this.knows) !== 0
  }

  #send(attempt: Attempt): void {
    const { command } = attempt
    if (command.type === 'set' && command.value.length > this.#valueBytesMax)
      this.#refuseLarge(attempt, command.value.length)
    else if (this.#usesStreams || this.#streams.isOpen) this.#streams.submit(attempt)
    else {
      this.#posts.submit(attempt)
      if (now() >= this.#retryMs) this.#retry()
    }
  }

  /** A node that cannot read a frame ends the connection, and with it what others have under way there. */
  #refuseLarge(attempt: Attempt, bytes: number): void {
    const detail = `the value is ${bytes} bytes, but the node accepts at most ${this.#valueBytesMax}`
    const error = new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail, node: this.url })
    soon(() => {
      if (!attempt.isCancelled) attempt.fail({ type: 'reply', error, ring: undefined })
    })
  }

  /** What comes behind an attempt that waits for the greeting waits with it: commands on one key keep their order. */
  async #hold(first: Attempt): Promise<void> {
    this.#held = [first]
    const failure = await this.#greet(this.#connectTimeoutMs)
    const held = this.#held
    this.#held = undefined
    for (const attempt of held) {
      if (attempt.isCancelled) continue
      if (failure === undefined) this.#send(attempt)
      else attempt.fail(failure)
    }
  }

  /** Has the node say what it knows, and returns why it did not. */
  async #greet(timeoutMs: number): Promise<Unanswered | undefined> {
    if (this.#usesStreams) {
      this.#streams.connect()
      await this.#greeting.wait(timeoutMs)
      if (this.#hasGreeted) return undefined
      if (this.#usesStreams) return this.#ungreeted()
    }
    this.#asking ??= this.#greetByPost(timeoutMs).finally(() => {
      this.#asking = undefined
    })
    return this.#asking
  }

  /** A request without commands is answered with the greeting alone. */
  async #greetByPost(timeoutMs: number): Promise<Unanswered | undefined> {
    // The connection that has just brought the topology is free in the next turn.
    await new Promise((resolve) => setImmediate(resolve))
    const request = { method: 'POST', path: '/v1/commands', headers: { 'content-type': framesContentType } } as const
    const exchanged = await this.exchange(request, AbortSignal.timeout(timeoutMs))
    if (exchanged.type === 'aborted') return this.#ungreeted()
    if (exchanged.type === 'lost') return this.#ungreeted(exchanged.error)
    if (exchanged.type !== 'answered') return exchanged
    try {
      this.#onHello(helloOf(exchanged.reply))
      return undefined
    } catch (error) {
      if (error instanceof RingholdError) return { type: 'reply', error, ring: error.facts.ring }
      throw error
    }
  }

  #ungreeted(cause = new Error('the node did not complete the handshake')): Unanswered {
    return brokenOff(this.url, { isSent: false, cause })
  }

  #declined(waiting: readonly Attempt[]): void {
    this.#usesStreams = false
    this.#greeting.notify()
    this.#planRetry()
    // They were submitted before what is held.
    if (this.#held !== undefined) this.#held = [...waiting, ...this.#held]
    else for (const attempt of waiting) if (!attempt.isCancelled) this.submit(attempt)
  }

  #retry(): void {
    this.#planRetry()
    this.#streams.connect()
  }

  #planRetry(): void {
    this.#retryMs = now() + this.#declinedMs * (1 + Math.random() / 2)
  }
}

function helloOf(reply: HttpReply): Hello {
  if (reply.status !== 200) throw errorOf(reply)
  const reader = new FrameReader({ frameBytesMax: replyBytesMax, fault: 'RINGHOLD_BAD_REPLY' })
  reader.feed(reply.body)
  if (reader.next() && reader.type === frameTypes.hello) return readHello(reader)
  throw new RingholdError('RINGHOLD_BAD_REPLY', { detail: 'the response does not start with a hello frame' })
}

function topologyAnswerOf(exchanged: Exchanged): TopologyAnswer {
  if (exchanged.type !== 'answered') return exchanged
  try {
    return { type: 'topology', reply: topologyReplyOf(exchanged.reply) }
  } catch (error) {
    if (error instanceof RingholdError) return { type: 'reply', error, ring: undefined }
    throw error
  }
}

function topologyReplyOf(reply: HttpReply): TopologyReply {
  if (reply.status === 304) return undefined
  if (reply.status !== 200) throw errorOf(reply)
  const { etag } = reply.headers
  return { topology: readTopology(reply.body), etag: typeof etag === 'string' ? etag : undefined }
}
