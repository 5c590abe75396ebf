/** The most keys that a list of the largest keys can have. */
export const biggestKeysMax = 1_000

export interface KeySize {
  readonly cache: string
  readonly key: string
  /** The memory of one copy of the entry: its header, key, tags and value. */
  readonly bytes: number
  /** The time until the entry's memory is freed. Absent if the entry has no TTL. */
  readonly ttlMs?: number
}

/** Selects the `count` largest keys of a stream, and holds at most twice as many. */
export class BiggestKeys {
  readonly #count: number
  readonly #keys: KeySize[] = []
  #thresholdBytes = 0

  constructor(count: number) {
    this.#count = count
  }

  /** Returns whether a key of this size may be among the largest, so that callers need not decode the other keys. */
  admits(bytes: number): boolean {
    return bytes > this.#thresholdBytes && this.#count > 0
  }

  add(key: KeySize): void {
    if (this.admits(key.bytes) && this.#keys.push(key) >= 2 * this.#count) this.#trim()
  }

  /** Returns the keys, largest first. */
  list(): KeySize[] {
    this.#trim()
    return [...this.#keys]
  }

  #trim(): void {
    this.#keys.sort((a, b) => b.bytes - a.bytes).splice(this.#count)
    this.#thresholdBytes = this.#keys[this.#count - 1]?.bytes ?? 0
  }
}
