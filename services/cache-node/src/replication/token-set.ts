/**
 * A set of ring tokens, stored as a 2,048-byte bitmap. Peer messages for ownership transfer and rebalancing use it to
 * say which tokens they apply to.
 */
import { tokenCount } from '@ringhold/sdk/ring'

const bytes = tokenCount / 8
const words = tokenCount / 32

export class TokenSet {
  readonly #bits: Uint8Array
  /** The same memory as `#bits`, for the operations on whole sets. */
  readonly #words: Int32Array
  /**
   * The cached number of tokens, or −1 if not yet counted. The size of most bitmaps received from peers is never
   * needed.
   */
  #size: number

  /** Wraps a bitmap without copying it, or creates an empty set. Throws a TypeError unless it has 2,048 bytes. */
  constructor(bits?: Uint8Array) {
    this.#bits = bits ?? new Uint8Array(bytes)
    this.#size = bits === undefined ? 0 : -1
    if (this.#bits.length !== bytes)
      throw new TypeError(`a token bitmap must have ${bytes} bytes, but has ${this.#bits.length}`)
    this.#words = new Int32Array(this.#bits.buffer, this.#bits.byteOffset, words)
  }

  static all(): TokenSet {
    return new TokenSet(new Uint8Array(bytes).fill(0xff))
  }

  static of(tokens: Iterable<number>): TokenSet {
    const set = new TokenSet()
    for (const token of tokens) set.add(token)
    return set
  }

  /** The number of tokens in the set. */
  get size(): number {
    if (this.#size < 0) this.#size = ones(this.#words)
    return this.#size
  }

  /** The underlying bitmap. Token `t` is bit `t & 7` of byte `t >>> 3`. */
  get bits(): Uint8Array {
    return this.#bits
  }

  has(token: number): boolean {
    return ((this.#bits[token >>> 3] as number) & (1 << (token & 7))) !== 0
  }

  /** Adds a token, and returns false if it was already in the set. */
  add(token: number): boolean {
    if (this.has(token)) return false
    this.#bits[token >>> 3] = (this.#bits[token >>> 3] as number) | (1 << (token & 7))
    if (this.#size >= 0) this.#size++
    return true
  }

  /** Removes a token, and returns whether it was in the set. */
  delete(token: number): boolean {
    if (!this.has(token)) return false
    this.#bits[token >>> 3] = (this.#bits[token >>> 3] as number) & ~(1 << (token & 7))
    if (this.#size >= 0) this.#size--
    return true
  }

  /** Adds all tokens of another set. */
  addAll(others: TokenSet): void {
    const own = this.#words
    for (let at = 0; at < words; at++) own[at] = (own[at] as number) | (others.#words[at] as number)
    this.#size = -1
  }

  /** Returns a new set with the tokens that are not in `others`. */
  without(others: TokenSet): TokenSet {
    const rest = this.copy()
    const own = rest.#words
    for (let at = 0; at < words; at++) own[at] = (own[at] as number) & ~(others.#words[at] as number)
    return rest
  }

  /** Returns a new set with the tokens that are also in `others`. */
  within(others: TokenSet): TokenSet {
    const common = this.copy()
    const own = common.#words
    for (let at = 0; at < words; at++) own[at] = (own[at] as number) & (others.#words[at] as number)
    return common
  }

  copy(): TokenSet {
    return new TokenSet(this.#bits.slice())
  }

  clear(): void {
    this.#bits.fill(0)
    this.#size = 0
  }

  /** Iterates over a snapshot of the tokens in ascending order. */
  [Symbol.iterator](): IterableIterator<number> {
    return this.toArray().values()
  }

  /** Returns the tokens in ascending order. */
  toArray(): number[] {
    const bits = this.#bits
    const tokens: number[] = []
    for (let at = 0; at < words; at++) {
      if (this.#words[at] === 0) continue
      for (let byte = 4 * at; byte < 4 * at + 4; byte++) {
        for (let rest = bits[byte] as number; rest !== 0; rest &= rest - 1)
          tokens.push(8 * byte + 31 - Math.clz32(rest & -rest))
      }
    }
    return tokens
  }
}

/** Counts the set bits, by adding neighbouring fields of bits within each word (population count). */
function ones(bits: Int32Array): number {
  let count = 0
  for (let at = 0; at < words; at++) {
    const word = bits[at] as number
    const pairs = (word - ((word >>> 1) & 0x55555555)) | 0
    const nibbles = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333)
    count += Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24
  }
  return count
}
