/**
 * Gossip on the wire: frames of JSON.
 *
 *      GET /v1/peer/gossip               message ─►                   both as membership/messages/message.ts has them
 *      Upgrade: ringhold-gossip/1                ◄─ message
 *                                                ◄─ error             why it is refused; then the connection is closed
 */
import {
  type ErrorCode,
  FrameReader,
  FrameWriter,
  frameTypes,
  type RingholdError,
  readAnswer,
  writeError,
} from '@ringhold/sdk/protocol'
import { messageBytesMax, type PeerMessage, parsePeerMessage } from '../membership/membership.ts'
import type { MessageReader, MessageWriter, Protocol } from './protocol.ts'

/** Traffic counts the bytes of messages. */
export interface Traffic {
  bytesSent: number
  bytesReceived: number
}

/** The number of the type on the wire. */
const messageType = 128
/** The longest message or error, and the head of its frame. */
const frameBytesMax = messageBytesMax + 4_096
/** Connections of gossip are many, and their messages short. */
const writerBytes = 1_024

export type GossipProtocol = Protocol<PeerMessage, PeerMessage>

export function gossipProtocol(traffic: Traffic): GossipProtocol {
  return {
    name: 'ringhold-gossip/1',
    path: '/v1/peer/gossip',
    isOneByOne: true,
    declined: 'failed',
    newReader: (fault) => new GossipReader(fault, traffic),
    newWriter: () => new GossipWriter(traffic),
    refuse: writeError,
  }
}

class GossipReader extends FrameReader implements MessageReader<PeerMessage, PeerMessage> {
  readonly copiesRead = 0
  readonly #traffic: Traffic

  constructor(fault: ErrorCode, traffic: Traffic) {
    super({ frameBytesMax, fault })
    this.#traffic = traffic
  }

  request(): PeerMessage {
    if (this.type !== messageType) throw this.bad('it is no message')
    const json = this.rest()
    if (json.length > messageBytesMax) throw this.bad(`a message has at most ${messageBytesMax} bytes`)
    const message = parsePeerMessage(this.#parsed(json))
    if (message === undefined) throw this.bad('this is no gossip')
    this.#traffic.bytesReceived += json.length
    return message
  }

  /** An error ends the connection. */
  reply(): PeerMessage {
    if (this.type === frameTypes.error) throw readAnswer(this) as RingholdError
    return this.request()
  }

  #parsed(json: Uint8Array): unknown {
    try {
      return JSON.parse(Buffer.from(json.buffer, json.byteOffset, json.length).toString())
    } catch {
      throw this.bad('it is no JSON')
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
