/**
 * Pending requests are the attempts that wait for their answers on one connection, by the id that they were sent with. Ids are
 * small numbers that are used again: looking one up is one read of an array. What the node says is read here, and each answer
 * handed to the attempt that waits for it.
 */
import {
  FrameReader,
  frameOverheadBytesMax,
  frameTypes,
  type Hello,
  isAnswer,
  type News,
  ReceivedHit,
  RingholdError,
  readHello,
  readNews,
  readRing,
  receiveAnswer,
} from '../protocol/index.ts'
import type { Attempt } from './attempt.ts'

/** pendingMax is how many answers may be outstanding, those that nobody waits for any more included. */
export const pendingMax = 65_536

export interface PendingRequestsOptions {
  readonly valueBytesMax: number
  /** Called with the checksum of the node's ring: at first, and when it has changed. */
  readonly onRing: (ring: string) => void
  readonly onGoodbye?: () => void
  /** Called with what the node tells of keys that this client keeps values of. */
  readonly onNews?: (news: News) => void
  /** Called with how the node introduces itself. */
  readonly onHello?: ((hello: Hello) => void) | undefined
}

export class PendingRequests {
  /** How many wait. */
  size = 0
  readonly #options: PendingRequestsOptions
  readonly #reader: FrameReader
  /** Whoever gets it reads it at once, or keeps a copy. */
  readonly #hit = new ReceivedHit()
  readonly #attempts: (Attempt | undefined)[] = [undefined]
  readonly #free: number[] = []

  constructor(options: PendingRequestsOptions) {
    this.#options = options
    const frameBytesMax = options.valueBytesMax + frameOverheadBytesMax
    this.#reader = new FrameReader({ frameBytesMax, fault: 'RINGHOLD_BAD_REPLY' })
  }

  /** isAwaited tells whether somebody still waits for one of the answers. */
  get isAwaited(): boolean {
    return this.#attempts.some((attempt) => attempt !== undefined && !attempt.isCancelled)
  }

  /** take gives an attempt its id, from 1. */
  take(attempt: Attempt): number {
    const id = this.#free.pop() ?? this.#attempts.length
    this.#attempts[id] = attempt
    this.size++
    attempt.id = id
    return id
  }

  /** give returns the attempt of an id, which is free again then; undefined for an id that is not in use. */
  give(id: number): Attempt | undefined {
    const attempt = this.#attempts[id]
    if (attempt === undefined) return undefined
    this.#attempts[id] = undefined
    this.#free.push(id)
    this.size--
    return attempt
  }

  /** clear returns all attempts and forgets them. */
  clear(): Attempt[] {
    const attempts = this.#attempts.filter((attempt) => attempt !== undefined)
    this.#attempts.length = 1
    this.#free.length = 0
    this.size = 0
    return attempts
  }

  /** receive takes a chunk of what the node says. Throws a RingholdError after which the connection is of no use. */
  receive(chunk: Uint8Array): void {
    const reader = this.#reader
    reader.feed(chunk)
    while (reader.next()) {
      if (!isAnswer(reader.type)) {
        this.#news(reader)
        continue
      }
      const { id } = reader
      const answer = receiveAnswer(reader, this.#hit)
      const attempt = this.give(id)
      if (attempt === undefined) {
        throw answer instanceof RingholdError ? unread(answer) : reader.bad(`no pending request has id ${id}`)
      }
      if (attempt.isCancelled) continue
      // A call whose time is not up came too late by the clock of the node: one of the two stood still. A new connection compares anew.
      if (answer instanceof RingholdError && answer.code === 'RINGHOLD_TIMEOUT') this.#options.onGoodbye?.()
      if (answer instanceof RingholdError) attempt.fail({ type: 'reply', error: answer, ring: answer.facts.ring })
      else attempt.succeed(answer)
    }
  }

  #news(reader: FrameReader): void {
    if (reader.type === frameTypes.hello) {
      const hello = readHello(reader)
      this.#options.onHello?.(hello)
      this.#options.onRing(hello.ring)
    } else if (reader.type === frameTypes.ring) this.#options.onRing(readRing(reader))
    else if (reader.type === frameTypes.changed || reader.type === frameTypes.cleared)
      this.#options.onNews?.(readNews(reader))
    else if (reader.type === frameTypes.goodbye) this.#options.onGoodbye?.()
    else if (reader.type !== frameTypes.pong) throw reader.bad('a client does not accept this frame type')
  }
}

/** An error of id 0: the node could not read what it got, and ends the connection. */
function unread(cause: RingholdError): RingholdError {
  const detail = `the node could not parse a frame: ${cause.facts.detail ?? cause.code}`
  return new RingholdError('RINGHOLD_CONNECTION_LOST', { detail, cause })
}
