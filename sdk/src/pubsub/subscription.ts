/** A subscription as the application sees it: it decodes messages, and passes them to a handler or an iterator. */

import type { CallOptions } from '../call-options.ts'
import { type Codec, copyOf, decodeMessage } from '../codecs/codec.ts'
import { RingholdError } from '../protocol/index.ts'
import { captureContext } from '../time/async-context.ts'
import { type Runtime, Waiters } from '../time/timers.ts'
import { gapChannel, tracedDelivery } from '../tracing/channels.ts'
import type { Received, Receiver } from './topic.ts'
import { messageOverheadBytes } from './topics.ts'

/** A received message. `channel` is the channel on which it was published, also for a pattern. */
export interface Message<Value = unknown> {
  readonly channel: string
  readonly value: Value
  /** The publisher's content type, if the subscription is `raw`. Messages of Redis clients have none. */
  readonly contentType?: string | undefined
}

/** A function that receives messages. The next message does not wait for a promise that it returns. */
export type MessageHandler<Value = unknown> = (message: Message<Value>) => unknown

/** The name of a channel, or a glob pattern as in Redis' `PSUBSCRIBE`. */
export type ChannelOrPattern = string | { readonly pattern: string }

export interface SubscribeOptions extends CallOptions {
  /** Ends the subscription. If it is not confirmed yet, `subscribe` rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined
  /**
   * Whether `subscribe` resolves after `timeoutMs` even if no node has confirmed it. The client then keeps trying, and
   * reports a gap when it succeeds. Default: `failOpen` of the client.
   */
  readonly failOpen?: boolean | undefined
  /** Default: `codec` of the client. */
  readonly codec?: Codec | undefined
  /** Whether each message has its exact bytes as `value`, and its `contentType`. Default: false. */
  readonly raw?: boolean | undefined
  /**
   * Called when messages may have been lost, once new ones arrive again. Default: RINGHOLD_MESSAGES_MISSED is reported
   * like an error.
   */
  readonly onGap?: (() => unknown) | undefined
  /**
   * Called when the handler throws, a message cannot be decoded, or the subscription ends with an error. Default: the
   * client's `error` event.
   */
  readonly onError?: ((error: RingholdError) => unknown) | undefined
  /**
   * How many messages may wait for a `for await` loop. Further ones are dropped, which is a gap. Default: 10,000.
   *
   * Waiting messages beyond the client's `inFlightBytesMax` are dropped too.
   */
  readonly bufferMax?: number | undefined
}

/**
 * A subscription to a channel or a pattern. Without a handler, read its messages with `for await`.
 *
 * If it ends with an error, the loop throws. Calling `return` or `throw` on its iterator ends it at once, even while a
 * `next()` is pending.
 */
export interface Subscription<Value = unknown> extends AsyncIterable<Message<Value>> {
  /** Resolves when the subscription has ended: with the error that ended it, or with undefined. It never rejects. */
  readonly closed: Promise<RingholdError | undefined>
  /** Ends the subscription immediately, and drops the messages that wait for a `for await` loop. */
  close(): void
  /** Ends the subscription at the end of a `using` block. */
  [Symbol.dispose](): void
}

export const bufferMax = 10_000

export interface SubscriberSettings extends Pick<SubscribeOptions, 'codec' | 'raw' | 'onGap' | 'onError'> {
  readonly runtime: Runtime
  readonly name: string
  readonly isPattern: boolean
  readonly handler: MessageHandler | undefined
  readonly bufferMax: number
  readonly bufferBytesMax: number
  /** Emits the client's `error` event. */
  readonly report: (error: RingholdError) => void
  readonly countGap: () => void
  /** Called once, when the subscription ends. */
  readonly onEnd: () => void
}

/** An entry of an iterator's buffer. One without a message stands for a gap. */
interface Buffered {
  readonly message: Message | undefined
  readonly bytes: number
  next: Buffered | undefined
}

export class Subscriber implements Subscription, Receiver {
  readonly closed: Promise<RingholdError | undefined>
  /** Resolves at the first confirmation, or when the subscription ends. */
  readonly started: Promise<void>
  isPending = true
  isEnded = false
  error: RingholdError | undefined
  readonly #settings: SubscriberSettings
  readonly #arrivals: Waiters
  /** The context of the call of `subscribe`, in which the codec and all callbacks run. */
  readonly #context = captureContext()
  #resolveClosed!: (error: RingholdError | undefined) => void
  #resolveStarted!: () => void
  #isConfirmed = false
  /** Whether `subscribe` has failed open, so that the first confirmation ends a gap. */
  #isLate = false
  #first: Buffered | undefined
  #last: Buffered | undefined
  #buffered = 0
  #bufferedBytes = 0

