/**
 * What two nodes say to each other, as one of them asks and the other replies. There are two protocols, each with
 * connections of its own, so that a burst of copies never holds up a heartbeat:
 *
 *      gossip-protocol.ts     membership: one request at a time on each connection, for its replies have no number
 *      copy-protocol.ts       entries: many requests at a time, whose replies come in any order
 *
 * Both are frames (sdk/src/protocol has their head) on an HTTP/1.1 connection that was upgraded. Number 0 is for what has
 * no number, or concerns the whole connection.
 */
import type { ErrorCode, FrameReader, FrameWriter, RingholdError } from '@ringhold/sdk/protocol'

/** MessageReader finds messages in the chunks of a connection. What cannot be read throws a RingholdError. */
export interface MessageReader<Request, Reply> extends FrameReader {
  /** How many copies of entries were read since the last chunk. */
  readonly copiesRead: number
  /** request and reply read the message in which the reader stands. What is needed beyond the next one has memory of its own. */
  request(): Request
  reply(): Reply
}

/** MessageWriter appends messages; false, and nothing is written, where one is too long. */
export interface MessageWriter<Request, Reply> extends FrameWriter {
  /** What the other side knows beyond the first release; undefined: messages are the same for all. */
  knows?: number
  request(number: number, request: Request): boolean
  reply(number: number, reply: Reply): boolean
}

/** Additions are the requests that the first release does not know, each with its bits: only who says that it knows them is sent any. */
export interface Additions<Request, Reply> {
  /** The bits of all of them, for the header `ringhold-knows` of the answer to an upgrade. */
  readonly known: number
  /** 0: every release knows this request. */
  readonly bitsOf: (request: Request) => number
  /** Stands for the reply of a peer that does not know a request. */
  readonly unsupported: Reply
}

export interface Protocol<Request, Reply> {
  /** As the Upgrade header names it. */
  readonly name: string
  readonly path: string
  /** Whether replies have no number, and a connection carries one request at a time. */
  readonly isOneByOne: boolean
  /** How a request ends where somebody else answers at the address: 'refused' if the head of the upgrade says who is meant. */
  readonly declined: 'refused' | 'failed'
  readonly additions?: Additions<Request, Reply>
  /** `fault` is the code of what cannot be read: whose fault it is depends on the side. */
  readonly newReader: (fault: ErrorCode) => MessageReader<Request, Reply>
  readonly newWriter: () => MessageWriter<Request, Reply>
  /** refuse writes why a request has no reply, or, as number 0, why nothing more is taken from the connection. */
  readonly refuse: (writer: MessageWriter<Request, Reply>, number: number, error: RingholdError) => void
}
