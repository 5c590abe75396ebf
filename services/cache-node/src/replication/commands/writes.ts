/**
 * The coordinator's write path: replicate, apply, acknowledge.
 *
 *      check condition ─► assign version ─► send to replicas ─► first confirms: apply ─► all replied: acknowledge
 *
 * As long as a replica is available, no client can read a value that a single crash could erase. Without replicas, a
 * write is applied and acknowledged immediately.
 *
 * Unconditional writes to a key may be reordered, and the highest version wins (last-write-wins). A conditional write
 * waits until no write to its key is in flight, and later writes queue behind it. A read waits only for unapplied
 * writes from its own client (read-your-writes), except just after a stall of this node. Increments and
 * operations on one key build on each other without waiting (group-commit.ts).
 *
 * Keys are grouped into slots by a 16-bit hash. Keys that collide wait for each other, which is harmless.
 */
import { cachesMax, type Outcome, RingholdError, type Version, withUnknownOutcome } from '@ringhold/sdk/protocol'
import { type ByteRange, hash32Range } from '@ringhold/sdk/ring'
import type { Leases } from '../../leases/leases.ts'
import { absenceOf } from '../../store/content-types.ts'
import type { Change, Entry, EntryView, KeyLocation, KeyRange, WriteRefusal, WriteResult } from '../../store/store.ts'
import type { Watches } from '../../watches/watches.ts'
import type { ReplicationContext } from '../context.ts'
import type { DedupTable, IdempotencyKey } from '../dedup/dedup-table.ts'
import type { OpenRounds } from '../invalidation/open-rounds.ts'
import { ObjectPool } from '../object-pool.ts'
import type { EvictionNotices } from '../rebalance/evictions.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import { isSameKey } from '../record.ts'
import { type AcknowledgeOptions, acknowledge } from './acknowledge.ts'
import type { CommandCallback, CommandResult } from './command-result.ts'
import { type DerivedWrite, derive, isDeduplicated, isDerived, savedReplyOf } from './derive.ts'
import { GroupCommit } from './group-commit.ts'
import { type Applied, conditionHolds, needsEntry, Write } from './in-flight-write.ts'
import { LateWrites, late, unlessOverwriting } from './late-writes.ts'
import type { Counters } from './local-execution.ts'
import { mapWithout } from './map-without.ts'
import { ModifyBudget } from './modify-budget.ts'
import type { NodeCommand } from './node-command.ts'
import type { Operations } from './operation.ts'
import type { ReplicaLogs } from './replica-logs.ts'
import type { PendingCommand } from './waiting.ts'

const slots = 65_536
/**
 * The seed of the 16-bit key hash by which in-flight writes are grouped into slots. It differs from the ring's seed, so
 * that the keys of one ring token spread over all slots.
 */
const slotSeed = 0x5107
const retryAfterMs = 1_000
const accepted: Outcome = { type: 'accepted' }
const absent: Outcome = { type: 'absent' }

export interface WritesOptions extends AcknowledgeOptions {
  readonly dedup: DedupTable
  readonly openRounds: OpenRounds
  readonly leases: Leases
  readonly watches: Watches
  readonly replicas: ReplicaLogs
  readonly operations: Operations
  readonly evictions: Pick<EvictionNotices, 'notifyOverwrite'>
  readonly sync: Pick<TokenSync, 'written'>
  /** Streams applied writes to joining nodes (joining/followers.ts). */
  readonly followers: { written(location: KeyLocation & KeyRange, change: Change, key?: IdempotencyKey): void }
  readonly counters: Counters
  /** Called when a command that was queued behind a write to its key can continue. */
  readonly resume: (pending: PendingCommand) => void
}

export class Writes {
  readonly #options: WritesOptions
  readonly #context: ReplicationContext
  readonly #dedup: DedupTable
  readonly #openRounds: OpenRounds
  readonly #leases: Leases
  readonly #watches: Watches
  /** The number of in-flight writes for each 16-bit key hash (slot). */
  readonly #inFlight = new Uint32Array(slots)
  #queues = new Map<number, PendingCommand[]>()
  /**
   * The number of in-flight writes that are not yet applied to the local store, indexed by a hash of key and client.
   * `#reads` holds the reads that wait for these writes (read-your-writes).
   */
  readonly #unapplied = new Uint32Array(slots)
  #reads = new Map<number, PendingCommand[]>()
  /**
   * For each key hash (slot) with writes in flight, the newest write that was applied to the store. This record stops
   * an older write from being applied after the newer value has been evicted.
   */
  #applied = new Map<number, Write>()
  readonly #groups: GroupCommit
  readonly #budget: ModifyBudget
  readonly #late: LateWrites
  readonly #pool = new ObjectPool(() => new Write(this.#onReplicaResult))
  #size = 0
  #readsWaitUntil = Number.NEGATIVE_INFINITY

