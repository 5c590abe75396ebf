/**
 * Reads a request body into a pooled buffer, which counts against the input account. This bounds the memory of
 * concurrent uploads and leaves no large garbage.
 *
 *      Content-Length ─► too large? ─► a small buffer ─► full? ─► wait for a pooled buffer that fits the whole body
 */
import { isUtf8 } from 'node:buffer'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { assert, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { isRounded, type JsonPath, pathText, walkJson } from '../../config/json-source.ts'
import { allowanceBytes, type Holder } from '../../memory/account.ts'
import { type Accounts, InputBuffers } from '../../memory/accounts.ts'
import { abortResponse, isAborted, whenClosed } from '../../net/connection-end.ts'
import { checkCoding } from '../../net/strictness.ts'
import { quoted } from '../../net/validation-errors.ts'
import { free, isFromWire } from '../../runtime/tuning/free.ts'
import { warn } from '../inputs/warnings.ts'

const nothing = new Uint8Array(0)

/** A complete request body. Its request owns its buffer, which returns to the pool when the response closes. */
export interface Body {
  /** The bytes, which must be used at once. Throws RINGHOLD_BAD_REQUEST if the response has closed. */
  readonly bytes: Uint8Array
  /** Returns the buffer early. */
  release(): void
}

/**
 * Reads a request's whole body. Rejects with RINGHOLD_VALUE_TOO_LARGE if it exceeds `bytesMax`, and with
 * RINGHOLD_BAD_REQUEST if the connection closes first.
 */
export type ReadBody = (request: FastifyRequest, bytesMax: number) => Promise<Body>

/** What happens to a body beyond its size limit. With `discard`, the `Body` is its beginning. */
type Excess = 'refuse' | 'discard'

/** Removes the content type parsers of a Fastify plugin, and returns the function with which its own ones read bodies. */
export function bodyReaderOf(app: FastifyInstance, accounts: Accounts, excess: Excess = 'refuse'): ReadBody {
  app.removeAllContentTypeParsers()
  // Fastify does not pass the reply to a parser.
  app.decorateRequest('response')
  app.addHook('onRequest', (request, reply, next) => {
    request.setDecorator('response', reply.raw)
    next()
  })
  // The reply to a refused request may be queued behind others for a long time.
  app.addHook('onSend', ({ body }, _reply, _payload, next) => {
    if (body instanceof BodyReader) body.release()
    next()
  })
  return (request, bytesMax) =>
    new Promise((resolve, reject) => {
      const response = request.getDecorator<ServerResponse>('response')
      new BodyReader({ request: request.raw, response, accounts, bytesMax, excess, resolve, reject })
    })
}

/** Makes the routes of a Fastify plugin read a body of any content type as a `Body`. */
export function acceptBytes(
  app: FastifyInstance,
  accounts: Accounts,
  bytesMaxOf: (request: FastifyRequest) => number,
): void {
  const readBody = bodyReaderOf(app, accounts)
  app.addContentTypeParser('*', (request: FastifyRequest) => readBody(request, bytesMaxOf(request)))
}

/** Makes the routes of a Fastify plugin read the first `bytesMax` bytes of any body as a `Body`, and discard the rest. */
export function acceptFirstBytes(app: FastifyInstance, accounts: Accounts, bytesMax: number): void {
  const readBody = bodyReaderOf(app, accounts, 'discard')
  app.addContentTypeParser('*', (request: FastifyRequest) => readBody(request, bytesMax))
}

export interface JsonBodyOptions {
  readonly accounts: Accounts
  /** The largest body that is accepted, in bytes. */
  readonly bytesMax: number
  /** Called with the parsed body and its source text, before the body is validated. It may modify the body. */
  readonly onParsed?: (body: unknown, text: string) => void
  /** Returns whether the route keeps the source text of a value, so that parsing loses nothing of it. */
  readonly isVerbatim?: (path: JsonPath) => boolean
}

/**
 * Makes the routes of a Fastify plugin accept JSON bodies, and reject all others with RINGHOLD_BAD_CONTENT. A JSON
 * object counts under any content type, because `curl -d` and `fetch` choose another one by default. A route that takes
 * no body gets it as a `Body`.
 */
export function acceptOnlyJson(
  app: FastifyInstance,
  { accounts, bytesMax, onParsed, isVerbatim = () => false }: JsonBodyOptions,
): void {
  const readBody = bodyReaderOf(app, accounts)
  app.addContentTypeParser('*', async (request: FastifyRequest) => {
    checkCoding(request.raw)
    const body = await readBody(request, bytesMax)
    const unused = request.routeOptions.schema?.body === undefined ? body : undefined
    try {
      if (body.bytes.length === 0) return unused
      checkIsJson(request.headers['content-type'], body.bytes)
      const { value, text } = jsonIn(body.bytes)
      onParsed?.(value, text)
      warnOfLosses(request.getDecorator<ServerResponse>('response'), text, isVerbatim)
      return unused ?? value
    } finally {
      if (unused === undefined) body.release()
    }
  })
}

function checkIsJson(type: string | undefined, bytes: Uint8Array): void {
  if (/^application\/json\b/i.test(type ?? '') || /^\s*\{/.test(Buffer.from(bytes.subarray(0, 64)).toString())) return
  throw new RingholdError('RINGHOLD_BAD_CONTENT', {
    detail: `the body is not a JSON object, and its Content-Type is ${type === undefined ? 'missing' : quoted(type)}`,
    advice: 'Send the fields as a JSON object, with the header "Content-Type: application/json".',
  })
}

/** Warns of the repeated fields that parsing has dropped, and of the numbers that it has rounded. */
function warnOfLosses(response: ServerResponse, text: string, isVerbatim: (path: JsonPath) => boolean): void {
  let isFull = false
  const report = (path: JsonPath, loss: string): void => {
    isFull = !warn(response, `the body field ${quoted(pathText(path))} ${loss}`)
  }
  const visit = (path: JsonPath, source: string, isRepeated: boolean): void => {
    if (isFull) return
    if (isRepeated) report(path, 'is given more than once; only the last counts')
    if (isVerbatim(path) || !isRounded(source)) return
    report(
      path,
      `was rounded to ${Number(source)}${path.at(-2) === 'fields' ? '; send it as a string to keep all digits' : ''}`,
    )
  }
  walkJson(text, { visit, isOpaque: isVerbatim })
}

/**
 * Parses a JSON body, and returns the value together with its source text. A byte-order mark is ignored (RFC 8259 §8.1).
 * Throws RINGHOLD_BAD_REQUEST unless the body is valid UTF-8 and valid JSON.
 */
function jsonIn(bytes: Uint8Array): { readonly value: unknown; readonly text: string } {
  const decoded = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()
  const text = decoded.startsWith('\ufeff') ? decoded.slice(1) : decoded
  // Detect UTF-16 by a zero byte in the first four bytes. JSON starts with an ASCII character, possibly after a
  // byte-order mark. In UTF-16, every ASCII character contains a zero byte.
  if (bytes.subarray(0, 4).includes(0)) throw badJson('it looks like UTF-16; encode it as UTF-8')
  if (!isUtf8(bytes)) {
    const offset = Buffer.from(decoded).findIndex((byte, at) => byte !== bytes[at])
    throw badJson(`it has invalid UTF-8 near byte ${offset}; encode it as UTF-8`)
  }
  try {
    return { value: JSON.parse(text), text }
  } catch (cause) {
    throw badJson((cause as Error).message)
  }
}

interface BodyReaderOptions extends Pick<JsonBodyOptions, 'accounts' | 'bytesMax'> {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly excess: Excess
  readonly resolve: (body: Body) => void
  readonly reject: (error: Error) => void
}

class BodyReader implements Body, Holder {
  readonly hasDeadline = true
  readonly #options: BodyReaderOptions
  /** The Content-Length, or the maximum size for a chunked body. */
  readonly #expected: number
  #buffers: InputBuffers | undefined
  /** Undefined once the body has been released. */
  #memory: Uint8Array | undefined = nothing
  #length = 0
  #discardedBytes = 0
  /** A received chunk that is waiting for a buffer from the pool. */
  #rest: Uint8Array | undefined
  #isEnded = false
  #isDone = false

  constructor(options: BodyReaderOptions) {
    const { request, bytesMax, excess } = options
    this.#options = options
    const { 'content-length': announced } = request.headers
    this.#expected = announced === undefined ? bytesMax : Math.min(Number(announced), bytesMax)
    if (excess === 'refuse' && Number(announced) > bytesMax) {
      this.#fail(tooLarge(bytesMax))
      return
    }
    request.on('data', (chunk: Buffer) => this.#take(chunk))
    request.on('end', () => {
      this.#isEnded = true
      this.#resolveIfComplete()
    })
    this.whenClosed(() => this.#isDone || this.#fail(disconnected()))
  }

  get bytes(): Uint8Array {
    if (isAborted(this.#options.response)) throw disconnected()
    assert(this.#memory !== undefined, 'a request body is not read after its release')
    return this.#memory.subarray(0, this.#length)
  }

  release(): void {
    if (this.#memory !== undefined && this.#memory.length > allowanceBytes) this.#buffers?.give(this.#memory)
    this.#memory = undefined
  }

  onAvailable(): void {
    setImmediate(() => {
      const rest = this.#rest
      if (rest === undefined || this.#isDone) return
      this.#rest = undefined
      this.#take(rest)
      if (this.#rest !== undefined) return
      this.#options.request.resume()
      this.#resolveIfComplete()
    })
  }

  progress(): number | undefined {
    return this.#isDone || this.#rest !== undefined ? undefined : this.#length + this.#discardedBytes
  }

  close(): void {
    abortResponse(this.#options.response)
  }

  whenClosed(release: () => void): void {
    whenClosed(this.#options.response, release)
  }

  #take(chunk: Uint8Array): void {
    if (this.#isDone) return
    const { request, bytesMax, excess } = this.#options
    const kept = excess === 'discard' ? chunk.subarray(0, bytesMax - this.#length) : chunk
    const length = this.#length + kept.length
    if (length > bytesMax) {
      this.#fail(tooLarge(bytesMax))
      return
    }
    const memory = this.#memoryFor(length)
    if (memory === undefined) {
      this.#rest = chunk
      request.pause()
      return
    }
    memory.set(kept, this.#length)
    this.#discardedBytes += chunk.length - kept.length
    this.#length = length
    if (isFromWire(request)) free(chunk)
  }

  /**
   * Returns the body's buffer, grown to hold `length` bytes, or undefined if it must wait. A body starts in a small
   * buffer, so a client cannot occupy memory just by sending a large Content-Length.
   */
  #memoryFor(length: number): Uint8Array | undefined {
    const memory = this.#memory as Uint8Array
    if (length <= memory.length) return memory
    const small = Math.min(this.#expected, allowanceBytes)
    if (length > small) this.#buffers ??= new InputBuffers(this.#options.accounts, this)
    const larger = this.#buffers === undefined ? new Uint8Array(small) : this.#buffers.take(this.#expected)
    larger?.set(memory.subarray(0, this.#length))
    this.#memory = larger ?? memory
    return larger
  }

  #resolveIfComplete(): void {
    if (!this.#isEnded || this.#rest !== undefined || this.#isDone) return
    this.#isDone = true
    this.#options.resolve(this)
  }

  #fail(error: Error): void {
    this.#isDone = true
    this.release()
    this.#options.reject(error)
  }
}

/** The client will not see this error. Its 4xx code keeps it from being logged as a bug in the node. */
function disconnected(): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: 'the connection closed before the request was executed' })
}

function tooLarge(bytesMax: number): RingholdError {
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
    detail: `the request body exceeds the limit of ${bytesMax} bytes`,
  })
}

function badJson(reason: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: `the body is not valid JSON: ${reason}` })
}
