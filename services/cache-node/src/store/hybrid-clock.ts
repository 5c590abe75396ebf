/**
 * The hybrid logical clock that stamps versions: the wall clock where it moves on, a counter where it does not.
 *
 *      version = (milliseconds since 2020-01-01) × 2,048 + counter × 64 + mark      one safe integer, good until 2159
 *
 * It guarantees: every version it issues is higher than all that it issued or accepted before, also when the wall clock
 * jumps back or stands still. More than 32 versions in a millisecond run into the next one, so the clock can be far
 * ahead of the wall clock. That is harmless, because every node follows any version that it receives.
 *
 * The mark is one of 64 that follow from the name of the node. Without it the two sides of a split would give one version
 * to different values: while a clock that is ahead holds all of them at counting, each counts through the same numbers. Two
 * names have the same mark once in 64 times; names that differ in their last character only, never.
 *
 * Source: Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical Physical Clocks" (2014).
 */
import type { Version } from '@ringhold/sdk/protocol'

/** versionEpochMs is 2020-01-01T00:00:00Z on the wall clock. */
export const versionEpochMs = 1_577_836_800_000

/** versionsPerMs is how many versions a millisecond has, of all marks together. */
export const versionsPerMs = 2_048

/**
 * The highest version that follows from a wall clock, which reaches it in 2155. It leaves room for two trillion more
 * versions, so even a wall clock that is centuries ahead cannot push versions out of the safe integers.
 */
export const versionMax = 2 ** 53 - 2 ** 48
const acceptedMax = 2 ** 53 - 2 ** 47

/** A clock that is ahead of the wall clock advances at this share of real time, so that the wall clock catches up. */
const aheadRate = 0.9

/** marksMax is how many marks there are. */
export const marksMax = 64

export class HybridClock {
  readonly #mark: number
  #last: Version = 0
  /** When `advance` last ran, and where the clock stood then. */
  readonly #advanced = { at: 0, last: 0 }

  /** `node` is the name of the node whose clock this is. */
  constructor(node = '') {
    this.#mark = markOf(node)
  }

  /** last is the highest version that it issued or accepted. */
  get last(): Version {
    return this.#last
  }

  /** agoMs is how long ago a clock of the fleet stood at a version, as far as this one knows. */
  agoMs(version: Version, wallMs: number): number {
    return Math.max(0, (Math.max(this.#last, versionAt(wallMs)) - version) / versionsPerMs)
  }

  /** next issues a version. `wallMs` is the wall clock, in milliseconds since 1970. */
  next(wallMs: number): Version {
    this.#last = this.after(Math.max(this.#last, versionAt(wallMs) - 1))
    return this.#last
  }

  /** after returns the lowest version with the mark of this node above another; it does not issue it. */
  after(version: Version): Version {
    return Math.ceil((version + 1 - this.#mark) / marksMax) * marksMax + this.#mark
  }

  /** Makes every later version higher than this one, however far ahead of the wall clock it is. */
  accept(version: Version): void {
    if (version > this.#last && version <= acceptedMax) this.#last = version
  }

  /**
   * Lets the clock advance while it is ahead of the wall clock. Without that it would only count writes, and `agoMs`
   * could not tell a late message from a fresh one. `now` is the monotonic clock.
   */
  advance(now: number, wallMs: number): void {
    const isAhead = this.#advanced.last > versionAt(wallMs) && this.#advanced.last < versionMax
    const elapsed = Math.floor((now - this.#advanced.at) * aheadRate) * versionsPerMs
    if (isAhead && elapsed <= 0) return
    if (isAhead) this.#last = Math.max(this.#last, this.#advanced.last + elapsed)
    this.#advanced.at = now
    this.#advanced.last = this.#last
  }
}

/** versionAt is the lowest version of a wall clock time; 0 for times before 2020. */
function versionAt(wallMs: number): Version {
  return Math.min(versionMax, Math.max(0, Math.floor(wallMs) - versionEpochMs) * versionsPerMs)
}

function markOf(name: string): number {
  let mark = 0
  for (let at = 0; at < name.length; at++) mark = (mark * 31 + name.charCodeAt(at)) % marksMax
  return mark
}