  constructor(options: WritesOptions) {
    this.#options = options
    this.#context = options.context
    this.#dedup = options.dedup
    this.#openRounds = options.openRounds
    this.#leases = options.leases
    this.#watches = options.watches
    this.#groups = new GroupCommit(options.replicas)
    this.#budget = new ModifyBudget(options.context, options.replicas)
    this.#late = new LateWrites(options.context, slots)
  }

  /**
   * Returns whether a command must wait for an in-flight write to its key, or for memory (modify-budget.ts). A retried
   * write may have to wait for its own first attempt.
   */
  mustWait(command: NodeCommand, isRetry: boolean): boolean {
    const isOrdered =
      command.condition !== undefined ||
      isRetry ||
      isDerived(command) ||
      this.#late.isLate(command) ||
      this.#wouldOvertake(command)
    if (!isOrdered && this.#queues.size === 0) return false
    const slot = slotOf(command)
    if (!isRetry && this.#pendingEntry(command) !== undefined) return false
    if (this.#budget.blocks(command)) return true
    return this.#queues.has(slot) || (isOrdered && (this.#inFlight[slot] as number) > 0)
  }

  /** Returns whether a write would reach the replicas before older writes of its key, which group commit holds back. */
  #wouldOvertake(command: NodeCommand): boolean {
    return this.#groups.isActive && this.#groups.hasDeferred(slotOf(command))
  }

  /**
   * Returns the entry that a key will have after its in-flight increments and Redis writes, as input for the next such
   * command. Returns undefined if the command must use the stored entry.
   */
  #pendingEntry(command: NodeCommand): Entry | undefined {
    if (this.#size === 0 || !isGrouped(command) || command.condition !== undefined || this.#late.isLate(command))
      return undefined
    const slot = slotOf(command)
    if (this.#queues.has(slot)) return undefined
    const { store, now } = this.#context
    const last = this.#groups.pendingEntry(command, slot, this.#inFlight[slot] as number)
    // The store may hold a newer version than the last write in flight. A write that does not wait for replicas is
    // applied immediately, so it can overtake that one.
    if (last === undefined || last.version < (store.version(command, now) ?? 0)) return undefined
    // Such a newer value may already have expired, or been invalidated or evicted.
    if (last.version < (this.#applied.get(slot)?.change.version ?? 0)) return undefined
    // Ignore the in-flight value if its key may have been deleted, cleared or invalidated since its write began.
    if (store.isInvalidated(command.cache, last) || last.version < store.floors.dropped(command.token)) return undefined
    if (last.tags !== undefined && store.floors.mayBeInvalidated(command.cache, last.version)) return undefined
    return last.expiresAt === undefined || last.expiresAt > now ? last : undefined
  }

  /**
   * Makes reads wait briefly for the writes in flight, after this node has stalled. During the stall, a replica may
   * have shown those writes to a client, which must not see the older values afterwards.
   */
  stalled(): void {
    if (this.#size > 0) this.#readsWaitUntil = this.#context.now + this.#context.settings.hedgeAfterMs
  }

  /** Returns whether a read must wait for a write to its key, such as an earlier one from the same client. */
  mustReadWait(command: NodeCommand): boolean {
    const { client, token } = command
    if (this.#size === 0 || !this.#options.ownership.hasWritesInFlight(token)) return false
    const slot = slotOf(command)
    if (this.#context.now < this.#readsWaitUntil && (this.#inFlight[slot] as number) > 0) return true
    if (client === 0) return false
    if ((this.#unapplied[clientSlotOf(slot, client)] as number) > 0) return true
    return this.#queues.get(slot)?.some(({ command }) => command.client === client && command.isWrite) ?? false
  }

  /**
   * Queues a command until the in-flight writes to its key complete. A read waits only until its own client's writes
   * are applied.
   */
  queue(pending: PendingCommand): void {
    const { client, isWrite } = pending.command
    const slot = slotOf(pending.command)
    const clientSlot = clientSlotOf(slot, client)
    pending.done.waitsFor?.('replica', pending.command)
    if (isWrite || this.#unapplied[clientSlot] === 0) enqueue(this.#queues, slot, pending)
    else enqueue(this.#reads, clientSlot, pending)
    // Without a write in flight, only the budget can resume this queue.
    if (this.#inFlight[slot] === 0) this.#budget.waiting.add(slot)
  }

  /**
   * Starts a write. Returns its result if it waits for no replica; otherwise returns undefined and calls `done` later.
   * Returns 'must-wait' if in-flight writes to its key must finish first. Throws if the write is refused.
   */
  begin(command: NodeCommand, done: CommandCallback): CommandResult | 'must-wait' | undefined {
    const replicas = this.#options.replicas.of(command.token)
    if (command.condition !== undefined) {
      const failed = this.checkCondition(command)
      if (failed !== undefined) return this.#unchanged(command, failed)
    }
    const pendingEntry = this.#pendingEntry(command)
    const reserved = command.reserved > 0 ? this.#checkInDoubt(command, pendingEntry) : 0
    const newer = this.#late.isLate(command) ? this.#late.newerVersion(command, slotOf(command)) : undefined
    if (newer !== undefined && command.guard?.version !== unlessOverwriting.version) return this.#resultOf(late(newer))
    const derived = isDerived(command) ? this.#derive(command, pendingEntry) : undefined
    if (derived === 'must-wait') return derived
    if (derived !== undefined && 'type' in derived) return this.#unchanged(command, derived)
    if (newer !== undefined && (derived === undefined ? command.type === 'set' : derived.effect === 'overwrite'))
      return this.#resultOf(late(newer))
    if (replicas.length > 0) this.#admit(command)
    const write = this.#newWrite(command, derived, reserved)
    // The store prefetches a command's key only if the write has no replicas.
    if (replicas.length === 0) write.location.ticket = command.ticket
    write.isGrouped = isGrouped(command)
    if (replicas.length > 0 && !write.isGrouped) this.#options.replicas.send(write, replicas)
    const { ack } = command
    if (write.isGrouped ? !this.#groups.add(write) : write.pendingReplicas === 0) {
      const outcome = this.#applyNow(write)
      this.#options.evictions.notifyOverwrite(write.location, write.change, replicas.length > 0)
      this.#release(write)
      return this.#resultOf(ack === 'none' ? accepted : outcome)
    }
    this.#trackInFlight(write)
    if (ack !== undefined) return this.#resultOf(ack === 'none' ? accepted : this.#applyNow(write))
    write.done = done
    done.waitsFor?.('replica', write.location)
    return undefined
  }

  /**
   * Returns the result of a write that has changed nothing, and records it for retries. The retry of a `take` that has
   * missed would otherwise take the value of the client's next `set`. A Redis connection sends one write of a key at a
   * time, so its operations and guarded writes need no record.
   */
  #unchanged(command: NodeCommand, outcome: Outcome): CommandResult {
    if (isDeduplicated(command) && command.operation === undefined && command.guard === undefined) {
      const version = outcome.type === 'condition-failed' ? outcome.version : undefined
      this.#dedup.add(command, command.token, version ?? 0, 'unchanged')
    }
    return this.#resultOf(outcome)
  }

  #derive(command: NodeCommand, pending: Entry | undefined): DerivedWrite | Outcome | 'must-wait' {
    if (command.operation !== undefined) return this.#options.operations.derive(command, pending)
    const { store, now } = this.#context
    const entry = pending ?? this.#entryToModify(command)
    const derived = derive(command, entry, now)
    if (command.type !== 'take' && command.type !== 'get-and-touch') return derived
    const ofCache = this.#options.counters.cacheReads.of(command.cache)
    if ('entry' in derived) ofCache.total.hits++
    else ofCache.addMisses(entry === undefined ? (store.missReason(command, now) ?? 'never') : absenceOf(entry), 1)
    return derived
  }

  /**
   * Returns the stored entry on which a read-modify-write command builds. An entry that an invalidation in progress is
   * about to delete counts as absent, because a new version would let the entry survive (see open-rounds.ts).
   */
  #entryToModify(command: NodeCommand): Entry | undefined {
    const { store, now } = this.#context
    const entry = store.read(command, now)
    if (entry === undefined || command.type === 'take') return entry
    const inheritedUpTo = this.#options.ownership.inheritedUpTo(command.token)
    return this.#openRounds.coversInherited(command.cache, entry, inheritedUpTo) ? undefined : entry
  }

  /**
   * Checks a retried write that another node may already have executed. If the key has not changed since the first
   * attempt, the retry runs with the version reserved for that attempt. If the key has changed, the first attempt may
   * be the cause, so this method throws an error with an unknown outcome. Returns the version to use, or 0 for a
   * new one.
   */
  #checkInDoubt(command: NodeCommand, pendingEntry: Entry | undefined): Version {
    const { ownership } = this.#options
    const { clock, now, wallMs } = this.#context
    const { token, type, reserved } = command
    const heldMs = ownership.state(token) === 'held' ? now - ownership.heldSince(token) : 0
    const last = Math.max(this.#context.lastVersion(command), pendingEntry?.version ?? 0)
    // If this node has coordinated the token since before the write was forwarded, it would have seen any earlier
    // execution.
    const isNew = heldMs > clock.agoMs(reserved, wallMs)
    if (last < reserved && !isNew) return reserved
    // Touching an entry twice is harmless.
    if (isNew || type === 'touch' || type === 'get-and-touch') return 0
    const detail =
      'an earlier attempt may have executed this write, and the key has changed since; read the key to check'
    throw new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: this.#context.self })
  }

  /**
   * Returns the outcome of a conditional command whose precondition fails, or undefined if the command may run. A
   * missing key takes precedence over a failed precondition, as in RFC 9110 §13.2.1.
   */
  checkCondition(command: NodeCommand): Outcome | undefined {
    const { type, condition, tags } = command
    // A client that refreshes a stale value passes that value's version, so version conditions also see stale entries.
    const present = this.#context.currentVersion(command, condition?.type === 'version' ? 'kept' : 'fresh')
    if (type === 'delete' && present === undefined) return absent
    if (needsEntry(type) && present === undefined) return undefined
    const { now } = this.#context
    const hasLease = condition?.type === 'lease' && this.#leases.isValid(command, condition.versions[0], now, tags)
    if (condition === undefined || hasLease || conditionHolds(condition, present)) return undefined
    return { type: 'condition-failed', version: present }
  }

  #newWrite(command: NodeCommand, derived: DerivedWrite | undefined, reserved: Version): Write {
    const write = this.#pool.take()
    const change = this.#change(command, derived, reserved, write.entry)
    write.start(command, change)
    write.epoch = this.#options.ownership.epoch
    write.slot = slotOf(command)
    write.derived = derived
    if (isDeduplicated(command)) {
      write.sequence = command.sequence
      write.savedReply = savedReplyOf(derived, change.version)
      write.dedupNumber = this.#dedup.add(write, command.token, change.version, 'in-flight')
    }
    return write
  }

  /** Returns the object of a plain `set` to the pool, unless the write has failed or is still referred to. */
  #release(write: Write): void {
    const isPlain = write.change === write.entry && write.largeRecord === undefined
    if (!isPlain || !write.isReusable || write.error !== undefined) return
    write.clear()
    this.#pool.give(write)
  }

  /** Builds the entry or tombstone that a command writes, and assigns its version. A plain `set` fills in `entry`. */
  #change(command: NodeCommand, derived: DerivedWrite | undefined, reserved: Version, entry: EntryView): Change {
    const { store, now, settings } = this.#context
    const version = reserved || this.#context.clock.next(this.#context.wallMs)
    if (derived?.effect === 'touch') {
      const before = this.#pendingEntry(command)?.version ?? store.version(command, now)
      this.#late.touched(slotOf(command), version, before ?? version)
    }
    if (derived?.entry !== undefined) return { type: 'entry', version, ...derived.entry }
    if (derived !== undefined || command.type !== 'set')
      return { type: 'tombstone', version, keptUntil: now + settings.tombstoneGraceMs }
    entry.pointAt(command)
    entry.version = version
    entry.expiresAt = command.ttlMs === undefined ? undefined : now + command.ttlMs
    return entry
  }

  #admit({ type }: NodeCommand): void {
    const { writesMax, extraDeletesMax } = this.#context.settings
    if (this.#size < writesMax + (type === 'delete' ? extraDeletesMax : 0)) return
    const detail = `too many writes (${this.#size}) are waiting for replicas; retry later`
    throw new RingholdError('RINGHOLD_OVERLOADED', { detail, node: this.#context.self, retryAfterMs })
  }

  #trackInFlight(write: Write): void {
    const { slot, client } = write
    this.#size++
    write.isTracked = true
    this.#budget.count(write, 1)
    this.#inFlight[slot] = (this.#inFlight[slot] as number) + 1
    if (client !== 0) {
      const clientSlot = clientSlotOf(slot, client)
      this.#unapplied[clientSlot] = (this.#unapplied[clientSlot] as number) + 1
    }
    this.#options.ownership.writeBegan(write.location.token)
  }

  /**
   * Handles a replica's reply to a write, or its timeout. Applies the write locally once the first replica has stored
   * it, and acknowledges it to the client once every replica has replied or timed out.
   */
  readonly #onReplicaResult = (write: Write, isStored: boolean): void => {
    if (isStored || write.pendingReplicas === 0) this.#apply(write)
    if (write.pendingReplicas > 0) return
    acknowledge(this.#options, write, this.#acknowledgement)
    if (write.error === undefined)
      this.#options.evictions.notifyOverwrite(write.location, write.change, write.copies < 2)
    this.#untrack(write)
    this.#release(write)
  }

  readonly #acknowledgement = (write: Write): CommandResult => this.#resultOf(outcomeOf(write))

  #untrack(write: Write): void {
    const { slot, location } = write
    this.#size--
    this.#inFlight[slot] = (this.#inFlight[slot] as number) - 1
    if (write.isGrouped) this.#groups.ended(write)
    this.#options.ownership.writeEnded(location.token)
    if (this.#inFlight[slot] === 0 && this.#applied.size > 0) this.#applied = mapWithout(this.#applied, slot)
    this.#budget.count(write, -1)
    // Resume the other keys first, so that a hot key cannot keep the budget to itself.
    if (this.#budget.waiting.size > 0) this.#resumeWhileBudgetLasts()
    this.#resumeQueue(slot)
  }

  #resumeWhileBudgetLasts(): void {
    for (const slot of this.#budget.waiting) {
      if (this.#budget.isFull) return
      this.#budget.waiting.delete(slot)
      this.#resumeQueue(slot)
    }
  }

  #resumeQueue(slot: number): void {
    const queue = this.#inFlight[slot] === 0 && this.#queues.size > 0 ? this.#queues.get(slot) : undefined
    if (queue === undefined) return
    this.#queues = mapWithout(this.#queues, slot)
    for (const pending of queue) this.#options.resume(pending)
  }

  /** Applies a write without waiting for its replicas, and returns its outcome. Throws if the store refuses it. */
  #applyNow(write: Write): Outcome {
    this.#apply(write)
    if (write.error !== undefined) throw write.error
    return outcomeOf(write)
  }

  /** Applies a write to the local store, unless that has been tried already. A refusal is recorded in `write.error`. */
  #apply(write: Write): void {
    if (write.applied !== undefined || write.error !== undefined) return
    const { location, change } = write
    try {
      if (change.type === 'tombstone') write.applied = this.#writeTombstone(location, change)
      else if (this.#isSuperseded(write) || this.#isInvalidated(write)) write.applied = this.#stored('stale')
      else write.applied = this.#put(location.token, location, change)
    } catch (error) {
      // A replica may have applied a write that was sent to it, so the outcome of such a write is unknown.
      write.error =
        write.isTracked && error instanceof RingholdError ? withUnknownOutcome(error) : (error as RingholdError)
    }
    this.#dedup.complete(write.dedupNumber, write.applied)
    if (write.isTracked && write.client !== 0) this.#resumeClientReads(write)
    if (write.error !== undefined) return
    this.#keyChanged(location)
    this.#options.followers.written(location, change, write.idempotencyKey)
    this.#noteApplied(write)
  }

  /** Resumes the reads that were waiting for this write from the same client, now that it is applied or has failed. */
  #resumeClientReads({ slot, client }: Write): void {
    const clientSlot = clientSlotOf(slot, client)
    this.#unapplied[clientSlot] = (this.#unapplied[clientSlot] as number) - 1
    if (this.#reads.size === 0 || this.#unapplied[clientSlot] !== 0) return
    const reads = this.#reads.get(clientSlot) ?? []
    this.#reads = mapWithout(this.#reads, clientSlot)
    for (const pending of reads) this.#options.resume(pending)
  }

  #noteApplied(write: Write): void {
    if (this.#size === 0) return
    const { slot, isTracked } = write
    const otherWrites = (this.#inFlight[slot] as number) - (isTracked ? 1 : 0)
    if (otherWrites === 0 || this.#hasNewerApplied(slot, write)) return
    if (!isTracked) write.location.detach()
    write.isReusable = false
    this.#applied.set(slot, write)
  }

  /** Returns whether a newer version of the write's key was applied while the write was in flight. */
  #hasNewerApplied(slot: number, { change, location }: Write): boolean {
    const last = this.#applied.get(slot)
    return last !== undefined && last.change.version > change.version && isSameKey(last.location, location)
  }

  /**
   * Returns whether a newer write to the same key overtook this one. The store alone cannot tell, because the newer
   * value may have been evicted.
   */
  #isSuperseded(write: Write): boolean {
    return write.isTracked && this.#applied.size > 0 && this.#hasNewerApplied(write.slot, write)
  }

  /** Returns whether a read-modify-write is based on a value that was invalidated while the write was in flight. */
  #isInvalidated({ derived, location, change }: Write): boolean {
    const { store } = this.#context
    if (derived === undefined || change.type !== 'entry' || change.tags === undefined) return false
    return store.floors.mayBeInvalidated(location.cache, change.version)
  }

  #put(token: number, key: KeyRange, entry: Entry): Applied {
    const { store, now } = this.#context
    return this.#stored(store.writeIfNewer(token, key, entry, now))
  }

  #stored(written: WriteResult | 'stale'): Applied {
    const type = written === 'stale' ? 'replaced' : written
    if (type !== 'created' && type !== 'replaced') throw refusal(type)
    this.#options.counters.sets++
    return type
  }

  #writeTombstone(location: KeyLocation, tombstone: Change & { type: 'tombstone' }): Applied {
    const { store, now } = this.#context
    const type = this.#context.currentVersion(location) === undefined ? 'absent' : 'deleted'
    const applied = store.apply(location, tombstone, now)
    if (applied !== 'applied' && applied !== 'stale') throw refusal(applied)
    if (type === 'deleted') this.#options.counters.deletes++
    return type
  }

  /**
   * Handles a written or deleted key: stops a running sync and loading clients from storing older values for it, and
   * invalidates it in near caches.
   */
  #keyChanged(location: KeyLocation): void {
    this.#options.sync.written(location)
    this.#leases.changed(location)
    this.#watches.changed(location)
  }

  #resultOf(outcome: Outcome): CommandResult {
    return { outcome, by: this.#context.self }
  }
}

/** Returns the reply for an applied write, with the current number of copies. */
function outcomeOf({ applied, change: { version }, derived, copies }: Write): Outcome {
  return derived?.outcome(version, copies) ?? { type: applied as Applied, version, copies }
}

/** Returns whether a write can be replicated in one group with other updates of its key (group-commit.ts). */
function isGrouped({ type, operation }: NodeCommand): boolean {
  return type === 'increment' || operation !== undefined
}

function enqueue(queues: Map<number, PendingCommand[]>, slot: number, pending: PendingCommand): void {
  const queue = queues.get(slot)
  if (queue === undefined) queues.set(slot, [pending])
  else queue.push(pending)
}

function clientSlotOf(slot: number, client: number): number {
  return (slot + Math.imul(client | 0, 0x9e3779b1)) & (slots - 1)
}

function slotOf(key: ByteRange): number {
  return hash32Range(key, slotSeed) & (slots - 1)
}

function refusal(why: WriteRefusal): RingholdError {
  switch (why) {
    case 'full':
      return new RingholdError('RINGHOLD_OVERLOADED', {
        detail: 'out of memory: the node cannot free enough space for this write',
      })
    case 'too-large':
      return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
        detail: "the value is larger than the node's memory limit",
      })
    case 'caches':
      return new RingholdError('RINGHOLD_BAD_CACHE', {
        detail: `the node has ${cachesMax} caches already, which is the limit; use an existing cache with a key prefix`,
      })
  }
}
