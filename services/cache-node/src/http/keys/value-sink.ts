/**
 * A value sink takes the value of a hit from the store straight into the memory that it is sent from:
 *
 *      up to 16 KiB    memory of its own
 *      above           memory that is lent, for which the read waits until there is some
 *      not wanted      none: HEAD, and conditions that are answered without the value
 */
import type { ServerResponse } from 'node:http'
import type { Version } from '@ringhold/sdk/protocol'
import type { BufferPool, PoolUser } from '../../net/buffer-pool.ts'
import { cut, isCut, whenOver } from '../../net/connection-end.ts'
import { type HitSink, ttlMsLeft } from '../../replication/hit-sink.ts'
import type { ReadAnswer } from './preconditions.ts'

const ownBytesMax = 16_384
/** What is lent is sent in steps of so much: each that the other side takes is progress. */
const stepBytes = 131_072
const nothing = new Uint8Array(0)

export interface ValueSinkOptions {
  readonly pool: BufferPool
  /** The reply that the value is for. */
  readonly response: ServerResponse
  readonly isWanted: boolean
  /** What the conditions of the request make of a version: only 'send' needs the value. Default: there are none. */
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
  #isLent = false
  #isWaiting = false
  #tryAgain = () => {}

  constructor(options: ValueSinkOptions) {
    this.#options = options
  }

  onFound(): void {
    const { pool, response, isWanted, answerTo } = this.#options
    this.isPutOff = false
    if (!isWanted || (answerTo !== undefined && answerTo(this.version) !== 'send')) this.target = nothing
    else if (this.length <= ownBytesMax) this.target = Buffer.allocUnsafe(this.length)
    else {
      const lent = pool.take(this.length, this)
      this.isPutOff = lent === undefined
      this.target = lent ?? nothing
      this.#isWaiting = lent === undefined
      if (lent === undefined) return
      this.#isLent = true
      whenOver(response, () => pool.give(lent))
    }
  }

  /** value is what was found, as far as it was wanted. */
  get value(): Uint8Array {
    return this.target
  }

  /** send ends the reply with the value. */
  send(): void {
    const { pool, response } = this.#options
    const value = this.target
    let at = 0
    const next = () => {
      // What was lent belongs to others by then.
      if (isCut(response)) return
      pool.progress(value)
      const step = value.subarray(at, at + stepBytes)
      at += stepBytes
      if (at < value.length) response.write(step, next)
      else response.end(step)
    }
    if (this.#isLent) next()
    else response.end(value)
  }

  get ttlMs(): number | undefined {
    return ttlMsLeft(this.expiresAt, this.now)
  }

  /** room resolves when the read is to be tried again, or nobody wants its reply any more. */
  room(): Promise<void> {
    return new Promise((resolve) => {
      this.#tryAgain = resolve
      whenOver(this.#options.response, () => {
        this.leave()
        resolve()
      })
    })
  }

  /** leave says that the read needs no memory, or has it. */
  leave(): void {
    if (this.#isWaiting) this.#options.pool.leave(this)
    this.#isWaiting = false
  }

  onRoom(): void {
    this.#tryAgain()
  }

  evicted(): void {
    cut(this.#options.response)
  }
}
