/**
 * Sends invalidation messages to clients that keep a near cache.
 *
 *      get ─► hit marks its token as watched ─► any key in that token changes ─► the key's hash is sent to the client
 *
 * Each stream's messages have consecutive sequence numbers. The node never waits for a slow client: it drops messages
 * but still advances the sequence, so the client sees a gap. A gap also signals that this node has lost a token. After
 * a gap, the client must revalidate everything that it got from this node.
 */
import { type FrameWriter, type News, writeNews } from '@ringhold/sdk/protocol'
import { hash32Bytes, tokenCount } from '@ringhold/sdk/ring'

/** The client stream to which near-cache invalidation messages are written. */
export interface WatchPort {
  readonly writer: FrameWriter
  /** Returns whether the client is reading fast enough to be sent another message. */
  readonly hasRoom: () => boolean
  /** Called after a message has been written to the stream. */
  readonly onWritten: () => void
}

/** A key that clients may be watching, with its ring token. */
interface WatchedKey {
  readonly token: number
  readonly key: Uint8Array
}

export class Watches {
  readonly #watches = new Set<Watch>()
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
    const watch = new Watch(port)
    this.#watches.add(watch)
    return watch
  }

  close(watch: Watch): void {
    this.#watches.delete(watch)
  }

  /**
   * Notifies the watchers of a key's token that the key was written or deleted. Returns immediately if there are no
   * watchers.
   */
  changed(place: WatchedKey): void {
    if (this.#watches.size === 0) return
    let hash: number | undefined
    for (const watch of this.#watches) {
      if (!watch.has(place.token)) continue
      hash ??= hash32Bytes(place.key, this.#seed)
      watch.changed(hash)
    }
  }

  /** Notifies all watchers that a cache was cleared or one of its tags was invalidated. */
  cleared(cache: string): void {
    for (const watch of this.#watches) watch.cleared(cache)
  }

  /** Notifies all watchers that this node has stopped coordinating some tokens, and so will miss changes to them. */
  lost(): void {
    for (const watch of this.#watches) watch.lost()
  }
}

export class Watch {
  /** A bitmap of the tokens from which this client has read values. */
  readonly #tokens = new Uint32Array(tokenCount / 32)
  readonly #port: WatchPort
  /** The sequence number of the latest invalidation message, including dropped ones, modulo 2^32. */
  #sequence = 0

  constructor(port: WatchPort) {
    this.#port = port
  }

  has(token: number): boolean {
    return ((this.#tokens[token >>> 5] as number) & (1 << (token & 31))) !== 0
  }

  /** Subscribes the client to invalidation messages for all keys in a ring token. */
  add(token: number): void {
    this.#tokens[token >>> 5] = (this.#tokens[token >>> 5] as number) | (1 << (token & 31))
  }

  changed(hash: number): void {
    this.#notify({ hash })
  }

  cleared(cache: string): void {
    this.#notify({ cache })
  }

  lost(): void {
    this.#tokens.fill(0)
    // An invalidation message without a key hash or cache name tells the client that it may have missed changes, so the
    // client revalidates everything that it got from this node.
    this.#notify({})
  }

  /** Replies with the current sequence number, so that the client can check that it has missed no invalidation. */
  confirm(id: number): void {
    writeNews(this.#port.writer, { number: this.#sequence, id })
  }

  #notify(message: Omit<News, 'number'>): void {
    this.#sequence = (this.#sequence + 1) >>> 0
    if (!this.#port.hasRoom()) return
    writeNews(this.#port.writer, { ...message, number: this.#sequence })
    this.#port.onWritten()
  }
}
