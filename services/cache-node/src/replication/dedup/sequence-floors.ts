/**
 * Sequence floors record, for each client, the highest sequence number that the deduplication table no longer covers.
 * A write at or below its client's floor that is not in the table may have been executed already, so it is refused.
 *
 * Floors are kept in two generations. One lasts for at least `floorKeptMs`, unless `floorClientsMax` other clients
 * raise theirs first. They have to expire, because sequence numbers have 32 bits and wrap around.
 */

/** The maximum number of clients in one generation of sequence floors. */
export const floorClientsMax = 16_384
/**
 * The length of one generation of sequence floors, in milliseconds. It is short enough that no client can send 2^31
 * writes while its floor is kept.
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
   * The most recently used floor of the current generation. Consecutive writes usually come from one client, so this
   * saves Map lookups.
   */
  #recent: SequenceFloor | undefined

  /** Returns whether a write is at or below the floor of its client. */
  covers(client: number, sequence: number): boolean {
    const floor = this.#inCurrent(client) ?? this.#previous.get(client)
    return floor !== undefined && !isAfter(sequence, floor.sequence)
  }

  /** Raises the floor of a client to `sequence`, unless it is that high already. */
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
