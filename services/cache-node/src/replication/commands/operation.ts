/**
 * An operation is a small program that the coordinator runs on one key, atomically and at one instant:
 *
 *      (entry, time) ─► (entry, reply)
 *
 * Redis commands, scripts, key batches, and the calls on collections and limiters all reach the data in this form. The
 * replication engine treats the program and the reply as opaque bytes, and replicates the resulting entry as an
 * ordinary write, or as a patch if the operation returns one.
 *
 * An operation travels as a `get` command if it only reads, and otherwise as a `set` command. Its reply comes back as the
 * value of a hit.
 */
import type { MissReason, Outcome, RingholdError, Version } from '@ringhold/sdk/internal/protocol'
import type { LargeCollections } from '../../observability/large-collections.ts'
import { absenceOf, freshOf } from '../../store/content-types.ts'
import { EntryHead } from '../../store/entry-head.ts'
import type { KeyHash } from '../../store/key-hash.ts'
import { type AbsenceReason, type Entry, nowhere } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import { replyType } from '../dedup/saved-replies.ts'
import type { OpenRounds } from '../invalidation/open-rounds.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { Patch } from '../patch.ts'
import { keyBatchAt } from '../wire/program-head.ts'
import type { DerivedWrite, WriteEffect } from './derive.ts'
import { groupCommitBytesMax, type PendingEntry, unlessDeleted } from './group-commit.ts'
import type { HeldReplies } from './held-replies.ts'
import type { KeyQueues } from './key-queues.ts'
import { LargeValue, type LargeValues } from './large-values.ts'
import type { Counters } from './local-execution.ts'

/**
 * A key's entry as input to an operation. Reading `value` may copy it out of the store; `valueBytes` copies nothing.
 */
export interface OperationEntry extends Omit<Entry, 'version'> {
  readonly valueBytes: number
  /**
   * The value as a patch to the operation's input. A large input has one, and so has each entry that commands derive from
   * it by a patch. Only that part of the value is then replicated, and `value` costs a copy.
   */
  readonly patch?: Patch | undefined
  /** For an entry that the operation has not written: its version. */
  readonly version?: Version
  /** For an entry that the operation has written: its combined effect on the stored value. */
  readonly effect?: WriteEffect
}

/** The time and the randomness with which an operation runs. */
export interface OperationContext {
  /** `now` is monotonic like `expiresAt`, and `wallMs` is Unix time. */
  readonly now: number
  readonly wallMs: number
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  /** A hash function with a secret, for tables of names that clients choose. */
  readonly keyHash: KeyHash
}

/** The context of a key batch, each of whose writes has a version of its own. */
export interface KeyBatchContext extends OperationContext {
  readonly nextVersion: () => Version
  /** Why the key has no entry before the batch, if the node remembers. */
  readonly missReason?: MissReason | undefined
}

export interface OperationResult {
  /** Whether the operation has written or deleted the key. If so, `entry` is the new entry, or undefined for none. */
  readonly isWritten: boolean
  readonly entry: OperationEntry | undefined
  readonly reply: Uint8Array
  /** The numbers of cache hits and misses to add to the node's statistics. */
  readonly hits: number
  readonly misses: number
  /** If the entry is a group: the key of each miss, in order. Any beyond `misses` belong to undone commands. */
  readonly missedMembers?: readonly Uint8Array[] | undefined
  /** The number of hits that found a stale value, which only a key batch can read. */
  readonly staleHits?: number
  /** The results of a key batch's `take` and `get-and-touch` commands, which count only in `ReadCounts.total`. */
  readonly writingReads?: { readonly hits: number; readonly misses: number }
  /**
   * The number of calls that a rate limiter has denied. They count only when the reply becomes final, because the
   * operation runs again if its write, or the write on which its held reply rests, fails.
   */
  readonly denials?: number
  /** Whether the commands only inspected the key's type or size, which does not count as an access for eviction. */
  readonly isPeek?: boolean
  /** The fraction of its limit that a written collection uses. */
  readonly fullness?: number | undefined
  /** Whether the entry is a group of keys, whose writes cost more than those of a collection. */
  readonly isGroup?: boolean
  /** For a key batch or sections that have written: the numbers of stored and deleted values, and the batch's version. */
  readonly batch?: { readonly version?: Version; readonly sets: number; readonly deletes: number } | undefined
  /** The effect of the write, if `entry` does not show all of it. */
  readonly effect?: WriteEffect | undefined
}

/** The reply of a write that has changed nothing. */
export interface UnchangedReply {
  readonly outcome: Outcome | RingholdError
  readonly denials?: number
}

/**
 * Runs an operation's encoded `program` on one key's entry. It must have no side effects, because the engine may
 * discard the result and call it again.
 */
export type Operate = (
  program: Uint8Array,
  entry: OperationEntry | undefined,
  context: OperationContext,
) => OperationResult

/**
 * The largest reply that is saved to answer a retry. It is replicated together with the new value, and both must fit
 * into one peer message. A retry of an operation with a larger reply reports an unknown outcome.
 */
