/**
 * IndexSweep finds stale values that only getOrSet still serves, so that they are evicted first. It works in slices and
 * repeats until a round finds nothing, because entries move when a table of the index is resized. Values go stale all
 * the time, so it rests between rounds.
 */
import { type HashIndex, tableCount } from './hash-index.ts'

/** Buckets of the index that one step looks at: at most 512 entries. */
const bucketsPerStep = 64
/** How long it rests before it goes round for something new: as a multiple of what it took, within these bounds. */
const restsPerSweep = 20
const restMs = { min: 1_000, max: 60_000 }

export class IndexSweep {
  #table = tableCount
  #bucket = 0
  #hasFound = false
  #isPutOff = false
  #begunAt = 0
  #restsUntil = Number.NEGATIVE_INFINITY

  /** hasWork tells whether there is anything to do now. */
  hasWork(now: number): boolean {
    if (this.#isPutOff && this.#isOver && now >= this.#restsUntil) this.#begin(now)
    return !this.#isOver
  }

  /** begin has it go round once more. */
  #begin(now: number): void {
    this.#hasFound = true
    this.#isPutOff = false
    this.#begunAt = now
    if (this.#isOver) this.#table = 0
  }

  /** beginLater has it go round once more when it has rested. */
  beginLater(): void {
    this.#isPutOff = true
  }

  /** next returns the addresses of some entries that are to go, perhaps none. */
  next(index: HashIndex, now: number, isToGo: (address: number) => boolean): readonly number[] {
    const found: number[] = []
    const range = { from: this.#bucket, count: bucketsPerStep }
    const bucket = index.scan(this.#table, range, (_tag, address) => {
      if (isToGo(address)) found.push(address)
    })
    this.#bucket = bucket ?? 0
    if (bucket === undefined) this.#table++
    if (found.length > 0) this.#hasFound = true
    if (!this.#isOver) return found
    if (this.#hasFound) {
      this.#table = 0
      this.#hasFound = false
    } else {
      this.#restsUntil = now + Math.min(restMs.max, Math.max(restMs.min, restsPerSweep * (now - this.#begunAt)))
    }
    return found
  }

  get #isOver(): boolean {
    return this.#table === tableCount
  }
}
