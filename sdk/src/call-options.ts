/**
 * Options of caches and calls. A call's options override its cache's, which override the client's. An option that is
 * undefined counts as not given.
 */
import { type Codec, checkCodec } from './codecs/codec.ts'
import { badOption, shown } from './protocol/bad-option.ts'
import { checkTtlMs } from './protocol/index.ts'

/**
 * The options that every call accepts.
 *
 * A read ignores the options of writes, such as `ttlMs`, but a method that does not support `prefix` rejects it.
 * `staleMs` and `staleIfErrorMs` are accepted wherever `ttlMs` is, but only `set`, `setMany` and loads apply them.
 */
export interface CallOptions {
  /**
   * Milliseconds until the call rejects with RINGHOLD_TIMEOUT, including retries. Default: `timeoutMs` of the cache.
   */
  readonly timeoutMs?: number | undefined
  /** Aborts the call, which then rejects with the signal's reason. An aborted write may still be executed. */
  readonly signal?: AbortSignal | undefined
  /**
   * Whether an unreachable fleet counts as a miss for this call. Default: `failOpen` of the cache.
   *
   * `keys`, `entries`, `count`, `clear`, `invalidateTag` and reads with `node` ignore that default, and fail open only
   * if the call sets this option. A listing then ends early, and `count` returns 0. `clear` and `invalidateTag` resolve
   * even though they may not have taken effect.
   *
   * While the client's status is 'away', those calls reject at once if only the cache or the client has `failOpen`.
   * Pass `failOpen: false` to make them wait.
   */
  readonly failOpen?: boolean | undefined
}

/** The options of `getEntry` and `getBytes`. */
export interface EntryOptions extends CallOptions {
  /**
   * The name of a node. The call returns that node's own copy and its `role`, even if another node has a newer value.
   */
  readonly node?: string | undefined
}

/** Additional options of multi-key calls. */
export interface ManyOptions {
  /** Called with the number of completed keys, after every 1,000 keys and at the end. */
  readonly onProgress?: ((progress: { readonly done: number; readonly total: number }) => void) | undefined
}

/**
 * The limits of a near cache.
 *
 * A near cache serves `get`, `getMany`, `getEntry`, `lookup`, `has`, `getOrSet`, `getOrSetMany` and `wrap`. When it is
 * full, it admits a key only on its second read, so a scan does not push out the popular ones.
 *
 * Readers share one frozen object, in which the setters of a Date throw too. Each reader gets its own copy of bytes, of
 * a value that contains a Map, a Set, a Buffer or a typed array, and of objects from a schema or a codec other than
 * `json`.
 */
export interface NearCacheOptions {
  /**
   * The limit for keys and values in their stored form; parsed objects take several times as much memory. Default:
   * 67,108,864 (64 MiB).
   */
  readonly bytesMax?: number | undefined
  /**
   * Milliseconds after which a value is revalidated by its version, even without an invalidation. With 0, every read
   * asks the node, so no value is ever stale, and an unchanged one is neither transferred nor parsed. Default: 60,000.
   */
  readonly ttlMs?: number | undefined
}

/** The options of the loading methods for which a cache can have defaults. */
export interface LoadDefaults {
  /**
   * Stale-while-revalidate: for this many milliseconds after `ttlMs`, the stale value is returned while one caller
   * reloads it. Default: 0.
   */
  readonly staleMs?: number | undefined
  /** For this many milliseconds after `ttlMs`, the stale value is returned if the load fails. Default: 0. */
  readonly staleIfErrorMs?: number | undefined
  /**
   * How many milliseconds to wait for a load while `staleIfErrorMs` keeps a stale value available. After that, the
   * stale value is returned and the load continues in the background. Default: wait until the load ends.
   */
  readonly softTimeoutMs?: number | undefined
  /**
   * For this many milliseconds after a reload has failed, this client serves the stale value without loading again.
   * Default: 0.
   *
   * It has no effect on a key without a stale value, which the next call loads again at once.
   */
  readonly errorBackoffMs?: number | undefined
  /** The timeout for a load in milliseconds, after which its signal is aborted. Default: 30,000. */
  readonly loadTimeoutMs?: number | undefined
  /**
   * How many milliseconds to cache a load result of undefined or null. By default undefined is not stored, and null is
   * stored like any value. With 0, neither is stored.
   */
  readonly missingTtlMs?: number | undefined
  /**
   * The largest fraction of `ttlMs` (0 to 1) by which the TTL is randomly shortened, so that entries do not expire
   * together. Default: 0.
   */
  readonly jitter?: number | undefined
}

