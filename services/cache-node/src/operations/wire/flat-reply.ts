/**
 * Turns a nested reply into one block of RESP at the coordinator. From there on it is handled like a value of that size:
 * it counts against the same memory limits, and no other node creates an object for each of its elements. It always
 * fits into one message between nodes, because the size of a value bounds it for a collection, and the memory for a script.
 */
import { FrameWriter } from '@ringhold/sdk/internal/protocol'
import { CommandError } from './errors.ts'
import { Encoded, encode, nullArray, type Protocol, Raw, type Reply, replyBytesMaxOf } from './reply.ts'

/** A reply without nested elements, which a coordinator can send back to the client's node. */
export type FlatReply = Uint8Array | number | bigint | null | Raw | Encoded | CommandError

const writer = new FrameWriter()

/** Encodes a nested reply as one block of RESP, and adds the CPU cost to `meter`. */
export function flatten(reply: Reply, protocol: Protocol, meter: { work: number }): FlatReply {
  if (reply === null || typeof reply === 'number' || typeof reply === 'bigint') return reply
  if (reply === nullArray && protocol === 3) return null
  if (reply instanceof Uint8Array || reply instanceof Raw || reply instanceof CommandError) return reply
  const bytes = replyBytesMaxOf(reply)
  meter.work += bytes
  writer.reserve(bytes)
  encode(writer, reply, protocol)
  return new Encoded(writer.take())
}
