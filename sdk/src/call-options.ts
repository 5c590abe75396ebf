/**
 * The options of key spaces and of calls. What a call does not say its key space says, and what that does not say the client.
 * Undefined is as good as not given, everywhere.
 */
import { type Codec, checkCodec } from './codecs/codec.ts'
import { badOption } from './fleet/addresses.ts'
import type { NearCacheOptions } from './near-cache/near-cache.ts'
import { checkTtlMs } from './protocol/index.ts'

/** CallOptions are the options of every call. */
export interface CallOptions {
  /** Milliseconds until the call rejects with RINGHOLD_TIMEOUT, retries included. Default: `timeoutMs` of the key space. */
  readonly timeoutMs?: number | undefined
  /** Ends the call early: it rejects with the reason of the signal. A write may have been executed all the same. */
  readonly signal?: AbortSignal | undefined
  /**
   * Whether an unreachable fleet counts as a miss for this call. Default: `failOpen` of the cache. `keys`, `entries`,
   * `count`, `clear`, `invalidateTag` and reads with `node` fail open only if the call itself sets this: the list ends,
   * the count is 0, and a clear or an invalidation resolves although it may not have happened.
   */
  readonly failOpen?: boolean | undefined
}

/** EntryOptions are those of calls that return an entry. */
export interface EntryOptions extends CallOptions {
  /** Name of a node: what that one holds is returned, and what it is to the key, whoever has a newer value. */
  readonly node?: string | undefined
}

/** ManyOptions are those of calls with many keys. */
export interface ManyOptions {
  /** Called with how many keys are done, after each thousand and at the end. */
  readonly onProgress?: ((progress: { readonly done: number; readonly total: number }) => void) | undefined
}

/** CacheOptions are what holds for the calls of one key space unless they say otherwise. */
export interface CacheOptions {
  /** Default: `timeoutMs` of the client. */
  readonly timeoutMs?: number | undefined
  /** Default: `failOpen` of the client. */
  readonly failOpen?: boolean | undefined
  /** Time to live of what is stored without one. Default: it never expires. */
  readonly ttlMs?: number | undefined
  /** Keeps values that are read in this process; nodes tell which have changed. Objects come frozen then. Default: none are kept. */
  readonly nearCache?: NearCacheOptions | undefined
  /** How objects are stored: see `codec` of the client, which is the default. */
  readonly codec?: Codec | undefined
}

/** CallSettings are the options of a call with what was not given filled in. */
export interface CallSettings {
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  readonly failOpen: boolean
}

/** CacheSettings are what holds for calls without options, and for writes without a time to live. */
export interface CacheSettings extends CallSettings {
  readonly ttlMs: number | undefined
  readonly codec: Codec | undefined
}

/** timeoutMsMax is the longest timeout: a day. */
export const timeoutMsMax = 86_400_000

/** noOptions are those of a call without any, which need no check. */
export const noOptions: CallOptions = Object.freeze({})

const callNames = new Set([
  'timeoutMs',
  'signal',
  'failOpen',
  'ttlMs',
  'ifAbsent',
  'ifPresent',
  'ifVersion',
  'contentType',
  'tags',
  'ack',
  'minCopies',
  'onProgress',
])
const countNames = new Set(['timeoutMs', 'signal', 'failOpen', 'ttlMs', 'ack', 'initial', 'min', 'max'])
const cacheNames = new Set(['timeoutMs', 'failOpen', 'ttlMs', 'nearCache', 'codec'])

/** callSettingsOf checks the options of a call. Throws RINGHOLD_BAD_OPTION. */
export function callSettingsOf(options: CallOptions, usual: CallSettings): CallSettings {
  if (options === noOptions) return usual
  checkCallOptions(options)
  return givenSettings(options, usual)
}

