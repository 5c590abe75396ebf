import type { Dispatcher } from 'undici'
import { type HttpReply, RingholdError } from '../protocol/index.ts'
import type { Unanswered } from './attempt.ts'
import { connectionFailure } from './broken-off.ts'
import { CollectedReply } from './collected-reply.ts'
import type { Credentials } from './credentials.ts'
import type { HttpPool } from './http-pool.ts'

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
