/**
 * Plain HTTP on top of undici: a lazily loaded pool of keep-alive connections to one node, and the handler for
 * requests that are sent through it.
 */
import type { Dispatcher, Pool } from 'undici'
import { type HttpReply, RingholdError } from '../protocol/index.ts'
import { clearTimeout, setTimeout } from '../time/timers.ts'
import { type AttemptFailure, connectionFailure } from './attempt.ts'
import { type Credentials, type NodeReply, renewalsMax, type TokenHeaders } from './credentials.ts'

/** Loads undici on first use, because importing it takes longer than importing the rest of the SDK. */
export function loadHttp(): Promise<typeof import('undici')> {
  // Import the file rather than the package, because Bun replaces `undici` with a built-in module that lacks the API
  // used here. The magic comment stops webpack from emitting a separate chunk.
  return import(/* webpackMode: "eager" */ 'undici/index.js')
}

/** Maximum wait for `destroy()`. undici may never resolve it if a connection breaks at the same moment. */
const destroyMsMax = 500

export class HttpPool {
  readonly #url: string
  readonly #options: Pool.Options
  #pool: Promise<Pool> | undefined
  #isClosed = false

  constructor(url: string, options: Pool.Options) {
    this.#url = url
    this.#options = options
  }

  /** Sends a request, and reports its progress to the handler. */
  dispatch(request: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler): void {
    this.#pool ??= this.#open()
    void this.#pool.then((pool) => pool.dispatch(request, handler))
  }

  /** Closes the pool gracefully, and resolves when the requests in flight have completed. */
  async close(): Promise<void> {
    this.#isClosed = true
    await (await this.#pool)?.close()
  }

  /** Closes the pool immediately, failing the requests in flight. */
  async destroy(): Promise<void> {
    this.#isClosed = true
    const pool = await this.#pool
    if (pool === undefined) return
    await new Promise<void>((resolve) => {
      const done = () => {
        clearTimeout(timer)
        resolve()
      }
      const timer = setTimeout(done, destroyMsMax)
      // Ignore errors from destroying the pool, because its requests have already ended.
      pool.destroy().then(done, done)
    })
  }

  async #open(): Promise<Pool> {
    const { Pool } = await loadHttp()
    const pool = new Pool(this.#url, this.#options)
    if (this.#isClosed) void pool.close()
    return pool
  }
}

export interface ExchangeRequest {
  readonly method: 'GET' | 'DELETE' | 'POST'
  readonly path: string
  readonly headers: Record<string, string>
  readonly body?: Uint8Array
  /** Replaces the header that names the client's fleet. */
  readonly fleetHeaders?: TokenHeaders
  /**
   * Called when the response's headers arrive. If it returns a function, that function receives each chunk of the body,
   * which is then not buffered.
   */
  readonly onResponse?: (status: number, headers: HttpReply['headers']) => ((chunk: Uint8Array) => void) | undefined
}

/** The node that an HTTP request is sent to, and how to reach it. */
export interface HttpTarget {
  readonly url: string
  readonly pool: HttpPool
  readonly credentials: Credentials
  /** Maximum size of a buffered response body, in bytes. */
  readonly bytesMax: number
}

/** The result of an HTTP request: a complete response, or a failure. */
export type Exchanged = { readonly type: 'answered'; readonly reply: NodeReply } | AttemptFailure

/**
 * Sends one HTTP request through a pool, and streams its response or buffers it up to a size limit. If the node rejects
 * the access token and the `token` function has a new one, the request is sent again. That is safe for writes, because
 * nodes authenticate a request before they execute any of it.
 */
export class HttpExchange implements Dispatcher.DispatchHandler {
  readonly #target: HttpTarget
  readonly #request: ExchangeRequest
  readonly #onEnd: (exchanged: Exchanged) => void
  #controller: Dispatcher.DispatchController | undefined
  #hasEnded = false
  #status = 0
  #headers: HttpReply['headers'] = {}
  #receive: ((chunk: Uint8Array) => void) | undefined
  #chunks: Uint8Array[] = []
  #bytes = 0
  #token: TokenHeaders = {}
  #renewals = 0

  /** Sends the request. `onEnd` is called exactly once, unless the exchange is aborted. */
  constructor(target: HttpTarget, request: ExchangeRequest, onEnd: (exchanged: Exchanged) => void) {
    this.#target = target
    this.#onEnd = onEnd
    this.#request = request
    target.credentials.use(
      (token) => this.#send(token),
      (error) => this.#end({ type: 'reply', error, ring: undefined }),
    )
  }

  /** Whether the request has left the pool's queue, so that the node may have received it. */
  get isSent(): boolean {
    return this.#controller !== undefined
  }

  /** Aborts the request and discards any response. */
  abort(): void {
    this.#hasEnded = true
    this.#controller?.abort(aborted)
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller
    if (this.#hasEnded) controller.abort(aborted)
  }

  onResponseStart(_controller: Dispatcher.DispatchController, status: number, headers: HttpReply['headers']): void {
    this.#status = status
    this.#headers = headers
    this.#receive = this.#request.onResponse?.(status, headers)
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Uint8Array): void {
    if (this.#hasEnded) return
    if (this.#receive !== undefined) {
      this.#receive(chunk)
      return
    }
    this.#chunks.push(chunk)
    this.#bytes += chunk.byteLength
    if (this.#bytes <= this.#target.bytesMax) return
    const detail = `the response with status ${this.#status} is larger than ${this.#target.bytesMax} bytes`
    this.#end({ type: 'reply', error: new RingholdError('RINGHOLD_BAD_REPLY', { detail }), ring: undefined })
    controller.abort(aborted)
  }

  onResponseEnd(): void {
    const [first = noBytes] = this.#chunks
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks, this.#bytes) : first
    const reply = { status: this.#status, headers: this.#headers, body }
    const isAnonymous = this.#token.authorization === undefined
    const answered = { type: 'answered', reply: this.#status === 401 ? { ...reply, isAnonymous } : reply } as const
    if (this.#status !== 401 || this.#hasEnded || this.#renewals++ === renewalsMax) {
      this.#end(answered)
      return
    }
    this.#controller = undefined
    this.#chunks = []
    this.#bytes = 0
    this.#target.credentials.renewed(this.#token).then(
      (token) => (token === undefined ? this.#end(answered) : this.#send(token)),
      (error) => this.#end({ type: 'reply', error, ring: undefined }),
    )
  }

  onResponseError(_controller: Dispatcher.DispatchController, cause: Error): void {
    this.#end(connectionFailure(this.#target.url, { isSent: this.isSent, cause }))
  }

  #send(token: TokenHeaders): void {
    if (this.#hasEnded) return
    this.#token = token
    const { method, path, headers, body = null, fleetHeaders = this.#target.credentials.fleetHeaders } = this.#request
    this.#target.pool.dispatch({ method, path, headers: { ...headers, ...fleetHeaders, ...token }, body }, this)
  }

  #end(exchanged: Exchanged): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#onEnd(exchanged)
  }
}

const noBytes = new Uint8Array(0)
const aborted = new Error('the request was aborted')
