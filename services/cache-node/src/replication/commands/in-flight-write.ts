/** The state of one in-flight write, and the check of its condition. */
import type { Condition, HandedOver, Outcome, RingholdError, Version } from '@ringhold/sdk/internal/protocol'
import { type Change, EntryView, KeyView, nowhere } from '../../store/store.ts'
import type { IdempotencyKey } from '../dedup/dedup-table.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Pooled } from '../object-pool.ts'
import type { CommandCallback } from './command-result.ts'
import type { Confirmation } from './confirmation.ts'
import type { DerivedWrite } from './derive.ts'
import type { Draft } from './draft.ts'

/** Called once per replica, when it replies to a write or times out. `isStored` says whether it stored the write. */
export type ReplicaCallback = (write: Write, isStored: boolean) => void

/** The result of applying a write to the local store. */
export type Applied = 'created' | 'replaced' | 'deleted' | 'absent'

/** Tells the hints of a write whether it has ended. They cannot keep the write itself, because its object is reused. */
export interface WriteProgress {
  hasEnded: boolean
}

const none: readonly Write[] = []

/**
 * An in-flight write: the change that it makes, and the progress of its replication. Its key and value first point into
 * the command's buffer, which the caller may reuse, and then into the replication log (see replica-logs.ts).
 * The object is reused for later writes, so no code may keep it after the write has been acknowledged.
 */
export class Write implements IdempotencyKey, Pooled {
  readonly location = new KeyView('', nowhere, 0, 0)
  /** The entry of a plain `set`, which is then the write's `change`. */
  readonly entry = new EntryView()
  change: Change = this.entry
  /** Called once per replica, when it replies or times out. */
  readonly onReplicaResult: ReplicaCallback
  /**
   * The value of `Ownership.epoch` when the write started. If the epoch has changed since, the node may have lost the
   * token, and the write is not acknowledged.
   */
  epoch = 0
  /**
   * The idempotency key by which a retry of this write is recognized. `sequence` is 0 if the write has none.
   * `dedupNumber` is the write's entry in the deduplication table.
   */
  client = Number.NaN
  sequence = 0
  savedReply: Outcome | undefined = undefined
  dedupNumber = 0
  /**
   * The new entry and the reply that a read-modify-write, such as an increment, computed. Undefined for plain writes.
   */
  derived: DerivedWrite | undefined = undefined
  /** The large value that the write has changed. It passes to the next write that changes it before it is sent. */
  draft: Draft | undefined = undefined
  /** For the retry of a write to a large value: the confirmation whose query is the write's `change`. */
  confirmation: Confirmation | undefined = undefined
  /** Whether the write was made only because its key had no value. */
  isIfAbsent = false
  /** Whether `ModifyBudget` counts the write. */
  isLarge = false
  /** Whether the write may be replicated together with other updates of its key (group-commit.ts). */
  usesGroupCommit = false
  /** The 16-bit hash of the key, by which key-queues.ts orders writes to the same key. */
  slot = 0
  /** Whether the write is counted as in flight. A write without replicas completes before it is counted. */
  isTracked = false
  /** The number of replicas that have not replied yet. */
  pendingReplicas = 0
  /** Defined from the write's first hint until all its replicas have replied or timed out. */
  progress: WriteProgress | undefined = undefined
  /** The number of nodes that hold the write, counting this one. */
  copies = 1
  /** The most copies that the write may report (`Ownership.copiesMaxOf`). */
  copiesMax = 1
  /** The callback that acknowledges the write to the client, for as long as the client is waiting. */
  done: CommandCallback | undefined = undefined
  /** The result of applying the write to the local store, or undefined until then. */
  applied: Applied | undefined = undefined
  error: RingholdError | undefined = undefined
  /** The encoded write in its own pooled buffer, or undefined if it is small enough for the replication log. */
  largeRecord: HandedOver | undefined = undefined
  isPooled = false

  constructor(onResult: ReplicaCallback) {
    this.onReplicaResult = onResult
  }

  /** Begins the write of a command, in a new or cleared object. */
  start({ token, cache, bytes, from, to, client, condition }: NodeCommand, change: Change): void {
    const { location } = this
    location.token = token
    location.cache = cache
    location.bytes = bytes
    location.from = from
    location.to = to
    this.client = client
    this.isIfAbsent = condition?.type === 'absent'
    this.change = change
  }

  /** Prepares the object of a completed plain `set` for another write, and lets go of its buffers. */
  clear(): void {
    this.location.bytes = nowhere
    this.location.ticket = -1
    this.entry.valueBuffer = nowhere
    this.entry.tags = undefined
    this.sequence = 0
    this.dedupNumber = 0
    this.isTracked = false
    this.copies = 1
    this.applied = undefined
  }

  get parts(): object[] {
    return [this.location, this.entry]
  }

  /** The earlier writes that are replicated and applied as a part of this one. */
  get included(): readonly Write[] {
    return this.draft === undefined ? none : this.draft.earlier
  }

  /** The write's idempotency key, or undefined if it has none. */
  get idempotencyKey(): IdempotencyKey | undefined {
    return this.sequence === 0 ? undefined : this
  }
}

/** Returns whether a write's condition holds for a key at this version, which is undefined for an absent key. */
export function conditionHolds(condition: Condition, version: Version | undefined): boolean {
  switch (condition.type) {
    case 'absent':
      return version === undefined
    case 'present':
      return version !== undefined
    case 'version':
      return version !== undefined && condition.versions.includes(version)
    case 'not-version':
      return version === undefined || !condition.versions.includes(version)
    case 'lease':
      return false
  }
}

/**
 * Returns the outcome of a write whose condition fails for a key at this version, or undefined if the write may run. A
 * missing key takes precedence over a failed condition, as in RFC 9110 §13.2.1.
 */
export function failedCondition(command: NodeCommand, version: Version | undefined): Outcome | undefined {
  const { type, condition } = command
  if (condition === undefined || (version === undefined && needsEntry(type))) return undefined
  const isMissing = version === undefined && type === 'delete'
  return !isMissing && conditionHolds(condition, version) ? undefined : conflictOf(command, version)
}

/** Returns the outcome of a write that changes nothing, because its key has this version or, without one, is absent. */
export function conflictOf({ type }: NodeCommand, version: Version | undefined): Outcome {
  if (version === undefined && type === 'delete') return { type: 'absent' }
  return version === undefined && needsEntry(type) ? { type: 'miss' } : { type: 'condition-failed', version }
}

/** Returns whether this type of command always misses on an absent key, regardless of its condition. */
export function needsEntry(type: NodeCommand['type']): boolean {
  return type === 'touch' || type === 'get-and-touch' || type === 'take'
}
