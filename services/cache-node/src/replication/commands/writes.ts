/**
 * The coordinator's write path: replicate, apply, acknowledge.
 *
 *      check condition ─► assign version ─► send to replicas ─► first confirms: apply ─► all replied: acknowledge
 *
 * As long as a replica is available, no client can read a value that a single crash could erase. Without replicas, a
 * write is applied and acknowledged immediately.
 *
 * key-queues.ts holds the commands that must wait for the writes in flight to their key. Most writes of a busy
 * key build on each other without waiting (group-commit.ts), also if they change nothing (held-replies.ts).
 */
import {
  assert,
  cachesMax,
  keepsExpiry,
  type Outcome,
  RingholdError,
  staleMsOf,
  type Version,
  withStalePeriod,
  withUnknownOutcome,
} from '@ringhold/sdk/internal/protocol'
import type { Leases } from '../../leases/leases.ts'
import { absenceOf, freshOf } from '../../store/content-types.ts'
import type { Change, Entry, EntryView, KeyLocation, WriteRefusal, WriteResult } from '../../store/store.ts'
import type { Watches } from '../../watches/watches.ts'
import type { ReplicationContext } from '../context.ts'
import type { DedupTable } from '../dedup/dedup-table.ts'
import { RefusedWrites } from '../dedup/refused-writes.ts'
import type { UnconfirmedWrites } from '../dedup/unconfirmed-writes.ts'
import type { OpenRounds } from '../invalidation/open-rounds.ts'
import type { Followers } from '../joining/followers.ts'
import type { NodeCommand } from '../node-command.ts'
import { ObjectPool } from '../object-pool.ts'
import type { EvictionNotices } from '../rebalance/evictions.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import { isSameKey } from '../record.ts'
import type { KeyVersion } from '../wire/messages.ts'
import { type AcknowledgeOptions, acknowledge } from './acknowledge.ts'
import type { CommandCallback, CommandResult } from './command-result.ts'
import {
  type DerivedWrite,
  derive,
  isDeduplicated,
  isDerived,
  isOfKeyBatch,
  isTypedWrite,
  savedReplyOf,
} from './derive.ts'
import { Draft } from './draft.ts'
import {
  alwaysUsesGroupCommit,
  GroupCommit,
  mayBuildOnPending,
  type PendingEntry,
  unlessDeleted,
} from './group-commit.ts'
import type { HeldReplies } from './held-replies.ts'
import { checkIsUpdate, type InDoubtOptions, repetitionOf } from './in-doubt.ts'
import { type Applied, failedCondition, Write } from './in-flight-write.ts'
import { type KeyQueues, slotOf, slots } from './key-queues.ts'
import { LateWrites, late, unlessOverwriting } from './late-writes.ts'
import type { Counters } from './local-execution.ts'
import { mapWithout } from './map-without.ts'
import type { Operations, UnchangedReply } from './operation.ts'
import type { ReplicaLogs } from './replica-logs.ts'

const retryAfterMs = 1_000
const accepted: Outcome = { type: 'accepted' }

/** A write to send, or what `Writes.begin` returns for a command that writes nothing. */
type Prepared = Write | CommandResult | 'must-wait' | undefined

export interface WritesOptions extends AcknowledgeOptions, InDoubtOptions {
  readonly dedup: DedupTable
  readonly unconfirmed: UnconfirmedWrites
  readonly openRounds: OpenRounds
  readonly leases: Leases
  readonly watches: Watches
  readonly replicas: ReplicaLogs
  readonly operations: Operations
  readonly evictions: Pick<EvictionNotices, 'notifyOverwrite'>
  readonly sync: Pick<TokenSync, 'written'>
  /** Streams applied writes to joining nodes (joining/followers.ts). */
  readonly followers: Pick<Followers, 'written'>
  readonly counters: Counters
  readonly queues: KeyQueues
  readonly heldReplies: HeldReplies
}

export class Writes {
  readonly #options: WritesOptions
  readonly #context: ReplicationContext
  readonly #queues: KeyQueues
  /**
   * For each key hash (slot) with writes in flight, the newest write that was applied to the store. This record stops
   * an older write from being applied after the newer value has been evicted.
   */
  #applied = new Map<number, KeyVersion>()
  readonly #groupCommit: GroupCommit
  readonly #late: LateWrites
  readonly #refused: RefusedWrites
  readonly #pool = new ObjectPool(() => new Write(this.#onReplicaResult))