  constructor(settings: SubscriberSettings) {
    this.#settings = settings
    this.#arrivals = new Waiters(settings.runtime)
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve
    })
    this.started = new Promise((resolve) => {
      this.#resolveStarted = resolve
    })
  }

  /** Continues without a confirmation. */
  failOpen(): void {
    this.#isLate = this.isPending
    this.isPending = false
  }

  confirm(): void {
    if (this.#isConfirmed) return
    this.#isConfirmed = true
    this.isPending = false
    this.#resolveStarted()
    if (this.#isLate) this.gap()
  }

  receive(received: Received): void {
    if (!this.isEnded && this.#isConfirmed) this.#context.runInAsyncScope(this.#deliver, this, received)
  }

  #deliver(received: Received): void {
    const { handler, codec, raw, bufferMax, bufferBytesMax } = this.#settings
    const { channel } = received
    let message: Message
    try {
      message = raw ? rawMessageOf(received) : { channel, value: decodeMessage(received, codec) }
    } catch (error) {
      const detail = `a message on channel ${JSON.stringify(channel)} cannot be decoded as ${received.contentType}`
      const advice = 'Check the content type and codec of the client that published it.'
      this.#report(new RingholdError('RINGHOLD_BAD_REPLY', { detail, advice, cause: (error as Error).cause }))
      return
    }
    if (handler !== undefined) this.#call(tracedDelivery(handler), message)
    else if (this.#buffered >= bufferMax || this.#bufferedBytes >= bufferBytesMax) this.gap()
    else this.#buffer(message, received.end - received.at + messageOverheadBytes)
  }

  gap(): void {
    if (this.isEnded || !this.#isConfirmed) return
    if (this.#settings.handler !== undefined) this.#context.runInAsyncScope(this.#reportGap, this)
    else if (this.#last === undefined || this.#last.message !== undefined) this.#buffer(undefined, 0)
  }

  end(error: RingholdError | undefined): void {
    if (this.isEnded) return
    this.isEnded = true
    this.error = error
    this.#settings.onEnd()
    this.#resolveStarted()
    this.#resolveClosed(error)
    this.#arrivals.notify()
    if (error !== undefined && !this.isPending) this.#context.runInAsyncScope(this.#report, this, error)
  }

  close(): void {
    this.#first = undefined
    this.#last = undefined
    this.end(undefined)
  }

  [Symbol.dispose](): void {
    this.close()
  }

  /**
   * Returns an iterator that ends the subscription as soon as it is cancelled. A generator alone would queue `return`
   * behind a pending `next`, and would skip its `finally` block before the first one.
   */
  [Symbol.asyncIterator](): AsyncGenerator<Message, void> {
    const messages = this.#messages()
    if (this.#settings.handler !== undefined) return messages
    for (const name of ['return', 'throw'] as const) {
      const cancel = messages[name]
      const value = (argument: undefined) => {
        this.close()
        return cancel.call(messages, argument)
      }
      // An assignment would throw under `--frozen-intrinsics`, where the inherited method is read-only.
      Object.defineProperty(messages, name, { value, writable: true, enumerable: true, configurable: true })
    }
    return messages
  }

  async *#messages(): AsyncGenerator<Message, void> {
    if (this.#settings.handler !== undefined) {
      const detail = 'a subscription that has a handler cannot be read with `for await`'
      throw new RingholdError('RINGHOLD_BAD_OPTION', { detail, advice: 'Call `subscribe` without a handler.' })
    }
    try {
      while (this.#first !== undefined || !this.isEnded) {
        const entry = this.#shift()
        if (entry === undefined) await this.#arrivals.wait()
        else if (entry.message === undefined) this.#context.runInAsyncScope(this.#reportGap, this)
        else yield entry.message
      }
      if (this.error !== undefined) throw this.error
    } finally {
      this.close()
    }
  }

  #buffer(message: Message | undefined, bytes: number): void {
    const entry = { message, bytes, next: undefined }
    if (this.#last === undefined) this.#first = entry
    else this.#last.next = entry
    this.#last = entry
    if (message !== undefined) this.#buffered++
    this.#bufferedBytes += bytes
    this.#arrivals.notify()
  }

  #shift(): Buffered | undefined {
    const entry = this.#first
    if (entry === undefined) return undefined
    this.#first = entry.next
    if (entry.next === undefined) this.#last = undefined
    if (entry.message !== undefined) this.#buffered--
    this.#bufferedBytes -= entry.bytes
    return entry
  }

  #reportGap(): void {
    const { onGap, countGap, name, isPattern } = this.#settings
    countGap()
    if (gapChannel.hasSubscribers) gapChannel.publish(isPattern ? { pattern: name } : { channel: name })
    if (onGap !== undefined) this.#call(onGap, undefined)
    else {
      const detail = `the subscription to ${JSON.stringify(name)} may have missed messages`
      this.#report(new RingholdError('RINGHOLD_MESSAGES_MISSED', { detail }))
    }
  }

  /** Calls a function of the application, and reports what it throws or rejects with. */
  #call<T>(callback: (argument: T) => unknown, argument: T): void {
    try {
      const result = callback(argument) as PromiseLike<unknown> | undefined
      if (typeof result?.then === 'function') result.then(undefined, (cause) => this.#report(this.#failure(cause)))
    } catch (cause) {
      this.#report(this.#failure(cause))
    }
  }

  #report(error: RingholdError): void {
    const { onError, report } = this.#settings
    if (onError === undefined) report(error)
    else (async () => onError(error))().catch((cause) => report(this.#failure(cause)))
  }

  #failure(cause: unknown): RingholdError {
    const reason = cause instanceof Error ? `: ${cause.message}` : ''
    const detail = `a handler of the subscription to ${JSON.stringify(this.#settings.name)} failed${reason}`
    return new RingholdError('RINGHOLD_HANDLER_FAILED', { detail, cause })
  }
}

function rawMessageOf({ channel, bytes, at, end, contentType }: Received): Message<Uint8Array> {
  return { channel, value: copyOf(bytes.subarray(at, end)), contentType: contentType || undefined }
}
