/**
 * A near cache keeps the values of one cache in this process, so that repeated reads need no network round trip
 * (client-side caching):
 *
 *       get ─┬─► cached, and not invalidated since ─► return the cached value
 *            └─► fetch, sending the cached version ─┬─► unchanged ─► return the cached value
 *                                                   ├─► new value ─► cache it, if the node will send invalidations
 *                                                   └─► miss      ─► remove the entry
 *
 * With `ttlMs: 0`, every get takes the lower path, and subscribes to no invalidations. The node's reply is then the
 * result, as for a plain read, and the near cache only supplies the value that the node has left out.
 *
 * Once it is full, it admits only the values of keys that were also read recently (doorkeeper.ts).
 */
import { LRUCache } from 'lru-cache'
import type { NearCacheOptions } from '../call-options.ts'
import { isSharedType } from '../codecs/codec.ts'
import { bytesOfDates } from '../codecs/shared-values.ts'
import { typedType } from '../codecs/typed-json.ts'
import {
  type GetCommand,
  type Hit,
  keptOf,
  type Miss,
  ReceivedHit,
  type Version,
  type Watching,
} from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import type { Runtime } from '../time/timers.ts'
import { isTraced, nearCacheChannel, traceNearHits } from '../tracing/channels.ts'
import type { InvalidationStream } from '../transport/invalidation-stream.ts'
import { Doorkeeper } from './doorkeeper.ts'
import type { KeptValues } from './kept-values.ts'
import type { NearCaches } from './near-caches.ts'
import { completed, isUnchanged, lastingKeyOf, streamOf, VersionCheck } from './version-check.ts'

/** The options of a near cache, with defaults applied. */
export type NearCacheSettings = Readonly<Record<keyof NearCacheOptions, number>>

/** The estimated overhead of a near cache entry in bytes, in addition to its key and value. */
const entryBytes = 256
const expired: Miss = { type: 'miss', reason: 'expired' }

export interface NearCacheDependencies {
  readonly runtime: Runtime
  readonly all: NearCaches
  readonly decode: (hit: Hit) => unknown
}

export class NearCache implements KeptValues {
  readonly isShared = true
  readonly settings: NearCacheSettings
  /** The logical time at which the cache was last cleared. Entries that were requested earlier must be revalidated. */
  clearedAt = 0
  hits = 0
  misses = 0
  /**
   * The number of near cache misses that transferred no value, because the node replied that the cached version was
   * still current.
   */
  unchanged = 0
  /** Whether a handle without a codec or a schema reads this near cache, which then keeps decoded dates too. */
  sharesDates = false
  readonly #name: string
  readonly #dependencies: NearCacheDependencies
  readonly #entries: LRUCache<string, NearEntry>
  readonly #doorkeeper: Doorkeeper
  readonly #checksEveryRead: boolean

  constructor(name: string, settings: NearCacheSettings, dependencies: NearCacheDependencies) {
    this.#name = name
    this.settings = settings
    this.#dependencies = dependencies
    this.#entries = new LRUCache({ maxSize: settings.bytesMax })
    this.#doorkeeper = new Doorkeeper(settings.bytesMax)
    this.#checksEveryRead = settings.ttlMs === 0
  }

  get entries(): number {
    return this.#entries.size
  }

  get bytes(): number {
    return this.#entries.calculatedSize
  }

  empty(): void {
    this.#entries.clear()
  }