  constructor(options: WritesOptions) {
    this.#options = options
    this.#context = options.context
    this.#queues = options.queues
    this.#groupCommit = new GroupCommit(options.replicas)
    this.#late = new LateWrites(options.context, slots)
    this.#refused = new RefusedWrites(options)
  }

  /**
   * Returns whether a command must wait for an in-flight write to its key, or for memory (`ModifyBudget`). A retried
   * write may have to wait for its own first attempt.
   */
  mustWait(command: NodeCommand, isRetry: boolean): boolean {
    if (!isRetry && this.#pendingEntry(command) !== undefined) return false
    const isOrdered =
      command.condition !== undefined ||
      isRetry ||
      isDerived(command) ||
      this.#late.isLate(command) ||
      this.#groupCommit.hasDeferred(command)
    return this.#queues.mustWriteWait(command, isOrdered)
  }

  /**
   * Starts a write. Returns its result if it waits for no replica; otherwise returns undefined and calls `done` later.
   * Returns 'must-wait' if in-flight writes to its key must finish first. Throws if the write is refused.
   */
  begin(command: NodeCommand, done: CommandCallback): CommandResult | 'must-wait' | undefined {
    assert(this.#options.ownership.holds(command.token), 'only the coordinator of a key begins a write')
    const write = command.operation === undefined ? this.#prepare(command, done) : this.#prepareOperation(command, done)
    if (!(write instanceof Write)) return write
    if (!this.#sendToReplicas(write, command)) return this.#completeAlone(write, command)
    this.#track(write)
    if (command.ack !== undefined) return this.#resultOf(command.ack === 'none' ? accepted : this.#applyNow(write))
    // `#onReplicaResult` applies and acknowledges the write.
    write.done = done
    done.waitsFor?.('replica', write.location)
    return undefined
  }

  #prepareOperation(command: NodeCommand, done: CommandCallback): Prepared {
    try {
      return this.#prepare(command, done)
    } finally {
      this.#options.operations.release()
    }
  }

  /** Computes a command's change and assigns its version. Returns the result instead if there is nothing to write. */
  #prepare(command: NodeCommand, done: CommandCallback): Prepared {
    const pendingEntry = this.#pendingEntry(command)
    const failed = command.condition === undefined ? undefined : this.checkCondition(command, pendingEntry)
    if (failed !== undefined) return this.#unchanged(command, { outcome: failed }, pendingEntry, done)
    const repetition = command.reserved > 0 ? repetitionOf(this.#options, command, pendingEntry?.version) : 'new'
    const reserved = repetition === 'reserved' ? command.reserved : 0
    const newer = this.#late.isLate(command) ? this.#late.newerVersion(command, slotOf(command)) : undefined
    if (newer !== undefined && command.guard?.version !== unlessOverwriting.version) return this.#resultOf(late(newer))
    const derived = isDerived(command) ? this.#derive(command, pendingEntry, reserved) : undefined
    if (derived === 'must-wait') return derived
    if (derived !== undefined && !('effect' in derived)) return this.#unchanged(command, derived, pendingEntry, done)
    if (newer !== undefined && (derived === undefined ? command.type === 'set' : derived.effect === 'overwrite'))
      return this.#resultOf(late(newer))
    if (repetition === 'only-update') checkIsUpdate(this.#context, derived)
    this.#admit(command)
    return this.#newWrite(command, derived, reserved, pendingEntry)
  }

  /** Returns whether the write has to wait for any replica. */
  #sendToReplicas(write: Write, command: NodeCommand): boolean {
    const replicas = this.#options.replicas.of(command.token)
    // The store prefetches a command's key only if the write has no replicas.
    if (replicas.length === 0) write.location.ticket = command.ticket
    if (write.usesGroupCommit) return this.#groupCommit.add(write)
    if (replicas.length > 0) this.#options.replicas.send(write, replicas)
    return write.pendingReplicas > 0
  }

  /** Applies and acknowledges a write that waits for no replica. */
  #completeAlone(write: Write, { ack, token }: NodeCommand): CommandResult {
    const { evictions, replicas } = this.#options
    this.#apply(write)
    write.draft?.release()
    const outcome = this.#applyNow(write)
    evictions.notifyOverwrite(write.location, write.change, replicas.of(token).length > 0)
    this.#release(write)
    return this.#resultOf(ack === 'none' ? accepted : outcome)
  }

  /**
   * Returns the entry that a key will have after the writes of its group commit, as input for its next write.
   * Returns undefined if the command must use the stored entry.
   */
  #pendingEntry(command: NodeCommand): PendingEntry | undefined {
    if (this.#groupCommit.isIdle || !mayBuildOnPending(command) || this.#late.isLate(command)) return undefined
    const slot = slotOf(command)
    if (this.#queues.hasQueue(slot)) return undefined
    const { store, now } = this.#context
    const last = this.#groupCommit.pendingEntry(command, slot, this.#queues.writesIn(slot))
    // The store may hold a newer version than the last write in flight. A write that does not wait for replicas is
    // applied immediately, so it can overtake that one.
    if (last === undefined || last.version < (store.version(command, now) ?? 0)) return undefined
    if (last.draft !== undefined && !this.#queues.budget.admitsAfter(last.draft)) return undefined
    // Such a newer value may already have expired, or been invalidated or evicted.
    if (last.version < (this.#applied.get(slot)?.version ?? 0)) return undefined
    // Ignore the in-flight value if its key may have been deleted, cleared or invalidated since its write began.
    if (store.isInvalidated(command.cache, last) || last.version < store.floors.dropped(command.token)) return undefined
    if (last.tags !== undefined && store.floors.mayBeInvalidated(command.cache, last.version)) return undefined
    return last.expiresAt === undefined || last.expiresAt > now ? last : undefined
  }

  /**
   * Returns the result of a write that has changed nothing, or throws its error. If the write has run on a `pending`
   * entry, `done` receives the result or the error when that entry has been replicated.
   */
  #unchanged(
    command: NodeCommand,
    { outcome, denials = 0 }: UnchangedReply,
    pending: PendingEntry | undefined,
    done: CommandCallback,
  ): CommandResult | 'must-wait' | undefined {
    const { heldReplies, counters } = this.#options
    const isError = outcome instanceof RingholdError
    if (pending === undefined) {
      if (isError) throw outcome
      this.#recordUnchanged(command, outcome, 'unchanged')
      counters.limiterDenials += denials
      return this.#resultOf(outcome)
    }
    if (!heldReplies.admits(command, 0)) return 'must-wait'
    const dedupNumber = isError ? 0 : this.#recordUnchanged(command, outcome, 'held')
    const result = isError ? outcome : this.#resultOf(outcome)
    heldReplies.add(this.#groupCommit.lastIn(slotOf(command)), command, { result, dedupNumber, denials }, done)
    return undefined
  }

  /**
   * Records a write that has changed nothing for its retries, and returns its entry number or 0. The retry of a `take`
   * that has missed would otherwise take the value of the client's next `set`. A Redis connection sends one write of a
   * key at a time, so its operations and guarded writes need no record. A typed operation does, so that a delayed
   * attempt cannot take effect after another attempt has reported that nothing changed.
   */
  #recordUnchanged(command: NodeCommand, outcome: Outcome, type: 'unchanged' | 'held'): number {
    const { dedup } = this.#options
    const { client, sequence, token } = command
    if (outcome.type === 'hit' && isTypedWrite(command))
      return dedup.add({ client, sequence, savedReply: outcome }, token, 0, type)
    if (!isDeduplicated(command) || command.operation !== undefined || command.guard !== undefined) return 0
    const version = outcome.type === 'condition-failed' ? outcome.version : undefined
    return dedup.add(command, token, version ?? 0, type)
  }

  /** Returns a command's write, or else its reply or the error with which the key's entry makes it fail. */
  #derive(
    command: NodeCommand,
    pending: PendingEntry | undefined,
    reserved: Version,
  ): DerivedWrite | UnchangedReply | 'must-wait' {
    if (command.operation !== undefined) return this.#options.operations.derive(command, pending, reserved)
    const { store, now } = this.#context
    const entry = pending === undefined ? this.#entryToModify(command) : unlessDeleted(pending)
    let derived: DerivedWrite | Outcome
    try {
      derived = derive(command, entry, now)
    } catch (error) {
      if (error instanceof RingholdError) return { outcome: error }
      throw error
    }
    const result = 'effect' in derived ? derived : { outcome: derived }
    if (command.type !== 'take' && command.type !== 'get-and-touch') return result
    const ofCache = this.#options.counters.cacheReads.of(command.cache)
    if ('entry' in derived) ofCache.total.hits++
    else
      ofCache.addMisses(
        entry === undefined ? (store.missReason(command, now) ?? 'never') : absenceOf(entry),
        1,
        command,
      )
    return result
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
    return this.#options.openRounds.coversInherited(command.cache, entry, inheritedUpTo) ? undefined : entry
  }

  /** Returns the outcome of a conditional command whose precondition fails, or undefined if the command may run. */
  checkCondition(command: NodeCommand, pending?: PendingEntry): Outcome | undefined {
    const { type, condition, tags } = command
    const { leases } = this.#options
    const { now } = this.#context
    // A client that refreshes a stale value passes that value's version, so version conditions also see stale entries.
    const which = condition?.type === 'version' ? 'kept' : 'fresh'
    if (pending !== undefined) {
      const kept = unlessDeleted(pending)
      return failedCondition(command, (which === 'kept' ? kept : kept && freshOf(kept, now))?.version)
    }
    const present = this.#context.currentVersion(command, which)
    const failed = failedCondition(command, present)
    if (present === undefined && type !== 'set' && type !== 'increment' && type !== 'lease') return failed
    if (condition?.type === 'lease' && leases.isValid(command, condition.versions[0], now, tags)) return undefined
    // An update or a lock that has not requested a turn must not cause a conflict for the client whose turn it is.
    return leases.isOutOfTurn(command) ? { type: 'condition-failed', version: present } : failed
  }

  /** Returns whether a write begins a group commit, because other commands have waited for its key with it. */
  #beginsGroup(command: NodeCommand): boolean {
    return this.#queues.isResumingMany && mayBuildOnPending(command) && this.#queues.writesIn(slotOf(command)) === 0
  }

  #newWrite(command: NodeCommand, derived: DerivedWrite | undefined, reserved: Version, pending?: PendingEntry): Write {
    const write = this.#pool.take()
    let change = this.#change(command, derived, reserved, write.entry)
    if (derived?.patched !== undefined && change.type === 'entry') {
      write.draft = Draft.with(write, derived.patched.patch, derived.patched.baseVersion, pending?.draft)
      change = { ...change, value: write.draft.value.value }
    }
    write.usesGroupCommit = alwaysUsesGroupCommit(command) || pending !== undefined || this.#beginsGroup(command)
    if (write.usesGroupCommit && change === write.entry) change = ownCopyOf(write.entry)
    write.start(command, change)
    if (write.draft !== undefined) write.location.detach()
    write.epoch = this.#options.ownership.epoch
    write.copiesMax = this.#options.ownership.copiesMaxOf(command.token)
    write.slot = slotOf(command)
    write.derived = derived
    if (isDeduplicated(command)) {
      write.sequence = command.sequence
      write.savedReply = savedReplyOf(derived, change.version)
      write.dedupNumber = this.#options.dedup.add(write, command.token, change.version, 'in-flight')
    }
    return write
  }

  /** Returns the object of a plain `set` to the pool, unless the write has failed or has yet to be acknowledged. */
  #release(write: Write): void {
    const isPlain = write.change === write.entry && write.largeRecord === undefined
    if (!isPlain || write.done !== undefined || write.error !== undefined) return
    write.clear()
    this.#pool.give(write)
  }

