/**
 * A client's sequence floor is the highest sequence number among its writes that the deduplication table no longer
 * covers. A write at or below its client's floor that is not in the table may have been executed already, so it is
 * refused.
 *
 * Floors are kept in two maps, the current and the previous generation. A generation lasts for at least `floorKeptMs`,
 * unless it fills up with `floorClientsMax` clients first. Floors have to expire, because sequence numbers have 32 bits
 * and wrap around.
 */

/** The maximum number of clients in each of the two generations (current and previous) of `SequenceFloors`. */
export const floorClientsMax = 16_384
/**
 * How often `SequenceFloors` discards its older generation of client records. Sequence numbers wrap around, so a
 * client's record must expire before that client can send 2^31 more writes.
 */
export const floorKeptMs = 120_000

export interface SequenceFloor {
  readonly client: number
  sequence: number
}

export class SequenceFloors {
  #current = new Map<number, SequenceFloor>()
  #previous = new Map<number, SequenceFloor>()
  #rotateAt: number | undefined
  /**
   * Caches the record of the client that was last looked up in `#current`. Consecutive writes usually come from one
   * client, so this saves Map lookups.
   */
  #recent: SequenceFloor | undefined

  /**
   * Returns whether a write may have aged out of the deduplication table. It may have if a write from the same client
   * with an equal or higher sequence number has aged out.
   */
  covers(client: number, sequence: number): boolean {
    const floor = this.#inCurrent(client) ?? this.#previous.get(client)
    return floor !== undefined && !isAfter(sequence, floor.sequence)
  }

  /**
   * Records that the deduplication table no longer covers a client's writes up to `sequence`. Does nothing if a number
   * at least that high is already recorded.
   */
  raise(client: number, sequence: number): void {
    const floor = this.#inCurrent(client)
    if (floor !== undefined) {
      if (isAfter(sequence, floor.sequence)) floor.sequence = sequence
    } else if (!this.covers(client, sequence)) {
      this.#previous.delete(client)
      if (this.#current.size >= floorClientsMax) this.#rotate()
      this.#current.set(client, { client, sequence })
    }
  }

  all(): SequenceFloor[] {
    return [...this.#previous.values(), ...this.#current.values()]
  }

  tick(now: number): void {
    this.#rotateAt ??= now + floorKeptMs
    if (now >= this.#rotateAt) this.#rotate()
  }

  #inCurrent(client: number): SequenceFloor | undefined {
    if (this.#recent?.client !== client) this.#recent = this.#current.get(client)
    return this.#recent
  }

  #rotate(): void {
    this.#previous = this.#current
    this.#current = new Map()
    this.#recent = undefined
    this.#rotateAt = undefined
  }
}

/** Compares sequence numbers with serial number arithmetic (RFC 1982). */
function isAfter(sequence: number, other: number): boolean {
  return ((sequence - other) | 0) > 0
}
