/**
 * The wire format of exchange.ts.
 *
 *      request    progress · from · to · lacks interest u8 · base u53 · version u53 · added · removed · count u32 · item …
 *      reply      progress · version u53 · queued through u53 · counts · count u32 · name …
 *      progress   origin u53 · lost through u53 · skipped through u53 · is final u8
 *      item       0 or 1 (sharded) · sequence u53 · publisher u53 · term u32 · channel · content type · payload
 *                 2 (count) · kind u8 · name, or 3 (list) · kind u8
 *
 * A string is its length as u32 and its bytes. A list of numbers is its length and its elements, all as u32.
 */
import {
  channelBytesMax,
  FrameReader,
  FrameWriter,
  frameTypes,
  messageBytesMax,
  type RingholdError,
  readAnswer,
  writeError,
} from '@ringhold/sdk/internal/protocol'
import { subscriptionBytesMax } from '../memory/sizes.ts'
import type { MessageReader, MessageWriter, PeerProtocol } from '../peers/protocol.ts'
import { type ExchangeReply, type ExchangeRequest, type Item, isQuery, type Progress } from './exchange.ts'
import { slotCount } from './interest.ts'
import { kinds } from './message.ts'

/** A reply without content means that the request was meant for another process. */
export type BrokerReply = ExchangeReply | undefined

const [requestType, replyType, misdirectedType] = [130, 131, 132]
const [countTag, listTag] = [2, 3]
/** The largest frame lists all names of a node, which take less than half of the memory of their subscriptions. */
const frameBytesMax = 2 * subscriptionBytesMax

export const peerProtocol: PeerProtocol<ExchangeRequest, BrokerReply> = {
  name: 'ringhold-channels/1',
  path: '/v1/peer/channels',
  isSequential: false,
  isUrgent: false,
  declined: 'refused',
  newReader: (fault) => new ExchangeReader({ frameBytesMax, fault }),
  newWriter: () => new ExchangeWriter(0),
  refuse: writeError,
}

class ExchangeReader extends FrameReader implements MessageReader<ExchangeRequest, BrokerReply> {
  readonly recordsRead = 0
  #frame: Buffer = Buffer.alloc(0)

  request(): ExchangeRequest {
    const progress = this.#begin(requestType)
    const [from, to] = [this.#text(channelBytesMax), this.#text(channelBytesMax)]
    const lacksInterest = this.u8() === 1
    const interest = { base: this.#number(), version: this.#number(), added: this.#slots(), removed: this.#slots() }
    const items = this.#list(() => this.#item(progress.origin))
    this.done()
    return { ...progress, from, to, lacksInterest, interest, items }
  }

  reply(): BrokerReply {
    if (this.type === frameTypes.error) throw readAnswer(this) as RingholdError
    if (this.type === misdirectedType) return undefined
    const progress = this.#begin(replyType)
    const [version, queuedThrough] = [this.#number(), this.#number()]
    const counts = this.#list(() => this.u32())
    const names = this.#list(() => this.#text(channelBytesMax))
    this.done()
    return { ...progress, version, queuedThrough, counts, names }
  }

  #begin(type: number): Progress {
    if (this.type !== type) throw this.bad('the frame type is not the expected one for channels')
    this.#frame = Buffer.from(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length)
    const [origin, lostThrough, skippedThrough] = [this.#number(), this.#number(), this.#number()]
    return { origin, lostThrough, skippedThrough, isFinal: this.u8() === 1 }
  }

  #item(origin: number): Item {
    const tag = this.u8()
    if (tag >= countTag) {
      const kind = kinds[this.u8()]
      if (kind === undefined || tag > listTag) throw this.bad('a query about subscriptions has an unknown kind')
      return { kind, name: tag === countTag ? this.#text(channelBytesMax) : undefined }
    }
    const sequence = this.#number()
    const publisher = this.#number()
    const term = this.u32()
    const channel = this.#text(channelBytesMax)
    const contentType = this.#text(channelBytesMax)
    const payload = this.#text(messageBytesMax)
    return { channel, payload, contentType, isSharded: tag === 1, publisher, term, origin, sequence }
  }

  #slots(): number[] {
    const slots = this.#list(() => this.u32())
    if (slots.some((slot) => slot >= slotCount)) throw this.bad('a slot of a subscription is out of range')
    return slots
  }

  #list<Element>(read: () => Element): Element[] {
    const elements: Element[] = []
    for (let left = this.u32(); left > 0; left--) elements.push(read())
    return elements
  }

  #number(): number {
    const number = this.u53()
    if (Number.isNaN(number)) throw this.bad('a number in a frame for channels is not a safe integer')
    return number
  }

  #text(bytesMax: number): string {
    const length = this.u32()
    if (length > Math.min(bytesMax, this.end - this.at)) throw this.bad('a string in a frame for channels is too long')
    this.at += length
    return this.#frame.toString('latin1', this.at - length, this.at)
  }
}

/** From this length on, a call of the native encoder is faster than a loop. */
const nativeFromChars = 64

class ExchangeWriter extends FrameWriter implements MessageWriter<ExchangeRequest, BrokerReply> {
  request(id: number, request: ExchangeRequest): boolean {
    const { from, to, lacksInterest, interest, items } = request
    this.#begin(requestType, id, request)
    this.#text(from)
    this.#text(to)
    this.u8(Number(lacksInterest))
    this.u53(interest.base)
    this.u53(interest.version)
    this.#numbers(interest.added)
    this.#numbers(interest.removed)
    this.u32(items.length)
    for (const item of items) this.#item(item)
    this.end()
    return true
  }

  reply(id: number, reply: BrokerReply): boolean {
    if (reply === undefined) this.begin(misdirectedType, id, 0)
    else {
      this.#begin(replyType, id, reply)
      this.u53(reply.version)
      this.u53(reply.queuedThrough)
      this.#numbers(reply.counts)
      this.u32(reply.names.length)
      for (const name of reply.names) this.#text(name)
    }
    this.end()
    return true
  }

  /** Reserves space for `bytes`, and for the fields of fixed size that can follow before the next reservation. */
  #reserve(bytes: number): void {
    this.reserve(bytes + 64)
  }

  #begin(type: number, id: number, { origin, lostThrough, skippedThrough, isFinal }: Progress): void {
    this.begin(type, id, 0)
    this.#reserve(0)
    this.u53(origin)
    this.u53(lostThrough)
    this.u53(skippedThrough)
    this.u8(Number(isFinal))
  }

  #item(item: Item): void {
    this.#reserve(0)
    if (isQuery(item)) {
      this.u8(item.name === undefined ? listTag : countTag)
      this.u8(kinds.indexOf(item.kind))
      if (item.name !== undefined) this.#text(item.name)
      return
    }
    this.u8(Number(item.isSharded))
    this.u53(item.sequence)
    this.u53(item.publisher)
    this.u32(item.term)
    this.#text(item.channel)
    this.#text(item.contentType)
    this.#text(item.payload)
  }

  #numbers(numbers: readonly number[]): void {
    this.#reserve(4 * numbers.length)
    this.u32(numbers.length)
    for (const number of numbers) this.u32(number)
  }

  #text(text: string): void {
    this.#reserve(text.length)
    this.u32(text.length)
    const { buffer } = this
    if (text.length < nativeFromChars) this.latin1(text)
    else Buffer.from(buffer.buffer, buffer.byteOffset + this.skip(text.length), text.length).write(text, 'latin1')
  }
}
