/** Sets of field names. A name stays a range of its buffer, because decoding many names would take too long. */
import type { KeyHash } from '../../store/key-hash.ts'
import { type IntegerArray, integerArray } from '../wire/integer-array.ts'

/** A set of up to this many names is searched without hashing. */
const comparedNames = 2
/** The estimated CPU cost of one hash table lookup, and of each byte that is read, in nanoseconds. */
const lookupWork = 80
const byteWork = 2
/** No cache has this id, so names are hashed differently from the keys in the store. */
const noCache = -1

/** The names in one buffer, numbered from 0 in the order in which they were added. */
export class NameSet {
  /** The estimated CPU cost of all lookups and additions so far, in nanoseconds. */
  work = 0
  size = 0
  readonly #bytes: Uint8Array
  readonly #keyHash: KeyHash
  /** The start and the end of each name. */
  readonly #offsets: IntegerArray
  /** A hash table with linear probing. Each slot has a name's hash, and its number plus 1. */
  readonly #table: Int32Array | undefined

  /** `keyHash` has a secret, so that a client cannot choose names that collide. */
  constructor(bytes: Uint8Array, capacity: number, keyHash: KeyHash) {
    this.#bytes = bytes
    this.#keyHash = keyHash
    this.#offsets = integerArray(2 * capacity)
    this.#table = capacity <= comparedNames ? undefined : new Int32Array(4 << (32 - Math.clz32(capacity - 1)))
  }

  /** Adds a name unless the set has it, and returns its number. */
  add(from: number, to: number): number {
    const known = this.#find(this.#bytes, from, to, true)
    if (known >= 0) return known
    this.#offsets[2 * this.size] = from
    this.#offsets[2 * this.size + 1] = to
    return this.size++
  }

  /** Looks up the name in `bytes` from `from` up to `to`. Returns its index in the set, or -1. */
  numberOf(bytes: Uint8Array, from: number, to: number): number {
    return this.#find(bytes, from, to, false)
  }

  #find(bytes: Uint8Array, from: number, to: number, isAdding: boolean): number {
    const table = this.#table
    if (table === undefined) {
      for (let number = 0; number < this.size; number++) if (this.#equals(number, bytes, from, to)) return number
      return -1
    }
    this.work += lookupWork + byteWork * (to - from)
    const hash = this.#keyHash.of(noCache, bytes, from, to - from)
    const mask = table.length - 2
    let slot = hash & mask
    for (; table[slot + 1] !== 0; slot = (slot + 2) & mask) {
      const number = (table[slot + 1] as number) - 1
      if (table[slot] === hash && this.#equals(number, bytes, from, to)) return number
    }
    if (isAdding) {
      table[slot] = hash
      table[slot + 1] = this.size + 1
    }
    return -1
  }

  #equals(number: number, bytes: Uint8Array, from: number, to: number): boolean {
    const own = this.#bytes
    const shift = (this.#offsets[2 * number] as number) - from
    if (this.#offsets[2 * number + 1] !== to + shift) return false
    // Names often share a prefix, so they are compared from the end.
    let at = to - 1
    while (at >= from && bytes[at] === own[at + shift]) at--
    this.work += byteWork * (to - at)
    return at < from
  }
}
