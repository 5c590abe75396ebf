/**
 * Sends a client's messages in order and at most once. They go to a new connection only after the previous one has
 * answered all of its own, or has closed. A message is sent again only if a node has refused it as not ready.
 */
import { Admission } from '../call/call.ts'
import type { CallSettings } from '../call-options.ts'
import type { Encoded } from '../codecs/codec.ts'
import type { Settings } from '../options.ts'
import type { Publishing, RingholdError } from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import type { Deadlines, Timed } from '../time/deadlines.ts'
import { now } from '../time/timers.ts'
import type { Link, Request } from './link.ts'

/** The parts of the client that a publisher uses. */
export interface PublisherHost {
  readonly deadlines: Deadlines
  /** Returns the connection for new messages, or undefined after making sure that one is being opened. */
  link(): Link | undefined
  /** Returns the error for a call whose deadline has passed. */
  timeout(timeoutMs: number, executed: 'no' | 'unknown'): RingholdError
  /** Returns if `failOpen` suppresses the error, and otherwise throws it. */
  failOpen(error: unknown, settings: CallSettings): void
}

export class Publisher {
  /** Counts a message until the node has answered, even after a timeout, because it may still be in a socket's buffer. */
  readonly admission: Admission
  readonly host: PublisherHost
  published = 0
  #queue = new Set<Publish>()
  /** The messages that the current connection has refused, which are older than those in the queue. */
  #refused: Publish[] = []
  /** The connection that has the messages in flight. */
  #link: Link | undefined
  #inFlight = 0

  constructor(host: PublisherHost, { inFlightMax, inFlightBytesMax }: Settings) {
    this.host = host
    this.admission = new Admission(inFlightMax, inFlightBytesMax)
  }

  /** Whether messages wait for a connection. */
  get isWaiting(): boolean {
    return this.#queue.size + this.#refused.length > 0
  }

  publish(channel: string, encoded: Encoded, settings: CallSettings): Promise<number> {
    return new Promise((resolve, reject) => {
      settings.signal?.throwIfAborted()
      const publish = new Publish(this, channel, encoded, settings, resolve, reject)
      if (!this.admission.hasCapacityFor(publish.bytes)) return publish.fail(this.admission.refusal())
      this.admission.enter(publish.bytes)
      publish.begin()
      const link = this.#usableLink()
      if (link === undefined || this.isWaiting) this.#queue.add(publish)
      else this.#send(publish, link)
    })
  }

  /** Sends the waiting messages, if that is possible now. */
  resume(): void {
    if (!this.isWaiting) return
    const link = this.#usableLink()
    if (link !== undefined) for (const publish of this.#takeWaiting()) this.#send(publish, link)
  }

  failWaiting(error: RingholdError): void {
    for (const publish of this.#takeWaiting()) {
      this.admission.leave(publish.bytes)
      publish.fail(error)
    }
  }

  /** For a message: gives up its place in the queue. */
  cancel(publish: Publish): void {
    if (!this.#queue.delete(publish)) this.#refused = this.#refused.filter((other) => other !== publish)
    this.admission.leave(publish.bytes)
  }

  /** For a message: handles the node's reply, or the loss of the connection. */
  complete(publish: Publish, result: number | RingholdError): void {
    if (typeof result !== 'number' && result.code === 'RINGHOLD_NOT_READY' && !publish.isOver)
      this.#refused.push(publish)
    else {
      this.admission.leave(publish.bytes)
      if (typeof result === 'number') {
        this.published++
        publish.succeed(result)
      } else publish.fail(result)
    }
    if (--this.#inFlight === 0) this.resume()
  }

  #usableLink(): Link | undefined {
    const link = this.host.link()
    return link?.isLeaving === false && (link === this.#link || this.#inFlight === 0) ? link : undefined
  }

  #takeWaiting(): Publish[] {
    const waiting = [...this.#refused.splice(0), ...this.#queue]
    this.#queue.clear()
    return waiting
  }

  #send(publish: Publish, link: Link): void {
    this.#link = link
    this.#inFlight++
    publish.isSent = true
    link.publish(publish)
  }
}

/** One call of `publish`. */
class Publish implements Publishing, Request, Timed {
  readonly channel: string
  readonly value: Uint8Array | string
  readonly contentType: string
  readonly bytes: number
  isSent = false
  isOver = false
  dueMs = 0
  earlier: Timed | undefined = undefined
  later: Timed | undefined = undefined
  readonly #publisher: Publisher
  readonly #settings: CallSettings
  readonly #resolve: (receivers: number) => void
  readonly #reject: (reason: unknown) => void
  #onAbort: (() => void) | undefined

  constructor(
    publisher: Publisher,
    channel: string,
    { value, contentType }: Encoded,
    settings: CallSettings,
    resolve: (receivers: number) => void,
    reject: (reason: unknown) => void,
  ) {
    this.channel = channel
    this.value = value
    this.contentType = contentType
    this.bytes = value.length
    this.#publisher = publisher
    this.#settings = settings
    this.#resolve = resolve
    this.#reject = reject
  }

  begin(): void {
    const { timeoutMs, signal } = this.#settings
    this.#publisher.host.deadlines.add(this, timeoutMs, now())
    if (signal === undefined) return
    this.#onAbort = () => {
      this.#leave()
      if (this.#end()) this.#reject(signal.reason)
    }
    onAbort(signal, this.#onAbort)
  }

  complete(result: number | RingholdError): void {
    this.isSent = false
    this.#publisher.complete(this, result)
  }

  expire(): void {
    this.#leave()
    this.fail(this.#publisher.host.timeout(this.#settings.timeoutMs, this.isSent ? 'unknown' : 'no'))
  }

  succeed(receivers: number): void {
    if (this.#end()) this.#resolve(receivers)
  }

  fail(error: RingholdError): void {
    if (!this.#end()) return
    try {
      this.#publisher.host.failOpen(error, this.#settings)
      this.#resolve(0)
    } catch (reason) {
      this.#reject(reason)
    }
  }

  #leave(): void {
    if (!this.isSent && !this.isOver) this.#publisher.cancel(this)
  }

  /** Ends the call, and returns false if it had already ended. */
  #end(): boolean {
    if (this.isOver) return false
    this.isOver = true
    this.#publisher.host.deadlines.remove(this)
    if (this.#onAbort !== undefined) offAbort(this.#settings.signal as AbortSignal, this.#onAbort)
    return true
  }
}
