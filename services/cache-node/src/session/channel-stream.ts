/**
 * An SDK client's pub/sub connection: it passes the client's requests to the broker, and writes replies and messages to
 * an outbox. Like a command session, it stops reading while the client does not read or too many requests are in
 * flight.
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
} from '@ringhold/sdk/internal/protocol'
import type { Authorizer } from '../auth/authorizer.ts'
import { subscribeGrantsOf } from '../auth/channels.ts'
import type { Principal } from '../auth/principal.ts'
import { type Accounts, InputBuffers, outputBytes } from '../memory/accounts.ts'
import { ClientReader, type ClientReaderOptions } from '../net/client-reader.ts'
import type { ClientRecord } from '../observability/client-list.ts'
import { type Broker, workPerSlice } from '../pubsub/broker.ts'
import type { Grants } from '../pubsub/grants.ts'
import type { Kind, Message, Subscriber } from '../pubsub/message.ts'
import { type Outbox, type Outboxes, SharedEncoding } from '../pubsub/outboxes.ts'
import { binaryOf, doneFrame, framesOf, gapFrame, messageFormat } from './channel-frames.ts'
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

export interface ChannelStreamOptions extends ClientReaderOptions {
  readonly host: ChannelHost
  readonly socket: Socket
  readonly principal: Principal
  readonly record: ClientRecord
}

const framesBetweenChecks = 32
const encoding = new SharedEncoding(messageFormat)
const channelNames = new Names()
const pongFrame = framesOf((writer) => writeSignal(writer, 'pong'))
const goodbyeFrame = framesOf((writer) => writeSignal(writer, 'goodbye'))

export class ChannelStream extends ClientReader implements Subscriber {
  hasHandshake = false
  protected readonly input: FrameBuffer
  readonly #options: ChannelStreamOptions
  readonly #outbox: Outbox
  readonly #reader: FrameReader
  readonly #inputBuffers: InputBuffers
  readonly #releaseNode: () => void
  #publisher = 0
  #term = 0
  /** The latest content type that has passed validation. */
  #validType: string | undefined
  /** The error for all further messages once one was refused for the moment, so that the client can resend in order. */
  #refusal: RingholdError | undefined
  /** Whether the client sends `resume` frames. Other clients stay refused only after RINGHOLD_NOT_READY. */
  #resumes = false
  #hasReportedGap = false
  #inFlight = 0
  #inFlightBytes = 0
  #isDraining = false
  #hasSaidGoodbye = false

  constructor(options: ChannelStreamOptions) {
    super(options)
    this.#options = options
    const { pubsub, accounts } = options.host
    this.#outbox = pubsub.outboxes.open(options.socket)
    options.record.outbox = this.#outbox
    this.#inputBuffers = new InputBuffers(accounts, this.holder('input', true))
    const frameBytesMax = messageBytesMax + frameOverheadBytesMax
    this.#reader = new FrameReader({ frameBytesMax, fault: 'RINGHOLD_BAD_REQUEST', room: this.#inputBuffers })
    this.input = new FrameBuffer(this.#reader)
    this.#releaseNode = pubsub.onLeaving(() => this.sendGoodbye())
  }

  get grants(): Grants {
    return subscribeGrantsOf(this.#options.principal)
  }

  deliver(message: Message, pattern: string | undefined): void {
    encoding.push(this.#outbox, message, pattern)
  }

  gap(): void {
    this.#hasReportedGap = true
    // A gap must not overtake the messages that wait for a confirmation.
    if (!this.isClosed) this.#outbox.push({ text: gapFrame, references: 0 })
  }

  notifyRingChange(ring: string): void {
    this.#write(framesOf((writer) => writeRing(writer, ring)))
  }

  /** Asks the client to move to a new connection. This one keeps working until the client closes it. */
  sendGoodbye(): void {
    if (!this.#hasSaidGoodbye) this.#write(goodbyeFrame)
    this.#hasSaidGoodbye = true
  }

  override finish(): void {
    this.destroy()
  }

  protected discard(): void {
    this.#broker.remove(this)
    this.input.clear()
    this.#inputBuffers.cancel()
    this.#releaseNode()
  }

  protected fail(error: unknown): void {
    this.#refuse(0, error)
    this.close()
    this.#outbox.end()
  }

  protected regulate(): void {
    this.setPaused(this.input.hasMore())
  }

  protected execute(): boolean {
    const { now } = this.#options
    let checkedAt = now()
    for (let frames = 1; this.#mayContinue() && this.input.next(); frames++) {
      const isLarge = this.#reader.end - this.#reader.at > outputBytes / framesBetweenChecks
      const workBefore = this.#broker.work
      this.#takeFrame()
      this.#reader.release()
      const isCostly = this.#broker.work - workBefore > workPerSlice / framesBetweenChecks
      if (frames % framesBetweenChecks !== 0 && !isLarge && !isCostly) continue
      if (this.slice.isExhausted(checkedAt)) return true
      checkedAt = now()
    }
    return false
  }

  #mayContinue(): boolean {
    if (this.isClosed) return false
    const isUnread = this.#outbox.unsentBytes > outputBytes
    if (!isUnread && this.#inFlight < waitingMax && this.#inFlightBytes < outputBytes) return true
    // Stop waiting for a buffer that this connection cannot use yet, so that it does not hold up others.
    this.#inputBuffers.cancel()
    if (isUnread && !this.#isDraining) {
      this.#isDraining = true
      this.#outbox.whenEmpty(() => {
        this.#isDraining = false
        this.workSoon()
      })
    }
    return false
  }

  #takeFrame(): void {
    const reader = this.#reader
    const { type } = reader
    this.input.commands++
    if (!this.hasHandshake) this.#open()
    else if (type === channelFrameTypes.publish) this.#publish()
    else if (type === channelFrameTypes.subscribe) this.#subscribe()
    else if (type === channelFrameTypes.unsubscribe) this.#unsubscribe()
    else if (type === channelFrameTypes.flush) this.#flush()
    else if (type === frameTypes.resume) this.#resume()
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
      if (this.#refusal !== undefined) throw this.#refusal
      this.#authorize('publish', channel)
      if (contentType !== this.#validType) checkContentType(contentType)
      this.#validType = contentType
      const publisher = this.#publisher
      this.#broker.publish({ channel, payload, contentType, isSharded: false, publisher, term: this.#term }, done)
    })
  }

  #resume(): void {
    this.#resumes = true
    this.#refusal = undefined
  }

  #subscribe(): void {
    const [kind, name] = [this.#kind, this.#rest()]
    this.#request(0, (done) => {
      if (name === '') throw new RingholdError('RINGHOLD_BAD_CHANNEL', { detail: `the ${kind} is empty` })
      this.#authorize('subscribe', kind === 'channel' ? name : undefined)
      let release: (() => void) | undefined
      const confirm = (): void => {
        done(this.#broker.viewDigest)
        release?.()
      }
      this.#broker.subscribe(this, kind, [name], confirm, () => {
        release ??= this.#outbox.hold()
      })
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

  /**
   * A flush covers only the peers that this node knows, so the client's next node must know the same ones. If the client
   * does not name that node's view, an earlier gap is the sign that this node may have lost a peer. A view of 0
   * means that the client is not moving.
   */
  #flush(): void {
    const nextView = this.#reader.at < this.#reader.end ? this.#reader.u32() : undefined
    this.#request(0, (done) => {
      // A flush sends a request to every peer, so it counts as a command, unless this node has asked the client to move.
      if (!this.#hasSaidGoodbye) this.#authorize('subscribe', undefined)
      const isSameView =
        nextView === undefined ? !this.#hasReportedGap : [0, this.#broker.viewDigest].includes(nextView)
      this.#broker.flush((isComplete) => done(Number(isComplete && isSameView)))
    })
  }

  /** Runs the request in the current frame, and replies with its result or with the error that it throws. */
  #request(bytes: number, run: (done: (result: number) => void) => void): void {
    const { id, type } = this.#reader
    this.#options.record.commands++
    this.#inFlight++
    this.#inFlightBytes += bytes
    try {
      run((result) => {
        this.#inFlight--
        this.#inFlightBytes -= bytes
        // The reply to a flush must also follow the messages that wait for a subscription's confirmation.
        if (type === channelFrameTypes.flush) this.#outbox.push({ text: doneFrame(id, result), references: 0 })
        else this.#write(doneFrame(id, result))
        if (this.isPaused) this.workSoon()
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
      this.#refusal = error
      this.sendGoodbye()
    }
    const isRetried = this.#resumes && error.retryable && error.executed === 'no'
    if (isRetried && this.#reader.type === channelFrameTypes.publish) this.#refusal = error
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
    if (!this.isClosed) this.#outbox.write(frames)
  }
}