  /** Builds the entry or tombstone that a command writes, and assigns its version. A plain `set` fills in `entry`. */
  #change(command: NodeCommand, derived: DerivedWrite | undefined, reserved: Version, entry: EntryView): Change {
    const { store, now, settings } = this.#context
    const version = derived?.version ?? (reserved || this.#context.clock.next(this.#context.wallMs))
    if (derived?.effect === 'touch') {
      const before = this.#pendingEntry(command)?.version ?? store.version(command, now)
      this.#late.touched(slotOf(command), version, before ?? version)
    }
    if (derived?.entry !== undefined) return { type: 'entry', version, ...derived.entry }
    if (derived !== undefined || command.type !== 'set') {
      // If this node stops coordinating before it applies the delete, the ceiling that it then sets must cover it.
      store.floors.noteDelete(command.token, version)
      return { type: 'tombstone', version, keptUntil: now + settings.tombstoneGraceMs }
    }
    entry.pointAt(command)
    entry.version = version
    entry.expiresAt = command.ttlMs === undefined ? undefined : now + command.ttlMs
    if (command.ttlMs !== undefined && keepsExpiry(command.condition)) {
      const replaced = store.change(command, now)
      if (replaced?.type === 'entry') inheritExpiry(entry, replaced, now)
    }
    return entry
  }

