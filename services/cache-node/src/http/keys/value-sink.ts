/**
 * Copies the value of a hit from the store directly into the buffer that the HTTP reply is sent from.
 *
 *      up to 16 KiB    a newly allocated buffer
 *      larger          a pooled buffer, for which the read may have to wait
 *      not needed      no buffer, for HEAD and for 304 and 412 replies
 */
import type { ServerResponse } from 'node:http'
import type { Version } from '@ringhold/sdk/protocol'
import type { BufferPool, PoolUser } from '../../net/buffer-pool.ts'
import { abortResponse, isAborted, whenClosed } from '../../net/connection-end.ts'
import { type HitSink, ttlMsLeft } from '../../replication/hit-sink.ts'
import type { ReadAnswer } from './preconditions.ts'

const unpooledBytesMax = 16_384
/**
 * A value in a pooled buffer is sent in chunks of this size. Each sent chunk shows that the client is still reading, so
 * the pool waits longer before it takes the buffer back.
 */
const stepBytes = 131_072
const nothing = new Uint8Array(0)

export interface ValueSinkOptions {
  readonly pool: BufferPool
  /** The response that will carry the value. */
  readonly response: ServerResponse
  readonly isWanted: boolean
  /**
   * Evaluates the request's preconditions. The value is copied only if the result is 'send'. Default: no preconditions.
   */
  readonly answerTo?: ((version: Version) => ReadAnswer) | undefined
}

export class ValueSink implements HitSink, PoolUser {
  target: Uint8Array = nothing
  readonly at = 0
  length = 0
  contentType = ''
  version = 0
  expiresAt: number | undefined = undefined
  now = 0
  isWhole = false
  isPutOff = false
  readonly #options: ValueSinkOptions
  #isPooled = false
  #isWaiting = false
  #tryAgain = () => {}

  constructor(options: ValueSinkOptions) {
    this.#options = options
  }

  onFound(): void {
    const { pool, response, isWanted, answerTo } = this.#options
    this.isPutOff = false
    if (!isWanted || (answerTo !== undefined && answerTo(this.version) !== 'send')) this.target = nothing
    else if (this.length <= unpooledBytesMax) this.target = Buffer.allocUnsafe(this.length)
    else {
      const borrowed = pool.take(this.length, this)
      this.isPutOff = borrowed === undefined
      this.target = borrowed ?? nothing
      this.#isWaiting = borrowed === undefined
      if (borrowed === undefined) return
      this.#isPooled = true
      whenClosed(response, () => pool.give(borrowed))
    }
  }

  /** The value of the hit, or an empty array if it was not needed. */
  get value(): Uint8Array {
    return this.target
  }

  /** Writes the value and ends the response. */
  send(): void {
    const { pool, response } = this.#options
    const value = this.target
    let at = 0
    const next = () => {
      // Once the response is closed, its buffer is back in the pool and must not be read.
      if (isAborted(response)) return
      pool.progress(value)
      const step = value.subarray(at, at + stepBytes)
      at += stepBytes
      if (at < value.length) response.write(step, next)
      else response.end(step)
    }
    if (this.#isPooled) next()
    else response.end(value)
  }

  get ttlMs(): number | undefined {
    return ttlMsLeft(this.expiresAt, this.now)
  }

  /** Resolves when the pool may have a buffer and the read should be retried, or when the response closes. */
  waitForBuffer(): Promise<void> {
    return new Promise((resolve) => {
      this.#tryAgain = resolve
      whenClosed(this.#options.response, () => {
        this.leave()
        resolve()
      })
    })
  }

  /** Leaves the pool's wait queue, once the read has a buffer or no longer needs one. */
  leave(): void {
    if (this.#isWaiting) this.#options.pool.leave(this)
    this.#isWaiting = false
  }

  onAvailable(): void {
    this.#tryAgain()
  }

  evicted(): void {
    abortResponse(this.#options.response)
  }
}
