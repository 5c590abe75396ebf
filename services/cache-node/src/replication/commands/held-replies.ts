/**
 * Holds the replies of writes that change nothing, such as the addition of a member that a set already has, if they
 * have run on the entry of a write in flight (group-commit.ts). Such a reply reveals that entry, so it is sent only
 * when that write ends. The key's later writes do not wait for it. If that write fails or the node pauses, the command
 * has still changed nothing, so it runs again: this node routes it, or asks the client or peer that has sent it to
 * retry.
 *
 *      add x ───────────── replicated, applied ─► added
 *            add x ─ held ──────────────────────► not added
 *                  add y ─ deferred ──────────────────────── replicated, applied ─► added
 *
 * Meanwhile the command counts as an unapplied write of its client, so the client's reads and retries wait too.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { reduced } from '../counts.ts'
import type { DedupTable } from '../dedup/dedup-table.ts'
import type { NodeCommand } from '../node-command.ts'
import type { PeerRpc } from '../rpc.ts'
import { type AcknowledgeOptions, acknowledge, type Unacknowledged } from './acknowledge.ts'
import type { CommandCallback, CommandResult } from './command-result.ts'
import type { Write } from './in-flight-write.ts'
import type { KeyQueues } from './key-queues.ts'
import { mapWithout } from './map-without.ts'
import { commandBytesOf, isOrdered, newPendingCommand, type WaitingCommands } from './waiting.ts'

/** The memory for held replies. A command whose reply does not fit waits, and runs again after the key's writes. */
export const heldRepliesBytesMax = 4_194_304
/** The estimated memory of a held reply or error and of its command's callback, without the value and the command's bytes. */
export const heldOverheadBytes = 1_024

/** The result of a command, with its entry in the deduplication table, or 0 if it has none. */
interface RecordedResult {
  readonly result: CommandResult | RingholdError
  readonly dedupNumber: number
  /** The number of denied limiter calls in the result. */
  readonly denials: number
}

interface HeldReply extends RecordedResult, Unacknowledged {
  readonly client: number
  readonly bytes: number
}

export interface HeldRepliesOptions extends AcknowledgeOptions {
  readonly counters: { limiterDenials: number }
  readonly dedup: DedupTable
  readonly queues: KeyQueues
  readonly waiting: WaitingCommands
  readonly rpc: PeerRpc
}

export class HeldReplies {
  bytes = 0
  readonly #options: HeldRepliesOptions
  /** The held replies, oldest first, by the write in flight whose entry they have read. */
  #replies = new Map<Write, HeldReply[]>()

  constructor(options: HeldRepliesOptions) {
    this.#options = options
  }

  /**
   * Returns whether a command's reply can be held, given the size of its value. The reply of a write in doubt cannot be
   * held, because routing.ts must see its result. Nor can a reply to a stream without idempotency keys, because the
   * command might run again after that stream's later writes.
   */
  admits(command: NodeCommand, valueBytes: number): boolean {
    if (command.sequence === 0 && isOrdered(command, 'plain')) return false
    return command.reserved === 0 && this.bytes + this.#bytesOf(command, valueBytes) <= heldRepliesBytesMax
  }

  /** Holds a command's result until the write `base` has ended. */
  add(
    base: Write,
    command: NodeCommand,
    { result, dedupNumber, denials }: RecordedResult,
    done: CommandCallback,
  ): void {
    const { location, epoch, slot } = base
    const { client } = command
    const bytes = this.#bytesOf(
      command,
      'outcome' in result && result.outcome.type === 'hit' ? result.outcome.value.length : 0,
    )
    const own = this.#isOwn(command) ? command.kept() : undefined
    const orRetry: CommandCallback = {
      succeed: (outcome) => done.succeed(outcome),
      fail: (error) => (error === result ? done.fail(error) : this.#retry(own, done)),
    }
    const reply = { location, epoch, done: orRetry, client, result, dedupNumber, denials, bytes }
    const replies = this.#replies.get(base)
    if (replies === undefined) this.#replies.set(base, [reply])
    else replies.push(reply)
    this.bytes += bytes
    this.#options.queues.holdReads(slot, client)
    done.waitsFor?.('replica', location)
  }

  /** Sends the replies that waited for a write. It has been applied or has failed, but still counts as in flight. */
  release(base: Write): void {
    const replies = this.bytes === 0 ? undefined : this.#replies.get(base)
    if (replies === undefined) return
    const { dedup, queues, ownership, counters } = this.#options
    // The receiver of a reply may start another command, whose reply then joins the list.
    for (const reply of replies) {
      const isValid = base.error === undefined && base.epoch === ownership.epoch
      this.bytes = reduced(this.bytes, reply.bytes, 'the bytes of held replies')
      dedup.complete(reply.dedupNumber, isValid ? 'unchanged' : undefined)
      if (isValid) counters.limiterDenials += reply.denials
      queues.releaseReads(base.slot, reply.client)
      acknowledge(this.#options, reply, base.error ?? reply.result)
    }
    this.#replies = mapWithout(this.#replies, base)
  }

  /** Returns whether only this node can retry a command, as for its Redis and HTTP clients. */
  #isOwn({ client, sequence }: NodeCommand): boolean {
    return sequence === 0 || this.#options.context.isForwardingClient(client)
  }

  #bytesOf(command: NodeCommand, valueBytes: number): number {
    return heldOverheadBytes + valueBytes + (this.#isOwn(command) ? commandBytesOf(command) : 0)
  }

  /** Routes a command again if only this node can retry it. Otherwise fails it with an error that senders retry. */
  #retry(command: NodeCommand | undefined, done: CommandCallback): void {
    const { context, waiting, rpc } = this.#options
    if (command === undefined) {
      const detail = 'an earlier write of the key was interrupted, and this one has changed nothing; retry it'
      done.fail(new RingholdError('RINGHOLD_RING_UNSETTLED', { detail, node: context.self, executed: 'no' }))
      return
    }
    const { token, dueAt } = command
    const pending = newPendingCommand({ command, token, origin: 'plain', done, dueAt }, context, rpc.roundTrips)
    pending.hasLeftOrder = true
    waiting.delay(pending)
  }
}
