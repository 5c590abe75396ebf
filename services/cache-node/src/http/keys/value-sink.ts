/**
 * Copies the value of a hit from the store directly into the buffer that the HTTP reply is sent from.
 *
 *      up to 16 KiB    a newly allocated buffer
 *      larger          a pooled buffer, for which the read may have to wait
 *      not needed      no buffer, for HEAD and for 304 and 412 replies
 */
import type { ServerResponse } from 'node:http'
import { freshOf, type Miss, type Version } from '@ringhold/sdk/internal/protocol'
import { allowanceBytes } from '../../memory/account.ts'
import { type Accounts, Buffers } from '../../memory/accounts.ts'
import { whenClosed } from '../../net/connection-end.ts'
import { HitSink, ttlMsLeft } from '../../replication/hit-sink.ts'
import { nowhere } from '../../store/store.ts'
import type { PreconditionResult } from './preconditions.ts'
import { holderOf } from './unsent-replies.ts'

export interface ValueSinkOptions {
  readonly accounts: Accounts
  /** The response that will carry the value. */
  readonly response: ServerResponse
  readonly isWanted: boolean
  /**
   * Evaluates the request's preconditions. The value is copied only if the result is 'send'. Default: no preconditions.
   */
  readonly preconditionCheckOf?: ((version: Version) => PreconditionResult) | undefined
}

export class ValueSink extends HitSink {
  foundTags: Uint8Array | undefined = undefined
  ttlMs: number | undefined = undefined
  /** The miss to report if the entry is stale or is a cached "not found". Only `getOrSet` may serve such entries. */
  miss: Miss | undefined = undefined
  readonly #options: ValueSinkOptions
  #buffers: Buffers | undefined
  #tryAgain = () => {}

  constructor(options: ValueSinkOptions) {
    super()
    this.#options = options
  }

  override onFound(): void {
    const { isWanted, preconditionCheckOf } = this.#options
    this.isDeferred = false
    this.ttlMs = ttlMsLeft(this.expiresAt, this.now)
    if (this.isWhole) this.#readTagsAndFreshness()
    const isSent = isWanted && this.miss === undefined && (preconditionCheckOf?.(this.version) ?? 'send') === 'send'
    if (!isSent) this.target = nowhere
    else this.target = this.length <= allowanceBytes ? Buffer.allocUnsafe(this.length) : this.#borrow()
  }

  #borrow(): Uint8Array {
    const { accounts, response } = this.#options
    const onAvailable = () => this.#tryAgain()
    this.#buffers ??= new Buffers(accounts.output, accounts.pool, holderOf(response, onAvailable))
    this.isDeferred = !this.#buffers.balance.reserve(this.length)
    return this.isDeferred ? nowhere : this.#buffers.borrow(this.length)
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

  /** Resolves when there is memory for the value and the read should be retried, or when the response closes. */
  waitForBuffer(): Promise<void> {
    return new Promise((resolve) => {
      this.#tryAgain = resolve
      whenClosed(this.#options.response, resolve)
    })
  }

  /** Stops waiting for memory, once the read has a buffer or no longer needs one. */
  stopWaiting(): void {
    this.#buffers?.balance.cancel()
  }
}
