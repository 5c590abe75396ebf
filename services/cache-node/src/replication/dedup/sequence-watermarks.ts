/**
 * A client's sequence watermark is the highest sequence number among its writes that the deduplication table no longer
 * covers. A write at or below its client's watermark that is not in the table may have been executed already, so it is
 * refused.
 *
 * Watermarks are kept in two maps, the current and the previous generation. A generation lasts for at least
 * `watermarkKeptMs`, unless it fills up with `watermarkClientsMax` clients first. Watermarks have to expire, because
 * sequence numbers have 32 bits and wrap around.
 */

/** The maximum number of clients in each of the two generations (current and previous) of `SequenceWatermarks`. */
export const watermarkClientsMax = 16_384
/**
 * How often `SequenceWatermarks` discards its older generation of client records. Sequence numbers wrap around, so a
 * client's record must expire before that client can send 2^31 more writes.
 */
export const watermarkKeptMs = 120_000

export interface SequenceWatermark {
  readonly client: number
  sequence: number
}

export class SequenceWatermarks {
  #current = new Map<number, SequenceWatermark>()
  #previous = new Map<number, SequenceWatermark>()
  #rotateAt: number | undefined
  /**
   * Caches the record of the client that was last looked up in `#current`. Consecutive writes usually come from one
   * client, so this saves Map lookups.
   */
  #recent: SequenceWatermark | undefined

  /**
   * Returns whether a write may have aged out of the deduplication table. It may have if a write from the same client
   * with an equal or higher sequence number has aged out.
   */
  covers(client: number, sequence: number): boolean {
    const watermark = this.#inCurrent(client) ?? this.#previous.get(client)
    return watermark !== undefined && !isAfter(sequence, watermark.sequence)
  }

  /**
   * Records that the deduplication table no longer covers a client's writes up to `sequence`. Does nothing if a number
   * at least that high is already recorded.
   */
  raise(client: number, sequence: number): void {
    const watermark = this.#inCurrent(client)
    if (watermark !== undefined) {
      if (isAfter(sequence, watermark.sequence)) watermark.sequence = sequence
    } else if (!this.covers(client, sequence)) {
      this.#previous.delete(client)
      if (this.#current.size >= watermarkClientsMax) this.#rotate()
      this.#current.set(client, { client, sequence })
    }
  }

  all(): SequenceWatermark[] {
    return [...this.#previous.values(), ...this.#current.values()]
  }

  tick(now: number): void {
    this.#rotateAt ??= now + watermarkKeptMs
    if (now >= this.#rotateAt) this.#rotate()
  }

  #inCurrent(client: number): SequenceWatermark | undefined {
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
