/**
 * Turns a nested reply into one block of RESP at the coordinator. From there on it is handled like a value of that size:
 * it counts against the same memory limits, and no other node creates an object for each of its elements.
 */
import { FrameWriter } from '@ringhold/sdk/protocol'
import { CommandError } from './errors.ts'
import {
  bytesOf,
  Encoded,
  elementsOf,
  encode,
  framingBytes,
  headerOf,
  isAggregate,
  type Protocol,
  Raw,
  Replies,
  type Reply,
} from './reply.ts'

/** The largest nested reply. It has space for the largest value, and fits into one message between nodes. */
export const nestedReplyBytesMax = 12_582_912
/** The estimated CPU cost of encoding one element, in nanoseconds. */
const elementWork = 100

/** A reply without nested elements, which a coordinator can send back to the client's node. */
export type FlatReply = Uint8Array | number | bigint | null | Raw | Encoded | CommandError

interface Meter {
  work: number
}

const writer = new FrameWriter()

/** Encodes a nested reply as one block of RESP, and adds the CPU cost to `meter`. Throws if it is too large. */
export function flatten(reply: Reply, protocol: Protocol, meter: Meter): FlatReply {
  if (reply === null || typeof reply === 'number' || typeof reply === 'bigint') return reply
  if (reply instanceof Uint8Array || reply instanceof Raw || reply instanceof CommandError) return reply
  try {
    append(reply, protocol, meter)
    return new Encoded(writer.take())
  } finally {
    writer.clear()
  }
}

function append(reply: Reply, protocol: Protocol, meter: Meter): void {
  const isNested = isAggregate(reply) || reply instanceof Replies
  const bytes = isNested ? framingBytes : bytesOf(reply)
  if (writer.length + bytes > nestedReplyBytesMax)
    throw new CommandError(`ERR the reply exceeds the limit of ${nestedReplyBytesMax} bytes; request less at a time`)
  meter.work += elementWork + bytes
  writer.reserve(bytes)
  if (!isNested) encode(writer, reply, protocol)
  else if (reply instanceof Replies) for (const each of reply.list) append(each, protocol, meter)
  else {
    writer.latin1(headerOf(reply, protocol))
    for (const element of elementsOf(reply)) append(element, protocol, meter)
  }
}
