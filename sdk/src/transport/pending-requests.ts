/**
 * Matches responses to requests on one connection. It parses the frames from the node and passes each response to the
 * attempt with the same id. Ids are small integers that are reused, so a lookup is a single array access.
 */
import {
  FrameReader,
  frameOverheadBytesMax,
  frameTypes,
  type Hello,
  isAnswer,
  type News,
  type Outcome,
  ReceivedHit,
  RingholdError,
  readHello,
  readNews,
  readRing,
  receiveAnswer,
  violated,
} from '../protocol/index.ts'
import type { Attempt } from './attempt.ts'

/** Maximum number of outstanding responses on a connection, including those of cancelled attempts. */
export const pendingMax = 65_536

export interface PendingRequestsOptions {
  readonly valueBytesMax: number
  /** Called with the node's ring checksum after the handshake, and whenever the ring changes. */
  readonly onRing: (ring: string) => void
  /** Called once for a chunk that has more than pushed invalidations, before the first other frame is handled. */
  readonly onResponse?: () => void
  readonly onGoodbye?: () => void
  /** Called when the node reports that a command's deadline has passed, although its call has not timed out. */
  readonly onExpired?: (attempt: Attempt) => void
  readonly onPong?: () => void
  /** Called with each invalidation message for the client's near caches. */
  readonly onInvalidation?: (news: News) => void
  /** The connection's invalidation stream, which each hit names as its origin. */
  readonly invalidations?: object | undefined
  /** Called with the node's hello frame. */
  readonly onHello?: ((hello: Hello) => void) | undefined
}

export class PendingRequests {
  /** Number of attempts that are waiting for a response. */
  size = 0
  /** Number of error responses received so far, including those for cancelled attempts. */
  errors = 0
  readonly #options: PendingRequestsOptions
  readonly #reader: FrameReader
  /**
   * The object into which every cache hit is decoded. It is reused, so the receiver must read or copy it immediately.
   */
  readonly #hit = new ReceivedHit()
  readonly #attempts: (Attempt | undefined)[] = [undefined]
  readonly #free: number[] = []
  #nodeName: string | undefined

  constructor(options: PendingRequestsOptions) {
    this.#options = options
    this.#hit.stream = options.invalidations
    const frameBytesMax = options.valueBytesMax + frameOverheadBytesMax
    this.#reader = new FrameReader({ frameBytesMax, fault: 'RINGHOLD_BAD_REPLY' })
  }

  /** Whether any pending attempt has not been cancelled. */
  get isAwaited(): boolean {
    return this.#attempts.some((attempt) => attempt !== undefined && !attempt.isCancelled)
  }

  /** Registers an attempt and assigns it a request id. Ids start at 1. */
  add(attempt: Attempt): number {
    if (this.#attempts[attempt.id] === attempt) violated('an attempt is registered once')
    const id = this.#free.pop() ?? this.#attempts.length
    this.#attempts[id] = attempt
    this.size++
    attempt.id = id
    return id
  }

  /** Removes and returns the attempt with this id, and frees the id. Returns undefined if the id is not in use. */
  remove(id: number): Attempt | undefined {
    const attempt = this.#attempts[id]
    if (attempt === undefined) return undefined
    this.#attempts[id] = undefined
    this.#free.push(id)
    this.size--
    return attempt
  }

  /** Removes and returns all pending attempts. */
  clear(): Attempt[] {
    const attempts = this.#attempts.filter((attempt) => attempt !== undefined)
    if (attempts.length !== this.size) violated('the size of the pending requests is their number')
    this.#attempts.length = 1
    this.#free.length = 0
    this.size = 0
    for (const { command } of attempts) if (command.type === 'get') command.leasing?.settle('lost')
    return attempts
  }

  /**
   * Processes a chunk of input from the node. Throws a `RingholdError` on a protocol error, after which the connection
   * must be closed.
   */
  receive(chunk: Uint8Array): void {
    const reader = this.#reader
    reader.feed(chunk)
    let hasResponse = false
    while (reader.next()) {
      // An invalidation message with an id answers a poll.
      if (!hasResponse && (reader.id !== 0 || !isInvalidation(reader.type))) {
        hasResponse = true
        this.#options.onResponse?.()
      }
      if (!isAnswer(reader.type)) {
        this.#onControlFrame(reader)
        continue
      }
      const { id } = reader
      const answer = receiveAnswer(reader, this.#hit)
      const attempt = this.remove(id)
      if (attempt === undefined) {
        throw answer instanceof RingholdError ? unparsedByNode(answer) : reader.bad(`no pending request has id ${id}`)
      }
      // `instanceof` calls a method of the error class, which is too slow for every reply.
      const error = reader.type === frameTypes.error ? (answer as RingholdError) : undefined
      if (error !== undefined) this.errors++
      const { command } = attempt
      if (command.type === 'get') command.leasing?.settle(error === undefined ? (answer as Outcome) : 'refused')
      if (attempt.isCancelled) {
        attempt.answeredLate?.(error)
        continue
      }
      if (error !== undefined && this.#hasExpiredHere(error)) this.#options.onExpired?.(attempt)
      if (error !== undefined) attempt.fail({ type: 'reply', error, ring: error.facts.ring })
      else attempt.succeed(answer as Outcome)
    }
    if (!hasResponse && reader.partialType !== undefined && !isInvalidation(reader.partialType))
      this.#options.onResponse?.()
  }

  /** Returns whether this node has found a command late, and not another one to which it has forwarded the command. */
  #hasExpiredHere({ code, facts: { node = this.#nodeName } }: RingholdError): boolean {
    return code === 'RINGHOLD_TIMEOUT' && node === this.#nodeName
  }

  #onControlFrame(reader: FrameReader): void {
    if (reader.type === frameTypes.hello) {
      const hello = readHello(reader)
      this.#nodeName = hello.name
      this.#options.onHello?.(hello)
      this.#options.onRing(hello.ring)
    } else if (reader.type === frameTypes.ring) this.#options.onRing(readRing(reader))
    else if (isInvalidation(reader.type)) this.#options.onInvalidation?.(readNews(reader))
    else if (reader.type === frameTypes.goodbye) this.#options.onGoodbye?.()
    else if (reader.type === frameTypes.pong) this.#options.onPong?.()
    else throw reader.bad('a client does not accept this frame type')
  }
}

function isInvalidation(type: number): boolean {
  return type === frameTypes.changed || type === frameTypes.cleared
}

/**
 * Returns the error for a connection-level error frame (id 0), which means that the node could not parse a frame and is
 * closing the connection.
 */
function unparsedByNode(cause: RingholdError): RingholdError {
  const detail = `the node could not parse a frame: ${cause.facts.detail ?? cause.code}`
  return new RingholdError('RINGHOLD_CONNECTION_LOST', { detail, cause })
}
