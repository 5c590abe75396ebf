/**
 * Watches: clients that keep values of their own are told when one of these changes.
 *
 *      get ─► hit, marked as watched ─► any key of its token changes ─► the hash of the key goes to the stream
 *
 * What a stream is told has numbers without a gap. Nothing waits for a stream that is behind: it is told less, the number goes on,
 * and the client sees the gap. The same says that this node coordinates a token no more. After a gap a client trusts nothing that it has
 * from this node before it has asked again.
 */
import { type FrameWriter, type News, writeNews } from '@ringhold/sdk/protocol'
import { hash32Bytes, tokenCount } from '@ringhold/sdk/ring'

/** WatchPort is where a stream takes what it is told. */
export interface WatchPort {
  readonly writer: FrameWriter
  /** Whether the other side is not too far behind. */
  readonly hasRoom: () => boolean
  /** Called when something was written. */
  readonly onWritten: () => void
}

/** KeyPlace is a key, and the token that it belongs to. */
interface WatchedKey {
  readonly token: number
  readonly key: Uint8Array
}

export class Watches {
  readonly #watches = new Set<Watch>()
  readonly #seed: number

  /** `seed` is that of the ring: a client knows keys by the hash that gives their token. */
  constructor(seed: number) {
    this.#seed = seed
  }

  /** open makes the watch of a stream, which ends with close(). */
  open(port: WatchPort): Watch {
    const watch = new Watch(port)
    this.#watches.add(watch)
    return watch
  }

  close(watch: Watch): void {
    this.#watches.delete(watch)
  }

  /** changed says that a key was written to or deleted. Cheap as long as nobody watches. */
  changed(place: WatchedKey): void {
    if (this.#watches.size === 0) return
    let hash: number | undefined
    for (const watch of this.#watches) {
      if (!watch.has(place.token)) continue
      hash ??= hash32Bytes(place.key, this.#seed)
      watch.changed(hash)
    }
  }

  /** cleared says that many entries of a cache were deleted at once. */
  cleared(cache: string): void {
    for (const watch of this.#watches) watch.cleared(cache)
  }

  /** lost says that this node does not coordinate some tokens any more: it will not hear of what happens there. */
  lost(): void {
    for (const watch of this.#watches) watch.lost()
  }
}

export class Watch {
  /** The tokens that values were handed out of. */
  readonly #tokens = new Uint32Array(tokenCount / 32)
  readonly #port: WatchPort
  /** How much there was to tell so far, modulo 2^32. */
  #sequence = 0

  constructor(port: WatchPort) {
    this.#port = port
  }

  has(token: number): boolean {
    return ((this.#tokens[token >>> 5] as number) & (1 << (token & 31))) !== 0
  }

  /** add watches a token from now on. */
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
    // A number without a hash is a gap.
    this.#notify({})
  }

  /** confirm answers whoever asks whether he has heard everything. */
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
