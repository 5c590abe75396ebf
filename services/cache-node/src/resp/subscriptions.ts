/**
 * The subscriptions of one Redis connection. Messages share the socket with replies: they follow the replies that have
 * been written, and never interrupt a reply that is written in parts.
 */
import type { Socket } from 'node:net'
import type { ClientRecord } from '../observability/client-list.ts'
import type { Kind, Message, Subscriber } from '../pubsub/message.ts'
import { type Outbox, SharedEncoding } from '../pubsub/outboxes.ts'
import type { Access } from './access.ts'
import type { Backend } from './execution/backend.ts'
import type { Output } from './execution/output.ts'
import { DeferredReply, type Part } from './execution/steps.ts'
import { encodeConfirmation, messageFormatOf } from './wire/push.ts'
import { noReply, Raw } from './wire/reply.ts'

const encodings = { 2: new SharedEncoding(messageFormatOf(2)), 3: new SharedEncoding(messageFormatOf(3)) }

export interface SubscriptionsOptions {
  readonly pubsub: Backend['pubsub']
  readonly socket: Socket
  readonly output: Output
  readonly access: Access
  readonly record: ClientRecord
  /** Closes the connection. */
  readonly close: () => void
}

export class Subscriptions implements Subscriber {
  /** The number of subscriptions of all kinds. */
  count = 0
  readonly #options: SubscriptionsOptions
  readonly #broker: Backend['pubsub']['broker']

  constructor(options: SubscriptionsOptions) {
    this.#options = options
    this.#broker = options.pubsub.broker
  }

  countOf(kind: Kind): number {
    return this.#broker.countOf(this, kind)
  }

  /** Subscribes, and writes the confirmations before any message. All earlier replies must have been written. */
  add(command: string, kind: Kind, names: string[], done: () => void): void {
    const { pubsub, socket, output, record } = this.#options
    const added = new Set<string>()
    const countBefore = this.#confirmedCountOf(kind)
    const confirmations = names.map((name) => {
      if (!this.#broker.has(this, kind, name)) added.add(name)
      return encodeConfirmation(command, name, countBefore + added.size, output.protocol)
    })
    output.outbox ??= pubsub.outboxes.open(socket)
    record.outbox = output.outbox
    this.#broker.subscribe(this, kind, names, () => {
      output.write(new Raw(confirmations.join('')))
      this.#recount()
      done()
    })
  }

  /** Unsubscribes from the names, or from all of a kind if there are none, and returns the confirmations. */
  remove(command: string, kind: Kind, names: readonly string[]): Raw {
    const { protocol } = this.#options.output
    const removed = names.length > 0 ? names : this.#broker.namesOf(this, kind)
    const confirmations = (removed.length > 0 ? removed : [undefined]).map((name) => {
      if (name !== undefined) this.#broker.unsubscribe(this, kind, name)
      return encodeConfirmation(command, name, this.#confirmedCountOf(kind), protocol)
    })
    this.#recount()
    return new Raw(confirmations.join(''))
  }

  /** Ends all subscriptions without a confirmation. */
  clear(): void {
    if (this.#options.output.outbox === undefined) return
    this.#broker.remove(this)
    this.#recount()
  }

  /** Closes the connection if it has changed to an access token that may not receive one of its channels. */
  checkAccess(): void {
    if (this.count === 0) return
    const channels = [...this.#broker.namesOf(this, 'channel'), ...this.#broker.namesOf(this, 'shard')]
    if (!channels.every((channel) => this.mayReceive(channel))) this.gap()
  }

  /** Returns the parts of a reply, between steps that keep messages from arriving in the middle of it. */
  *uninterrupted(parts: Iterable<Part>): Generator<Part> {
    const outbox = this.#options.output.outbox as Outbox
    yield new DeferredReply((output) => {
      output.flush()
      outbox.hold()
      return noReply
    })
    yield* parts
    yield new DeferredReply((output) => {
      output.flush()
      outbox.release()
      return noReply
    })
  }

  mayReceive(channel: string): boolean {
    return this.#options.access.mayUseChannel('subscribe', channel)
  }

  deliver(message: Message, pattern: string | undefined): void {
    const { output } = this.#options
    output.flush()
    encodings[output.protocol].push(output.outbox as Outbox, message, pattern)
  }

  /** Closes the connection, because Redis clients assume that an open connection has missed nothing. */
  gap(): void {
    this.clear()
    this.#options.close()
  }

  /** Returns the count that Redis reports, in which channels and patterns are added up, and shard channels are not. */
  #confirmedCountOf(kind: Kind): number {
    return kind === 'shard' ? this.countOf('shard') : this.countOf('channel') + this.countOf('pattern')
  }

  #recount(): void {
    this.count = this.#confirmedCountOf('channel') + this.countOf('shard')
    this.#options.record.subscriptions = this.count
  }
}