/** givenSettings is callSettingsOf for options whose names were checked. */
export function givenSettings(options: CallOptions, usual: CallSettings): CallSettings {
  const { timeoutMs = usual.timeoutMs, failOpen = usual.failOpen, signal } = options
  if (timeoutMs !== usual.timeoutMs) checkTimeoutMs(timeoutMs)
  checkFailOpen(failOpen)
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw badOption('`signal` must be an AbortSignal')
  return { timeoutMs, failOpen, signal }
}

/**
 * Returns the settings for one entry of setMany. A value that is not usable leaves the call's setting in place, because
 * released versions accept any value here.
 */
export function entrySettingsOf({ timeoutMs, signal, failOpen }: CallOptions, call: CallSettings): CallSettings {
  if (timeoutMs === undefined && signal === undefined && failOpen === undefined) return call
  const signals = [call.signal, signal].filter((each) => each instanceof AbortSignal)
  return {
    timeoutMs: isTimeoutMs(timeoutMs) ? timeoutMs : call.timeoutMs,
    signal: signals.length > 1 ? AbortSignal.any(signals) : signals[0],
    failOpen: typeof failOpen === 'boolean' ? failOpen : call.failOpen,
  }
}

/**
 * Returns the settings of a call that fails open only if it says so itself: the whole cache or one node is concerned.
 */
export function strictSettingsOf(options: CallOptions, cache: CallSettings): CallSettings {
  return { ...callSettingsOf(options, cache), failOpen: options.failOpen === true }
}

/** checkCountOptions throws RINGHOLD_BAD_OPTION for an option that counting does not have. */
export function checkCountOptions(options: unknown): void {
  checkNames(options, countNames, 'a count')
}

/** cacheSettingsOf checks the options of a key space. Throws RINGHOLD_BAD_OPTION and RINGHOLD_BAD_TTL. */
export function cacheSettingsOf(
  options: CacheOptions,
  client: Pick<CacheSettings, 'timeoutMs' | 'failOpen' | 'codec'>,
): CacheSettings {
  checkNames(options, cacheNames, 'a key space')
  const { timeoutMs = client.timeoutMs, failOpen = client.failOpen, codec = client.codec, ttlMs } = options
  checkTimeoutMs(timeoutMs)
  checkCodec(codec)
  checkFailOpen(failOpen)
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  return { timeoutMs, failOpen, ttlMs, codec, signal: undefined }
}

/** checkCallOptions throws RINGHOLD_BAD_OPTION for an option that no call has: `ttl` for `ttlMs`, or a number, would store for ever. */
export function checkCallOptions(options: unknown): void {
  checkNames(options, callNames, 'a call')
}

/** checkTimeoutMs throws RINGHOLD_BAD_OPTION unless a timeout is a number of milliseconds above 0, at most a day. */
export function checkTimeoutMs(timeoutMs: unknown, name = 'timeoutMs'): asserts timeoutMs is number {
  if (!isTimeoutMs(timeoutMs)) {
    throw badOption(
      `\`${name}\` must be a number of milliseconds above 0 and at most ${timeoutMsMax}, not ${String(timeoutMs)}`,
    )
  }
}

function isTimeoutMs(timeoutMs: unknown): timeoutMs is number {
  return typeof timeoutMs === 'number' && timeoutMs > 0 && timeoutMs <= timeoutMsMax
}

/** checkFailOpen throws RINGHOLD_BAD_OPTION for what is neither true nor false, like the text of a variable. */
export function checkFailOpen(failOpen: unknown): asserts failOpen is boolean {
  if (typeof failOpen !== 'boolean') throw badOption('`failOpen` must be true or false')
}

/** checkNames throws RINGHOLD_BAD_OPTION for what is no object, and for options of other names. */
export function checkNames(options: unknown, names: ReadonlySet<string>, whose: string): void {
  if (typeof options !== 'object' || options === null) {
    throw badOption(`the options of ${whose} must be an object like { ttlMs: 60000 }, not ${String(options)}`)
  }
  for (const name in options) {
    if (!names.has(name)) throw badOption(`${whose} has no option \`${name}\`; it has ${[...names].join(', ')}`)
  }
}
