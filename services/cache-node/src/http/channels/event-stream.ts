/**
 * One subscriber over HTTP. The response starts when the subscription is confirmed, and ends with its connection. Its
 * body is not chunked, so that all subscribers can share the bytes of a message.
 */
import type { ServerResponse } from 'node:http'
import { abortSoon } from '../../net/abort-socket.ts'
import { streamHeaders } from '../../net/retry-later.ts'
import type { ClientRecord } from '../../observability/client-list.ts'
import type { Grants } from '../../pubsub/grants.ts'
import type { Message, Subscriber } from '../../pubsub/message.ts'
import { type Outbox, SharedEncoding } from '../../pubsub/outboxes.ts'
import type { PubSub } from '../../pubsub/pubsub.ts'
import { gapEvent, heartbeat, messageFormat, type Names, subscribedEvent } from './events.ts'

const encoding = new SharedEncoding(messageFormat)

export interface EventStreamOptions {
  readonly pubsub: Pick<PubSub, 'broker' | 'outboxes'>
  /** A response that has its socket, which a pipelined one gets only after all earlier responses. */
  readonly response: ServerResponse
  readonly record: ClientRecord
  readonly names: Names
  readonly grants: Grants
  /** Whether the client had a stream before, and so may have missed messages since. */
  readonly isReconnect: boolean
  readonly heartbeatMs: number
}

export class EventStream implements Subscriber {
  readonly grants: Grants
  readonly #options: EventStreamOptions
  /** The outbox, from the confirmation until the end. */
  #outbox: Outbox | undefined
  /** The outbox from its first use. It holds the messages back until `release` is called. */
  #opened: { readonly outbox: Outbox; readonly release: () => void } | undefined
  #hasEarlyGap: boolean
  #heartbeats: NodeJS.Timeout | undefined

  /** Subscribes. If the broker refuses, it throws, and the response is untouched. */
  constructor(options: EventStreamOptions) {
    this.#options = options
    this.grants = options.grants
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
    encoding.push(this.#outbox ?? this.#open().outbox, message, pattern)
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

  /** Unsubscribes, drops the queued events, and closes the connection even if the client does not read. */
  revoke(): void {
    const { socket } = this.#options.response.req
    this.release()
    this.#opened?.outbox.close()
    socket.end()
    abortSoon(socket)
  }

  /** Unsubscribes. Call it when the connection has closed. */
  release(): void {
    this.#outbox = undefined
    clearInterval(this.#heartbeats)
    this.#options.pubsub.broker.remove(this)
    this.#options.record.subscriptions = 0
  }

  #open(): { readonly outbox: Outbox; readonly release: () => void } {
    if (this.#opened !== undefined) return this.#opened
    const { pubsub, response } = this.#options
    const outbox = pubsub.outboxes.open(response.req.socket)
    this.#opened = { outbox, release: outbox.hold() }
    return this.#opened
  }

  #confirm(): void {
    const { response, record, names, heartbeatMs } = this.#options
    response.removeHeader('transfer-encoding')
    response.writeHead(200, streamHeaders).flushHeaders()
    const { outbox, release } = this.#open()
    this.#outbox = outbox
    record.outbox = outbox
    record.subscriptions = names.channels.length + names.patterns.length
    outbox.write(subscribedEvent(names) + (this.#hasEarlyGap ? gapEvent : ''))
    release()
    this.#heartbeats = setInterval(() => {
      if (outbox.unsentBytes === 0) outbox.write(heartbeat)
    }, heartbeatMs)
  }
}
