/** How long a node reports a refusal in its statistics. */
export const recentMs = 300_000

/** Remembers the names that have occurred within `recentMs`. They must come from a bounded set, never from a client. */
export class RecentNames {
  readonly #lastAt = new Map<string, number>()

  add(name: string, now: number): void {
    this.#lastAt.set(name, now)
  }

  /** Returns the recent names in alphabetical order, and forgets the others. */
  list(now: number): string[] {
    for (const [name, at] of this.#lastAt) if (now - at > recentMs) this.#lastAt.delete(name)
    return [...this.#lastAt.keys()].sort()
  }
}
