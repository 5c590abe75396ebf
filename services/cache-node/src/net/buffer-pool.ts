/**
 * A buffer pool hands out pieces of one fixed-size block for large commands and replies. This bounds their memory for
 * any number of connections, and avoids the garbage collector, which lets tens of megabytes accumulate.
 *
 * Stalled borrowers must not hold up others. A borrower that makes no progress is evicted once another user waits. Its
 * idle time is counted in ticks, so a pause of the whole process evicts no borrower. Waiting users are served newest
 * first, because the oldest have often stalled or timed out, and some capacity is reserved for new arrivals.
 *
 * The pool cannot deadlock, because a user requests everything that it needs at once.
 */

/** PoolUser is who takes room and waits for it. */
export interface PoolUser {
  /** Called when it is worth trying again, which is to be done soon: others wait behind it. */
  readonly onRoom: () => void
  /** Called when it has held room without progress while others wait: it must give it back. */
  readonly evicted: () => void
}

export interface BufferPoolOptions {
  readonly bytes: number
  /** How much is left to who comes new before anybody who waits gets room. Default: 0. */
  readonly spareBytes?: number
  /** After how many looks without progress room may be taken away, where few wait. */
  readonly looksMax: number
}

interface Range {
  at: number
  bytes: number
}

interface Lent extends Range {
  readonly user: PoolUser
  /** How many looks there were since there was progress. */
  idleLooks: number
}

interface Waiting {
  readonly user: PoolUser
  bytes: number
}

/** Within fewer looks than these nobody can show progress. */
const looksMin = 2

/** Pieces begin at multiples of it. */
const granuleBytes = 4_096

export class BufferPool {
  readonly #looksMax: number
  readonly #spareBytes: number
  readonly #memory: ArrayBuffer
  /** In their order; neighbours are merged. */
  readonly #free: Range[]
  /** By where they begin. */
  readonly #lent = new Map<number, Lent>()
  #lentBytes = 0
  /** The newest is the last. */
  readonly #waiting: Waiting[] = []

  constructor({ bytes, spareBytes = 0, looksMax }: BufferPoolOptions) {
    this.#looksMax = looksMax
    this.#spareBytes = spareBytes
    this.#memory = new ArrayBuffer(roundedUp(bytes))
    this.#free = [{ at: 0, bytes: this.bytes }]
  }

  /** bytes is the size of all room. */
  get bytes(): number {
    return this.#memory.byteLength
  }

  /** lentBytes is how much of it is lent. */
  get lentBytes(): number {
    return this.#lentBytes
  }

  /** waiting is how many users wait. */
  get waiting(): number {
    return this.#waiting.length
  }

  /** take lends `bytes`, at least one; undefined: the user waits from now on, and is told when to try again. */
  take(bytes: number, user: PoolUser): Uint8Array | undefined {
    this.#check(bytes)
    const range = this.#rangeOf(bytes)
    if (range === undefined) {
      const waiting = this.#waiting.find((each) => each.user === user)
      if (waiting === undefined) this.#waiting.push({ user, bytes })
      else waiting.bytes = bytes
      return undefined
    }
    const piece = this.#lend(range, bytes, user)
    this.leave(user)
    return piece
  }

  /** takeNow is take for who does not wait, and therefore goes without while others do. */
  takeNow(bytes: number, user: PoolUser): Uint8Array | undefined {
    const range = this.#waiting.length === 0 ? this.#rangeOf(bytes) : undefined
    return range && this.#lend(range, bytes, user)
  }

  /** owns tells whether bytes are a piece of this room. */
  owns(bytes: Uint8Array): boolean {
    return bytes.buffer === this.#memory
  }

  /** give takes back what was lent. */
  give(bytes: Uint8Array): void {
    const lent = this.owns(bytes) ? this.#lent.get(bytes.byteOffset) : undefined
    if (lent === undefined) throw new TypeError('the buffer is not currently borrowed from this pool')
    this.#lent.delete(lent.at)
    this.#lentBytes -= lent.bytes
    this.#insert(lent)
    this.#tellNewest()
  }

  /** progress says that whoever was lent these bytes gets on with them. */
  progress(bytes: Uint8Array): void {
    const lent = this.owns(bytes) ? this.#lent.get(bytes.byteOffset) : undefined
    if (lent !== undefined) lent.idleLooks = 0
  }

  /** leave takes a user off the queue. */
  leave(user: PoolUser): void {
    const at = this.#waiting.findLastIndex((each) => each.user === user)
    if (at < 0) return
    this.#waiting.splice(at, 1)
    this.#tellNewest()
  }

  /** look is to be called now and then: it evicts who holds up others. The more wait for each that holds room, the sooner. */
  look(): void {
    const lent = [...this.#lent.values()]
    const looksMax = Math.max(looksMin, (this.#looksMax * lent.length) / (lent.length + this.waiting))
    for (const each of lent) {
      if (++each.idleLooks > looksMax && this.waiting > 0) each.user.evicted()
    }
  }

  #check(bytes: number): void {
    if (!(bytes > 0 && bytes <= this.bytes))
      throw new TypeError(`cannot borrow ${bytes} bytes: the size must be from 1 to ${this.bytes}`)
  }

  #rangeOf(bytes: number): Range | undefined {
    return this.#free.find((range) => range.bytes >= bytes)
  }

  #lend(range: Range, bytes: number, user: PoolUser): Uint8Array {
    const { at } = range
    const taken = roundedUp(bytes)
    range.at += taken
    range.bytes -= taken
    if (range.bytes === 0) this.#free.splice(this.#free.indexOf(range), 1)
    this.#lent.set(at, { at, bytes: taken, user, idleLooks: 0 })
    this.#lentBytes += taken
    return new Uint8Array(this.#memory, at, bytes)
  }

  /** Puts a range among the free ones, as one with those that it touches. */
  #insert({ at, bytes }: Range): void {
    const free = this.#free
    const next = free.findIndex((range) => range.at > at)
    const index = next < 0 ? free.length : next
    const before = free[index - 1]
    const after = free[index]
    const begin = before !== undefined && before.at + before.bytes === at ? before.at : at
    const end = after !== undefined && at + bytes === after.at ? after.at + after.bytes : at + bytes
    const first = begin < at ? index - 1 : index
    free.splice(first, (begin < at ? 1 : 0) + (end > at + bytes ? 1 : 0), { at: begin, bytes: end - begin })
  }

  #tellNewest(): void {
    const newest = this.#waiting.at(-1)
    if (newest === undefined || this.#rangeOf(newest.bytes) === undefined) return
    const isSpared = this.#lentBytes + newest.bytes <= this.bytes - this.#spareBytes
    if (isSpared || this.#lentBytes === 0) newest.user.onRoom()
  }
}

function roundedUp(bytes: number): number {
  return Math.ceil(bytes / granuleBytes) * granuleBytes
}
