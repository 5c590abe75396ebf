/**
 * Hot keys: which keys take a large share of the commands. Some commands are noted, the fewer the more there are; of what is noted
 * the space-saving sketch (Metwally, Agrawal, El Abbadi 2005) keeps the heaviest, in a fixed number of counters:
 *
 *      known key ─► its counter rises         unknown key ─► takes over the smallest counter, whose value is its error
 *
 * Every key with more than 1/countersMax of the commands is among them. Counts halve again and again, so that what was hot fades.
 */

/** HotKey is a key and how many commands for it come in a second, at least. */
export interface HotKey {
  readonly cache: string
  readonly key: string
  readonly perSecond: number
}

interface Counter {
  readonly cache: string
  readonly key: string
  count: number
  error: number
}

const countersMax = 256
/** Commands that are noted from one look to the next, which is half a second; beyond, half as many of the rest are. */
const notedMax = 100
const halveEveryMs = 10_000
/** Keys with a smaller share of the commands are not hot. */
const shareMin = 0.01
/** hotKeysMax is how many are listed. */
export const hotKeysMax = 10

export class HotKeys {
  readonly #random: () => number
  readonly #counters = new Map<string, Counter>()
  /** One command in so many is noted. */
  #every = 1
  /** How many are let pass until the next is. */
  #left = 1
  #noted = 0
  #total = 0
  /** No counter is smaller. */
  #least = 0
  #halvedAt: number
  /** What the counts are of: the time before the last halving, which halves with them. */
  #pastMs = 0

  /** `random` gives numbers in [0, 1). */
  constructor(random: () => number, now: number) {
    this.#random = random
    this.#halvedAt = now
  }

  /** next counts a command, and tells for how many it stands if it is to be noted; 0: it is not. Cheap: ask for each command. */
  next(): number {
    if (--this.#left > 0) return 0
    const every = this.#every
    // Not each nth: clients go round their keys, too.
    this.#left = 1 + Math.floor(this.#random() * (2 * every - 1))
    if (++this.#noted >= notedMax) {
      this.#noted = 0
      this.#every = 2 * every
    }
    return every
  }

  note(cache: string, key: string, weight: number): void {
    this.#total += weight
    // No cache name has a slash.
    const id = `${cache}/${key}`
    const known = this.#counters.get(id)
    if (known !== undefined) {
      known.count += weight
      return
    }
    let error = 0
    if (this.#counters.size === countersMax) {
      const [smallest, counter] = this.#smallest()
      error = counter.count
      this.#counters.delete(smallest)
    } else this.#least = Math.min(this.#least, weight)
    this.#counters.set(id, { cache, key, count: error + weight, error })
  }

  /** look is to be called twice a second. */
  look(now: number): void {
    if (this.#noted < notedMax / 4 && this.#every > 1) {
      this.#every /= 2
      this.#left = Math.min(this.#left, this.#every)
    }
    this.#noted = 0
    if (now - this.#halvedAt < halveEveryMs) return
    this.#pastMs = (this.#pastMs + now - this.#halvedAt) / 2
    this.#halvedAt = now
    this.#total /= 2
    this.#least /= 2
    for (const [id, counter] of this.#counters) {
      counter.count /= 2
      counter.error /= 2
      if (counter.count < 1) this.#counters.delete(id)
    }
  }

  /** top lists the hottest first. */
  top(now: number): HotKey[] {
    const seconds = Math.max(1, (this.#pastMs + now - this.#halvedAt) / 1_000)
    return [...this.#counters.values()]
      .map(({ cache, key, count, error }) => ({ cache, key, count: count - error }))
      .filter(({ count }) => count >= shareMin * this.#total)
      .sort((a, b) => b.count - a.count)
      .slice(0, hotKeysMax)
      .map(({ cache, key, count }) => ({ cache, key, perSecond: Math.round((10 * count) / seconds) / 10 }))
  }

  /** Mostly the first: what takes over a counter stands behind the others. */
  #smallest(): [id: string, counter: Counter] {
    let smallest: [string, Counter] | undefined
    for (const each of this.#counters) {
      if (smallest === undefined || each[1].count < smallest[1].count) smallest = each
      if (smallest[1].count <= this.#least) break
    }
    const [, { count }] = smallest as [string, Counter]
    this.#least = count
    return smallest as [string, Counter]
  }
}
