/**
 * Models the memory ownership of peer messages without serializing them. A sent message is copied, so later changes by
 * the sender do not affect it. The buffers of a received message are overwritten as soon as its handler returns, which
 * exposes code that keeps them without copying.
 */
import { assert } from '@ringhold/sdk/internal/protocol'
import type { RecordMemory } from '#node/replication/commands/replica-logs.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { TokenSet } from '#node/replication/token-set.js'
import type { PeerReply, PeerRequest } from '#node/replication/wire/messages.js'

const poisonByte = 0x21

/** An allocator that overwrites and detaches each returned buffer, so that a later use has visible effects. */
export class PoisoningMemory implements RecordMemory {
  readonly borrowed = new Set<Uint8Array>()

  take(bytes: number): Uint8Array {
    const buffer = new Uint8Array(bytes)
    this.borrowed.add(buffer)
    return buffer
  }

  give(buffer: Uint8Array): void {
    assert(this.borrowed.delete(buffer), 'a buffer returns to its pool once')
    const memory = buffer.fill(poisonByte).buffer as ArrayBuffer
    structuredClone(memory, { transfer: [memory] })
  }
}

/** Calls `take` with a copy of a command whose key and value are overwritten afterwards, as in a client's session. */
export function withBorrowedCommand<Result>(command: NodeCommand, take: (command: NodeCommand) => Result): Result {
  const borrowed = command.kept()
  borrowed.isBorrowed = true
  try {
    return take(borrowed)
  } finally {
    borrowed.bytes.fill(poisonByte)
    borrowed.valueBuffer.fill(poisonByte)
  }
}

/**
 * Calls `take` with a message whose records are valid only during the call. Their keys and values are overwritten
 * afterwards.
 */
export function withBorrowedBuffers<Message extends PeerRequest | PeerReply>(
  message: Message,
  take: (message: Message) => void,
): void {
  if (message.type !== 'apply' && message.type !== 'records') return void take(message)
  const records = copyOfBytes(message.records)
  take({ ...message, records })
  records.fill(poisonByte)
}

/** Returns a copy of the request as the receiving node would decode it. */
export function copyOfRequest(request: PeerRequest): PeerRequest {
  switch (request.type) {
    case 'claim':
    case 'announce':
    case 'follow':
    case 'verify':
    case 'list':
    case 'pull':
      return { ...request, tokens: copyOf(request.tokens) }
    case 'apply':
      return { ...request, records: copyOfBytes(request.records) }
    case 'command':
      return request.command instanceof NodeCommand ? { ...request, command: read(request.command) } : request
    case 'commands':
      return { ...request, frames: request.frames.slice() }
    case 'compare':
      return { ...request, digests: request.digests.slice() }
    case 'fetch':
      return { ...request, references: request.references.slice() }
    case 'evict':
      return { ...request, keyVersions: request.keyVersions.slice() }
    default:
      return request
  }
}

export function copyOfReply(reply: PeerReply): PeerReply {
  switch (reply.type) {
    case 'answers':
      return { ...reply, frames: reply.frames.slice() }
    case 'released':
      return { ...reply, held: copyOf(reply.held), digests: reply.digests.slice() }
    case 'compared':
      return { ...reply, differing: reply.differing.slice(), known: reply.known.slice() }
    case 'keyVersions':
      return { ...reply, keyVersions: reply.keyVersions.slice() }
    case 'records':
      return { ...reply, records: copyOfBytes(reply.records) }
    default:
      return reply
  }
}

/**
 * Returns a copy of a command as a peer would decode it. The absolute deadline and the guard are dropped, because they
 * refer to the sender's clock. Only the sender retries the command, so `retryMs` is not sent either.
 */
function read(command: NodeCommand): NodeCommand {
  const copy = command.kept()
  copy.dueAt = Number.POSITIVE_INFINITY
  copy.guard = undefined
  copy.retryMs = 0
  copy.leftMs = command.leftMs
  return copy
}

/** Copies bytes into Node's pool of small buffers, which is much cheaper than an ArrayBuffer for each message. */
function copyOfBytes(bytes: Uint8Array): Uint8Array {
  const { buffer, byteOffset } = Buffer.allocUnsafe(bytes.length)
  const copy = new Uint8Array(buffer, byteOffset, bytes.length)
  copy.set(bytes)
  return copy
}

function copyOf(tokens: TokenSet): TokenSet {
  return new TokenSet(tokens.bits.slice())
}
