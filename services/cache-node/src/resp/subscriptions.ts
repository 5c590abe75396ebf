/**
 * The subscriptions of one Redis connection. Messages share the socket with replies: they follow the replies that have
 * been written, and never interrupt a reply that is written in parts.
 */
import type { Socket } from 'node:net'
import type { ClientRecord } from '../observability/client-list.ts'
import { noReply, Raw, type Reply } from '../operations/wire/reply.ts'
import { anyCovers, type Grants } from '../pubsub/grants.ts'
import type { Kind, Message, Subscriber } from '../pubsub/message.ts'
import { type Outbox, SharedEncoding } from '../pubsub/outboxes.ts'
import type { Access } from './access.ts'
import type { Backend } from './execution/backend.ts'
import type { Output } from './execution/output.ts'
import { DeferredReply, type Part } from './execution/steps.ts'
import { type SubscriptionAction, SubscriptionChange } from './execution/subscribing.ts'
import { encodeConfirmation, messageFormatOf } from './wire/push.ts'

const encodings = { 2: new SharedEncoding(messageFormatOf(2)), 3: new SharedEncoding(messageFormatOf(3)) }

export interface SubscriptionsOptions {
  readonly pubsub: Backend['pubsub']
  readonly socket: Socket
  readonly output: Output
  readonly access: Access
  readonly record: ClientRecord
  /** Closes the connection. */
  readonly close: () => void
  readonly onSubscribe: () => void
}

export class RespSubscriptions implements Subscriber {
  /** The number of subscriptions of all kinds. */
  count = 0
  readonly #options: SubscriptionsOptions
  readonly #broker: Backend['pubsub']['broker']
  #lastChange: SubscriptionChange | undefined

  constructor(options: SubscriptionsOptions) {
    this.#options = options
    this.#broker = options.pubsub.broker
  }

  get grants(): Grants {
    return this.#options.access.subscribeGrants
  }

  /** Whether a command that changes the subscriptions is not answered yet. */
  get isChanging(): boolean {
    return this.#lastChange !== undefined && this.#lastChange.state !== 'done'
  }

  countOf(kind: Kind): number {
    return this.#broker.countOf(this, kind)
  }

  /** Returns the step that subscribes, and that writes the confirmations before any of their messages. */
  subscribe(command: string, kind: Kind, names: readonly string[]): SubscriptionChange {
    return this.#stepOf((confirmed) => {
      const { pubsub, socket, output, record, onSubscribe } = this.#options
      onSubscribe()
      const added = new Set<string>()
      const countBefore = this.#confirmedCountOf(kind)
      const confirmations = names.map((name) => {
        if (!this.#broker.has(this, kind, name)) added.add(name)
        return encodeConfirmation(command, name, countBefore + added.size, output.protocol)
      })
      output.outbox ??= pubsub.outboxes.open(socket)
      const { outbox } = output
      record.outbox = outbox
      let release: (() => void) | undefined
      const hold = (): void => {
        release ??= outbox.hold()
      }
      const reply = (): Reply => {
        output.write(new Raw(confirmations.join('')))
        output.flush()
        release?.()
        return noReply
      }
      const done = (): void => {
        hold()
        confirmed(reply)
      }
      this.#broker.subscribe(this, kind, names, done, hold)
      this.#recount()
    })
  }

  /** Returns the step that unsubscribes from the names, or from all of a kind if there are none. */
  unsubscribe(command: string, kind: Kind, names: readonly string[]): SubscriptionChange {
    return this.#stepOf((confirmed) => {
      const { protocol } = this.#options.output
      const removed = names.length > 0 ? names : this.#broker.namesOf(this, kind)
      const confirmations = (removed.length > 0 ? removed : [undefined]).map((name) => {
        if (name !== undefined) this.#broker.unsubscribe(this, kind, name)
        return encodeConfirmation(command, name, this.#confirmedCountOf(kind), protocol)
      })
      this.#recount()
      confirmed(() => new Raw(confirmations.join('')))
    })
  }

  /** Ends all subscriptions without a confirmation. */
  clear(): void {
    if (this.#options.output.outbox === undefined) return
    this.#broker.remove(this)
    this.#recount()
  }

  /** Applies a new access token. Closes the connection if that may not receive its channels, or has no room for them. */
  checkAccess(): void {
    if (this.count === 0) return
    const channels = [...this.#broker.namesOf(this, 'channel'), ...this.#broker.namesOf(this, 'shard')]
    if (!channels.every((channel) => anyCovers(this.grants, channel)) || !this.#broker.regrant(this)) this.gap()
  }

  /** Returns the parts of a reply, between steps that keep messages from arriving in the middle of it. */
  *uninterrupted(parts: Iterable<Part>): Generator<Part> {
    const outbox = this.#options.output.outbox as Outbox
    let release = (): void => {}
    yield new DeferredReply((output) => {
      output.flush()
      release = outbox.hold()
      return noReply
    })
    yield* parts
    yield new DeferredReply((output) => {
      output.flush()
      release()
      return noReply
    })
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

  #stepOf(change: SubscriptionAction): SubscriptionChange {
    this.#lastChange = new SubscriptionChange(change, this.isChanging ? this.#lastChange : undefined)
    return this.#lastChange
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
