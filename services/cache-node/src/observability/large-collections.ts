/**
 * Finds the hashes, sets, sorted sets and groups that an operator should know about before they cause errors: those that
 * are more than half full, and those whose writes take much of the node's time. Replicas get only the change, but the
 * coordinator still copies the value, so the cost of a write is measured in bytes.
 */
import type { ByteRange } from '@ringhold/sdk/ring'
import { keyTextOf } from './command-timer.ts'

export interface LargeCollection {
  readonly cache: string
  readonly key: string
  readonly bytes: number
  /** The fraction of its limit that the collection uses, by bytes or by elements, whichever is higher. */
  readonly fullness: number
  readonly rewrittenBytesPerSecond: number
}

interface Tracked extends LargeCollection {
  readonly writtenAt: number
  /** The rate from which the collection is reported. */
  readonly busyBytesPerSecond: number
}

/** The most collections that a node tracks. */
export const largeCollectionsMax = 32
const reportedFullness = 0.5
/** The rates that take about a tenth of a core. A write to a group also passes over all its keys. */
const busyCollectionBytesPerSecond = 200_000_000
const busyGroupBytesPerSecond = 20_000_000
/** For a smaller value, the command costs more than the rewrite. */
const trackedBytes = 16_384
/** The time constant of the exponential moving average of the rewritten bytes. */
const averageMs = 30_000

export class LargeCollections {
  readonly #tracked = new Map<string, Tracked>()

  /** Records a write that has left a collection with this size and fullness. */
  record(
    place: ByteRange & { readonly cache: string },
    bytes: number,
    fullness: number,
    now: number,
    isGroup = false,
  ): void {
    if (bytes < trackedBytes && fullness <= reportedFullness) return
    const [cache, key] = [place.cache, keyTextOf(place)]
    const id = `${cache}/${key}`
    const before = this.#tracked.get(id)
    if (before === undefined && this.#tracked.size === largeCollectionsMax) this.#dropLightest(now)
    const rewrittenBytesPerSecond = (before === undefined ? 0 : rateOf(before, now)) + (1_000 * bytes) / averageMs
    const busyBytesPerSecond = isGroup ? busyGroupBytesPerSecond : busyCollectionBytesPerSecond
    this.#tracked.set(id, { cache, key, bytes, fullness, rewrittenBytesPerSecond, writtenAt: now, busyBytesPerSecond })
  }

  /**
   * Returns the collections to report, most urgent first. `bytesOf` returns the current size of a key, or 0 if it is no
   * longer a collection, because deletes, expiry and eviction are not recorded.
   */
  list(now: number, bytesOf: (cache: string, key: string) => number): LargeCollection[] {
    const listed: { collection: LargeCollection; weight: number }[] = []
    for (const [id, tracked] of this.#tracked) {
      const { cache, key } = tracked
      const bytes = bytesOf(cache, key)
      const fullness = (tracked.fullness * bytes) / tracked.bytes
      const collection = { cache, key, bytes, fullness, rewrittenBytesPerSecond: Math.round(rateOf(tracked, now)) }
      const weight = weightOf(tracked, fullness, now)
      if (bytes > 0 && weight > 1) listed.push({ collection, weight })
      // The write of a new key may still be waiting for its replicas, so only an old record is removed.
      else if (bytes === 0 && now - tracked.writtenAt > averageMs) this.#tracked.delete(id)
    }
    return listed.sort((one, other) => other.weight - one.weight).map(({ collection }) => collection)
  }

  #dropLightest(now: number): void {
    let [lightest, least] = ['', Number.POSITIVE_INFINITY]
    for (const [id, tracked] of this.#tracked) {
      const weight = weightOf(tracked, tracked.fullness, now)
      if (weight < least) [lightest, least] = [id, weight]
    }
    this.#tracked.delete(lightest)
  }
}

function rateOf({ rewrittenBytesPerSecond, writtenAt }: Tracked, now: number): number {
  return rewrittenBytesPerSecond * Math.exp((writtenAt - now) / averageMs)
}

/** Returns the urgency of a collection, which is above 1 if it is reported. */
function weightOf(tracked: Tracked, fullness: number, now: number): number {
  return Math.max(
    fullness > reportedFullness ? fullness / reportedFullness : 0,
    rateOf(tracked, now) / tracked.busyBytesPerSecond,
  )
}
