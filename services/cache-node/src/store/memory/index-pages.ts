/**
 * IndexPages allocates the pages of the hash index from segments, and keeps them contiguous: when a page is freed, the
 * last page moves into its place. An index that shrinks therefore returns its segments, and only the last one is ever
 * partly used.
 */
import { assert } from '@ringhold/sdk/internal/protocol'
import type { Segments } from './segments.ts'

/**
 * The offset of the first index page in a segment. Large allocations start 16 bytes into an OS page, after malloc's
 * header, so this offset aligns the buckets with 64-byte CPU cache lines.
 */
const lineOffset = 48

/**
 * Notifies the hash index that one of its pages has moved to another address. `owner` identifies the page by its hash
 * table and its position in that table.
 */
export type PageMoved = (owner: number, page: number) => void

export class IndexPages {
  /** The number of pages in use. */
  count = 0
  readonly #segments: Segments
  readonly #pageBytes: number
  readonly #pagesPerSegment: number
  readonly #onMove: PageMoved
  /** The segments that hold pages, in the order in which they were taken. */
  readonly #taken: number[] = []
  /**
   * For each segment, the ids of the index pages in it. An id encodes a hash table and the page's position in that
   * table. When a page moves, the hash index uses the id to update its reference to the page.
   */
  readonly #owners = new Map<number, Uint32Array>()

  constructor(segments: Segments, pageBytes: number, onMove: PageMoved) {
    this.#segments = segments
    this.#pageBytes = pageBytes
    this.#pagesPerSegment = Math.floor((segments.bytes - lineOffset) / pageBytes)
    this.#onMove = onMove
  }

  /**
   * Allocates an uninitialized index page, and returns its address. `owner` is a 32-bit id of the caller's choice,
   * which identifies the page to `onMove` if the page is relocated.
   */
  take(owner: number): number {
    if (this.count % this.#pagesPerSegment === 0) {
      const segment = this.#segments.allocate()
      this.#taken.push(segment)
      this.#owners.set(segment, new Uint32Array(this.#pagesPerSegment))
    }
    this.count++
    const page = this.#lastPage()
    this.#ownersNear(page)[this.#positionOf(page)] = owner
    return page
  }

  /** Frees an index page, and moves the last page into the gap so that the pages stay contiguous. */
  free(page: number): void {
    const segments = this.#segments
    const last = this.#lastPage()
    if (last !== page) {
      const owner = this.#ownersNear(last)[this.#positionOf(last)] as number
      const from = segments.wordIn(last)
      const words = segments.wordsOf(last).subarray(from, from + this.#pageBytes / 4)
      segments.wordsOf(page).set(words, segments.wordIn(page))
      this.#ownersNear(page)[this.#positionOf(page)] = owner
      this.#onMove(owner, page)
    }
    this.count--
    if (this.count % this.#pagesPerSegment === 0) this.#freeLastSegment()
  }

  /** Frees all pages. */
  clear(): void {
    this.count = 0
    while (this.#taken.length > 0) this.#freeLastSegment()
  }

  get ownedSegments(): readonly number[] {
    return this.#taken
  }

  /** Asserts that these are exactly the pages in use. */
  audit(pagesByOwner: ReadonlyMap<number, number>): void {
    assert(pagesByOwner.size === this.count, 'every index page belongs to a table')
    assert(this.#taken.length === Math.ceil(this.count / this.#pagesPerSegment), 'the index keeps no empty segment')
    pagesByOwner.forEach((page, owner) => {
      const owners = this.#owners.get(this.#segments.segmentOf(page))
      assert(owners?.[this.#positionOf(page)] === owner, 'an index page names its table and its position')
    })
  }

  #lastPage(): number {
    const position = (this.count - 1) % this.#pagesPerSegment
    return this.#segments.addressOf(this.#taken.at(-1) as number, lineOffset + position * this.#pageBytes)
  }

  #ownersNear(page: number): Uint32Array {
    return this.#owners.get(this.#segments.segmentOf(page)) as Uint32Array
  }

  #positionOf(page: number): number {
    return (this.#segments.offsetOf(page) - lineOffset) / this.#pageBytes
  }

  #freeLastSegment(): void {
    const segment = this.#taken.pop() as number
    this.#owners.delete(segment)
    this.#segments.free(segment)
  }
}
