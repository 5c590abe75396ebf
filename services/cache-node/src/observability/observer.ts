/** Produces events for the event log from membership changes, invalidations and periodically polled counters. */
import type { View } from '@ringhold/sdk/internal/membership'
import type { BurstState, NodeEvent } from './event-log.ts'

/** The monotonic counters that the observer polls, and whether the node is still fetching entries from peers. */
export interface ObservedCounters {
  readonly pulledEntries: number
  readonly isPulling: boolean
  readonly evictions: number
}

/** The invalidations of one cache since the last poll. */
interface Invalidations {
  /** The number of invalidated tags, or 'whole' if the cache was cleared. */
  tags: number | 'whole'
  lowest: number
  highest: number
}

/** Rebalancing or eviction is reported as finished once it has been idle for this long. */
const quietMsMin = 5_000
/** The maximum number of caches whose invalidations are reported per poll. Further caches are omitted. */
const invalidatedCachesMax = 32

export class Observer {
  readonly #emit: (event: NodeEvent) => void
  readonly #moves: Burst
  readonly #evictions: Burst
  #view: View = new Map()
  readonly #invalidations = new Map<string, Invalidations>()

  constructor(emit: (event: NodeEvent) => void) {
    this.#emit = emit
    this.#moves = new Burst((burst) => emit({ type: 'move', ...burst }))
    this.#evictions = new Burst((burst) => emit({ type: 'evictions', ...burst }))
  }

  viewChanged(view: View): void {
    const before = this.#view
    this.#view = view
    for (const { name, status, incarnation, urls } of view.values()) {
      if (before.get(name)?.status === status) continue
      this.#emit({ type: 'member', name, url: urls.client, status, incarnation })
    }
    for (const { name, incarnation, urls } of before.values()) {
      if (!view.has(name)) this.#emit({ type: 'member', name, url: urls.client, status: 'forgotten', incarnation })
    }
  }

  invalidated(cache: string, isByTag: boolean, version: number): void {
    const known = this.#invalidations.get(cache)
    if (known === undefined && this.#invalidations.size === invalidatedCachesMax) return
    if (known === undefined || (!isByTag && known.tags !== 'whole')) {
      this.#invalidations.set(cache, { tags: isByTag ? 1 : 'whole', lowest: version, highest: version })
      return
    }
    // A clear stands for the tags of its poll, but keeps its own versions.
    if (known.tags !== 'whole') known.tags++
    else if (isByTag) return
    known.lowest = Math.min(known.lowest, version)
    known.highest = Math.max(known.highest, version)
  }

  poll({ pulledEntries, isPulling, evictions }: ObservedCounters, now: number): void {
    for (const [cache, { tags, lowest, highest }] of this.#invalidations) {
      this.#emit({ type: 'cut', cache, ...(tags !== 'whole' && { tags }), versions: [lowest, highest] })
    }
    this.#invalidations.clear()
    this.#moves.poll(pulledEntries, isPulling, now)
    this.#evictions.poll(evictions, false, now)
  }
}

/** Watches a counter, and emits one event when it starts rising and another when it stops. */
class Burst {
  readonly #emit: (state: BurstState) => void
  #count = 0
  #begun: { readonly count: number; readonly at: number } | undefined
  #activeAt = 0

  constructor(emit: (state: BurstState) => void) {
    this.#emit = emit
  }

  poll(count: number, isActive: boolean, now: number): void {
    if (count > this.#count || isActive) {
      if (this.#begun === undefined) {
        this.#begun = { count: this.#count, at: now }
        this.#emit({ state: 'begun' })
      }
      this.#activeAt = now
    } else if (this.#begun !== undefined && now - this.#activeAt >= quietMsMin) {
      const entries = count - this.#begun.count
      const ms = Math.round(this.#activeAt - this.#begun.at)
      this.#begun = undefined
      this.#emit({ state: 'done', entries, ms })
    }
    this.#count = count
  }
}
