/**
 * Sends invalidation messages to clients that keep a near cache.
 *
 *      get ─► a hit marks its cache and its token as watched
 *               ├─► a key of a watched cache changes in a watched token ─► the key's hash is sent
 *               ├─► tags of a watched cache are invalidated             ─► the cache's name and the tags' hashes are sent
 *               └─► a watched cache is cleared                          ─► the cache's name is sent
 *
 * Subscriptions are indexed by cache, so a write costs nothing for clients that watch only other caches.
 *
 * Each stream's messages have consecutive sequence numbers. The node never waits for a slow client: it drops messages
 * but still advances the sequence, so the client sees a gap. A gap also signals that this node has lost a token. After
 * a gap, the client must revalidate everything that it got from this node.
 */
import { type FrameWriter, type News, writeNews } from '@ringhold/sdk/internal/protocol'
import { hash32Bytes, tokenCount } from '@ringhold/sdk/ring'

/**
 * The most caches that one client stream can watch individually. A stream that watches more gets the invalidation
 * messages of all caches that it may read, which keeps the index of subscriptions bounded.
 */
export const watchedCachesMax = 64
/** The most tag hashes in one invalidation message. A larger batch is reported as if the cache had been cleared. */
export const tagsPerMessageMax = 2_048

/** The client stream to which near-cache invalidation messages are written. */
export interface WatchPort {
  readonly writer: FrameWriter
  /** Returns whether the client is reading fast enough to be sent another message. */
  readonly hasRoom: () => boolean
  /** Called after a message has been written to the stream. */
  readonly onWritten: () => void
  /** Whether the client accepts tag hashes in a message. Otherwise a tag invalidation is reported as a clear. */
  readonly acceptsTags: boolean
  /** Returns whether the client may read a cache. Default: it may read all. */
  readonly mayRead?: ((cache: string) => boolean) | undefined
}

/** A key that clients may be watching, with its ring token. */
interface WatchedKey {
  readonly token: number
  readonly cache: string
  readonly key: Uint8Array
}

export class Watches {
  readonly #watches = new Set<Watch>()
  readonly #byCache = new Map<string, Set<Watch>>()
  /**
   * The subscriptions that get the messages of all caches, because they exceeded `watchedCachesMax`. They are not in
   * `#byCache`.
   */
  readonly #ofAllCaches = new Set<Watch>()
  readonly #seed: number

  /** `seed` is the ring's hash seed, because clients identify keys by the same hash that determines their token. */
  constructor(seed: number) {
    this.#seed = seed
  }

  /**
   * Subscribes a client stream to near-cache invalidation messages, and returns the subscription. Pass it to `close()`
   * when the stream ends.
   */
  open(port: WatchPort): Watch {
    const watch: Watch = new Watch(port, (cache) => this.#subscribe(watch, cache))
    this.#watches.add(watch)
    return watch
  }

  close(watch: Watch): void {
    this.#watches.delete(watch)
    this.#ofAllCaches.delete(watch)
    this.#removeFromIndex(watch)
  }

  /** Notifies the watchers of a key's cache and token that the key was written, deleted or evicted. */
  changed(location: WatchedKey): void {
    if (this.#watches.size === 0) return
    const watchers = this.#byCache.get(location.cache)
    if (watchers !== undefined) this.#notifyOfKey(watchers, location)
    if (this.#ofAllCaches.size > 0) this.#notifyOfKey(this.#ofAllCaches, location)
  }

  /**
   * Notifies the watchers of a cache that the tags with these hashes were invalidated or, without `tags`, that the
   * cache was cleared.
   */
  cleared(cache: string, tags?: readonly number[]): void {
    const listed = tags !== undefined && tags.length <= tagsPerMessageMax ? tags : undefined
    for (const watch of this.#byCache.get(cache) ?? []) watch.cleared(cache, listed)
    for (const watch of this.#ofAllCaches) if (watch.mayRead(cache)) watch.cleared(cache, listed)
  }

  /** Notifies all watchers that this node has stopped coordinating some tokens, and so will miss changes to them. */
  lost(): void {
    for (const watch of this.#watches) watch.lost()
  }

  #notifyOfKey(watchers: ReadonlySet<Watch>, location: WatchedKey): void {
    let hash: number | undefined
    for (const watch of watchers) {
      if (!watch.has(location.token) || !watch.mayRead(location.cache)) continue
      hash ??= hash32Bytes(location.key, this.#seed)
      watch.changed(hash)
    }
  }

  #subscribe(watch: Watch, cache: string): void {
    if (watch.caches.has(cache) || this.#ofAllCaches.has(watch) || !this.#watches.has(watch)) return
    if (watch.caches.size === watchedCachesMax) {
      this.#removeFromIndex(watch)
      this.#ofAllCaches.add(watch)
      return
    }
    watch.caches.add(cache)
    this.#byCache.set(cache, (this.#byCache.get(cache) ?? new Set<Watch>()).add(watch))
  }

  #removeFromIndex(watch: Watch): void {
    for (const cache of watch.caches) {
      const watchers = this.#byCache.get(cache)
      watchers?.delete(watch)
      if (watchers?.size === 0) this.#byCache.delete(cache)
    }
    watch.caches.clear()
  }
}

export class Watch {
  /** The caches under which `Watches` has indexed this subscription. */
  readonly caches = new Set<string>()
  /** A bitmap of the tokens from which this client has read values, in any cache. */
  readonly #tokens = new Uint32Array(tokenCount / 32)
  readonly #port: WatchPort
  readonly #subscribe: (cache: string) => void
  /** The sequence number of the latest invalidation message, including dropped ones, modulo 2^32. */
  #sequence = 0
  /** Whether the latest message was dropped, so that the client cannot know about the gap yet. */
  #hasUnreportedGap = false

  constructor(port: WatchPort, subscribe: (cache: string) => void) {
    this.#port = port
    this.#subscribe = subscribe
  }

  /** Returns whether the client may read a cache. A short key can be recovered from its hash in a message. */
  mayRead(cache: string): boolean {
    return this.#port.mayRead?.(cache) ?? true
  }

  has(token: number): boolean {
    return ((this.#tokens[token >>> 5] as number) & (1 << (token & 31))) !== 0
  }

  /**
   * Subscribes the client to invalidation messages for a cache's keys in a ring token. Call it before sending the
   * client the value that it has read.
   */
  add(cache: string, token: number): void {
    // Report any dropped messages before the hit, so that the client never keeps a value from before a gap.
    if (this.#hasUnreportedGap) this.confirm(0)
    this.#subscribe(cache)
    this.#tokens[token >>> 5] = (this.#tokens[token >>> 5] as number) | (1 << (token & 31))
  }

  changed(hash: number): void {
    this.#notify({ hash })
  }

  cleared(cache: string, tags: readonly number[] | undefined): void {
    this.#notify({ cache, tags: this.#port.acceptsTags ? tags : undefined })
  }

  lost(): void {
    this.#tokens.fill(0)
    // A message without a key hash or cache name makes the client revalidate everything that it got from this node.
    this.#notify({})
  }

  /** Replies with the current sequence number, so that the client can check that it has missed no invalidation. */
  confirm(id: number): void {
    this.#hasUnreportedGap = false
    writeNews(this.#port.writer, { number: this.#sequence, id })
  }

  #notify(message: Omit<News, 'number'>): void {
    this.#sequence = (this.#sequence + 1) >>> 0
    this.#hasUnreportedGap = !this.#port.hasRoom()
    if (this.#hasUnreportedGap) return
    writeNews(this.#port.writer, { ...message, number: this.#sequence })
    this.#port.onWritten()
  }
}