  #admit({ type, token }: NodeCommand): void {
    const { writesMax, extraDeletesMax } = this.#context.settings
    const { writes } = this.#queues
    if (writes < writesMax + (type === 'delete' ? extraDeletesMax : 0)) return
    if (this.#options.replicas.of(token).length === 0) return
    const detail = `too many writes (${writes}) are waiting for replicas; retry later`
    throw new RingholdError('RINGHOLD_OVERLOADED', { detail, node: this.#context.self, retryAfterMs })
  }

  #track(write: Write): void {
    write.isTracked = true
    this.#queues.writeBegan(write)
    this.#options.ownership.writeBegan(write.location.token)
  }

  /**
   * Handles a replica's reply to a write, or its timeout. Applies the write locally once the first replica has stored
   * it, and acknowledges it to the client once every replica has replied or timed out.
   */
  readonly #onReplicaResult = (write: Write, isStored: boolean): void => {
    if (isStored || write.pendingReplicas === 0) this.#apply(write)
    if (write.pendingReplicas > 0) return
    if (write.draft !== undefined) this.#endEarlier(write)
    if (write.copies < 2 && write.epoch !== this.#options.ownership.epoch) this.#options.unconfirmed.add(write)
    if (write.done !== undefined) acknowledge(this.#options, write, write.error ?? this.#resultOf(outcomeOf(write)))
    if (write.error === undefined)
      this.#options.evictions.notifyOverwrite(write.location, write.change, write.copies < 2)
    this.#untrack(write)
    this.#release(write)
  }

  /** Acknowledges the earlier writes of a draft, with the result of its last write. */
  #endEarlier({ included, copies }: Write): void {
    for (const earlier of included) {
      earlier.copies = Math.min(copies, earlier.copiesMax)
      earlier.onReplicaResult(earlier, false)
    }
  }

  #untrack(write: Write): void {
    const { slot, location } = write
    this.#options.heldReplies.release(write)
    write.isTracked = false
    write.draft?.release()
    this.#queues.writeEnded(write)
    if (write.usesGroupCommit) this.#groupCommit.ended(write)
    if (this.#queues.writesIn(slot) === 0) this.#refused.drained(slot)
    this.#options.ownership.writeEnded(location.token)
    if (this.#queues.writesIn(slot) === 0 && this.#applied.size > 0) this.#applied = mapWithout(this.#applied, slot)
    this.#queues.resumeAfter(slot)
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
    const { store, now } = this.#context
    try {
      if (change.type === 'tombstone') write.applied = this.#writeTombstone(location, change)
      else if (this.#isSuperseded(write)) write.applied = this.#stored('stale')
      else if (this.#isInvalidated(write)) write.applied = this.#stored(this.#dropInvalidated(write, change))
      else if (write.draft !== undefined) write.applied = this.#stored(write.draft.store(this.#context, change))
      else write.applied = this.#stored(store.writeIfNewer(location.token, location, change, now))
    } catch (error) {
      // A replica may have applied a write that was sent to it, so the outcome of such a write is unknown.
      write.error =
        write.isTracked && error instanceof RingholdError ? withUnknownOutcome(error) : (error as RingholdError)
    }
    // This comes before any waiting command resumes, because the next write may change a draft in place.
    if (write.error === undefined) this.#options.followers.written(write)
    if (write.draft !== undefined) this.#shareResult(write)
    this.#refused.record(write)
    if (write.isTracked) this.#queues.writeApplied(write)
    if (write.error !== undefined) return
    this.#options.counters.limiterDenials += write.derived?.denials ?? 0
    // A read-modify-write, such as `SET NX` or a script, has also looked for the key before it created it.
    if (write.isIfAbsent || (write.derived !== undefined && write.applied === 'created')) store.noteMarker(location)
    this.#keyChanged(location)
    this.#noteApplied(write)
  }

  /** Gives the earlier writes of a draft the result of applying its last write, unless they have been applied before. */
  #shareResult({ included, applied, error }: Write): void {
    const unapplied = included.filter((earlier) => earlier.applied === undefined && earlier.error === undefined)
    for (const earlier of unapplied) {
      earlier.applied = applied
      earlier.error = error
      if (error === undefined) {
        this.#options.counters.sets++
        this.#options.counters.limiterDenials += earlier.derived?.denials ?? 0
      }
      this.#refused.record(earlier)
    }
    for (const earlier of unapplied) this.#queues.writeApplied(earlier)
  }

  #noteApplied(write: Write): void {
    const { slot, isTracked, location, change } = write
    const otherWrites = this.#queues.writes === 0 ? 0 : this.#queues.writesIn(slot) - (isTracked ? 1 : 0)
    if (otherWrites === 0 || this.#hasNewerApplied(write)) return
    // Only the key of a write that was sent to replicas is stable. Any other is still in the client's buffer.
    if (!isTracked) location.detach()
    this.#applied.set(slot, { cache: location.cache, key: location.key, version: change.version })
  }

  /** Returns whether a newer version of the write's key was applied while the write was in flight. */
  #hasNewerApplied({ slot, change, location }: Write): boolean {
    const last = this.#applied.get(slot)
    return last !== undefined && last.version > change.version && isSameKey(last, location)
  }

  /**
   * Returns whether a newer write to the same key overtook this one. The store alone cannot tell, because the newer
   * value may have been evicted.
   */
  #isSuperseded(write: Write): boolean {
    return write.isTracked && this.#applied.size > 0 && this.#hasNewerApplied(write)
  }

  /** Returns whether a read-modify-write is based on a value that was invalidated while the write was in flight. */
  #isInvalidated({ derived, location, change }: Write): boolean {
    const { store } = this.#context
    if (derived === undefined || change.type !== 'entry' || change.tags === undefined) return false
    return store.floors.mayBeInvalidated(location.cache, change.version)
  }

