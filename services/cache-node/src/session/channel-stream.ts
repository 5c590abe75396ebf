/**
 * An SDK client's pub/sub connection: it passes the client's requests to the broker, and writes replies and messages to
 * an outbox. Like a command session, it keeps to its time slice, and stops reading while the client does not read or
 * too many requests are in flight.
 */
import type { Socket } from 'node:net'
import {
  channelFrameTypes,
  checkContentType,
  FrameReader,
  frameOverheadBytesMax,
  frameTypes,
  messageBytesMax,
  Names,
  patternFlag,
  RingholdError,
  readContentType,
  writeError,
  writeRing,
  writeSignal,
} from '@ringhold/sdk/protocol'
import type { Authorizer } from '../auth/authorizer.ts'
import { mayUseChannel } from '../auth/channels.ts'
import type { Principal } from '../auth/principal.ts'
import { type Accounts, InputBuffers, outputBytes } from '../memory/accounts.ts'
import { acceptBurst } from '../net/accept-burst.ts'
import { type LoopCounter, TimeSlice } from '../net/time-slice.ts'
import type { ClientRecord } from '../observability/client-list.ts'
import { type Broker, workPerTurn } from '../pubsub/broker.ts'
import type { Kind, Message, Subscriber } from '../pubsub/message.ts'
import { type Outbox, type Outboxes, SharedEncoding } from '../pubsub/outboxes.ts'
import { binaryOf, doneFrame, framesOf, gapFrame, messageFormat } from './channel-frames.ts'
import { SocketTransport } from './command-stream.ts'
import { FrameBuffer } from './frame-buffer.ts'
import { codedError } from './responder.ts'
import { waitingMax } from './session.ts'

/** The parts of a node that pub/sub connections use. */
export interface ChannelHost {
  readonly pubsub: {
    readonly broker: Broker
    readonly outboxes: Outboxes
    onLeaving(callback: () => void): () => void
  }
  readonly authorizer: Authorizer
  readonly accounts: Accounts
  /** Returns whether this node is a member of the fleet, and is neither fenced nor stopping. */
  readonly isServing: () => boolean
  readonly onFault: (error: unknown) => void
}

export interface ChannelStreamOptions {
  readonly host: ChannelHost
  readonly socket: Socket
  readonly principal: Principal
  readonly record: ClientRecord
  readonly loop: LoopCounter
  readonly now: () => number
}

const framesBetweenChecks = 32
const encoding = new SharedEncoding(messageFormat)
const channelNames = new Names()
const pongFrame = framesOf((writer) => writeSignal(writer, 'pong'))
const goodbyeFrame = framesOf((writer) => writeSignal(writer, 'goodbye'))

export class ChannelStream extends SocketTransport implements Subscriber {
  hasHandshake = false
  readonly #options: ChannelStreamOptions
  readonly #outbox: Outbox
  readonly #reader: FrameReader
  readonly #frameBuffer: FrameBuffer
  readonly #inputBuffers: InputBuffers
  readonly #slice: TimeSlice
  readonly #releaseNode: () => void
  #publisher = 0
  #term = 0
  /** The latest content type that has passed validation. */
  #validType: string | undefined
  /** Refuses all further messages once one was refused as not ready, so that the client can resend them in order. */
  #notReady: RingholdError | undefined
  #inFlight = 0
  #inFlightBytes = 0
  #receivedBytes = 0
  #isPaused = false
  #isScheduled = false
  #isDraining = false
  #hasSaidGoodbye = false
  #isClosed = false

