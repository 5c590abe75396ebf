/** The handle of a rate limiter, and the HTTP headers for its results. */

import type { CacheContext } from '../cache-context.ts'
import { rejectionOf } from '../call/failed-calls.ts'
import { type CallOptions, type CallSettings, checkNames, givenSettings, noOptions } from '../call-options.ts'
import { type CountedSet, deleteCommand, minCopiesOf, storedKeyOf } from '../commands.ts'
import { checkOperation, RingholdError, type TokenRequest, takeTokens } from '../protocol/index.ts'
import { keyBusyRetryMs, type ResultDecoder } from '../result-decoder.ts'
import { deleteDecoder } from '../results.ts'
import { type CommandTrace, isTraced, partOf, tracedDecision } from '../tracing/channels.ts'
import { readNames, unchanged } from './collection.ts'
import { alternationError, type LimiterName, type LimiterPeriods } from './limiter-periods.ts'
import type { LocalLimits } from './local-limits.ts'
import { type OperationCall, sendRead, sendWrite, writeDecoder } from './send.ts'

/** A token bucket. It starts full, so one period can allow up to `burst` + `limit` requests. */
export interface LimitPolicy {
  /** The number of tokens that the bucket gains in each period, at an even rate. With 0, every request is denied. */
  readonly limit: number
  readonly periodMs: number
  /** The size of the bucket, which is the total that can be taken at once. Default: `limit`. */
  readonly burst?: number | undefined
}

export interface ConsumeOptions extends CallOptions {
  /**
   * The number of tokens to take: an integer. More than `burst` is denied. With 0, the call takes nothing, and reports
   * whether a cost of 1 would be allowed. Default: 1.
   */
  readonly cost?: number | undefined
  /**
   * The minimum number of nodes that must record an allowed request. With fewer, the call rejects with
   * RINGHOLD_TOO_FEW_COPIES, but the tokens are taken. Default: no minimum.
   */
  readonly minCopies?: number | undefined
}

export interface LimitResult {
  readonly allowed: boolean
  /** The `limit` of the policy. */
  readonly limit: number
  /** The number of whole tokens that are left. */
  readonly remaining: number
  /** Milliseconds until the same request would be allowed, or 0 if it was. If it never would, this is `periodMs`. */
  readonly retryAfterMs: number
  /** Milliseconds until the bucket is full again. */
  readonly resetAfterMs: number
  /** Present if the call failed open, so that a bucket in this process has allowed or denied the request. */
  readonly reason?: 'unreachable'
}

type LimiterContext = CacheContext & { readonly localLimits: LocalLimits; readonly limiterPeriods: LimiterPeriods }

const policyNames = new Set(['limit', 'periodMs', 'burst'])
const consumeNames = new Set([...readNames, 'cost', 'minCopies'])

/**
 * A rate limiter with one token bucket for each ID, such as a user or an address. The bucket is stored under the key
 * `name:id` until it is full again, so an eviction refills it. Retries and failovers take each token once.
 * Limiters with one name share their buckets, so two limits on one ID need two names.
 */
export class Limiter {
  readonly #context: LimiterContext
  readonly #name: string
  readonly #sharedName: LimiterName
  readonly #policy: { readonly limit: number; readonly periodMs: number; readonly burst: number }
  /** Its result is undefined if the call fails open, unless the key is busy. */
  readonly #decoder: ResultDecoder<CountedSet, LimitResult | undefined>

  /** @internal Use `cache.limiter(name, policy)`. */
  constructor(context: LimiterContext, name: string, policy: LimitPolicy) {
    checkPart(name, 'name')
    checkNames(policy, policyNames, 'a limiter')
    const { limit, periodMs, burst = limit } = policy
    checkOperation({ type: 'limiter.consume', limit, periodMs, burst })
    this.#context = context
    this.#name = name
    this.#sharedName = context.limiterPeriods.nameOf(context.target.cache, name, periodMs)
    this.#policy = { limit, periodMs, burst }
    const busy = { allowed: false, limit, remaining: 0, retryAfterMs: keyBusyRetryMs, resetAfterMs: keyBusyRetryMs }
    this.#decoder = { ...writeDecoder<LimitResult | undefined>(undefined), whenKeyBusy: Object.freeze(busy) }
  }

  /**
   * Takes tokens from an ID's bucket if it has enough. A denial is a result, and takes nothing. An outage rejects the
   * call. With `failOpen`, a bucket in this process decides instead, which starts full and has the same policy. More calls
   * for one ID than the client can complete in time are not an outage: the excess rejects, or with `failOpen` is denied.
   *
   * That denial has `retryAfterMs: 1000`. The bucket in this process still decides if the failure may have another
   * cause: the key's node has just failed or stalled, the waiting calls fit into one round trip, or the whole client
   * has reached `inFlightMax`.
   *
   * Rejects with RINGHOLD_BAD_OPTION if this client's calls for the ID keep alternating between periods under one name.
   */
  consume(id: string, options: ConsumeOptions = noOptions): Promise<LimitResult> {
    return isTraced() ? this.#consumeTraced(id, options) : this.#consume(id, options, undefined)
  }