export const savedReplyBytesMax = 4_194_304

export interface OperationsOptions {
  readonly context: ReplicationContext
  readonly ownership: Ownership
  readonly openRounds: OpenRounds
  readonly counters: Counters
  readonly operate: Operate
  readonly largeValues: LargeValues
  readonly heldReplies: HeldReplies
  readonly queues: KeyQueues
  readonly largeCollections?: LargeCollections | undefined
}

/** Runs operations on the entries of the local store. */
export class Operations {
  readonly #options: OperationsOptions
  readonly #context: ReplicationContext
  readonly #head = new EntryHead({ isPeek: false })
  readonly #peekedHead = new EntryHead({ isPeek: true })
  /** The reason for the misses of the running operation. If the key was present, the operation has deleted it. */
  #absence: AbsenceReason = 'never'
  /** The stored value on which the last operation ran, if it is large and has not been released. */
  #large: LargeValue | undefined

  constructor(options: OperationsOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** Runs an operation that only reads. Its outcome has the version that it has read, or 0 for a missing key. */
  read(command: NodeCommand, isInspection: boolean): Outcome {
    const entry = this.#stored(command, this.#peekedHead)
    let result: OperationResult
    try {
      result = this.#run(command, entry, this.#context)
    } finally {
      this.release()
    }
    if (isInspection) return outcomeOf(result.reply, entry?.version ?? 0)
    // Only the result shows whether the commands have used the entry, so a second lookup counts the access.
    if (!result.isPeek) this.#context.store.readInto(command.token, command, this.#context.now, this.#head)
    this.#count(command, result, entry !== undefined)
    return outcomeOf(result.reply, entry?.version ?? 0)
  }

  /**
   * Runs an operation that may change a key. Returns the write to replicate, or just the reply if nothing changed.
   * `pending` is the entry that the key's in-flight writes will leave. If the commands only read that entry, the caller
   * must hold their reply until it is replicated. Returns 'must-wait' if the reply cannot be held, or if the commands
   * replace a draft as a whole. The caller must call `release` when it has made a draft of the write's patch, or
   * dropped the write. `reserved` is the version that the write must have, or 0.
   */
  derive(
    command: NodeCommand,
    pending: PendingEntry | undefined,
    reserved: Version,
  ): DerivedWrite | UnchangedReply | 'must-wait' {
    const isBatch = keyBatchAt(command.operation) > 0
    const kept = pending && unlessDeleted(pending)
    const fresh = kept && freshOf(kept, this.#context.now)
    this.#absence = kept !== undefined && fresh === undefined ? absenceOf(kept) : 'deleted'
    const visible = isBatch ? kept : fresh
    const before = pending === undefined ? this.#stored(command, this.#head, isBatch) : visible && entryOf(visible)
    const result = this.#run(command, before, isBatch ? this.#batchContext(reserved) : this.#context)
    const { isWritten, entry, reply, denials = 0 } = result
    if (!isWritten && pending !== undefined && !this.#options.heldReplies.admits(command, reply.length))
      return 'must-wait'
    if (isWritten && isBatch && this.#options.queues.budget.blocksBatch(reply.length)) return 'must-wait'
    const patch = entry?.patch
    if (isWritten && patch === undefined && pending?.draft !== undefined) return 'must-wait'
    this.#count(command, result, before !== undefined)
    if (!isWritten) return { outcome: outcomeOf(reply, 0), denials }
    const { reportsCopies } = command
    if (entry !== undefined && result.fullness !== undefined)
      this.#options.largeCollections?.record(
        command,
        entry.valueBytes,
        result.fullness,
        this.#context.now,
        result.isGroup,
      )
    return {
      entry: entry && {
        value: patch === undefined ? this.#lasting(entry.value) : nowhere,
        contentType: entry.contentType,
        expiresAt: entry.expiresAt,
        tags: entry.tags,
      },
      patched: patch && { patch, baseVersion: before?.version as Version },
      effect: result.effect ?? entry?.effect ?? 'update',
      version: result.batch?.version,
      isReplySaved: reply.length <= savedReplyBytesMax,
      returnedBytes: reply.length,
      denials,
      outcome: (version, copies) => outcomeOf(reply, version, reportsCopies ? copies : undefined),
    }
  }

  /** Returns the buffer of the large value that the last operation has read, unless a draft has taken it over. */
  release(): void {
    this.#large?.release()
    this.#large = undefined
  }

  /** Returns a new value in memory that outlasts `release`. */
  #lasting(value: Uint8Array): Uint8Array {
    if (this.#large?.mayHold(value) !== true) return value
    const copy = this.#context.store.allocate(value.length)
    copy.set(value)
    return copy
  }

  /** The retry of a batch counts up from its reserved version, and so stays below the versions of an earlier attempt. */
  #batchContext(reserved: Version): KeyBatchContext {
    const { now, wallMs, random, keyHash, clock } = this.#context
    let issued = 0
    const nextVersion = (): Version => {
      if (reserved === 0) return clock.next(wallMs)
      clock.accept(reserved + issued)
      return reserved + issued++
    }
    const missReason = this.#absence === 'never' ? undefined : this.#absence
    return { now, wallMs, random, keyHash, nextVersion, missReason }
  }

  #run(command: NodeCommand, entry: OperationEntry | undefined, context: OperationContext): OperationResult {
    try {
      return this.#options.operate(command.operation as Uint8Array, entry, context)
    } finally {
      this.#options.largeValues.endPreview()
    }
  }

  /**
   * Returns the key's stored entry. For a write, an entry that a running clear or tag invalidation is about to delete
   * counts as absent, because rewriting it with a new version would let it survive (see open-rounds.ts). `isWhole`
   * includes stale values and cached misses, with their marks.
   */
  #stored(command: NodeCommand, head: EntryHead, isWhole = false): StoredEntry | undefined {
    const { store, now } = this.#context
    const { ownership, openRounds } = this.#options
    const found = store.readInto(command.token, command, now, head)
    this.#absence = found === 'hit' ? 'deleted' : found
    if (found !== 'hit') return undefined
    if (head.length > groupCommitBytesMax) this.#large = new LargeValue(this.#options.largeValues, head.length, command)
    const entry = new StoredEntry(head, command, this.#context, this.#large, isWhole)
    const inheritedUpTo = ownership.inheritedUpTo(command.token)
    if (command.isWrite && openRounds.coversInherited(command.cache, entry, inheritedUpTo)) return undefined
    if (entry.isFresh) return entry
    this.#absence = absenceOf(head)
    return isWhole ? entry : undefined
  }

  #count(command: NodeCommand, result: OperationResult, hadEntry: boolean): void {
    const { hits, misses, missedMembers, staleHits = 0, writingReads, batch, entry } = result
    const { cache, type, isDuplicate } = command
    const { counters } = this.#options
    if (batch !== undefined) {
      // The last write is counted when it is applied.
      counters.sets += batch.sets - (entry === undefined ? 0 : 1)
      counters.deletes += Math.max(0, batch.deletes - (entry === undefined ? 1 : 0))
    }
    if (writingReads !== undefined && writingReads.hits + writingReads.misses > 0) {
      const reads = counters.cacheReads.of(cache)
      reads.total.hits += writingReads.hits
      reads.addMisses(this.#absence, writingReads.misses, command)
    }
    if (hits + misses === 0) return
    const ofCache = counters.cacheReads.of(cache)
    counters.hits += hits
    counters.staleHits += staleHits
    counters.misses += misses
    ofCache.hits += hits
    ofCache.misses += misses
    if (type === 'get' && isDuplicate) return
    ofCache.total.hits += hits
    ofCache.total.stale += staleHits
    if (missedMembers === undefined) ofCache.addMisses(this.#absence, misses, command)
    else
      for (let miss = 0; miss < misses; miss++) {
        const bytes = missedMembers[miss] ?? nowhere
        // A group does not remember why it lacks a key.
        ofCache.addMisses(hadEntry ? 'never' : this.#absence, 1, { bytes, from: 0, to: bytes.length })
      }
  }
}

/** An entry whose value stays in the store until it is needed. It is valid only while its operation runs. */
class StoredEntry implements OperationEntry {
  /** Whether ordinary reads see the entry. It is false for the stale values and cached misses that `getOrSet` keeps. */
  readonly isFresh: boolean
  readonly valueBytes: number
  readonly contentType: string
  readonly version: Version
  readonly expiresAt: number | undefined
  readonly tags: Uint8Array | undefined
  readonly patch: Patch | undefined
  readonly #command: NodeCommand
  readonly #context: ReplicationContext
  #value: Uint8Array | undefined

  constructor(
    head: EntryHead,
    command: NodeCommand,
    context: ReplicationContext,
    large: LargeValue | undefined,
    isWhole: boolean,
  ) {
    const fresh = freshOf(head, context.now)
    const visible = isWhole ? head : (fresh ?? head)
    this.isFresh = fresh !== undefined
    this.valueBytes = head.length
    this.contentType = visible.contentType
    this.version = head.version
    this.expiresAt = visible.expiresAt
    this.tags = head.foundTags
    this.patch = large && Patch.keeping(large)
    this.#command = command
    this.#context = context
  }

  get value(): Uint8Array {
    this.#value ??= this.patch?.value ?? (this.#context.store.change(this.#command, this.#context.now) as Entry).value
    return this.#value
  }
}

function entryOf({ value, contentType, version, expiresAt, tags, draft }: PendingEntry): OperationEntry {
  const patch = draft && Patch.keeping(draft.value)
  return { value, valueBytes: value.length, patch, contentType, version, expiresAt, tags }
}

function outcomeOf(reply: Uint8Array, version: Version, copies?: number): Outcome {
  if (copies !== undefined) return { type: 'hit', value: reply, contentType: replyType, version, copies }
  return { type: 'hit', value: reply, contentType: replyType, version }
}
