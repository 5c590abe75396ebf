/** The search of the console's Keys view. Nodes filter by prefix, and the page matches a pattern's remainder. */
import { KeyPattern, patternOfPrefix, reachesHash } from '../key-pattern.ts'

/** The number of keys to request at once if a pattern may reject most of them. */
const keysPerScan = 1_000

export interface KeyPage {
  readonly keys: readonly string[]
  readonly cursor?: string | undefined
}

/** A literal prefix, or a glob pattern for the whole key as in `ringhold keys`. */
export interface KeyQuery {
  readonly by: 'prefix' | 'pattern'
  readonly text: string
}

export class KeySearch {
  readonly prefix: string
  /** The number of keys that have been compared so far. */
  scanned = 0
  /** The number of shortened keys among them that the search cannot judge. */
  skipped = 0
  /** Whether every key that is stored with the prefix matches, and no other. */
  readonly isPrefix: boolean
  readonly #pattern: KeyPattern
  readonly #found: string[] = []
  #cursor: string | undefined
  #isAtEnd = false

  /** An empty text matches all keys. */
  constructor({ by, text }: KeyQuery) {
    const glob = by === 'pattern' && text !== '' ? text : patternOfPrefix(text)
    this.#pattern = new KeyPattern(glob)
    this.prefix = this.#pattern.storedPrefix
    this.isPrefix = glob === patternOfPrefix(this.prefix) && !reachesHash(this.prefix)
  }

  matches(key: string): boolean {
    return this.#pattern.judge(key) === 'match'
  }

  get isDone(): boolean {
    return this.#isAtEnd && this.#found.length === 0
  }

  /**
   * Passes up to `count` further matches to `use`, and reads at most one page of keys to find them. If `use` rejects, the
   * next step passes the same keys again.
   */
  async step(
    count: number,
    readPage: (query: URLSearchParams) => Promise<KeyPage>,
    use: (keys: readonly string[]) => Promise<void>,
  ): Promise<void> {
    if (this.#found.length === 0 && !this.#isAtEnd) {
      const { keys, cursor } = await readPage(
        new URLSearchParams({
          limit: String(this.isPrefix ? count : Math.max(count, keysPerScan)),
          stale: 'true',
          ...(this.prefix !== '' && { prefix: this.prefix }),
          ...(this.#cursor !== undefined && { cursor: this.#cursor }),
        }),
      )
      const { match = [], unknown = [] } = Object.groupBy(keys, (key) => this.#pattern.judge(key))
      this.#found.push(...match)
      this.skipped += unknown.length
      this.scanned += keys.length
      this.#cursor = cursor
      this.#isAtEnd = cursor === undefined
    }
    if (this.#found.length > 0) await use(this.#found.slice(0, count))
    this.#found.splice(0, count)
  }
}
