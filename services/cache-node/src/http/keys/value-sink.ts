/**
 * Copies the value of a hit from the store directly into the buffer that the HTTP reply is sent from.
 *
 *      up to 16 KiB    a newly allocated buffer
 *      larger          a pooled buffer, for which the read may have to wait
 *      not needed      no buffer, for HEAD and for 304 and 412 replies
 */
import type { ServerResponse } from 'node:http'
import { freshOf, type Miss, type Version } from '@ringhold/sdk/protocol'
import type { BufferPool, PoolUser } from '../../net/buffer-pool.ts'
import { abortResponse, isAborted, whenClosed } from '../../net/connection-end.ts'
import { HitSink, ttlMsLeft } from '../../replication/hit-sink.ts'
import { nowhere } from '../../store/store.ts'
import type { PreconditionResult } from './preconditions.ts'

const unpooledBytesMax = 16_384
/**
 * A value in a pooled buffer is sent in chunks of this size. Each sent chunk shows that the client is still reading, so
 * the pool waits longer before it takes the buffer back.
 */
const stepBytes = 131_072

export interface ValueSinkOptions {
  readonly pool: BufferPool
  /** The response that will carry the value. */
  readonly response: ServerResponse
  readonly isWanted: boolean
  /**
   * Evaluates the request's preconditions. The value is copied only if the result is 'send'. Default: no preconditions.
   */
  readonly preconditionCheckOf?: ((version: Version) => PreconditionResult) | undefined
}

export class ValueSink extends HitSink implements PoolUser {
  foundTags: Uint8Array | undefined = undefined
  ttlMs: number | undefined = undefined
  /** The miss to report if the entry is stale or is a cached "not found". Only `getOrSet` may serve such entries. */
  miss: Miss | undefined = undefined
  readonly #options: ValueSinkOptions
  #isPooled = false
  #isWaiting = false
  #tryAgain = () => {}

  constructor(options: ValueSinkOptions) {
    super()
    this.#options = options
  }

  override onFound(): void {
    const { pool, response, isWanted, preconditionCheckOf } = this.#options
    this.isDeferred = false
    this.ttlMs = ttlMsLeft(this.expiresAt, this.now)
    if (this.isWhole) this.#readTagsAndFreshness()
    const isSent = isWanted && this.miss === undefined && (preconditionCheckOf?.(this.version) ?? 'send') === 'send'
    if (!isSent) this.target = nowhere
    else if (this.length <= unpooledBytesMax) this.target = Buffer.allocUnsafe(this.length)
    else {
      const borrowed = pool.take(this.length, this)
      this.isDeferred = borrowed === undefined
      this.target = borrowed ?? nowhere
      this.#isWaiting = borrowed === undefined
      if (borrowed === undefined) return
      this.#isPooled = true
      whenClosed(response, () => pool.give(borrowed))
    }
  }

  /**
   * Reads the entry's tags, and turns a stale value or a cached "not found" into a miss. The store normally hides such
   * entries, but returns them to a read that requests tags.
   */
  #readTagsAndFreshness(): void {
    const { contentType, version, ttlMs, tags } = this
    const fresh = freshOf({ type: 'hit', value: nowhere, contentType, version, ttlMs })
    this.foundTags = tags
    this.miss = fresh.type === 'miss' ? fresh : undefined
    if (fresh.type === 'miss') return
    this.contentType = fresh.contentType
    this.ttlMs = fresh.ttlMs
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
