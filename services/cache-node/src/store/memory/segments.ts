/**
 * Segments is the store's memory allocator. It allocates and frees blocks of one fixed size.
 *
 *       arena 0                                  arena 1
 *       [ - | seg 1 | seg 2 | … | seg n-1 ]      [ seg n | … ]      typed arrays, which the operating system
 *         ^ never used, so that address 0 means "none"              backs with pages only when they are touched
 *
 *       address   a 32-bit count of units (4 bytes, or more above 16 GiB) from the start of arena 0:
 *                 | arena | segment in arena | unit in segment |
 *
 * The allocator does not interpret the contents of segments. It provides per-segment metadata that the logs maintain.
 *
 * The number of segments in use is bounded whatever the sizes of the entries:
 *
 * 1. Eviction keeps the bytes of entries and index, including the entry being written, within the budget.
 * 2. Before an append or a move, compaction runs until there is space below the limit or it can free nothing more.
 * 3. When it can free nothing more, each of the four logs wastes at most four segments (its head, its tail, and two in
 *    holes) plus `restBytes` per segment, and the index wastes at most one. That is at most three above the limit.
 * 4. Moving an entry of any size takes at most three more segments at a time (Log.moveFrom), and so does a compaction
 *    run. Growing an index table takes at most two.
 *
 * The reserve above the limit covers points 3 and 4. It is address space that costs no memory until it is used.
 */
import { assert, selfChecks, violated } from '@ringhold/sdk/internal/protocol'

/**
 * The maximum number of bytes wasted at the end of a memory segment. An entry starts in the next segment if its header
 * and key do not fit into the current one.
 */
export const restBytes = 1_060
/** The smallest segment size that tests may choose. */
export const segmentBytesMin = 4_096

/** The extra segment memory, as a fraction of the memory limit, for holes that compaction has not closed yet. */
const slackShare = 0.04
/** The number of extra segments that allow for the partly filled ones at the ends of the logs and of the index. */
const slackSegments = 15
/** The number of extra segments beyond the limit, for temporary use while entries are moved or the index grows. */
const reserveSegments = 16
const arenaShiftMax = 28
/**
 * While poisoning is on, arenas are small, so that tests cross their borders as only large stores would otherwise. V8
 * also counts the untouched pages of an arena, and would collect all garbage for every second store of a test.
 */
const poisonedArenaShift = 20
const smallSegmentBytes = 2 ** 18
const largeSegmentBytes = 2 ** 20
/** The number of 32-bit words in a CPU cache line. */
const lineWords = 16
const largeBudgetBytes = 1024 * 1024 * 1024

export class Segments {
  /** Size of a segment in bytes. */
  readonly bytes: number
  /** Addresses count units of `2 ** unitShift` bytes. */
  readonly unitShift: number
  /** For each segment, the next and the previous segment in its log, or 0 if there is none. */
  readonly next: Uint32Array
  readonly previous: Uint32Array
  /** For each segment, the number of bytes that have been written, counted from its start. */
  readonly used: Uint32Array
  /** For each segment, the offset of its first entry. Any bytes before it continue an entry of the previous segment. */
  readonly start: Uint32Array
  /** For each segment, the number of bytes that belong to live entries. */
  readonly live: Uint32Array
  /**
   * For each segment, the address of the live entry that begins in an earlier segment and continues at the start of
   * this one, or 0 if there is none.
   */
  readonly spill: Uint32Array
  /**
   * For each segment, a bit mask of the caches that may have an entry starting in it. Several caches may share a bit.
   * Eviction uses the mask to skip segments that hold only entries protected by a memory reservation (see
   * log-cursor.ts).
   */
  readonly cacheMasks: Uint32Array

  /** The total number of calls of `free`. If it has changed, an address saved earlier may point to reused memory. */
  freeCount = 0
  readonly #segmentShift: number
  readonly #arenaShift: number
  readonly #addressToArena: number
  readonly #addressToSegment: number
  readonly #arenaMask: number
  readonly #arenas: ArrayBuffer[] = []
  readonly #byteArenas: Uint8Array[] = []
  readonly #wordArenas: Uint32Array[] = []
  readonly #free: number[] = []
  readonly #isTaken: Uint8Array
  readonly #capacity: number
  #fresh = 1
  #taken = 0
  #limit: number

