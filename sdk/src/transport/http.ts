/** One HTTP request to a node, with its access token and its response, whichever pool of connections carries it. */

import { AsyncResource } from 'node:async_hooks'
import { errorOf, type HttpReply, isProxyFailure, RingholdError } from '../protocol/index.ts'
import { type AttemptFailure, connectionFailure } from './attempt.ts'
import { type Authenticator, type NodeReply, renewalsMax, type TokenHeaders } from './credentials.ts'
import type { AbortableRequest, HttpPool, ResponseHandler } from './http-pools.ts'

export interface ExchangeRequest {
  readonly method: 'GET' | 'DELETE' | 'POST'
  readonly path: string
  readonly headers: Record<string, string>
  readonly body?: Uint8Array
  /** Replaces the header that names the client's fleet. */
  readonly fleetHeaders?: TokenHeaders
  /** Whether to send the request without the access token. */
  readonly isAnonymous?: boolean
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
  readonly credentials: Authenticator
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
export class HttpExchange implements ResponseHandler {
  readonly #target: HttpTarget
  readonly #request: ExchangeRequest
  readonly #onEnd: (exchanged: Exchanged) => void
  #controller: AbortableRequest | undefined
  /** Whether the request has left the pool's queue, so that the node may have received it. */
  #isSent = false
  #hasEnded = false
  #status = 0
  #headers: HttpReply['headers'] = {}
  #receive: ((chunk: Uint8Array) => void) | undefined
  #chunks: Uint8Array[] = []
  #bytes = 0
  #token: TokenHeaders = {}
  #renewals = 0
  /** The caller's async context, in which the `token` function runs even if the request was sent outside it. */
  readonly #context = new AsyncResource('RingholdRequest')

  /** Sends the request. `onEnd` is called exactly once, unless the exchange is aborted. */
  constructor(target: HttpTarget, request: ExchangeRequest, onEnd: (exchanged: Exchanged) => void) {
    this.#target = target
    this.#onEnd = onEnd
    this.#request = request
    this.#begin()
  }

  /** Whether the headers of a response have arrived. */
  get hasResponse(): boolean {
    return this.#status !== 0
  }

  /** Aborts the request and discards any response. */
  abort(): void {
    this.#hasEnded = true
    this.#controller?.abort(aborted)
  }

  onRequestStart(controller: AbortableRequest): void {
    this.#isSent = true
    this.#controller = controller
    if (this.#hasEnded) controller.abort(aborted)
  }

  onResponseStart(_controller: AbortableRequest, status: number, headers: HttpReply['headers']): void {
    this.#status = status
    this.#headers = headers
    this.#receive = this.#request.onResponse?.(status, headers)
  }

  onResponseData(controller: AbortableRequest, chunk: Uint8Array): void {
    if (this.#hasEnded) return
    if (this.#receive !== undefined) {
      this.#receive(chunk)
      return
    }
    this.#chunks.push(chunk)
    this.#bytes += chunk.byteLength
    if (this.#bytes <= this.#target.bytesMax) return
    const detail = `the response with status ${this.#status} is larger than ${this.#target.bytesMax} bytes`
    // A node's error document is small, so this is the error page of a proxy, of which only the status matters.
    if (this.#status >= 400) this.#end(this.#resultOf({ status: this.#status, headers: this.#headers, body: noBytes }))
    else this.#end({ type: 'reply', error: new RingholdError('RINGHOLD_BAD_REPLY', { detail }), ring: undefined })
    controller.abort(aborted)
  }

  onResponseEnd(): void {
    const [first = noBytes] = this.#chunks
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks, this.#bytes) : first
    const reply = { status: this.#status, headers: this.#headers, body }
    const isAnonymous = this.#token.authorization === undefined
    const answered = this.#resultOf(this.#status === 401 ? { ...reply, isAnonymous } : reply)
    if (this.#status !== 401 || this.#hasEnded || this.#request.isAnonymous || this.#renewals++ === renewalsMax) {
      this.#end(answered)
      return
    }
    this.#controller = undefined
    this.#isSent = false
    this.#status = 0
    this.#chunks = []
    this.#bytes = 0
    const renewed = this.#context.runInAsyncScope(() => this.#target.credentials.renewed(this.#token))
    renewed.then(
      (token) => (token === undefined ? this.#end(answered) : this.#send(token)),
      (error) => this.#end({ type: 'reply', error, ring: undefined }),
    )
  }

  onResponseError(_controller: AbortableRequest | undefined, cause: Error): void {
    if (cause instanceof RingholdError) this.#end({ type: 'reply', error: cause, ring: undefined })
    else this.#end(connectionFailure(this.#target.url, { isSent: this.#isSent, cause }))
  }

  onStaleConnection(): void {
    this.#target.credentials.noteResult?.(false)
    if (!this.#hasEnded) this.#context.runInAsyncScope(this.#begin, this)
  }

  #begin(): void {
    const { isAnonymous, fleetHeaders } = this.#request
    const fail = (error: RingholdError) =>
      this.#end({ type: error.retryable ? 'refused' : 'reply', error, ring: undefined })
    if (isAnonymous) this.#send({})
    else this.#target.credentials.use((token) => this.#send(token), fail, fleetHeaders)
  }

  /** Returns a response as the result, unless a proxy has sent it because it got no response from the node. */
  #resultOf(reply: NodeReply): Exchanged {
    if (!isProxyFailure(reply.status) || errorOf(reply).code !== 'RINGHOLD_CONNECTION_LOST')
      return { type: 'answered', reply }
    const cause = new Error(`a proxy responded with status ${reply.status}`)
    return connectionFailure(this.#target.url, { isSent: true, cause })
  }

  #send(token: TokenHeaders): void {
    if (this.#hasEnded) return
    this.#token = token
    const { method, path, body = null, fleetHeaders = this.#target.credentials.fleetHeaders } = this.#request
    const headers = { 'accept-encoding': 'identity', ...this.#request.headers, ...fleetHeaders, ...token }
    this.#controller = this.#target.pool.dispatch({ method, path, headers, body }, this)
  }

  #end(exchanged: Exchanged): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#target.credentials.noteResult?.(exchanged.type === 'answered' && exchanged.reply.status < 400)
    this.#onEnd(exchanged)
  }
}

const noBytes = new Uint8Array(0)
const aborted = new Error('the request was aborted')