  find(key: string): NearEntry | undefined {
    if (this.#checksEveryRead) return undefined
    const kept = this.#find(key, this.#dependencies.runtime.now())
    if (kept !== undefined && isTraced()) traceNearHits(this.#name, [key])
    return kept
  }

  findAll(keys: readonly string[]): (NearEntry | undefined)[] {
    const nowMs = this.#dependencies.runtime.now()
    const found = keys.map((key) => (this.#checksEveryRead ? undefined : this.#find(key, nowMs)))
    if (isTraced())
      traceNearHits(
        this.#name,
        keys.filter((_, at) => found[at] !== undefined),
      )
    return found
  }

  #find(key: string, nowMs: number): NearEntry | undefined {
    const kept = this.#entries.get(key)
    if (kept === undefined || !this.#isValid(kept, nowMs)) return undefined
    this.hits++
    if (nearCacheChannel.hasSubscribers) nearCacheChannel.publish({ cache: this.#name, key })
    return kept
  }

  /** Counts a miss. The get carries the cached version, and subscribes to invalidations unless `ttlMs` is 0. */
  watch(key: string): Watching {
    this.misses++
    if (this.#checksEveryRead) return new VersionCheck(this.#entries.get(key))
    const requestedMs = this.#dependencies.runtime.now()
    const kept = this.#entries.peek(key)
    const isKnown = kept !== undefined && kept.expiresMs > requestedMs
    return new PendingGet(isKnown ? kept : undefined, {
      requestedMs,
      logicalTime: this.#dependencies.all.logicalTime,
    })
  }

  caching<R>({ read, whenUnreachable }: ResultDecoder<GetCommand, R>): ResultDecoder<GetCommand, R> {
    return {
      read: (outcome, command) => read(this.#applyReply(outcome, command), command),
      whenUnreachable,
    }
  }

  #isValid({ logicalTime, slot, tagSlots, stream, requestedMs, checkMs }: NearEntry, nowMs: number): boolean {
    const { all } = this.#dependencies
    return (
      nowMs < checkMs &&
      logicalTime >= this.clearedAt &&
      logicalTime >= (stream as InvalidationStream).lastGapAt &&
      logicalTime >= all.changedAt(slot) &&
      (tagSlots === undefined || !all.isAnyTagInvalidated(tagSlots, logicalTime)) &&
      (stream as InvalidationStream).isTrusted(nowMs, requestedMs)
    )
  }

  /** Updates the near cache from a node's reply, and returns the hit or miss that the caller should see. */
  #applyReply(outcome: Hit | Miss, { key, watch }: GetCommand): Hit | Miss {
    if (!(outcome instanceof ReceivedHit)) {
      this.#entries.delete(key)
      return outcome
    }
    return this.#checksEveryRead
      ? this.#applyChecked(outcome, key, watch as VersionCheck<NearEntry>)
      : this.#applyWatched(outcome, key, watch as PendingGet)
  }

  #applyChecked(outcome: ReceivedHit, key: string, { kept }: VersionCheck<NearEntry>): Hit {
    if (isUnchanged(outcome) && kept !== undefined) {
      this.unchanged++
      return completed(outcome, kept.value, kept.decoded)
    }
    const size = this.#sizeOf(key, outcome)
    const isKept = outcome.stream !== undefined && this.#admits(key, size)
    const entry = isKept || isSharedType(outcome.contentType) ? this.#entryOf(keptOf(outcome).hit, key) : undefined
    if (entry === undefined) return outcome
    entry.stream = streamOf(outcome)
    if (isKept) this.#keep(key, entry, size)
    return completed(outcome, entry.value, entry.decoded)
  }

  #applyWatched(outcome: ReceivedHit, key: string, { kept, heardBy, requested }: PendingGet): Hit | Miss {
    const { hit, isMissing } = keptOf(outcome)
    const isFresh = !isMissing && (hit.ttlMs === undefined || hit.ttlMs > 0)
    const size = this.#sizeOf(key, outcome)
    const isKept = isFresh && outcome.isWatched && heardBy !== undefined && (outcome.isKnown || this.#admits(key, size))
    if (!isKept && !outcome.isKnown && !isSharedType(hit.contentType)) return outcome
    const present = outcome.isKnown ? kept : isFresh ? this.#entryOf(hit, key) : undefined
    // The cached value is unchanged but past its TTL. Drop it from the near cache, so that a caller that accepts stale
    // values fetches it from the node in full.
    if (outcome.isKnown && !isFresh) this.#entries.delete(key)
    if (present === undefined) return outcome
    if (!isFresh) return expired
    if (outcome.isKnown) this.unchanged++
    if (!isKept) {
      // The caller still gets a frozen value and its TTL.
      if (!outcome.isKnown) present.expiresMs = requested.requestedMs + (hit.ttlMs ?? Number.POSITIVE_INFINITY)
      return present
    }
    heardBy.pollIfDue(this.#dependencies.runtime.now())
    present.renew({ ...requested, stream: heardBy }, hit.ttlMs, this.settings.ttlMs)
    if (!outcome.isKnown) this.#keep(key, present, size)
    return present
  }

  #sizeOf(key: string, { bytes, at, end, contentType }: ReceivedHit): number {
    const size = entryBytes + key.length + end - at
    return this.sharesDates && contentType.startsWith(typedType) ? size + bytesOfDates(bytes.subarray(at, end)) : size
  }

  #keep(key: string, entry: NearEntry, size: number): void {
    this.#entries.set(lastingKeyOf(key), entry, { size })
  }

  #admits(key: string, size: number): boolean {
    if (this.bytes + size <= this.settings.bytesMax || this.#entries.has(key)) return true
    return this.#doorkeeper.admits(this.#dependencies.all.hashOf(key), size)
  }

  /**
   * Creates a near cache entry from a hit. Returns undefined if the value cannot be decoded; the caller's own decoder
   * then reports the error.
   */
  #entryOf(hit: Hit, key: string): NearEntry | undefined {
    const { runtime, decode, all } = this.#dependencies
    try {
      return new NearEntry(runtime, hit, decode(hit), all.slotOf(key), hit.tags && all.tagSlotsOf(hit.tags))
    } catch {
      return undefined
    }
  }
}

/** The state of a near cache get in flight: the entry that is being revalidated, and when the request was sent. */
class PendingGet implements Watching {
  readonly kept: NearEntry | undefined
  readonly requested: { readonly requestedMs: number; readonly logicalTime: number }
  heardBy: InvalidationStream | undefined = undefined

  constructor(kept: NearEntry | undefined, requested: PendingGet['requested']) {
    this.kept = kept
    this.requested = requested
  }

  get version(): Version {
    return this.kept?.version ?? 0
  }
}

const nothing = new Uint8Array(0)

/**
 * Describes the request that fetched a near cache value. `requestedMs` is its send time. `logicalTime` is its time on the
 * logical clock that orders requests and invalidations. `stream` delivers later invalidations of the value.
 */
export interface FetchOrigin {
  readonly requestedMs: number
  readonly logicalTime: number
  readonly stream: InvalidationStream
}

/**
 * An entry of the near cache. All readers share its decoded value, which is frozen; if the value is bytes, each reader
 * gets a copy.
 */
export class NearEntry implements Hit {
  readonly type = 'hit'
  readonly contentType: string
  readonly version: Version
  readonly tags: Uint8Array | undefined
  /** The frozen value or a `SharedTyped`, or undefined if the value is bytes, which are then in `value`. */
  readonly decoded: unknown
  readonly value: Uint8Array
  /** This key's index in the hash table that records when keys were last invalidated. */
  readonly slot: number
  /**
   * The indexes of this entry's tags in the hash table that records when tags were last invalidated. Undefined if it
   * has no tags.
   */
  readonly tagSlots: readonly number[] | undefined
  /** When the entry was last requested, when it expires, and when it must be revalidated at the latest. */
  requestedMs = 0
  expiresMs = 0
  checkMs = 0
  logicalTime = 0
  stream: InvalidationStream | undefined = undefined
  readonly #runtime: Runtime

  constructor(
    runtime: Runtime,
    { contentType, version, tags }: Hit,
    decoded: unknown,
    slot: number,
    tagSlots?: readonly number[],
  ) {
    const isBytes = decoded instanceof Uint8Array
    this.#runtime = runtime
    this.contentType = contentType
    this.version = version
    this.tags = tags && new Uint8Array(tags)
    this.decoded = isBytes ? undefined : decoded
    this.value = isBytes ? decoded : nothing
    this.slot = slot
    this.tagSlots = tagSlots
  }

  get ttlMs(): number | undefined {
    return this.expiresMs === Number.POSITIVE_INFINITY
      ? undefined
      : Math.max(0, Math.ceil(this.expiresMs - this.#runtime.now()))
  }

  /**
   * Records that the node reported this value as current, with the given TTL. The expiry and the next revalidation are
   * counted from the time at which the request was sent.
   */
  renew(
    { requestedMs, logicalTime, stream }: FetchOrigin,
    ttlMs = Number.POSITIVE_INFINITY,
    checkAfterMs = ttlMs,
  ): void {
    this.requestedMs = requestedMs
    this.expiresMs = requestedMs + ttlMs
    this.checkMs = requestedMs + Math.min(ttlMs, checkAfterMs)
    this.logicalTime = logicalTime
    this.stream = stream
  }
}