/** The options of a cache. They apply to every call that does not override them. */
export interface CacheOptions extends LoadDefaults {
  /** Default: `timeoutMs` of the client. */
  readonly timeoutMs?: number | undefined
  /** Default: `failOpen` of the client. */
  readonly failOpen?: boolean | undefined
  /** The TTL in milliseconds for writes that do not specify one. Default: no expiry. */
  readonly ttlMs?: number | undefined
  /**
   * Enables a near cache, which keeps read values in this process until a node invalidates them. Objects are then
   * returned frozen. Default: disabled.
   *
   * A client has one near cache for each cache, so a second handle with other options for it throws
   * RINGHOLD_BAD_OPTION.
   */
  readonly nearCache?: NearCacheOptions | undefined
  /** The codec for objects. Default: `codec` of the client. */
  readonly codec?: Codec | undefined
}

/** The work whose answers restart a call's timeout. With 'own job', a call of a burst also waits for earlier bursts. */
export type WaitsFor = 'bursts' | 'own job' | 'nothing'

const patient = Symbol.for('ringhold.patient')
/** The options of an adapter's read that fails open in an outage, but waits behind a burst on a healthy fleet. */
export const patientRead: CallOptions = { failOpen: true, ...{ [patient]: true } }

/** The options of a call, with defaults applied. */
export interface CallSettings {
  readonly timeoutMs: number
  /** Whether the application has set no `timeoutMs`. Only then does the wait behind a burst not count towards it. */
  readonly hasDefaultTimeout?: boolean | undefined
  readonly signal: AbortSignal | undefined
  readonly failOpen: boolean
  /** Default: 'own job' for a read with `failOpen`, and otherwise 'bursts'. */
  readonly waitsFor?: WaitsFor | undefined
  /**
   * What the command does at the in-flight limit. A later step of a load 'waits' even without a burst, and the renewal
   * of a lease 'bypasses' the limit. The loads that the limit has admitted bound the number of both.
   */
  readonly admission?: 'waits' | 'bypasses'
  /** Whether the call ends at once in a known outage, because its caller can do without it. Default: `failOpen`. */
  readonly isOptional?: boolean
  /**
   * Whether the call keeps or releases a lock. It is exempt from the in-flight limits and the retry budget, and goes
   * ahead of the commands that wait to be sent. A lock has one such call at a time, which bounds their number.
   */
  readonly isUrgent?: boolean
  /** Whether the call bypasses its key's queue, and is ordered with no other call. */
  readonly skipsQueue?: boolean
  /** Whether a delete that rejects is still retried in the background, like one that fails open. */
  readonly retriesLate?: boolean
  /** Whether the command is a step of a call that may recover from its failure, and otherwise names itself in it. */
  readonly isStep?: boolean
}

export function isOptional(settings: CallSettings): boolean {
  return settings.isOptional ?? settings.failOpen
}

/** The settings of a cache, which apply to calls without options and to writes without a TTL. */
export interface CacheSettings extends CallSettings {
  readonly ttlMs: number | undefined
  readonly codec: Codec | undefined
  readonly loading: typeof builtInLoadDefaults
}

/** The longest allowed timeout: one day. */
export const timeoutMsMax = 86_400_000

