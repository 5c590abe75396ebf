/**
 * The hybrid logical clock that issues versions. It follows the wall clock while that advances, and counts otherwise.
 *
 *       version = (milliseconds since 2020-01-01) × 2,048 + counter × 64 + node id      a safe integer until 2159
 *
 * Every issued version is higher than all versions that the clock has issued or accepted before, even if the wall clock
 * stalls or jumps back. More than 32 versions in one millisecond overflow into the next, so the clock can run far ahead
 * of the wall clock. That is harmless, because every node follows any version that it receives.
 *
 * The node id is a hash of the node's name, from 0 to 63. Without it, the two sides of a network partition could give
 * the same version to different values: while their clocks are ahead of the wall clock, both count through the same
 * numbers. Two names share an id with a probability of 1/64, but never if they differ only in their last character.
 *
 * Source: Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical Physical Clocks" (2014).
 */
import type { Version } from '@ringhold/sdk/internal/protocol'

/** The epoch of versions, 2020-01-01T00:00:00Z, as a Unix time in milliseconds. */
export const versionEpochMs = 1_577_836_800_000

/** The number of distinct versions per millisecond, across all node ids. */
export const versionsPerMs = 2_048

/**
 * The highest version that can be derived from a wall-clock time. A correct clock reaches it in 2155. The cap leaves
 * room for two trillion more versions, so even a wall clock that is centuries ahead cannot push versions out of the
 * safe integers.
 */
export const versionMax = 2 ** 53 - 2 ** 48
const acceptedMax = 2 ** 53 - 2 ** 47

/**
 * While the hybrid logical clock is ahead of the wall clock, it advances at this fraction of real time, so that the
 * wall clock catches up.
 */
const aheadRate = 0.9

/** The number of distinct node ids that the lowest bits of a version can hold. */
export const nodeIdsMax = 64

export class HybridClock {
  readonly #nodeId: number
  #last: Version = 0
  /** The time of the last call of `advance`, and the clock's version at that time. */
  readonly #advanced = { at: 0, last: 0 }

  /** `node` is the name of the node that owns this clock. */
  constructor(node = '') {
    this.#nodeId = nodeIdOf(node)
  }

  /** The highest version that this clock has issued or accepted. */
  get last(): Version {
    return this.#last
  }

  /** Returns the clock's current reading, without issuing a version. */
  readAt(wallMs: number): Version {
    return Math.max(this.#last, versionAt(wallMs))
  }

  /** Estimates how many milliseconds ago a version was issued, by comparing it with this clock. */
  agoMs(version: Version, wallMs: number): number {
    return Math.max(0, (this.readAt(wallMs) - version) / versionsPerMs)
  }

  /** Issues a new version. `wallMs` is the wall clock, in milliseconds since 1970. */
  next(wallMs: number): Version {
    this.#last = this.after(Math.max(this.#last, versionAt(wallMs) - 1))
    return this.#last
  }

  /** Returns the lowest version above `version` that carries this node's id, without issuing it. */
  after(version: Version): Version {
    return Math.ceil((version + 1 - this.#nodeId) / nodeIdsMax) * nodeIdsMax + this.#nodeId
  }

  /**
   * Advances the clock to a received version, so that every version issued afterwards is higher. This applies however
   * far the received version is ahead of the wall clock.
   */
  accept(version: Version): void {
    if (version > this.#last && version <= acceptedMax) this.#last = version
  }

  /**
   * Moves the hybrid logical clock forward with elapsed time while it is ahead of the wall clock. Otherwise only writes
   * would advance it, and `agoMs` could not tell a delayed message from a fresh one by its version. `now` is the
   * monotonic clock.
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

/** Returns the Unix time in milliseconds at which a version was issued, or a later one if the clock has run ahead. */
export function wallMsOf(version: Version): number {
  return versionEpochMs + Math.floor(version / versionsPerMs)
}

/** Returns the lowest version for a wall-clock time, or 0 for times before 2020. */
function versionAt(wallMs: number): Version {
  return Math.min(versionMax, Math.max(0, Math.floor(wallMs) - versionEpochMs) * versionsPerMs)
}

function nodeIdOf(name: string): number {
  let id = 0
  for (let at = 0; at < name.length; at++) id = (id * 31 + name.charCodeAt(at)) % nodeIdsMax
  return id
}
