/**
 * Plain HTTP on top of undici: a lazily loaded pool of keep-alive connections to one node, and requests whose responses
 * are buffered.
 */
import type { Dispatcher, Pool } from 'undici'
import { type HttpReply, RingholdError } from '../protocol/index.ts'
import { clearTimeout, setTimeout } from '../time/timers.ts'
import { connectionFailure, type Unanswered } from './attempt.ts'
import type { Credentials } from './credentials.ts'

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

/** Buffers an HTTP response up to a size limit. */
export class CollectedReply {
  readonly #bytesMax: number
  #status = 0
  #headers: HttpReply['headers'] = {}
  readonly #chunks: Uint8Array[] = []
  #bytes = 0

  /** `bytesMax` is the maximum size of the body. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get status(): number {
    return this.#status
  }

  get headers(): HttpReply['headers'] {
    return this.#headers
  }

  /** Stores the status and headers. */
  begin(status: number, headers: HttpReply['headers']): void {
    this.#status = status
    this.#headers = headers
  }

  /** Appends a chunk of the body. Returns false if the body now exceeds the limit. */
  add(chunk: Uint8Array): boolean {
    this.#bytes += chunk.byteLength
    if (this.#bytes > this.#bytesMax) return false
    this.#chunks.push(chunk)
    return true
  }

  /** Returns the complete response. Call it after the last chunk. */
  whole(): HttpReply {
    const [first = noBytes] = this.#chunks
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks, this.#bytes) : first
    return { status: this.#status, headers: this.#headers, body }
  }
}

const noBytes = new Uint8Array(0)

export interface ExchangeRequest {
  readonly method: 'GET' | 'DELETE' | 'POST'
  readonly path: string
  readonly headers: Record<string, string>
}

/** The node that an HTTP request is sent to, and how to reach it. */
export interface HttpTarget {
  readonly url: string
  readonly pool: HttpPool
  readonly credentials: Credentials
  /** Maximum size of the response body, in bytes. */
  readonly bytesMax: number
}

/** The result of an HTTP request: a complete response, or a failure. */
export type Exchanged = { readonly type: 'answered'; readonly reply: HttpReply } | Unanswered

/** Sends one HTTP request through a pool, and buffers its response up to a size limit. */
export class HttpExchange implements Dispatcher.DispatchHandler {
  readonly #target: HttpTarget
  readonly #onEnd: (exchanged: Exchanged) => void
  #controller: Dispatcher.DispatchController | undefined
  #isOver = false
  readonly #reply: CollectedReply

  /** Sends the request. `onEnd` is called exactly once, unless the exchange is aborted. */
  constructor(target: HttpTarget, request: ExchangeRequest, onEnd: (exchanged: Exchanged) => void) {
    this.#target = target
    this.#onEnd = onEnd
    this.#reply = new CollectedReply(target.bytesMax)
    target.credentials.use(
      (token) => target.pool.dispatch({ ...request, headers: { ...request.headers, ...token }, body: null }, this),
      (error) => this.#end({ type: 'reply', error, ring: undefined }),
    )
  }

  /** Whether the request has left the pool's queue, so that the node may have received it. */
  get isSent(): boolean {
    return this.#controller !== undefined
  }

  /** Aborts the request and discards any response. */
  abort(): void {
    this.#isOver = true
    this.#controller?.abort(aborted)
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller
    if (this.#isOver) controller.abort(aborted)
  }

  onResponseStart(_controller: Dispatcher.DispatchController, status: number, headers: HttpReply['headers']): void {
    this.#reply.begin(status, headers)
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Uint8Array): void {
    if (this.#reply.add(chunk)) return
    const detail = `the response is larger than ${this.#target.bytesMax} bytes`
    this.#end({ type: 'reply', error: new RingholdError('RINGHOLD_BAD_REPLY', { detail }), ring: undefined })
    controller.abort(aborted)
  }

  onResponseEnd(): void {
    this.#end({ type: 'answered', reply: this.#reply.whole() })
  }

  onResponseError(_controller: Dispatcher.DispatchController, cause: Error): void {
    this.#end(connectionFailure(this.#target.url, { isSent: this.isSent, cause }))
  }

  #end(exchanged: Exchanged): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#onEnd(exchanged)
  }
}

const aborted = new Error('the request was aborted')
