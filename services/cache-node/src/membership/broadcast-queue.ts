/**
 * The queue of member updates that this node is still broadcasting, like memberlist's TransmitLimitedQueue. Updates
 * with the fewest transmissions go first, and the newest wins a tie. An update is dropped at its retransmit limit. By
 * then it has very likely reached all nodes, and digest comparison finds any node that missed it.
 */
export class BroadcastQueue {
  /** The number of transmissions for each queued member name, in insertion order. */
  readonly #sent = new Map<string, number>()

  get size(): number {
    return this.#sent.size
  }

  /** Queues a broadcast of the member's record. If one is already queued, its transmission count is reset. */
  add(name: string): void {
    this.#sent.delete(name)
    this.#sent.set(name, 0)
  }

  drop(name: string): void {
    this.#sent.delete(name)
  }

  /** Returns the queued member names in the order in which they should be added to a message. */
  next(): string[] {
    const newestFirst = [...this.#sent].reverse()
    return newestFirst.sort(([, sentA], [, sentB]) => sentA - sentB).map(([name]) => name)
  }

  /** Counts one transmission of a broadcast, and removes it from the queue when it reaches the retransmit limit. */
  sent(name: string, limit: number): void {
    const sent = this.#sent.get(name)
    if (sent === undefined) return
    if (sent + 1 >= limit) this.#sent.delete(name)
    else this.#sent.set(name, sent + 1)
  }
}