  /** Drops an invalidated write's entry. A key batch may have set or deleted the key, so its old value goes too. */
  #dropInvalidated({ derived, location }: Write, entry: Entry): WriteResult | 'stale' {
    if (!isOfKeyBatch(derived) || derived?.effect !== 'overwrite') return 'stale'
    const { store, now } = this.#context
    return store.writeIfNewer(location.token, location, { ...entry, expiresAt: 0 }, now)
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
    this.#options.leases.changed(location)
    this.#options.watches.changed(location)
  }

  #resultOf(outcome: Outcome): CommandResult {
    return { outcome, by: this.#context.self }
  }
}

/** Gives an entry the expiry of the one that it replaces, with the stale period if its content type can carry that. */
function inheritExpiry(entry: EntryView, replaced: Entry, now: number): void {
  const kept = withStalePeriod(entry.contentType, 0, staleMsOf(replaced.contentType))
  if (kept !== undefined) entry.contentType = kept.contentType
  // Without the period, an entry that has become stale meanwhile has no TTL left, so the new one expires at once.
  entry.expiresAt = (kept ? replaced : freshOf(replaced, now))?.expiresAt ?? now + 1
}

/** Copies the entry of a plain `set` out of its command's buffer, so that it can be sent later. */
function ownCopyOf({ value, contentType, version, expiresAt, tags }: EntryView): Change {
  return { type: 'entry', version, value: new Uint8Array(value), contentType, expiresAt, tags }
}

/** Returns the reply for an applied write, with the current number of copies. */
function outcomeOf({ applied, change: { version }, derived, copies }: Write): Outcome {
  return derived?.outcome(version, copies) ?? { type: applied as Applied, version, copies }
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
