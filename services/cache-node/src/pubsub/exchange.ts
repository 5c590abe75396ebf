/**
 * The one request and the one reply that brokers exchange. Both tell the receiver how far the sender has got with its
 * messages to the receiver, so that a loss is reported over whichever connection still works.
 */
import type { InterestUpdate } from './interest.ts'
import type { Kind, Message } from './message.ts'

/** A question about a peer's subscriptions: the count for one name, or the list of all names if there is no name. */
export interface Query {
  readonly kind: Kind
  readonly name: string | undefined
}

export type Item = Message | Query

export function isQuery(item: Item): item is Query {
  return 'kind' in item
}

export interface Progress {
  /** The id that the sender's messages carry. */
  readonly origin: number
  /** The sequence number of the last message that the sender gave up on, or published before it knew the receiver. */
  readonly lostThrough: number
  /** The sequence number of the last message that the sender withheld, because the receiver had no interest in it. */
  readonly skippedThrough: number
  /** Whether the sender is stopping, and has nothing more to send. */
  readonly isFinal: boolean
}

export interface ExchangeRequest extends Progress {
  /** The instance ids of the two processes. */
  readonly from: string
  readonly to: string
  readonly interest: InterestUpdate
  /** Whether the sender lacks the receiver's interest, and therefore sends it every message. */
  readonly lacksInterest: boolean
  /** A query for a list is always the last item. */
  readonly items: readonly Item[]
}

export interface ExchangeReply extends Progress {
  /** The version of the requester's interest that the sender now uses, or 0 if it has none. */
  readonly version: number
  /** The sequence number of the last message that the sender has queued for the requester. */
  readonly queuedThrough: number
  /** The number of subscribers for each item. A busy node handles only the first items, and the rest is sent again. */
  readonly counts: readonly number[]
  /** The answer to a query for a list. */
  readonly names: readonly string[]
}

/** 'refused' means that the process does not listen at its address. */
export type BrokerResult = ExchangeReply | 'refused' | 'failed'
