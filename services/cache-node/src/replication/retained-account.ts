/**
 * Counts the data that a node keeps in case it is needed (the retained account of memory/sizes.ts).
 *
 * Hints, the streams to joining nodes and the keys fetched during a sync are rare, so each has a share that it can always
 * use. Saved replies fill any space under load, so they get the rest, and the oldest make way. The shares always leave
 * space for a reply of the largest size.
 */

import { highestLimits } from '@ringhold/sdk/internal/protocol'
import { reduced } from './counts.ts'

/** The space that saved replies always have: a taken value of the largest size, and some short replies after it. */
export const replyReserveBytes = highestLimits.valueBytesMax + 65_536

export class RetainedAccount {
  /** The size that hints, streams and fetched keys may each have. */
  readonly shareBytes: number
  readonly bytes = { replies: 0, hints: 0, streams: 0, fetchedKeys: 0 }
  /** Drops the oldest saved reply, and subtracts it from `bytes`. SavedReplies sets this function. */
  dropOldestReply = (): void => {}
  readonly #bytesMax: number

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
    this.shareBytes = Math.max(0, (bytesMax - replyReserveBytes) / 3)
  }

  /** Counts new data, and drops saved replies until it fits. Stream data beyond its share displaces no replies. */
  add(user: keyof RetainedAccount['bytes'], addedBytes: number): void {
    const { bytes } = this
    bytes[user] += addedBytes
    const replyBytesMax = this.#bytesMax - bytes.hints - bytes.fetchedKeys - Math.min(bytes.streams, this.shareBytes)
    while (bytes.replies > replyBytesMax) this.dropOldestReply()
  }

  remove(user: keyof RetainedAccount['bytes'], removedBytes: number): void {
    this.bytes[user] = reduced(this.bytes[user], removedBytes, 'retained bytes')
  }
}
