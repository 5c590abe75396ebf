/**
 * Slows down large HTTP and SDK writes while too many bytes wait for replicas or coordinators. Redis writes need no pacing, because they
 * stay in the input account until they are answered.
 *
 * Beyond its size, the account admits half as many bytes as the replicas confirm. It does not stop altogether, because
 * writes from other nodes and from Redis clients could then keep it closed.
 */

import { violated } from '@ringhold/sdk/internal/protocol'
import { type AccountUsage, type Holder, tickWaits } from './account.ts'
import { stalledExtraBytes } from './sizes.ts'

/** Replication counts as stalled if replicas confirm fewer bytes than this in a tick. */
const stalledBelowBytes = 2_097_152

type Writer = Pick<Holder, 'onAvailable'>

export class ReplicationAccount {
  readonly #bytesMax: number
  /** The writers that wait, oldest first, with the sizes of their writes. */
  readonly #waiting = new Map<Writer, { readonly bytes: number; waitedMs: number }>()
  #bytes = 0
  #longWaits = 0
  /** The bytes that may still be admitted. Writers wait while it is not positive. */
  #credit = Number.POSITIVE_INFINITY
  /** The bytes that replicas have confirmed since the last tick. It is infinite unless backpressure has lasted that long. */
  #confirmedBytes = Number.POSITIVE_INFINITY

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get usage(): AccountUsage {
    const [oldest] = this.#waiting.values()
    const waits = { waiting: this.#waiting.size, waitedMs: oldest?.waitedMs ?? 0, longWaits: this.#longWaits }
    return { bytes: this.#bytes, bytesMax: this.#bytesMax, ...waits }
  }

  /** Returns whether a write may be read now. If not, `onAvailable` is called when the writer should ask again. */
  admit(bytes: number, writer: Writer): boolean {
    if (this.#credit <= 0) {
      if (!this.#waiting.has(writer)) this.#waiting.set(writer, { bytes, waitedMs: 0 })
      return false
    }
    this.#credit -= bytes
    this.cancel(writer)
    return true
  }

  cancel(writer: Writer): void {
    this.#waiting.delete(writer)
  }

  /** Records the size of the writes that wait for other nodes. */
  setAwaitedBytes(bytes: number): void {
    if (!(bytes >= 0)) return void violated('the replication account never holds a negative number of bytes')
    const before = this.#bytes
    const limit = this.#bytesMax
    this.#bytes = bytes
    if (bytes <= limit && before <= limit) return
    this.#confirmedBytes += before <= limit ? Number.POSITIVE_INFINITY : Math.max(0, before - bytes)
    if (bytes <= limit) this.#setCredit(Number.POSITIVE_INFINITY)
    else if (before <= limit) this.#setCredit(0)
    else if (bytes < before) this.#setCredit(Math.min(stalledExtraBytes, this.#credit + (before - bytes) / 2))
  }

  /**
   * Eases the backpressure if replication has stalled, as when a replica is paused. It would otherwise also delay the
   * small commands behind a large one, until that replica times out. Call it every `tickMs`.
   */
  tick(): void {
    this.#longWaits += tickWaits(this.#waiting.values())
    const excessBytes = this.#bytes - this.#bytesMax
    const isStalled = excessBytes > 0 && this.#confirmedBytes < stalledBelowBytes
    this.#setCredit(isStalled ? Math.max(this.#credit, stalledExtraBytes - excessBytes) : this.#credit)
    this.#confirmedBytes = 0
  }

  #setCredit(bytes: number): void {
    this.#credit = bytes
    let leftBytes = bytes
    for (const [writer, wait] of this.#waiting) {
      if (leftBytes <= 0) return
      writer.onAvailable()
      leftBytes -= wait.bytes
    }
  }
}