/** The default for an omitted options argument. Calls recognize this object and skip validation. */
export const noOptions: CallOptions = Object.freeze({})

/** The options that accompany `ttlMs` in an object that a program shares between methods. */
export const stalePeriodNames: readonly string[] = ['staleMs', 'staleIfErrorMs']
/** The options that all of a cache's basic methods accept, so that a program can share one object between them. */
export const sharedNames: ReadonlySet<string> = new Set([
  ...['timeoutMs', 'signal', 'failOpen', 'ack', 'minCopies', 'ifAbsent', 'ifPresent', 'ifVersion'],
  ...['ttlMs', 'tags', 'contentType', ...stalePeriodNames, 'onProgress'],
])
const countNames = new Set(['timeoutMs', 'signal', 'failOpen', 'ttlMs', 'ack', 'initial', 'min', 'max'])
const builtInLoadDefaults = {
  staleMs: 0,
  staleIfErrorMs: 0,
  softTimeoutMs: undefined as number | undefined,
  errorBackoffMs: 0,
  loadTimeoutMs: 30_000,
  missingTtlMs: undefined as number | undefined,
  jitter: 0,
}
export const loadDefaultNames: readonly string[] = Object.keys(builtInLoadDefaults)
const cacheNames = new Set(['timeoutMs', 'failOpen', 'ttlMs', 'nearCache', 'codec', 'schema', ...loadDefaultNames])
const callNames = new Set([...sharedNames, ...countNames, ...loadDefaultNames, 'waitMs'])

/** Returns whether an option of a write, counter, load or lock is undefined, so that it counts as not given. */
export function isUnset(options: object, name: string): boolean {
  return callNames.has(name) && (options as Record<string, unknown>)[name] === undefined
}

/** Validates the values of a call's options, and applies the defaults. Throws RINGHOLD_BAD_OPTION. */
export function givenSettings(options: CallOptions, defaults: CallSettings): CallSettings {
  const { timeoutMs = defaults.timeoutMs, failOpen = defaults.failOpen, signal } = options
  if (timeoutMs !== defaults.timeoutMs) checkTimeoutMs(timeoutMs)
  checkFailOpen(failOpen)
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw badOption('`signal` must be an AbortSignal')
  return {
    timeoutMs,
    hasDefaultTimeout: defaults.hasDefaultTimeout && options.timeoutMs === undefined,
    failOpen,
    waitsFor: (options as { [patient]?: true })[patient] && 'bursts',
    signal,
  }
}

/** Returns the settings for one entry of `setMany`. Both the entry's signal and the call's abort it. */
export function entrySettingsOf({ timeoutMs, signal, failOpen }: CallOptions, call: CallSettings): CallSettings {
  if (timeoutMs === undefined && signal === undefined && failOpen === undefined) return call
  const own = givenSettings({ timeoutMs, signal, failOpen }, call)
  return { ...own, signal: signal && call.signal ? AbortSignal.any([call.signal, signal]) : (signal ?? call.signal) }
}

/**
 * Returns the settings for a call on a whole cache or on one node. Such a call does not inherit `failOpen` from the
 * cache, but then rejects at once in a known outage.
 */
export function strictSettingsOf(options: CallOptions, cache: CallSettings): CallSettings {
  const settings = givenSettings(options, cache)
  return { ...settings, failOpen: options.failOpen === true, isOptional: settings.failOpen }
}

/** Throws RINGHOLD_BAD_OPTION for an option that `increment` and `decrement` do not accept. */
export function checkCountOptions(options: unknown): void {
  checkNames(options, countNames, 'increment or decrement')
}

/**
 * Validates the options of a cache and applies the client's defaults. Throws RINGHOLD_BAD_OPTION or RINGHOLD_BAD_TTL.
 */
