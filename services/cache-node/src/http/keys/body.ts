/**
 * Reads a request body into a pooled buffer, which counts against the input account. This bounds the memory of
 * concurrent uploads and leaves no large garbage.
 *
 *      Content-Length ─► too large? ─► a small buffer ─► full? ─► wait for a pooled buffer that fits the whole body
 */
import { isUtf8 } from 'node:buffer'
import type { IncomingMessage } from 'node:http'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyInstance } from 'fastify'
import { allowanceBytes, type Holder } from '../../memory/account.ts'
import { type Accounts, InputBuffers } from '../../memory/accounts.ts'
import { checkCoding } from '../../net/strictness.ts'
import { free, isFromWire } from '../../runtime/tuning/free.ts'

const nothing = new Uint8Array(0)

/** A complete request body. Its bytes are valid until `release()` is called. */
export interface Body {
  readonly bytes: Uint8Array
  release(): void
}

export interface BodyOptions {
  readonly request: IncomingMessage
  readonly accounts: Accounts
  /** The largest body that is accepted, in bytes. */
  readonly bytesMax: number
}

/**
 * Reads a whole request body. Rejects with RINGHOLD_VALUE_TOO_LARGE if it exceeds `bytesMax`, and with
 * RINGHOLD_BAD_REQUEST if the connection closes first.
 */
export function readBody(options: BodyOptions): Promise<Body> {
  return new Promise((resolve, reject) => new BodyReader(options, resolve, reject))
}

export interface JsonBodyOptions extends Omit<BodyOptions, 'request'> {
  /** Called with the parsed body and its source text, before the body is validated. It may modify the body. */
  readonly onParsed?: (body: unknown, text: string) => void
}

/** Makes the routes of a Fastify plugin accept JSON bodies, and reject all others with RINGHOLD_BAD_CONTENT. */
export function acceptOnlyJson(app: FastifyInstance, { accounts, bytesMax, onParsed }: JsonBodyOptions): void {
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('application/json', async (_request: unknown, request: IncomingMessage) => {
    checkCoding(request)
    const body = await readBody({ request, accounts, bytesMax })
    try {
      // Treat an empty body as absent, because generated clients send a Content-Type even without a body.
      if (body.bytes.length === 0) return undefined
      const { value, text } = jsonIn(body.bytes)
      onParsed?.(value, text)
      return value
    } finally {
      body.release()
    }
  })
  app.addContentTypeParser('*', (_request, _payload, parsed) => {
    parsed(
      new RingholdError('RINGHOLD_BAD_CONTENT', { detail: 'the Content-Type for this route must be application/json' }),
    )
  })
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

class BodyReader implements Holder {
  readonly hasDeadline = true
  readonly #request: IncomingMessage
  readonly #accounts: Accounts
  readonly #bytesMax: number
  readonly #resolve: (body: Body) => void
  readonly #reject: (error: Error) => void
  /** The Content-Length, or the maximum size for a chunked body. */
  readonly #expected: number
  #buffers: InputBuffers | undefined
  #memory: Uint8Array = nothing
  #length = 0
  /** A received chunk that is waiting for a buffer from the pool. */
  #rest: Uint8Array | undefined
  #isEnded = false
  #isDone = false

  constructor(
    { request, accounts, bytesMax }: BodyOptions,
    resolve: (body: Body) => void,
    reject: (error: Error) => void,
  ) {
    this.#request = request
    this.#accounts = accounts
    this.#bytesMax = bytesMax
    this.#resolve = resolve
    this.#reject = reject
    const { 'content-length': announced } = request.headers
    this.#expected = announced === undefined ? bytesMax : Number(announced)
    if (this.#expected > bytesMax) {
      this.#fail(tooLarge(bytesMax))
      return
    }
    request.on('data', (chunk: Buffer) => this.#take(chunk))
    request.on('end', () => {
      this.#isEnded = true
      this.#resolveIfComplete()
    })
    const onDisconnect = () => {
      // A complete request emits 'close' too, possibly while its last chunk is still waiting for a buffer.
      if (this.#isEnded) return
      // The client will not see this error. Its 4xx code keeps it from being logged as a bug in the node.
      const detail = 'the connection closed before the request body was complete'
      this.#fail(new RingholdError('RINGHOLD_BAD_REQUEST', { detail }))
    }
    request.on('error', onDisconnect)
    request.on('close', onDisconnect)
  }

  onAvailable(): void {
    setImmediate(() => {
      const rest = this.#rest
      if (rest === undefined || this.#isDone) return
      this.#rest = undefined
      this.#take(rest)
      if (this.#rest !== undefined) return
      this.#request.resume()
      this.#resolveIfComplete()
    })
  }

  progress(): number | undefined {
    return this.#isDone || this.#rest !== undefined ? undefined : this.#length
  }

  close(): void {
    this.#request.destroy()
  }

  #take(chunk: Uint8Array): void {
    if (this.#isDone) return
    const length = this.#length + chunk.length
    if (length > this.#bytesMax) {
      this.#fail(tooLarge(this.#bytesMax))
      return
    }
    if (length > this.#memory.length && !this.#grow(length)) {
      this.#rest = chunk
      this.#request.pause()
      return
    }
    this.#memory.set(chunk, this.#length)
    this.#length = length
    if (isFromWire(this.#request)) free(chunk)
  }

  /**
   * Grows the body buffer to hold `length` bytes. Returns false if it must wait. A body starts in a small buffer, so a
   * client cannot occupy memory just by sending a large Content-Length.
   */
  #grow(length: number): boolean {
    const small = Math.min(this.#expected, allowanceBytes)
    if (length > small) this.#buffers ??= new InputBuffers(this.#accounts, this)
    const larger = this.#buffers === undefined ? new Uint8Array(small) : this.#buffers.take(this.#expected)
    if (larger === undefined) return false
    larger.set(this.#memory.subarray(0, this.#length))
    this.#memory = larger
    return true
  }

  #resolveIfComplete(): void {
    if (!this.#isEnded || this.#rest !== undefined || this.#isDone) return
    this.#isDone = true
    this.#resolve({ bytes: this.#memory.subarray(0, this.#length), release: () => this.#release() })
  }

  #fail(error: Error): void {
    if (this.#isDone) return
    this.#isDone = true
    this.#buffers?.cancel()
    this.#release()
    this.#reject(error)
  }

  #release(): void {
    if (this.#memory.length > allowanceBytes) this.#buffers?.give(this.#memory)
    this.#memory = nothing
  }
}

function tooLarge(bytesMax: number): RingholdError {
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
    detail: `the request body exceeds the limit of ${bytesMax} bytes`,
  })
}

function badJson(reason: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: `the body is not valid JSON: ${reason}` })
}
