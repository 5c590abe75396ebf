/** A channel or pattern that a client subscribes to, with the subscriptions that share it. */
import { Buffer } from 'node:buffer'
import type { Stored } from '../codecs/codec.ts'
import type { RingholdError, TopicName } from '../protocol/index.ts'

/** A message as it arrived. Its bytes are valid only while it is being delivered. */
export interface Received extends Stored {
  readonly channel: string
  /** The ID of the node process that the message was published through, and the message's number there. */
  readonly origin: number
  readonly sequence: number
}

/** The side of a subscription that a topic sees. */
export interface Receiver {
  /** Reports that a node has confirmed the subscription. It is called again after each move. */
  confirm(): void
  receive(message: Received): void
  gap(): void
  /** Ends the subscription. `error` is undefined if the client was closed. */
  end(error: RingholdError | undefined): void
  /** Whether `subscribe` has not returned yet. */
  readonly isPending: boolean
}

/** How many origins a topic remembers. Each start of a node adds one. */
const originsKept = 1_024

export class Topic implements TopicName {
  readonly isPattern: boolean
  readonly name: string
  readonly bytes: string
  /** The array is replaced on every change, so that a handler can subscribe or unsubscribe during a delivery. */
  receivers: readonly Receiver[] = []
  /** Whether a gap must be reported once a node has confirmed the topic again. */
  hasGap = false
  #origin = -1
  #sequence = -1
  /** The latest sequence numbers of the origins other than `#origin`. */
  #sequences: Map<number, number> | undefined

  constructor(isPattern: boolean, name: string) {
    this.isPattern = isPattern
    this.name = name
    this.bytes = Buffer.from(name).toString('latin1')
  }

  /** Passes a message to the subscriptions. Returns false if an earlier connection has already delivered it. */
  deliver(message: Received): boolean {
    if (message.origin !== this.#origin) this.#switchTo(message.origin)
    if (message.sequence <= this.#sequence) return false
    this.#sequence = message.sequence
    for (const receiver of this.receivers) receiver.receive(message)
    return true
  }

  reportEarlierGap(): void {
    if (!this.hasGap) return
    this.hasGap = false
    this.reportGap()
  }

  reportGap(): void {
    for (const receiver of this.receivers) receiver.gap()
  }

  #switchTo(origin: number): void {
    if (this.#origin >= 0) {
      this.#sequences ??= new Map()
      this.#sequences.set(this.#origin, this.#sequence)
      if (this.#sequences.size > originsKept) this.#sequences.delete(this.#sequences.keys().next().value as number)
    }
    this.#origin = origin
    this.#sequence = this.#sequences?.get(origin) ?? -1
  }
}
