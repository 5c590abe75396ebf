/**
 * Orders the commands on each key. It counts the writes in flight, and holds the commands that must wait for them.
 *
 * Unconditional writes to a key may be reordered, and the highest version wins (last-write-wins). A write that depends
 * on the entry waits until no write to its key is in flight, unless it can build on those (group-commit.ts). Later
 * writes queue behind it. A read waits only for unapplied writes from its own client (read-your-writes), except just
 * after a stall of this node.
 *
 * Keys are assigned to slots by a 16-bit hash. Keys that collide wait for each other, which is harmless.
 */
import { type ByteRange, hash32Range } from '@ringhold/sdk/ring'
import { EntryHead } from '../../store/entry-head.ts'
import type { ReplicationContext } from '../context.ts'
import { reduced } from '../counts.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { isDerived, isOfKeyBatch } from './derive.ts'
import type { Draft } from './draft.ts'
import type { Write } from './in-flight-write.ts'
import type { LargeValues } from './large-values.ts'
import { mapWithout } from './map-without.ts'
import type { ReplicaLogs } from './replica-logs.ts'
import type { PendingCommand } from './waiting.ts'

export const slots = 65_536
/** It differs from the ring's seed, so that the keys of one ring token spread over all slots. */
const slotSeed = 0x5107
/** The reply of a key batch counts like a large value if it is longer than this. */
const shortReplyBytes = 1_024

export interface KeyQueuesOptions {
  readonly context: ReplicationContext
  readonly ownership: Ownership
  readonly replicas: ReplicaLogs
  readonly largeValues: LargeValues
  /** Called when a queued command can continue. */
  readonly resume: (pending: PendingCommand) => void
}

export class KeyQueues {
  /** The number of writes in flight. */
  writes = 0
  /** Whether several commands that have waited for one key are being resumed, which shows that the key is busy. */
  isResumingMany = false
  readonly budget: ModifyBudget
  readonly #options: KeyQueuesOptions
  /** The writes in flight of each slot, and the commands that wait for them or for the budget. */
  readonly #inFlight = new Uint32Array(slots)
  #queues = new Map<number, PendingCommand[]>()
  /** Those of each slot's writes in flight that have been applied, or have failed. */
  readonly #applied = new Uint32Array(slots)
  /** The writes in flight that are not applied yet, and the reads that wait for them, by a hash of slot and client. */
  readonly #unapplied = new Uint32Array(slots)
  #reads = new Map<number, PendingCommand[]>()
  #readsWaitUntil = Number.NEGATIVE_INFINITY

  constructor(options: KeyQueuesOptions) {
    this.#options = options
    this.budget = new ModifyBudget(options)
  }

  /** The number of queues that hold commands. */
  get size(): number {
    return this.#queues.size + this.#reads.size
  }

  writesIn(slot: number): number {
    return this.#inFlight[slot] as number
  }

