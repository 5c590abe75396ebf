/**
 * Stores the replies to operations and to `increment`, `touch` and `take` (read and delete) commands by their entry
 * number in the deduplication table, so that a retry gets the same reply.
 *
 * There can be hundreds of thousands of short replies, such as those of counters, so they are kept in blocks of
 * off-heap typed arrays.
 */
import type { Outcome, Version } from '@ringhold/sdk/internal/protocol'
import type { RetainedAccount } from '../retained-account.ts'

/** The content type that is used when a Redis reply is carried as the value of a cache hit. */
export const replyType = 'application/octet-stream'

/** The heap memory of one saved reply that is too long for the typed arrays, excluding its value. */
export const overheadBytes = 384
/**
 * The type codes of the replies that are stored in typed arrays. A hit's code is `shortHit` plus its value's length.
 */
const kinds = { counted: 0, created: 1, touched: 2, shortHit: 3 } as const
/** A slot fits the usual reply of a rate-limit script, which is a count and a TTL. */
const slotBytes = 32
const repliesPerBlock = 1_024

export class SavedReplies {
  readonly #size: number
  readonly #retained: RetainedAccount
  /** The short replies, oldest first. */
  readonly #blocks: ReplyBlock[] = []
  /** The block that was forgotten last, which is reused. */
  #spare: ReplyBlock | undefined
  readonly #others = new Map<number, Outcome>()
  /**
   * A lower bound on the entry numbers in `#others`. It is tracked separately because asking a Map for its first entry
   * walks over all deleted ones.
   */
  #oldest = 0

  /** `size` is the capacity of the deduplication table, and `retained` limits the memory for long replies. */
  constructor(size: number, retained: RetainedAccount) {
    this.#retained = retained
    this.#size = size
    retained.dropOldestReply = () => this.#dropOldest()
  }

  /**
   * Saves a write's reply so that a retry can get the same one. `number` is the write's entry number in the
   * deduplication table, and must increase from call to call.
   */
  save(number: number, reply: Outcome): void {
    if (isShort(reply)) {
      const last = this.#blocks.at(-1)
      const block = last !== undefined && last.count < repliesPerBlock ? last : this.#addBlock(number)
      block.add(number, reply)
      return
    }
    if (this.#others.size === 0) this.#oldest = number
    this.#others.set(number, reply)
    this.#retained.add('replies', bytesOf(reply))
  }

  get(number: number, version: Version): Outcome | undefined {
    const blocks = this.#blocks
    const at = firstAtOrAbove(number, blocks.length, (index) => (blocks[index] as ReplyBlock).lastNumber)
    return blocks[at]?.get(number, version) ?? this.#others.get(number)
  }

  /** Frees the saved replies up to and including this entry number. */
  forget(number: number): void {
    while (this.#others.size > 0 && this.#oldest <= number) this.#dropOldest()
    while ((this.#blocks[0]?.lastNumber ?? Number.POSITIVE_INFINITY) <= number) this.#spare = this.#blocks.shift()
  }

  #addBlock(number: number): ReplyBlock {
    this.forget(number - this.#size)
    const block = this.#spare ?? new ReplyBlock()
    this.#spare = undefined
    block.count = 0
    this.#blocks.push(block)
    return block
  }

  #dropOldest(): void {
    this.#retained.remove('replies', bytesOf(this.#others.get(this.#oldest)))
    this.#others.delete(this.#oldest++)
  }
}

/** Short replies, in the order of their entry numbers. */
class ReplyBlock {
  count = 0
  readonly #numbers = new Float64Array(repliesPerBlock)
  readonly #kinds = new Uint8Array(repliesPerBlock)
  /** One slot per reply: a counter's value and its TTL (NaN for none), or the bytes of a short hit. */
  readonly #slots = new Uint8Array(repliesPerBlock * slotBytes)
  readonly #view = new DataView(this.#slots.buffer)

  get lastNumber(): number {
    return this.#numbers[this.count - 1] as number
  }

  add(number: number, reply: Outcome): void {
    const at = this.count++
    const slot = at * slotBytes
    this.#numbers[at] = number
    if (reply.type === 'hit') {
      this.#kinds[at] = kinds.shortHit + reply.value.length
      this.#slots.set(reply.value, slot)
    } else if (reply.type === 'counted') {
      this.#kinds[at] = reply.created ? kinds.created : kinds.counted
      this.#view.setBigInt64(slot, reply.value)
      this.#view.setFloat64(slot + 8, reply.ttlMs ?? Number.NaN)
    } else this.#kinds[at] = kinds.touched
  }

  get(number: number, version: Version): Outcome | undefined {
    const at = firstAtOrAbove(number, this.count, (index) => this.#numbers[index] as number)
    if (this.#numbers[at] !== number) return undefined
    const slot = at * slotBytes
    const kind = this.#kinds[at] as number
    if (kind === kinds.touched) return { type: 'replaced', version, copies: 1 }
    if (kind >= kinds.shortHit) {
      const value = this.#slots.slice(slot, slot + kind - kinds.shortHit)
      return { type: 'hit', value, contentType: replyType, version }
    }
    const savedTtlMs = this.#view.getFloat64(slot + 8)
    const ttlMs = Number.isNaN(savedTtlMs) ? undefined : savedTtlMs
    const value = this.#view.getBigInt64(slot)
    return { type: 'counted', value, created: kind === kinds.created, version, copies: 1, ttlMs }
  }
}

/** Returns whether a reply fits into a slot of the typed arrays. Its number of copies is not needed for a retry. */
function isShort(reply: Outcome): boolean {
  if (reply.type !== 'hit') return reply.type === 'counted' || reply.type === 'replaced'
  const hasOnlyValue = reply.contentType === replyType && reply.ttlMs === undefined
  return hasOnlyValue && reply.value.length <= slotBytes
}

function bytesOf(reply: Outcome | undefined): number {
  if (reply === undefined) return 0
  return overheadBytes + (reply.type === 'hit' ? reply.value.length : 0)
}

/** Finds the first of `count` ascending numbers that is at least `wanted`. Returns its index, or `count` if none is. */
function firstAtOrAbove(wanted: number, count: number, numberAt: (index: number) => number): number {
  let [low, high] = [0, count]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (numberAt(middle) < wanted) low = middle + 1
    else high = middle
  }
  return low
}
