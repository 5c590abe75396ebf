/**
 * Selects gossip targets round-robin from a list that is reshuffled after each pass. Every peer is contacted once per
 * pass, which bounds the time to detect a failure. Purely random selection has no such bound (SWIM, Das et al. 2002,
 * §4.3).
 */
export class PeerOrder {
  readonly #random: () => number
  #round: string[] = []

  constructor(random: () => number) {
    this.#random = random
  }

  /** Inserts a new member at a random position among the peers that have yet to be contacted in this round. */
  add(name: string): void {
    const at = Math.floor(this.#random() * (this.#round.length + 1))
    const displaced = this.#round[at]
    this.#round[at] = name
    if (displaced !== undefined) this.#round.push(displaced)
  }

  /**
   * Returns the next peers, up to `count`, that satisfy `accept`. The predicate must reject members that have left
   * since the shuffle.
   */
  next(count: number, peers: Iterable<string>, accept: (name: string) => boolean): string[] {
    const chosen = new Set<string>()
    this.#take(count, chosen, accept)
    if (chosen.size < count) {
      this.#round = shuffle([...peers], this.#random)
      this.#take(count, chosen, accept)
    }
    return [...chosen]
  }

  #take(count: number, chosen: Set<string>, accept: (name: string) => boolean): void {
    while (chosen.size < count) {
      const name = this.#round.pop()
      if (name === undefined) return
      if (accept(name)) chosen.add(name)
    }
  }
}

/** Shuffles the list in place with the Fisher–Yates algorithm, and returns it. */
export function shuffle<T>(list: T[], random: () => number): T[] {
  for (let last = list.length - 1; last > 0; last--) {
    const other = Math.floor(random() * (last + 1))
    const kept = list[last] as T
    list[last] = list[other] as T
    list[other] = kept
  }
  return list
}

/** Returns up to `count` distinct random elements that satisfy `accept`. Partially shuffles the list in place. */
export function sample<T>(
  list: T[],
  count: number,
  options: { random: () => number; accept: (one: T) => boolean },
): T[] {
  const chosen: T[] = []
  for (let last = list.length - 1; last >= 0 && chosen.length < count; last--) {
    const other = Math.floor(options.random() * (last + 1))
    const drawn = list[other] as T
    list[other] = list[last] as T
    list[last] = drawn
    if (options.accept(drawn)) chosen.push(drawn)
  }
  return chosen
}
