/**
 * The types that the broker shares with the client interfaces. Channel names, patterns and payloads are binary strings,
 * with one Latin-1 character per byte. They are immutable, so all queues and subscribers can share them.
 */
import { channelBytesMax, messageBytesMax, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Grants } from './grants.ts'

/** The kinds of subscription. Redis' shard channels are a namespace of their own, which no pattern matches. */
export const kinds = ['channel', 'pattern', 'shard'] as const
export type Kind = (typeof kinds)[number]

export interface Publication {
  readonly channel: string
  readonly payload: string
  /** Empty for a message from a Redis client. */
  readonly contentType: string
  readonly isSharded: boolean
  /** The random id of an SDK client, and 0 for other clients. */
  readonly publisher: number
  /** The number of times that the SDK client has changed its connection. Late messages of earlier terms are dropped. */
  readonly term: number
}

export interface Message extends Publication {
  /** The random id of the process that published the message. */
  readonly origin: number
  /** The message's number among those of its origin, starting at 1. */
  readonly sequence: number
}

/** A client's connection that has subscriptions. */
export interface Subscriber {
  /** The channels that the client may receive. Its patterns match only those. */
  readonly grants: Grants
  /** Called once for each subscription that matches the message. */
  deliver(message: Message, pattern: string | undefined): void
  /** Called when the client may have missed a message. */
  gap(): void
}

/** Throws RINGHOLD_BAD_CHANNEL if the name of a channel or a pattern is too long. */
export function checkName({ length }: string): void {
  if (length <= channelBytesMax) return
  const detail = `the channel or pattern has ${length} bytes, and the limit is ${channelBytesMax}`
  throw new RingholdError('RINGHOLD_BAD_CHANNEL', { detail })
}

/** Throws RINGHOLD_BAD_CHANNEL or RINGHOLD_MESSAGE_TOO_LARGE if a message exceeds a limit. */
export function checkPublication({ channel, payload: { length } }: Publication): void {
  checkName(channel)
  if (length <= messageBytesMax) return
  const detail = `the message has ${length} bytes, and the limit is ${messageBytesMax}`
  throw new RingholdError('RINGHOLD_MESSAGE_TOO_LARGE', { detail })
}
