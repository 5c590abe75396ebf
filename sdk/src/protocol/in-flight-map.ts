/**
 * A map for entries that last only as long as a call or a load. V8 rebuilds a small Map's table after a few removals.
 * Once one table has reached the old generation, so do all later ones, and the entries that they held stay until a full
 * collection. This map now and then moves to a copy, which starts in the young generation again.
 */

/** The number of insertions, beyond the map's size, after which it is copied. */
const insertionsPerCopy = 256

export class InFlightMap<K, V> {
  #entries = new Map<K, V>()
  #insertions = 0

  get size(): number {
    return this.#entries.size
  }

  get(key: K): V | undefined {
    return this.#entries.get(key)
  }

  set(key: K, value: V): void {
    if (++this.#insertions > insertionsPerCopy + this.#entries.size) {
      this.#entries = new Map(this.#entries)
      this.#insertions = 0
    }
    this.#entries.set(key, value)
  }

  delete(key: K): void {
    this.#entries.delete(key)
  }

  /** Returns the values in the order of their insertion. It skips those that are removed or replaced meanwhile. */
  *values(): Generator<V> {
    for (const [key, value] of this.#entries) if (this.#entries.get(key) === value) yield value
  }
}