  /** `head` holds any bytes that arrived after the upgrade request. */
  constructor(options: ChannelStreamOptions, head: Uint8Array) {
    super(options.socket, options.now)
    this.#options = options
    const { pubsub, accounts } = options.host
    this.#outbox = pubsub.outboxes.open(options.socket)
    options.record.outbox = this.#outbox
    this.#inputBuffers = new InputBuffers(accounts, {
      hasDeadline: true,
      onAvailable: () => this.#workSoon(),
      close: () => this.destroy(),
      progress: () => (this.#isPaused ? this.sendProgress() : this.#receivedBytes),
    })
    const frameBytesMax = messageBytesMax + frameOverheadBytesMax
    this.#reader = new FrameReader({ frameBytesMax, fault: 'RINGHOLD_BAD_REQUEST', room: this.#inputBuffers })
    this.#frameBuffer = new FrameBuffer(this.#reader)
    this.#slice = new TimeSlice(options)
    this.#releaseNode = pubsub.onLeaving(() => this.sendGoodbye())
    this.listen(this)
    if (head.length > 0) this.receive(head)
  }

  mayReceive(channel: string): boolean {
    return mayUseChannel(this.#options.principal, 'subscribe', channel)
  }

  deliver(message: Message, pattern: string | undefined): void {
    encoding.push(this.#outbox, message, pattern)
  }

  gap(): void {
    this.#write(gapFrame)
  }

  notifyRingChange(ring: string): void {
    this.#write(framesOf((writer) => writeRing(writer, ring)))
  }

  /** Asks the client to move to a new connection. This one keeps working until the client closes it. */
  sendGoodbye(): void {
    if (!this.#hasSaidGoodbye) this.#write(goodbyeFrame)
    this.#hasSaidGoodbye = true
  }

  receive(chunk: Uint8Array): void {
    if (this.#isClosed) return
    this.#receivedBytes += chunk.length
    this.#frameBuffer.receive(chunk)
    this.#work()
  }

  receiveBorrowed(chunk: Uint8Array): void {
    if (this.#isClosed) return
    this.#receivedBytes += chunk.length
    this.#frameBuffer.receiveBorrowed(chunk)
    this.#work()
    this.#frameBuffer.keep()
  }

  /** Does nothing, because the outbox reports when it is empty. */
  drained(): void {}

  finish(): void {
    this.destroy()
  }

  abort(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#options.host.pubsub.broker.remove(this)
    this.#frameBuffer.clear()
    this.#inputBuffers.cancel()
    this.#releaseNode()
  }

  #work(): void {
    if (this.#isClosed) return
    if (acceptBurst.isActive) this.#workSoon()
    try {
      if (!this.#isScheduled) this.#takeFrames()
    } catch (error) {
      // No input after a malformed frame can be trusted.
      this.#refuse(0, error)
      this.abort()
      this.#outbox.end()
    }
    const isBehind = !this.#isClosed && this.#frameBuffer.hasMore()
    if (isBehind === this.#isPaused) return
    this.#isPaused = isBehind
    if (isBehind) this.pause()
    else this.resume()
  }

  #takeFrames(): void {
    const { now } = this.#options
    let checkedAt = now()
    for (let frames = 1; this.#mayContinue() && this.#frameBuffer.next(); frames++) {
      const isLarge = this.#reader.end - this.#reader.at > outputBytes / framesBetweenChecks
      const workBefore = this.#broker.work
      this.#takeFrame()
      this.#reader.release()
      const isCostly = this.#broker.work - workBefore > workPerTurn / framesBetweenChecks
      if (frames % framesBetweenChecks !== 0 && !isLarge && !isCostly) continue
      if (this.#slice.isExhausted(checkedAt)) {
        this.#workSoon()
        return
      }
      checkedAt = now()
    }
  }

  #mayContinue(): boolean {
    if (this.#isClosed) return false
    const isUnread = this.#outbox.unsentBytes > outputBytes
    if (!isUnread && this.#inFlight < waitingMax && this.#inFlightBytes < outputBytes) return true
    // Stop waiting for a buffer that this connection cannot use yet, so that it does not hold up others.
    this.#inputBuffers.cancel()
    if (isUnread && !this.#isDraining) {
      this.#isDraining = true
      this.#outbox.whenEmpty(() => {
        this.#isDraining = false
        this.#workSoon()
      })
    }
    return false
  }

  #takeFrame(): void {
    const reader = this.#reader
    const { type } = reader
    this.#frameBuffer.commands++
    if (!this.hasHandshake) this.#open()
    else if (type === channelFrameTypes.publish) this.#publish()
    else if (type === channelFrameTypes.subscribe) this.#subscribe()
    else if (type === channelFrameTypes.unsubscribe) this.#unsubscribe()
    else if (type === channelFrameTypes.flush) this.#request(0, (done) => this.#flush(done))
    else if (type === frameTypes.ping) {
      this.#write(pongFrame)
      if (!this.#options.host.isServing()) this.sendGoodbye()
    } else throw reader.bad('nodes do not accept this frame type on a pub/sub connection')
  }

  #open(): void {
    const reader = this.#reader
    if (reader.type !== channelFrameTypes.open) throw reader.bad('the first frame must be an open frame')
    this.#publisher = reader.u53()
    if (Number.isNaN(this.#publisher)) throw reader.bad('the publisher ID is larger than 2^53 - 1')
    this.#term = reader.u32()
    this.#options.record.name = reader.latin1(reader.u8()) || undefined
    this.hasHandshake = true
  }

  #publish(): void {
    const reader = this.#reader
    const channel = channelNames.read(reader, reader.u16())
    const contentType = readContentType(reader, reader.flags)
    const payload = this.#rest()
    this.#request(payload.length, (done) => {
      if (this.#notReady !== undefined) throw this.#notReady
      this.#authorize('publish', channel)
      if (contentType !== this.#validType) checkContentType(contentType)
      this.#validType = contentType
      const publisher = this.#publisher
      this.#broker.publish({ channel, payload, contentType, isSharded: false, publisher, term: this.#term }, done)
    })
  }

  #subscribe(): void {
    const [kind, name] = [this.#kind, this.#rest()]
    this.#request(0, (done) => {
      if (name === '') throw new RingholdError('RINGHOLD_BAD_CHANNEL', { detail: `the ${kind} is empty` })
      this.#authorize('subscribe', kind === 'channel' ? name : undefined)
      this.#broker.subscribe(this, kind, [name], () => done(0))
      this.#countSubscriptions()
    })
  }

  #unsubscribe(): void {
    this.#broker.unsubscribe(this, this.#kind, this.#rest())
    this.#countSubscriptions()
  }

  #countSubscriptions(): void {
    this.#options.record.subscriptions = this.#broker.countOf(this, 'channel') + this.#broker.countOf(this, 'pattern')
  }

  /** A flush sends a request to every peer, so it counts as a command, unless this node has asked the client to move. */
  #flush(done: (result: number) => void): void {
    if (!this.#hasSaidGoodbye) this.#authorize('subscribe', undefined)
    this.#broker.flush((isComplete) => done(Number(isComplete)))
  }

  /** Runs the request in the current frame, and replies with its result or with the error that it throws. */
  #request(bytes: number, run: (done: (result: number) => void) => void): void {
    const { id } = this.#reader
    this.#options.record.commands++
    this.#inFlight++
    this.#inFlightBytes += bytes
    try {
      run((result) => {
        this.#inFlight--
        this.#inFlightBytes -= bytes
        this.#write(doneFrame(id, result))
        if (this.#isPaused) this.#workSoon()
      })
    } catch (error) {
      this.#inFlight--
      this.#inFlightBytes -= bytes
      this.#refuse(id, error)
    }
  }

  #authorize(action: 'publish' | 'subscribe', channel: string | undefined): void {
    const { host, principal } = this.#options
    host.authorizer.checkChannel(principal, action, channel)
    host.authorizer.rateLimits.take(principal)
  }

  #refuse(id: number, thrown: unknown): void {
    const error = codedError(thrown, this.#options.host)
    if (error.code === 'RINGHOLD_NOT_READY') {
      this.#notReady = error
      this.sendGoodbye()
    }
    this.#write(framesOf((writer) => writeError(writer, id, error)))
  }

  get #broker(): Broker {
    return this.#options.host.pubsub.broker
  }

  get #kind(): Kind {
    return (this.#reader.flags & patternFlag) === 0 ? 'channel' : 'pattern'
  }

  #rest(): string {
    const { bytes, at, end } = this.#reader
    return binaryOf(bytes, at, end)
  }

  #write(frames: string): void {
    if (!this.#isClosed) this.#outbox.write(frames)
  }

  #workSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    acceptBurst.whenOver(() => {
      this.#isScheduled = false
      this.#work()
    })
  }
}
