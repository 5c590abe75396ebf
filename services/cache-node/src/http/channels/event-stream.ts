/**
 * One subscriber over HTTP. The response starts when the subscription is confirmed, and ends with its connection. Its
 * body is not chunked, so that all subscribers can share the bytes of a message.
 */
import type { ServerResponse } from 'node:http'
import type { ClientRecord } from '../../observability/client-list.ts'
import type { Message, Subscriber } from '../../pubsub/message.ts'
import { type Outbox, SharedEncoding } from '../../pubsub/outboxes.ts'
import type { PubSub } from '../../pubsub/pubsub.ts'
import { gapEvent, heartbeat, messageFormat, type Names, subscribedEvent } from './events.ts'

export const streamHeaders = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store',
  'x-accel-buffering': 'no',
  connection: 'close',
}

const encoding = new SharedEncoding(messageFormat)

export interface EventStreamOptions {
  readonly pubsub: Pick<PubSub, 'broker' | 'outboxes'>
  /** A response that has its socket, which a pipelined one gets only after all earlier responses. */
  readonly response: ServerResponse
  readonly record: ClientRecord
  readonly names: Names
  readonly mayReceive: (channel: string) => boolean
  /** Whether the client had a stream before, and so may have missed messages since. */
  readonly isReconnect: boolean
  readonly heartbeatMs: number
}

export class EventStream implements Subscriber {
  readonly mayReceive: (channel: string) => boolean
  readonly #options: EventStreamOptions
  /** The outbox, from the confirmation until the end. */
  #outbox: Outbox | undefined
  #hasEarlyGap: boolean
  #heartbeats: NodeJS.Timeout | undefined

  /** Subscribes. If the broker refuses, it throws, and the response is untouched. */
  constructor(options: EventStreamOptions) {
    this.#options = options
    this.mayReceive = options.mayReceive
    this.#hasEarlyGap = options.isReconnect
    const { pubsub, names } = options
    const kinds = (['channel', 'pattern'] as const).filter((kind) => names[`${kind}s`].length > 0)
    let unconfirmed = kinds.length
    try {
      for (const kind of kinds) {
        pubsub.broker.subscribe(this, kind, names[`${kind}s`], () => {
          if (--unconfirmed === 0) this.#confirm()
        })
      }
    } catch (error) {
      pubsub.broker.remove(this)
      throw error
    }
  }

  deliver(message: Message, pattern: string | undefined): void {
    if (this.#outbox !== undefined) encoding.push(this.#outbox, message, pattern)
  }

  gap(): void {
    if (this.#outbox === undefined) this.#hasEarlyGap = true
    else this.#outbox.write(gapEvent)
  }

  /** Unsubscribes, sends the queued events and closes the connection. */
  end(): void {
    const outbox = this.#outbox
    this.release()
    if (outbox === undefined) this.#options.response.req.socket.destroy()
    else outbox.end()
  }

  /** Unsubscribes. Call it when the connection has closed. */
  release(): void {
    this.#outbox = undefined
    clearInterval(this.#heartbeats)
    this.#options.pubsub.broker.remove(this)
    this.#options.record.subscriptions = 0
  }

  #confirm(): void {
    const { pubsub, response, record, names, heartbeatMs } = this.#options
    response.removeHeader('transfer-encoding')
    response.writeHead(200, streamHeaders).flushHeaders()
    const outbox = pubsub.outboxes.open(response.req.socket)
    this.#outbox = outbox
    record.outbox = outbox
    record.subscriptions = names.channels.length + names.patterns.length
    outbox.write(subscribedEvent(names) + (this.#hasEarlyGap ? gapEvent : ''))
    this.#heartbeats = setInterval(() => {
      if (outbox.unsentBytes === 0) outbox.write(heartbeat)
    }, heartbeatMs)
  }
}