  constructor(bytesMax: number, bytes = bytesMax < largeBudgetBytes ? smallSegmentBytes : largeSegmentBytes) {
    this.#segmentShift = 31 - Math.clz32(bytes)
    if (bytes !== 2 ** this.#segmentShift || bytes < segmentBytesMin) {
      throw new TypeError(`segmentBytes must be a power of two and at least ${segmentBytesMin}, not ${bytes}`)
    }
    this.bytes = 1 << this.#segmentShift
    const packed = bytesMax / (bytes - restBytes)
    this.#limit = Math.ceil(Math.max(packed, (bytesMax * (1 + slackShare)) / bytes)) + slackSegments
    this.#capacity = this.#limit + reserveSegments + 1
    const spaceBytes = this.#capacity * this.bytes
    this.unitShift = Math.max(2, Math.ceil(Math.log2(spaceBytes)) - 32)
    const arenaShift = selfChecks.poisons ? poisonedArenaShift : arenaShiftMax
    // An arena has at least two segments, because the first segment of the first one is never allocated.
    this.#arenaShift = Math.max(this.#segmentShift + 1, Math.min(arenaShift, Math.ceil(Math.log2(spaceBytes))))
    this.#addressToArena = this.#arenaShift - this.unitShift
    this.#addressToSegment = this.#segmentShift - this.unitShift
    this.#arenaMask = 2 ** this.#addressToArena - 1
    this.next = new Uint32Array(this.#capacity)
    this.previous = new Uint32Array(this.#capacity)
    this.used = new Uint32Array(this.#capacity)
    this.start = new Uint32Array(this.#capacity)
    this.live = new Uint32Array(this.#capacity)
    this.spill = new Uint32Array(this.#capacity)
    this.cacheMasks = new Uint32Array(this.#capacity)
    this.#isTaken = new Uint8Array(this.#capacity)
  }

  /** The number of allocated segments. */
  get taken(): number {
    return this.#taken
  }

  /** The highest number of segments that were allocated at the same time. */
  get peak(): number {
    return this.#fresh - 1
  }

  /**
   * The number of memory segments that can still be allocated within the limit. It is negative while the store uses the
   * small reserve of segments above the limit.
   */
  get available(): number {
    return this.#limit - this.#taken
  }

  /** Sets the bit `to` in every cache mask that has the bit `from`. */
  copyCacheBit(from: number, to: number): void {
    for (const [segment, mask] of this.cacheMasks.entries())
      if ((mask & from) !== 0) this.cacheMasks[segment] = mask | to
  }

  /** Allocates a memory segment. If the segment limit has been reached, it uses the small reserve above the limit. */
  allocate(): number {
    const segment = this.#free.pop() ?? this.#touchFresh()
    this.#taken++
    this.#isTaken[segment] = 1
    this.next[segment] = 0
    this.previous[segment] = 0
    this.used[segment] = 0
    this.start[segment] = 0
    this.live[segment] = 0
    this.spill[segment] = 0
    this.cacheMasks[segment] = 0
    return segment
  }

  free(segment: number): void {
    if (this.#isTaken[segment] !== 1) {
      violated('a segment is freed once')
      return
    }
    this.#isTaken[segment] = 0
    this.freeCount++
    this.#taken--
    this.#free.push(segment)
  }

  /** Returns the large byte array (arena) that contains an address. `byteIn` returns the address's offset in it. */
  bytesOf(address: number): Uint8Array {
    return this.#byteArenas[address >>> this.#addressToArena] as Uint8Array
  }

  /**
   * Returns the ArrayBuffer of the arena that contains an address. Creating a view of it is twice as fast as
   * `subarray`.
   */
  bufferOf(address: number): ArrayBuffer {
    return this.#arenas[address >>> this.#addressToArena] as ArrayBuffer
  }

  /**
   * Returns the arena that contains an address as 32-bit words. `wordIn` returns the address's offset in that array.
   */
  wordsOf(address: number): Uint32Array {
    return this.#wordArenas[address >>> this.#addressToArena] as Uint32Array
  }

  byteIn(address: number): number {
    return (address & this.#arenaMask) << this.unitShift
  }

  wordIn(address: number): number {
    return (address & this.#arenaMask) << (this.unitShift - 2)
  }

  /**
   * Converts a byte count to an address offset. Addresses count units of 4 or more bytes, and `bytes` must be a
   * multiple of that unit.
   */
  unitsOf(bytes: number): number {
    return bytes >>> this.unitShift
  }

  /**
   * Loads one or three cache lines at each of the first `count` addresses into the CPU cache, and returns the XOR of
   * the words that it read. The loop is kept short, so that the CPU has many loads in flight at once.
   */
  touch(addresses: Uint32Array, count: number, lines: 1 | 3): number {
    if (this.#wordArenas.length === 0) return 0
    const toArena = this.#addressToArena
    const mask = this.#arenaMask
    const shift = this.unitShift - 2
    let seen = 0
    for (let at = 0; at < count;) {
      const arena = (addresses[at] as number) >>> toArena
      const words = this.#wordArenas[arena] as Uint32Array
      const last = words.length - 1 - (lines - 1) * lineWords
      do {
        const word = Math.min(((addresses[at] as number) & mask) << shift, last)
        seen ^= words[word] as number
        if (lines > 1) seen ^= (words[word + lineWords] as number) ^ (words[word + 2 * lineWords] as number)
        at++
      } while (at < count && (addresses[at] as number) >>> toArena === arena)
    }
    return seen
  }

  segmentOf(address: number): number {
    return address >>> this.#addressToSegment
  }

  /** Returns the offset of an address within its segment, in bytes. */
  offsetOf(address: number): number {
    return (address << this.unitShift) & (this.bytes - 1)
  }

  addressOf(segment: number, offset: number): number {
    return ((segment << this.#addressToSegment) | (offset >>> this.unitShift)) >>> 0
  }

  /** Rounds a byte count up to the alignment of entries, which is 4 bytes except in very large stores. */
  aligned(bytes: number): number {
    const unit = 1 << this.unitShift
    return (bytes + unit - 1) & -unit
  }

  /** Asserts that `owned`, the segments of all logs and of the index, are exactly the allocated ones. */
  audit(owned: readonly number[]): void {
    assert(
      owned.every((segment) => this.#isTaken[segment] === 1),
      'no freed segment is in use',
    )
    assert(owned.length === this.#taken && new Set(owned).size === this.#taken, 'every allocated segment has one owner')
    assert(this.#taken + this.#free.length === this.peak, 'every segment is either allocated or free')
  }

  #touchFresh(): number {
    if (this.#fresh >= this.#capacity)
      throw new Error(`Internal error: the store needs more than its ${this.#capacity - 1} memory segments`)
    const segment = this.#fresh++
    const arena = this.addressOf(segment, 0) >>> this.#addressToArena
    if (arena === this.#byteArenas.length) {
      const memory = new ArrayBuffer(2 ** this.#arenaShift)
      this.#arenas.push(memory)
      this.#byteArenas.push(new Uint8Array(memory))
      this.#wordArenas.push(new Uint32Array(memory))
    }
    return segment
  }
}
