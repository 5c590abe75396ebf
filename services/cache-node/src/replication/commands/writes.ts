/**
 * Writes: replicate, apply, acknowledge.
 *
 *      condition ─► version ─► to the other owners ──► the first holds it: apply here ──► all answered: acknowledge
 *
 * So nobody ever reads a value that one crash could erase, as long as another owner is there. Without one it is applied
 * and acknowledged at once. Unconditional writes of a key overtake each other as they like, the higher version wins;
 * a conditional one waits until no write of its key is in flight, and those that come after it wait behind it.
 *
 * A read waits for a write of its own client, until that is applied; what others read does not.
 *
 * Whether two keys are one is judged by 16 bits of a hash: keys that share them wait for each other, which is harmless.
 */
import {
  type CommandView,
  cachesMax,
  type Outcome,
  RingholdError,
  type Version,
  withUnknownOutcome,
} from '@ringhold/sdk/protocol'
import { hash32Bytes } from '@ringhold/sdk/ring'
import type { Change, Entry, KeyLocation, WriteRefusal, WriteResult } from '../../store/store.ts'
import { type KeyRange, rangeOf } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import { isSameKey } from '../key-reference.ts'
import type { Readiness } from '../ownership/decide.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { EvictionNotices } from '../rebalance/evictions.ts'
import { recordOf } from '../record.ts'
import { conditionHolds } from './condition.ts'
import type { Counters } from './counters.ts'
import { type DerivedWrite, derive, isDeduplicated, isDerived, savedReplyOf } from './derive.ts'
import type { CommandCallback, CommandResult } from './executed.ts'
import { PipelinedIncrements } from './increments.ts'
import type { PendingCommand } from './pending-command.ts'
import type { Replicas } from './replicas.ts'
import type { ValueMemory } from './value-memory.ts'
import { Write, type WriteOutcome } from './write.ts'

const slots = 65_536
/** Any seed but the ring's, so that the keys of a token spread over all slots. */
const slotSeed = 0x5107
const retryAfterMs = 1_000
const accepted: Outcome = { type: 'accepted' }
const absent: Outcome = { type: 'absent' }

export interface WritesOptions {
  readonly context: ReplicationContext
  readonly ownership: Ownership
  readonly replicas: Replicas
  readonly evictions: Pick<EvictionNotices, 'overwrote'>
  readonly counters: Counters
  readonly answers: (now: number) => Readiness
  readonly memory: ValueMemory
  /** Called when a pending command that was queued behind a write may go on. */
  readonly resume: (pending: PendingCommand) => void
}

export class Writes {
  readonly #options: WritesOptions
  readonly #context: ReplicationContext
  /** Writes in flight, by slot. */
  readonly #inFlight = new Uint32Array(slots)
  readonly #queues = new Map<number, PendingCommand[]>()
  /** Those of them that are not applied yet, by slot and client, and the reads that wait for these. */
  readonly #unapplied = new Uint32Array(slots)
  readonly #reads = new Map<number, PendingCommand[]>()
  /** The last write applied while others of its slot are in flight: they must not follow it when it is evicted meanwhile. */
  readonly #applied = new Map<number, Write>()
  readonly #increments = new PipelinedIncrements()
  #size = 0