  /** Returns whether the store may hold a write of this slot that is still in flight. */
  hasApplied(slot: number): boolean {
    return (this.#applied[slot] as number) > 0
  }

  hasQueue(slot: number): boolean {
    return this.#queues.has(slot)
  }

  /** Returns whether a write must wait. `isOrdered` says that it cannot run beside the writes in flight to its key. */
  mustWriteWait(command: NodeCommand, isOrdered: boolean): boolean {
    if (!isOrdered && this.#queues.size === 0) return false
    if (this.budget.blocks(command)) return true
    const slot = slotOf(command)
    return this.#queues.has(slot) || (isOrdered && this.writesIn(slot) > 0)
  }

  /** Returns whether a read must wait for a write to its key, such as an earlier one from the same client. */
  mustReadWait(command: NodeCommand): boolean {
    const { client, token } = command
    if (this.writes === 0 || !this.#options.ownership.hasWritesInFlight(token)) return false
    const slot = slotOf(command)
    if (this.#options.context.now < this.#readsWaitUntil && this.writesIn(slot) > 0) return true
    if (client === 0) return false
    if ((this.#unapplied[clientSlotOf(slot, client)] as number) > 0) return true
    return this.#queues.get(slot)?.some(({ command }) => command.client === client && command.isWrite) ?? false
  }

  /**
   * Makes reads wait briefly for the writes in flight, after this node has stalled. During the stall, a replica may
   * have shown those writes to a client, which must not see the older values afterwards.
   */
  stalled(): void {
    const { now, settings } = this.#options.context
    if (this.writes > 0) this.#readsWaitUntil = now + settings.hedgeAfterMs
  }

  /** Queues a command that must wait. A read waits only until its own client's writes are applied. */
  add(pending: PendingCommand): void {
    const { client, isWrite } = pending.command
    const slot = slotOf(pending.command)
    const clientSlot = clientSlotOf(slot, client)
    pending.done.waitsFor?.('replica', pending.command)
    if (isWrite || this.#unapplied[clientSlot] === 0) enqueue(this.#queues, slot, pending)
    else enqueue(this.#reads, clientSlot, pending)
    // Without a write in flight, only the budget can resume this queue.
    if (this.writesIn(slot) === 0) this.budget.waiting.add(slot)
  }

  /** Counts a write that waits for replicas. `writeApplied` and `writeEnded` must follow, once each. */
  writeBegan(write: Write): void {
    const { slot, client } = write
    this.writes++
    this.budget.count(write, 1)
    this.#inFlight[slot] = this.writesIn(slot) + 1
    this.holdReads(slot, client)
  }

  /** Makes a client's reads of a slot wait until `releaseReads`. A write of the slot must be in flight meanwhile. */
  holdReads(slot: number, client: number): void {
    if (client === 0) return
    const clientSlot = clientSlotOf(slot, client)
    this.#unapplied[clientSlot] = (this.#unapplied[clientSlot] as number) + 1
  }

  /** Resumes the reads that were waiting for a write from the same client, now that it is applied or has failed. */
  writeApplied({ slot, client }: Write): void {
    this.#applied[slot] = (this.#applied[slot] as number) + 1
    this.releaseReads(slot, client)
  }

  releaseReads(slot: number, client: number): void {
    if (client === 0) return
    const clientSlot = clientSlotOf(slot, client)
    this.#unapplied[clientSlot] = reduced(this.#unapplied[clientSlot] as number, 1, "a client's unapplied writes")
    if (this.#reads.size === 0 || this.#unapplied[clientSlot] !== 0) return
    const reads = this.#reads.get(clientSlot) ?? []
    this.#reads = mapWithout(this.#reads, clientSlot)
    for (const pending of reads) this.#options.resume(pending)
  }

  writeEnded(write: Write): void {
    this.writes = reduced(this.writes, 1, 'the writes in flight')
    this.#inFlight[write.slot] = reduced(this.writesIn(write.slot), 1, "a key's writes in flight")
    this.#applied[write.slot] = reduced(this.#applied[write.slot] as number, 1, "a key's applied writes in flight")
    this.budget.count(write, -1)
  }

  /** Resumes the commands that can continue after a write or a confirmation of this slot has ended. */
  resumeAfter(slot: number): void {
    // Resume the other keys first, so that a hot key cannot keep the budget to itself.
    if (this.budget.waiting.size > 0) this.#resumeWhileBudgetLasts()
    this.#resumeQueue(slot)
  }

  #resumeWhileBudgetLasts(): void {
    const { budget } = this
    for (const slot of budget.waiting) {
      if (budget.isFull) return
      budget.waiting.delete(slot)
      this.#resumeQueue(slot)
    }
  }

  #resumeQueue(slot: number): void {
    const queue = this.writesIn(slot) === 0 && this.#queues.size > 0 ? this.#queues.get(slot) : undefined
    if (queue === undefined) return
    this.#queues = mapWithout(this.#queues, slot)
    const { isResumingMany } = this
    this.isResumingMany = queue.length > 1
    try {
      for (const pending of queue) this.#options.resume(pending)
    } finally {
      this.isResumingMany = isResumingMany
    }
  }
}

/**
 * Makes read-modify-writes on large values wait while the replication account is full. Backpressure on input bounds
 * plain writes, but a touch or an `HSET` of a few bytes holds the whole value until it ends. One of them may always
 * be in flight, so that plain writes cannot starve them. Commands on small values, such as counters, never wait.
 * The confirmation of a large value counts like a write of it, because a replica may need the whole value.
 * So does a key batch with a long reply, because it can return a small value many times.
 */
class ModifyBudget {
  /** The key hashes (slots) whose queued commands wait for the account, oldest first. */
  readonly waiting = new Set<number>()
  readonly #context: ReplicationContext
  readonly #replicas: ReplicaLogs
  readonly #largeValues: LargeValues
  readonly #head = new EntryHead({ isPeek: true })
  /** The number of large read-modify-writes and confirmations in flight. */
  inFlight = 0
  /** The size of the values of those confirmations. */
  #confirmedBytes = 0
  /** The size of the long replies of key batches in flight. */
  #replyBytes = 0

  constructor({ context, replicas, largeValues }: KeyQueuesOptions) {
    this.#context = context
    this.#replicas = replicas
    this.#largeValues = largeValues
  }

  /** Whether another large read-modify-write would have to wait. */
  get isFull(): boolean {
    return this.inFlight > 0 && this.#isFullBeside(0)
  }

  /**
   * Returns whether a write may build on a draft. A hot value may have two buffers while it alone fills the account, but
   * it begins no further draft while other keys wait for the account.
   */
  admitsAfter({ isOpen, needsCopy, value }: Draft): boolean {
    if (isOpen || value.length < this.#context.settings.largeModifiedBytes) return true
    return this.waiting.size === 0 && !(needsCopy && this.#isFullBeside(value.heldBytes))
  }

  #isFullBeside(ownBytes: number): boolean {
    const bytes = this.#replicas.unreplicatedBytes + this.#largeValues.heldBytes + this.#confirmedBytes - ownBytes
    return bytes + this.#replyBytes >= this.#context.settings.replicationBytesMax
  }

  /** Returns whether a command would modify a large value while the account is full. */
  blocks(command: NodeCommand): boolean {
    if (!this.isFull || !isDerived(command)) return false
    const { store, now, settings } = this.#context
    const head = this.#head
    return store.readInto(command.token, command, now, head) === 'hit' && head.length >= settings.largeModifiedBytes
  }

  /** Returns whether a key batch that would write, and has a reply of this size, must wait and run again. */
  blocksBatch(replyBytes: number): boolean {
    return replyBytes > shortReplyBytes && this.isFull
  }

  /** Returns whether the confirmation of a value of this size must wait before it begins. */
  blocksConfirmation(valueBytes: number): boolean {
    return valueBytes >= this.#context.settings.largeModifiedBytes && this.isFull
  }

  /** Counts a confirmation that begins (1) or ends (-1), if its value is large. */
  countConfirmation(valueBytes: number, step: 1 | -1): void {
    if (valueBytes < this.#context.settings.largeModifiedBytes) return
    this.inFlight = reduced(this.inFlight, -step, 'large read-modify-writes')
    this.#confirmedBytes = reduced(this.#confirmedBytes, -step * valueBytes, 'the bytes of confirmations')
  }

  /** Counts a write that begins (1) or ends (-1), if it is a read-modify-write with a large new value or reply. */
  count(write: Write, step: 1 | -1): void {
    const { change, derived } = write
    if (derived === undefined) return
    const { returnedBytes = 0 } = derived
    const hasLongReply = returnedBytes > shortReplyBytes && isOfKeyBatch(derived)
    if (hasLongReply) this.#replyBytes = reduced(this.#replyBytes, -step * returnedBytes, 'the replies of key batches')
    if (step === 1) {
      const bytes = (change.type === 'entry' ? change.value.length : 0) + returnedBytes
      write.isLarge = hasLongReply || bytes >= this.#context.settings.largeModifiedBytes
    }
    if (write.isLarge) this.inFlight = reduced(this.inFlight, -step, 'large read-modify-writes')
  }
}

export function slotOf(key: ByteRange): number {
  return hash32Range(key, slotSeed) & (slots - 1)
}

function clientSlotOf(slot: number, client: number): number {
  return (slot + Math.imul(client | 0, 0x9e3779b1)) & (slots - 1)
}

function enqueue(queues: Map<number, PendingCommand[]>, slot: number, pending: PendingCommand): void {
  const queue = queues.get(slot)
  if (queue === undefined) queues.set(slot, [pending])
  else queue.push(pending)
}