  async #consumeTraced(id: string, options: ConsumeOptions): Promise<LimitResult> {
    const { cache } = this.#context.target
    let key: string
    try {
      key = this.#keyOf(id)
    } catch (error) {
      throw rejectionOf(error, { command: 'limiter.consume', cache })
    }
    return await tracedDecision({ cache, key }, (trace) => this.#consume(id, options, trace))
  }

  async #consume(id: string, options: ConsumeOptions, trace: CommandTrace | undefined): Promise<LimitResult> {
    const call = { context: this.#context, key: this.#keyOf(id), settings: this.#settingsOf(options, consumeNames) }
    const { limit, periodMs, burst } = this.#policy
    const { cost = 1 } = options
    const operation = partOf(trace, { type: 'limiter.consume', limit, periodMs, burst, cost } as const)
    const minCopies = minCopiesOf(options)
    // A limiter that fails open knows only its own process, so it waits behind a burst even if it only reads.
    if (cost === 0 || cost > burst) call.settings = { ...call.settings, waitsFor: 'bursts' }
    if (limit === 0 || Math.max(1, cost) > burst) {
      // The client decides this itself, because the request must be denied in an outage too.
      checkOperation(operation)
      const denial = { allowed: false, limit, remaining: 0, retryAfterMs: periodMs, resetAfterMs: 0 }
      if (limit === 0 || burst === 0) return denial
      const deny = ({ remaining, resetAfterMs }: LimitResult) => ({ ...denial, remaining, resetAfterMs })
      const denied = await sendRead(call, partOf(trace, { ...operation, cost: 0 }), deny, undefined, denial)
      return denied ?? this.#consumeLocally(call, operation)
    }
    const otherMs = cost > 0 ? this.#context.limiterPeriods.use(this.#sharedName, call.key, operation) : undefined
    if (otherMs !== undefined) throw alternationError(this.#name, periodMs, otherMs)
    const result = await (cost === 0
      ? sendRead(call, operation, unchanged<LimitResult>, undefined, this.#decoder.whenKeyBusy)
      : sendWrite(call, operation, this.#decoder, minCopies))
    this.#context.localLimits.dropIfExpired()
    return result ?? this.#consumeLocally(call, operation)
  }

  /** Refills an ID's bucket in the fleet and in this process, and returns whether the fleet's lacked any tokens. */
  async reset(id: string, options: CallOptions = noOptions): Promise<boolean> {
    const { engine, target, localLimits, limiterPeriods } = this.#context
    let key: string | undefined
    try {
      const settings = this.#settingsOf(options, readNames)
      const command = deleteCommand(target, this.#keyOf(id), noOptions)
      key = command.key
      localLimits.delete(target.cache, key)
      limiterPeriods.forget(this.#sharedName, key)
      return await engine.calls.run(command, settings, deleteDecoder)
    } catch (error) {
      throw rejectionOf(error, { command: 'delete', cache: target.cache, key, options })
    }
  }

  #consumeLocally({ key }: OperationCall, request: TokenRequest): LimitResult {
    const { localLimits, target } = this.#context
    const state = localLimits.get(target.cache, key)
    const bucket = state !== undefined && 'debt' in state ? state : undefined
    const { changed, ...numbers } = takeTokens(request, bucket, localLimits.now())
    if (changed !== undefined) localLimits.set(target.cache, key, changed)
    return { allowed: numbers.retryAfterMs === 0, limit: request.limit, ...numbers, reason: 'unreachable' }
  }

  #keyOf(id: string): string {
    checkPart(id, 'ID')
    return storedKeyOf(`${this.#name}:${id}`, this.#context.target.limits)
  }

  #settingsOf(options: CallOptions, names: ReadonlySet<string>): CallSettings {
    if (options === noOptions) return this.#context.settings
    checkNames(options, names, 'this call')
    return givenSettings(options, this.#context.settings)
  }
}

/** Refuses what is not a string, because all callers without an ID would otherwise share the bucket "undefined". */
function checkPart(part: unknown, what: string): void {
  if (typeof part === 'string' && part !== '') return
  const detail = `a limiter's ${what} must be a string that is not empty, but it is ${part === '' ? 'empty' : typeof part}`
  throw new RingholdError('RINGHOLD_BAD_KEY', { detail, advice: `Correct the ${what}.` })
}

/**
 * Returns the headers for an application's reply: `X-RateLimit-Limit`, `X-RateLimit-Remaining`, and for a denial
 * `Retry-After` in seconds, rounded up. The remainder never exceeds the limit, even if `burst` does.
 */
export function limitHeaders({ allowed, limit, remaining, retryAfterMs }: LimitResult): Record<string, string> {
  const headers = { 'X-RateLimit-Limit': String(limit), 'X-RateLimit-Remaining': String(Math.min(remaining, limit)) }
  return allowed ? headers : { ...headers, 'Retry-After': String(Math.ceil(retryAfterMs / 1_000)) }
}
