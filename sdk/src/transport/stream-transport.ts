/**
 * The default transport, which sends commands to a node over persistent streams and reconnects on demand. Attempts that
 * are submitted while it is connecting wait. If connecting fails, they are refused immediately so that they can go to
 * another node. New attempts are also refused during the following backoff (exponential, with jitter), which protects a
 * recovering node from a reconnect storm.
 */

import { hash32, hash32Bytes } from '../ring/index.ts'
import { type Runtime, soon, systemRuntime } from '../time/timers.ts'
import type { Attempt, AttemptFailure, Transport, TransportOptions } from './attempt.ts'
import { connectionFailure } from './attempt.ts'
import { Stream } from './stream.ts'
import { isPassing, type Opened, type Upgrade, type Upgraded, upgrade, upgradeWith } from './upgrade.ts'

const backoffBaseMs = 25
const backoffMaxMs = 400
const closed = new Error('the connection is closed')
const leaving = new Error('the node is not accepting new connections')

/** Returns how long to wait before connecting again after some consecutive failures. */
export function backoffMs(runtime: Runtime, failures: number): number {
  return runtime.random() * Math.min(backoffMaxMs, backoffBaseMs * 2 ** failures)
}

export interface StreamTransportOptions extends TransportOptions {
  /** Number of streams to keep open to the node. */
  readonly streams: number
  /**
   * Called when the server declines the HTTP upgrade, with the commands that were waiting for the connection.
   * `isPassing` says whether a later upgrade may succeed.
   */
  readonly onDeclined: (waiting: readonly Attempt[], error: Error, isPassing: boolean) => void
  /** Called when keys move to other streams: one takes no more commands, or a further one has opened. */
  readonly onStreamsChanged?: () => void
}

/** The clock of the streams, and the function that opens their sockets. */
export interface StreamHost {
  readonly runtime: Runtime
  readonly upgrade: Upgrade
}

export class StreamTransport implements Transport {
  readonly #options: StreamTransportOptions
  readonly #host: StreamHost
  readonly #streams: Stream[] = []
  readonly #leaving = new Set<Stream>()
  readonly #abort = new AbortController()
  #waiting: Attempt[] = []
  #connecting = 0
  /** Number of consecutive failures to connect, which determines the backoff until `#retryMs`. */
  #failures = 0
  #lastError = closed
  #retryMs = 0
  #isClosed = false

  constructor(options: StreamTransportOptions, host: StreamHost = { runtime: systemRuntime, upgrade }) {
    this.#host = host
    this.#options = options
  }

  /** Whether at least one stream is open. */
  get isOpen(): boolean {
    return this.#streams.length > 0
  }

  /**
   * The oldest open connection to the node. It carries the client's pings, and its reports of other nodes that do not
   * respond.
   */
  get first(): Stream | undefined {
    return this.#streams[0]
  }

  /** Opens a stream, unless enough are open or opening, or the transport is backing off. */
  connect(): void {
    const isWanted = this.#streams.length + this.#connecting < this.#options.streams
    if (isWanted && !this.#isClosed && this.#host.runtime.now() >= this.#retryMs) void this.#connect()
  }

  submit(attempt: Attempt): void {
    const stream = this.#streams.length > 1 ? this.#streamOf(attempt) : this.#streams[0]
    if (this.#streams.length < this.#options.streams) this.connect()
    if (stream !== undefined) stream.submit(attempt)
    else if (this.#connecting > 0) this.#waiting.push(attempt)
    else soon(() => this.#fail(attempt, this.#refusal(this.#isClosed ? closed : this.#lastError)))
  }

  distrust(sinceMs: number): void {
    // Stop using connections that have received nothing since `sinceMs`. Each one closes once its outstanding responses
    // have arrived or a ping has timed out.
    for (const stream of [...this.#streams]) if (stream.isSilentSince(sinceMs)) void stream.close()
  }

  /** Reports a call's timeout to every stream, and returns whether the node has fallen behind on any of them. */
  noteTimeout(timeoutMs: number): boolean {
    return this.#streams.filter((stream) => stream.noteTimeout(timeoutMs)).length > 0
  }

  get isLagging(): boolean {
    return this.#streams.some((stream) => stream.isLagging)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#abort.abort()
    await Promise.all([...this.#streams, ...this.#leaving].map((stream) => stream.close()))
  }

  async destroy(): Promise<void> {
    this.#isClosed = true
    this.#abort.abort()
    this.#refuse(closed)
    await Promise.all([...this.#streams, ...this.#leaving].map((stream) => stream.destroy()))
  }

  /** Chooses a stream by key hash, so that commands on the same key stay in order. */
  #streamOf({ command: { key } }: Attempt): Stream {
    const hash = typeof key === 'string' ? hash32(key, 0) : hash32Bytes(key, 0)
    return this.#streams[hash % this.#streams.length] as Stream
  }

  async #connect(): Promise<void> {
    this.#connecting++
    const begunMs = this.#host.runtime.now()
    const upgraded = await this.#upgrade()
    this.#connecting--
    // Connecting and upgrading take at least two round trips.
    if (upgraded.type === 'upgraded') this.#open(upgraded, (this.#host.runtime.now() - begunMs) / 2)
    else {
      this.#failed(upgraded.error)
      if ((upgraded.error as NodeJS.ErrnoException).code !== 'ETIMEDOUT') this.#options.onResponse?.()
      if (this.#streams.length > 0) return
      if (upgraded.type === 'failed' || this.#isClosed) this.#refuse(upgraded.error)
      else this.#options.onDeclined(this.#waiting.splice(0), upgraded.error, isPassing(upgraded))
    }
  }

  #upgrade(): Promise<Upgraded> {
    const { url, connectTimeoutMs, credentials, tls, lookup } = this.#options
    const options = { connectTimeoutMs, signal: this.#abort.signal, reusesChunks: true, tls, lookup }
    return upgradeWith(credentials, url, options, this.#host.upgrade)
  }

  #failed(error: Error): void {
    this.#lastError = error
    this.#retryMs = this.#host.runtime.now() + backoffMs(this.#host.runtime, ++this.#failures)
  }

  #open(opened: Opened, roundTripMs: number): void {
    const onRetired = (gone: Stream) => this.#lose(gone)
    const stream = new Stream(opened, { ...this.#options, roundTripMs, onRetired }, this.#host.runtime)
    if (this.#isClosed) {
      this.#refuse(closed)
      void stream.destroy()
      return
    }
    if (this.#streams.push(stream) > 1) this.#options.onStreamsChanged?.()
    stream.begin()
    if (!this.#streams.includes(stream)) {
      this.#failed(stream.failure ?? leaving)
      if (this.#streams.length === 0) this.#refuse(this.#lastError)
      return
    }
    this.#failures = 0
    for (const attempt of this.#waiting.splice(0)) stream.submit(attempt)
  }

  #lose(stream: Stream): void {
    const at = this.#streams.indexOf(stream)
    if (at >= 0) this.#streams.splice(at, 1)
    this.#leaving.add(stream)
    this.#options.onStreamsChanged?.()
    void stream.close().then(() => this.#leaving.delete(stream))
  }

  #refuse(cause: Error): void {
    const failure = this.#refusal(cause)
    for (const attempt of this.#waiting.splice(0)) this.#fail(attempt, failure)
  }

  #fail(attempt: Attempt, failure: AttemptFailure): void {
    if (!attempt.isCancelled) attempt.fail(failure)
  }

  #refusal(cause: Error): AttemptFailure {
    return connectionFailure(this.#options.url, { isSent: false, cause })
  }
}
