/**
 * Holds the replies of writes that change nothing, such as the addition of a member that a set already has, if they
 * have run on the entry of a write in flight (group-commit.ts). Such a reply shows that entry, so it leaves when that
 * write ends, and fails if that write fails. The key's later writes do not wait for it.
 *
 *      add x ───────────── replicated, applied ─► added
 *            add x ─ held ──────────────────────► not added
 *                  add y ─ deferred ──────────────────────── replicated, applied ─► added
 *
 * Meanwhile the command counts as an unapplied write of its client, so the client's reads and retries wait too.
 */
import type { RingholdError } from '@ringhold/sdk/protocol'
import { reduced } from '../counts.ts'
import type { DedupTable } from '../dedup/dedup-table.ts'
import type { NodeCommand } from '../node-command.ts'
import { type AcknowledgeOptions, acknowledge, type Unacknowledged } from './acknowledge.ts'
import type { CommandCallback, CommandResult } from './command-result.ts'
import type { Write } from './in-flight-write.ts'
import type { KeyQueues } from './key-queues.ts'
import { mapWithout } from './map-without.ts'

/** The memory for held replies. A command whose reply does not fit waits, and runs again after the key's writes. */
export const heldRepliesBytesMax = 4_194_304
/** The estimated memory of a held reply or error and of its command's callback, not counting the reply's value. */
export const heldOverheadBytes = 1_024

/** The result of a command, with its entry in the deduplication table, or 0 if it has none. */
interface RecordedResult {
  readonly result: CommandResult | RingholdError
  readonly dedupNumber: number
}

interface HeldReply extends RecordedResult, Unacknowledged {
  readonly client: number
  readonly bytes: number
}

export interface HeldRepliesOptions extends AcknowledgeOptions {
  readonly dedup: DedupTable
  readonly queues: KeyQueues
}

export class HeldReplies {
  bytes = 0
  readonly #options: HeldRepliesOptions
  /** The replies by the write on whose entry they rest, oldest first. */
  #replies = new Map<Write, HeldReply[]>()

  constructor(options: HeldRepliesOptions) {
    this.#options = options
  }

  /**
   * Returns whether a command's reply can be held, given the size of its value. That of a write in doubt cannot,
   * because routing.ts must see its result.
   */
  admits({ reserved }: NodeCommand, valueBytes: number): boolean {
    return reserved === 0 && this.bytes + heldOverheadBytes + valueBytes <= heldRepliesBytesMax
  }

  /** Holds a command's result until the write `base` has ended. */
  add(base: Write, { client }: NodeCommand, { result, dedupNumber }: RecordedResult, done: CommandCallback): void {
    const { location, epoch, slot } = base
    const bytes =
      heldOverheadBytes + ('outcome' in result && result.outcome.type === 'hit' ? result.outcome.value.length : 0)
    const reply = { location, epoch, done, client, result, dedupNumber, bytes }
    const replies = this.#replies.get(base)
    if (replies === undefined) this.#replies.set(base, [reply])
    else replies.push(reply)
    this.bytes += bytes
    this.#options.queues.holdReads(slot, client)
    done.waitsFor?.('replica', location)
  }

  /** Sends the replies that rest on a write, which has been applied or has failed, and still counts as in flight. */
  release(base: Write): void {
    const replies = this.bytes === 0 ? undefined : this.#replies.get(base)
    if (replies === undefined) return
    const { dedup, queues, ownership } = this.#options
    // The receiver of a reply may start another command, whose reply then joins the list.
    for (const reply of replies) {
      const isValid = base.error === undefined && base.epoch === ownership.epoch
      this.bytes = reduced(this.bytes, reply.bytes, 'the bytes of held replies')
      dedup.complete(reply.dedupNumber, isValid ? 'unchanged' : undefined)
      queues.releaseReads(base.slot, reply.client)
      acknowledge(this.#options, reply, base.error ?? reply.result)
    }
    this.#replies = mapWithout(this.#replies, base)
  }
}
