/** Produces events for the event log from membership changes, invalidations and periodically polled counters. */
import type { View } from '@ringhold/sdk/membership'
import type { BurstState, NodeEvent } from './node-event.ts'

/** The monotonic counters that the observer polls, and whether the node is still fetching entries from peers. */
export interface Figures {
  readonly pulledEntries: number
  readonly isPulling: boolean
  readonly evictions: number
}

/** A burst of activity ends after this much idle time. Activity that resumes sooner belongs to the same burst. */
const quietMsMin = 5_000
/** The maximum number of caches whose invalidations are reported per poll. Further caches are omitted. */
const cutCachesMax = 32

export class Observer {
  readonly #tell: (event: NodeEvent) => void
  readonly #moves: Burst
  readonly #evictions: Burst
  #view: View = new Map()
  /** For each cache invalidated since the last poll, the number of invalidated tags, or 'whole' if it was cleared. */
  readonly #cuts = new Map<string, number | 'whole'>()

  constructor(tell: (event: NodeEvent) => void) {
    this.#tell = tell
    this.#moves = new Burst((burst) => tell({ type: 'move', ...burst }))
    this.#evictions = new Burst((burst) => tell({ type: 'evictions', ...burst }))
  }

  viewChanged(view: View): void {
    const before = this.#view
    this.#view = view
    for (const { name, status, incarnation, urls } of view.values()) {
      if (before.get(name)?.status === status) continue
      this.#tell({ type: 'member', name, url: urls.client, status, incarnation })
    }
    for (const { name, incarnation, urls } of before.values()) {
      if (!view.has(name)) this.#tell({ type: 'member', name, url: urls.client, status: 'forgotten', incarnation })
    }
  }

  cut(cache: string, isOfTag: boolean): void {
    const tags = this.#cuts.get(cache) ?? 0
    if (tags === 0 && this.#cuts.size === cutCachesMax) return
    this.#cuts.set(cache, isOfTag && tags !== 'whole' ? tags + 1 : 'whole')
  }

  look({ pulledEntries, isPulling, evictions }: Figures, now: number): void {
    for (const [cache, tags] of this.#cuts) this.#tell({ type: 'cut', cache, ...(tags !== 'whole' && { tags }) })
    this.#cuts.clear()
    this.#moves.look(pulledEntries, isPulling, now)
    this.#evictions.look(evictions, false, now)
  }
}

/** Watches a counter, and emits one event when it starts rising and another when it stops. */
class Burst {
  readonly #tell: (state: BurstState) => void
  #count = 0
  #begun: { readonly count: number; readonly at: number } | undefined
  #activeAt = 0

  constructor(tell: (state: BurstState) => void) {
    this.#tell = tell
  }

  look(count: number, isGoingOn: boolean, now: number): void {
    if (count > this.#count || isGoingOn) {
      if (this.#begun === undefined) {
        this.#begun = { count: this.#count, at: now }
        this.#tell({ state: 'begun' })
      }
      this.#activeAt = now
    } else if (this.#begun !== undefined && now - this.#activeAt >= quietMsMin) {
      const entries = count - this.#begun.count
      const ms = Math.round(this.#activeAt - this.#begun.at)
      this.#begun = undefined
      this.#tell({ state: 'done', entries, ms })
    }
    this.#count = count
  }
}
