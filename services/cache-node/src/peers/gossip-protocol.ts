/**
 * The wire protocol for gossip: each frame holds one JSON message, as defined in membership/messages/message.ts.
 *
 *       GET /v1/peer/gossip               message ─►
 *       Upgrade: ringhold-gossip/1                ◄─ message
 *                                                 ◄─ error      the request is rejected, and the connection closes
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import {
  type ErrorCode,
  FrameReader,
  FrameWriter,
  frameTypes,
  type RingholdError,
  readAnswer,
  writeError,
} from '@ringhold/sdk/internal/protocol'
import { messageBytesMax, type PeerMessage, parsePeerMessage } from '../membership/membership.ts'
import type { MessageReader, MessageWriter, PeerProtocol } from './protocol.ts'

/** Counts the bytes of gossip messages sent and received. */
export interface Traffic {
  bytesSent: number
  bytesReceived: number
}

/** The frame type of a gossip message on the wire. */
const messageType = 128
/** The maximum size of a gossip frame: the largest message or error, plus the frame header. */
const frameBytesMax = messageBytesMax + 4_096
/**
 * The initial size of a write buffer. It is small because a node has many gossip connections and their messages are
 * short.
 */
const writerBytes = 1_024

export type GossipProtocol = PeerProtocol<PeerMessage, PeerMessage>

export function gossipProtocol(traffic: Traffic): GossipProtocol {
  return {
    name: 'ringhold-gossip/1',
    path: '/v1/peer/gossip',
    isSequential: true,
    isUrgent: true,
    declined: 'failed',
    newReader: (fault) => new GossipReader(fault, traffic),
    newWriter: () => new GossipWriter(traffic),
    refuse: writeError,
  }
}

class GossipReader extends FrameReader implements MessageReader<PeerMessage, PeerMessage> {
  readonly recordsRead = 0
  readonly #traffic: Traffic
  /** The peer's record in its last message. */
  #sender: Member | undefined

  constructor(fault: ErrorCode, traffic: Traffic) {
    super({ frameBytesMax, fault })
    this.#traffic = traffic
  }

  request(): PeerMessage {
    if (this.type !== messageType) throw this.bad('the frame type is not a gossip message')
    const json = this.rest()
    if (json.length > messageBytesMax) throw this.bad(`a gossip message must not exceed ${messageBytesMax} bytes`)
    const message = parsePeerMessage(this.#parsed(json), this.#sender)
    if (message === undefined) throw this.bad('the gossip message has missing or invalid fields')
    if (message.type !== 'refusal') this.#sender = message.from
    this.#traffic.bytesReceived += json.length
    return message
  }

  /** Reads a gossip response. If the peer sent an error frame, throws that error, which closes the connection. */
  reply(): PeerMessage {
    if (this.type === frameTypes.error) throw readAnswer(this) as RingholdError
    return this.request()
  }

  #parsed(json: Uint8Array): unknown {
    try {
      return JSON.parse(Buffer.from(json.buffer, json.byteOffset, json.length).toString())
    } catch {
      throw this.bad('the gossip message is not valid JSON')
    }
  }
}

class GossipWriter extends FrameWriter implements MessageWriter<PeerMessage, PeerMessage> {
  readonly #traffic: Traffic

  constructor(traffic: Traffic) {
    super(writerBytes)
    this.#traffic = traffic
  }

  request(number: number, message: PeerMessage): boolean {
    const json = Buffer.from(JSON.stringify(message))
    this.begin(messageType, number, 0, json.length)
    this.raw(json)
    this.end()
    this.#traffic.bytesSent += json.length
    return true
  }

  reply(number: number, message: PeerMessage): boolean {
    return this.request(number, message)
  }
}