export function cacheSettingsOf(
  options: CacheOptions,
  client: Pick<CacheSettings, 'timeoutMs' | 'hasDefaultTimeout' | 'failOpen' | 'codec'>,
): CacheSettings {
  checkNames(options, cacheNames, 'a cache')
  const { timeoutMs = client.timeoutMs, failOpen = client.failOpen, codec = client.codec, ttlMs } = options
  checkTimeoutMs(timeoutMs)
  checkCodec(codec)
  checkFailOpen(failOpen)
  if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
  const hasDefaultTimeout = client.hasDefaultTimeout && options.timeoutMs === undefined
  return { timeoutMs, hasDefaultTimeout, failOpen, ttlMs, codec, signal: undefined, loading: loadDefaultsOf(options) }
}

/** Validates loading options, and applies the defaults. Throws RINGHOLD_BAD_OPTION or RINGHOLD_BAD_TTL. */
export function loadDefaultsOf(options: LoadDefaults, defaults = builtInLoadDefaults): CacheSettings['loading'] {
  const { staleMs = defaults.staleMs, staleIfErrorMs = defaults.staleIfErrorMs, jitter = defaults.jitter } = options
  const { softTimeoutMs = defaults.softTimeoutMs, errorBackoffMs = defaults.errorBackoffMs } = options
  const { loadTimeoutMs = defaults.loadTimeoutMs, missingTtlMs = defaults.missingTtlMs } = options
  if (missingTtlMs !== undefined && missingTtlMs !== 0) checkTtlMs(missingTtlMs, Date.now)
  if (staleMs !== 0) checkTtlMs(staleMs, Date.now)
  if (staleIfErrorMs !== 0) checkTtlMs(staleIfErrorMs, Date.now)
  checkTimeoutMs(loadTimeoutMs, 'loadTimeoutMs')
  if (softTimeoutMs !== undefined && softTimeoutMs !== 0) checkTimeoutMs(softTimeoutMs, 'softTimeoutMs')
  if (errorBackoffMs !== 0) checkTimeoutMs(errorBackoffMs, 'errorBackoffMs')
  if (typeof jitter !== 'number' || !(jitter >= 0 && jitter <= 1))
    throw badOption('`jitter` must be a number from 0 to 1')
  return { staleMs, staleIfErrorMs, softTimeoutMs, errorBackoffMs, loadTimeoutMs, missingTtlMs, jitter }
}

/** Throws RINGHOLD_BAD_OPTION unless the timeout is a positive number of milliseconds, at most one day. */
export function checkTimeoutMs(timeoutMs: unknown, name = 'timeoutMs'): asserts timeoutMs is number {
  if (typeof timeoutMs !== 'number' || !(timeoutMs > 0 && timeoutMs <= timeoutMsMax)) {
    throw badOption(
      `\`${name}\` must be a positive number of milliseconds, at most ${timeoutMsMax}, not ${shown(timeoutMs)}`,
    )
  }
}

/** Throws RINGHOLD_BAD_OPTION unless `failOpen` is a boolean. This catches strings from environment variables. */
export function checkFailOpen(failOpen: unknown): asserts failOpen is boolean {
  if (typeof failOpen !== 'boolean') throw badOption('`failOpen` must be true or false')
}

/**
 * Throws RINGHOLD_BAD_OPTION if `options` is not an object, or has a property that is not in `names`. The stale periods
 * are accepted wherever `ttlMs` is.
 */
export function checkNames(options: unknown, names: ReadonlySet<string>, subject: string): void {
  if (typeof options !== 'object' || options === null) {
    throw badOption(`the options of ${subject} must be an object like { ttlMs: 60000 }, not ${String(options)}`)
  }
  for (const name in options) {
    if (names.has(name) || (names.has('ttlMs') && stalePeriodNames.includes(name))) continue
    if (!isUnset(options, name))
      throw badOption(`unknown option \`${name}\` for ${subject}; valid options are ${[...names].join(', ')}`)
  }
}