  constructor(options: WritesOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** Whether a command must wait for a write of its key in flight: that may be itself, where it has come again. */
  mustWait(command: CommandView, isRetry: boolean): boolean {
    const isOrdered = command.condition !== undefined || isRetry || isDerived(command)
    if (!isOrdered && this.#queues.size === 0) return false
    const slot = slotOf(command.key)
    if (!isRetry && this.#pendingCount(command) !== undefined) return false
    return this.#queues.has(slot) || (isOrdered && (this.#inFlight[slot] as number) > 0)
  }

  /** What an increment goes on from that is in flight; undefined: from what the store has. */
  #pendingCount(command: CommandView): Entry | undefined {
    if (command.type !== 'increment' || this.#size === 0) return undefined
    const slot = slotOf(command.key)
    if (this.#queues.has(slot)) return undefined
    const { store, now } = this.#context
    const last = this.#increments.last(command, slot, this.#inFlight[slot] as number)
    // What waits for no replica is applied before those that do.
    if (last === undefined || last.version < (store.version(command, now) ?? 0)) return undefined
    // The number may have been deleted, cleared or invalidated since that increment began.
    if (store.isInvalidated(command.cache, last) || last.version < store.floors.dropped(command.token)) return undefined
    if (last.tags !== undefined && store.floors.mayBeInvalidated(command.cache, last.version)) return undefined
    return last.expiresAt === undefined || last.expiresAt > now ? last : undefined
  }

  /** isAhead tells whether the client of a read has sent a write of its key before, which is not applied yet. */
  hasUnappliedWrite(command: CommandView): boolean {
    const { client, token } = command
    if (this.#size === 0 || !this.#options.ownership.hasWritesInFlight(token)) return false
    const slot = slotOf(command.key)
    if ((this.#unapplied[clientSlotOf(slot, client)] as number) > 0) return true
    return this.#queues.get(slot)?.some(({ command }) => command.client === client && command.isWrite) ?? false
  }

  /** queue keeps a pending command until the writes of its key in flight are done, or those that a read waits for. */
  queue(pending: PendingCommand): void {
    const { client, key, isWrite } = pending.command
    const slot = slotOf(key)
    const clientSlot = clientSlotOf(slot, client)
    if (isWrite || this.#unapplied[clientSlot] === 0) enqueue(this.#queues, slot, pending)
    else enqueue(this.#reads, clientSlot, pending)
  }

  /**
   * begin returns the outcome where nothing is waited for; undefined: `done` is told. Throws what refuses the write. `isBorrowed`:
   * the bytes of the command are good only until this returns.
   */
  begin(command: CommandView, done: CommandCallback, isBorrowed: boolean): CommandResult | undefined {
    const replicas = this.#options.replicas.of(command.token)
    if (command.condition !== undefined) {
      const failed = this.checkCondition(command)
      if (failed !== undefined) return this.#resultOf(failed)
    }
    const { store, now } = this.#context
    const pendingCount = this.#pendingCount(command)
    if (command.reserved > 0) this.#checkInDoubt(command, pendingCount)
    const derived = isDerived(command) ? derive(command, pendingCount ?? store.read(command, now), now) : undefined
    if (derived !== undefined && 'type' in derived) return this.#resultOf(derived)
    if (replicas.length === 0 && this.#size === 0) return this.#resultOf(this.#writeUnreplicated(command, derived))
    if (replicas.length > 0) this.#admit(command)
    // While others are in flight, a write is remembered that waits for nobody itself.
    const write = this.#newWrite(command, derived, isBorrowed)
    if (replicas.length > 0) this.#send(write, replicas)
    const { ack } = command
    if (write.pendingReplicas === 0) {
      const outcome = this.#applyNow(write, ack)
      if (replicas.length === 0) this.#options.evictions.overwrote(write.place, write.change.version)
      return this.#resultOf(outcome)
    }
    this.#trackInFlight(write)
    if (ack === 'none') return this.#resultOf(accepted)
    if (ack === 'one') {
      try {
        this.#apply(write)
      } catch (error) {
        // Its copies have been sent, and a replica may apply them.
        throw error instanceof RingholdError ? withUnknownOutcome(error) : error
      }
      return this.#resultOf(outcomeOf(write))
    }
    write.done = done
    return undefined
  }

  /**
   * Of a write that another node may have executed already, and that is not known here. It takes the version that was reserved
   * for it when it was passed on, so that it is older than all that came after it. Where the key has a later one, that may be
   * what became of this very write.
   */
  #checkInDoubt(command: CommandView, pendingCount: Entry | undefined): void {
    const { ownership } = this.#options
    const { clock, now, wallMs } = this.#context
    const { token, type, reserved } = command
    const heldMs = ownership.state(token) === 'held' ? now - ownership.heldSince(token) : 0
    const last = Math.max(this.#context.lastVersion(command), pendingCount?.version ?? 0)
    // Whoever has coordinated the key since then would know of it.
    const isNew = heldMs > clock.agoMs(reserved, wallMs)
    if (last < reserved && !isNew) return
    command.reserved = 0
    // To touch an entry twice is as good as once.
    if (isNew || type === 'touch' || type === 'get-and-touch') return
    const detail = 'it may have been executed, and the key was written to since'
    throw new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: this.#context.self })
  }

  /** A write that no other node is to hold, while none is in flight: nothing about it has to be remembered. */
  #writeUnreplicated(command: CommandView, derived: DerivedWrite | undefined): Outcome {
    const change = this.#change(command, command.value, derived)
    const { version } = change
    const outcome =
      change.type === 'entry' ? this.#put(command.token, command, change) : this.#writeTombstone(command, change)
    const savedReply = savedReplyOf(derived, version)
    const { client, sequence, token } = command
    if (isDeduplicated(command)) this.#context.dedup.add({ client, sequence, savedReply }, token, version, outcome.type)
    this.#context.keyChanged(command)
    this.#options.evictions.overwrote(command, version)
    return command.ack === 'none' ? accepted : (savedReply ?? derived?.outcome(version, 1) ?? outcome)
  }

  /** judge returns an outcome that says why a command is not executed; undefined: it is. RFC 9110 §13.2.1 lets a 404 go first. */
  checkCondition(command: CommandView): Outcome | undefined {
    const { type, condition } = command
    // Who loads a value anew names the old one.
    const present = this.#context.currentVersion(command, condition?.type === 'version' ? 'kept' : 'fresh')
    if (type === 'delete' && present === undefined) return absent
    if (needsEntry(type) && present === undefined) return undefined
    const { leases, now } = this.#context
    const isHeld = condition?.type === 'lease' && leases.isHeld(command, condition.versions[0], now, command.tags)
    if (condition === undefined || isHeld || conditionHolds(condition, present)) return undefined
    return { type: 'condition-failed', version: present }
  }

  #newWrite(command: CommandView, derived: DerivedWrite | undefined, isBorrowed: boolean): Write {
    const { token, cache } = command
    const key = isBorrowed ? copyKey(command) : command.key
    const borrowedValue = isBorrowed && command.type === 'set' ? this.#options.memory.copy(command.value) : undefined
    const change = this.#change(command, borrowedValue ?? command.value, derived)
    const place = { token, cache, key }
    const { epoch } = this.#options.ownership
    const keySlot = slotOf(key)
    const write = new Write({ place, keySlot, change, epoch, onReplicaResult: this.#onReplicaResult, borrowedValue })
    write.derived = derived
    const { client, sequence } = command
    if (client !== 0) write.clientSlot = clientSlotOf(keySlot, client)
    if (isDeduplicated(command)) {
      write.idempotencyKey = { client, sequence, savedReply: savedReplyOf(derived, change.version) }
      write.dedupNumber = this.#context.dedup.add(write.idempotencyKey, token, change.version, 'under way')
    }
    return write
  }

  /** What a command makes of its place, with `value` for that of a set. */
  #change(command: CommandView, value: Uint8Array, derived: DerivedWrite | undefined): Change {
    const { now, settings } = this.#context
    const version = command.reserved || this.#context.clock.next(this.#context.wallMs)
    if (derived?.entry !== undefined) return { type: 'entry', version, ...derived.entry }
    if (command.type !== 'set') return { type: 'tombstone', version, keptUntil: now + settings.tombstoneGraceMs }
    const { contentType, ttlMs, tags } = command
    const expiresAt = ttlMs === undefined ? undefined : now + ttlMs
    return { type: 'entry', value, contentType, version, expiresAt, tags }
  }

  #admit({ type }: CommandView): void {
    const { writesMax, extraDeletesMax } = this.#context.settings
    if (this.#size < writesMax + (type === 'delete' ? extraDeletesMax : 0)) return
    const detail = `${this.#size} writes wait for replicas already`
    throw new RingholdError('RINGHOLD_OVERLOADED', { detail, node: this.#context.self, retryAfterMs })
  }

  #send(write: Write, replicas: ReturnType<Replicas['of']>): void {
    const record = recordOf(write.place, write.change, this.#context.now, write.idempotencyKey)
    if (record === undefined) return
    for (const replica of replicas) if (this.#options.replicas.send(replica, record, write)) write.pendingReplicas++
  }

  #trackInFlight(write: Write): void {
    this.#size++
    write.slot = write.keySlot
    this.#inFlight[write.slot] = (this.#inFlight[write.slot] as number) + 1
    if (write.derived?.isIncrement) this.#increments.started(write)
    if (write.clientSlot >= 0) this.#unapplied[write.clientSlot] = (this.#unapplied[write.clientSlot] as number) + 1
    this.#options.ownership.writeBegan(write.place.token)
  }

  /** A replica answered, or is given up. */
  readonly #onReplicaResult = (write: Write, isHeld: boolean): void => {
    write.pendingReplicas--
    if (isHeld) write.copies++
    try {
      if (isHeld || write.pendingReplicas === 0) this.#apply(write)
    } catch (error) {
      write.error = error instanceof RingholdError ? withUnknownOutcome(error) : (error as RingholdError)
    }
    if (write.pendingReplicas > 0) return
    this.#reply(write)
    // What has fewer copies than there should be does not yet stand in for what was there before.
    if (write.copies > 1 && write.error === undefined) {
      this.#options.evictions.overwrote(write.place, write.change.version)
    }
    this.#untrack(write)
  }

  #reply(write: Write): void {
    const { done, error, epoch } = write
    if (done === undefined) return
    const { ownership, answers } = this.#options
    const { self, now } = this.#context
    if (epoch !== ownership.epoch || answers(now) === 'fenced') {
      const detail = `${self} was cut off while the write was in flight`
      done.fail(new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: self }))
    } else if (error !== undefined) done.fail(error)
    else {
      done.succeed(this.#resultOf(outcomeOf(write)))
    }
  }

  #untrack(write: Write): void {
    const { slot, place } = write
    this.#release(write)
    this.#size--
    this.#inFlight[slot] = (this.#inFlight[slot] as number) - 1
    if (write.derived?.isIncrement) this.#increments.ended(write)
    this.#options.ownership.writeEnded(place.token)
    if (this.#inFlight[slot] === 0 && this.#applied.size > 0) this.#applied.delete(slot)
    const queue = this.#inFlight[slot] === 0 && this.#queues.size > 0 ? this.#queues.get(slot) : undefined
    if (queue === undefined) return
    this.#queues.delete(slot)
    for (const pending of queue) this.#options.resume(pending)
  }

  #applyNow(write: Write, ack: CommandView['ack']): Outcome {
    try {
      this.#apply(write)
      return ack === 'none' ? accepted : outcomeOf(write)
    } finally {
      this.#release(write)
    }
  }

  /** Every replica that was asked has its copy, or is given up, and it is applied here. */
  #release({ borrowedValue }: Write): void {
    if (borrowedValue !== undefined) this.#options.memory.release(borrowedValue)
  }

  /** Applies a write to the own store, once. */
  #apply(write: Write): WriteOutcome {
    if (write.outcome !== undefined) return write.outcome
    const { change } = write
    try {
      if (change.type === 'tombstone') write.outcome = this.#writeTombstone(write.place, change)
      else if (this.#isSuperseded(write) || this.#isInvalidated(write)) write.outcome = this.#stored('stale', change)
      else write.outcome = this.#put(write.place.token, rangeOf(write.place), change)
    } finally {
      this.#context.dedup.complete(write.dedupNumber, write.outcome?.type)
      if (write.slot >= 0 && write.clientSlot >= 0) this.#resumeClientReads(write)
    }
    this.#context.keyChanged(write.place)
    this.#noteApplied(write)
    return write.outcome
  }

  /** What its client reads from here on shows the write, or what came of it. */
  #resumeClientReads(write: Write): void {
    const { clientSlot } = write
    write.clientSlot = -1
    this.#unapplied[clientSlot] = (this.#unapplied[clientSlot] as number) - 1
    if (this.#reads.size === 0 || this.#unapplied[clientSlot] !== 0) return
    const reads = this.#reads.get(clientSlot) ?? []
    this.#reads.delete(clientSlot)
    for (const pending of reads) this.#options.resume(pending)
  }

  #noteApplied(write: Write): void {
    if (this.#size === 0) return
    const slot = write.keySlot
    const replicas = (this.#inFlight[slot] as number) - (write.slot >= 0 ? 1 : 0)
    if (replicas > 0 && !this.#hasNewerApplied(slot, write)) this.#applied.set(slot, write)
  }

  /** Whether a higher version of its key was applied while it was in flight. */
  #hasNewerApplied(slot: number, { change, place }: Write): boolean {
    const last = this.#applied.get(slot)
    return last !== undefined && last.change.version > change.version && isSameKey(last.place, place)
  }

  /** Whether a higher version of the key was here when this write was in flight already, and is evicted since. */
  #isSuperseded(write: Write): boolean {
    return write.slot >= 0 && this.#applied.size > 0 && this.#hasNewerApplied(write.slot, write)
  }

  /** Returns whether a write carries on a value that was invalidated while the write was in flight. */
  #isInvalidated({ derived, place, change }: Write): boolean {
    const { store } = this.#context
    if (derived === undefined || change.type !== 'entry' || change.tags === undefined) return false
    return store.floors.mayBeInvalidated(place.cache, change.version)
  }

  #put(token: number, key: KeyRange, entry: Entry): WriteOutcome {
    const { store, now } = this.#context
    return this.#stored(store.writeIfNewer(token, key, entry, now), entry)
  }

  #stored(written: WriteResult | 'stale', { version }: { readonly version: Version }): WriteOutcome {
    const type = written === 'stale' ? 'replaced' : written
    if (type !== 'created' && type !== 'replaced') throw refusal(type)
    this.#options.counters.sets++
    return { type, version, copies: 1 }
  }

  #writeTombstone(place: KeyLocation, tombstone: Change & { type: 'tombstone' }): WriteOutcome {
    const { store, now } = this.#context
    const type = this.#context.currentVersion(place) === undefined ? 'absent' : 'deleted'
    const applied = store.apply(place, tombstone, now)
    if (applied !== 'applied' && applied !== 'stale') throw refusal(applied)
    if (type === 'deleted') this.#options.counters.deletes++
    return { type, version: tombstone.version, copies: 1 }
  }

  #resultOf(outcome: Outcome): CommandResult {
    return { outcome, by: this.#context.self }
  }
}

/** What the caller of a write that is applied hears, as many nodes hold it now. */
function outcomeOf({ outcome, derived, copies }: Write): Outcome {
  const applied = outcome as WriteOutcome
  applied.copies = copies
  return derived?.outcome(applied.version, copies) ?? applied
}

/** Without an entry these find nothing, whatever their condition. */
function needsEntry(type: CommandView['type']): boolean {
  return type === 'touch' || type === 'get-and-touch' || type === 'take'
}

/** Byte by byte: a view to copy it from would take longer. */
function copyKey({ bytes, from, to }: CommandView): Uint8Array {
  const key = new Uint8Array(to - from)
  for (let at = from; at < to; at++) key[at - from] = bytes[at] as number
  return key
}

function enqueue(queues: Map<number, PendingCommand[]>, slot: number, pending: PendingCommand): void {
  const queue = queues.get(slot)
  if (queue === undefined) queues.set(slot, [pending])
  else queue.push(pending)
}

function clientSlotOf(slot: number, client: number): number {
  return (slot + Math.imul(client | 0, 0x9e3779b1)) & (slots - 1)
}

function slotOf(key: Uint8Array): number {
  return hash32Bytes(key, slotSeed) & (slots - 1)
}

function refusal(why: WriteRefusal): RingholdError {
  switch (why) {
    case 'full':
      return new RingholdError('RINGHOLD_OVERLOADED', {
        detail: 'the node has no memory left that this write may use',
      })
    case 'too-large':
      return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
        detail: 'the value is larger than the memory of the node',
      })
    case 'caches':
      return new RingholdError('RINGHOLD_BAD_CACHE', {
        detail: `there are ${cachesMax} caches already: use one of them, and keys with a prefix`,
      })
  }
}
