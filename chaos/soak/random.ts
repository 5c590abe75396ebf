/** Seeded random numbers (xorshift32). A seed fixes the choices of a run, but not the timing of its processes. */
export class Random {
  #state: number

  constructor(seed: number) {
    // The multiplication spreads small seeds over all bits. The state must not be zero.
    this.#state = Math.imul(seed + 1, 0x9e3779b1) || 1
  }

  /** Returns a number from 0 up to, but not including, 1. */
  next(): number {
    this.#state ^= this.#state << 13
    this.#state ^= this.#state >>> 17
    this.#state ^= this.#state << 5
    return (this.#state >>> 0) / 2 ** 32
  }

  below(limit: number): number {
    return Math.floor(this.next() * limit)
  }

  between(least: number, most: number): number {
    return least + this.below(most - least + 1)
  }

  /** Like `below`, but prefers small numbers, so that some keys are hot and see concurrent operations. */
  skewed(limit: number): number {
    return Math.floor(this.next() ** 2 * limit)
  }

  chance(probability: number): boolean {
    return this.next() < probability
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T
  }
}
