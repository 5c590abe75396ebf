/**
 * Group commit for counters and other keys with many read-modify-writes. A command builds on the value of the write in
 * flight before it, but its record is deferred until the replicas have replied to that write. All deferred records then
 * leave in one request, so a hot key costs one round trip for all of them.
 *
 *      sent: 1 2 │ deferred: 3 4 5    ─ the reply to 1 and 2, or its timeout ─►    sent: 3 4 5 │ deferred: 6
 *
 * A later value includes the earlier commands. If it could reach a replica without their records, that replica could
 * not recognize their retries after a failover, and would apply them twice.
 *
 * Increments and operations always use group commit. Other writes do while their key is busy, because it costs them a
 * copy of their value.
 *
 * The deferred writes of a large value share one draft (draft.ts), which is sent with the last of them. A command that
 * changes nothing has no record, and only its reply waits (held-replies.ts).
 */

import { needsOnlyEntry } from '@ringhold/sdk/internal/protocol'
import { type Entry, nowhere } from '../../store/store.ts'
import { reduced } from '../counts.ts'
import type { NodeCommand } from '../node-command.ts'
import { isSameKey } from '../record.ts'
import type { Draft } from './draft.ts'
import type { Write } from './in-flight-write.ts'
import { slotOf } from './key-queues.ts'
import { mapWithout } from './map-without.ts'
import type { ReplicaLogs } from './replica-logs.ts'

/**
 * The largest value of which each write in a group commit may have its own copy. The next update of a larger value can
 * build on it before it is replicated only if both are patches.
 */
export const groupCommitBytesMax = 1_024

/** The entry that a key will have after its in-flight writes. If it has a draft, that owns the value. */
export interface PendingEntry extends Entry {
  readonly draft?: Draft
  /** Whether the last write deletes the key. Only `version` then has a meaning. */
  readonly isDeleted?: true
}

/** Returns a pending entry, or undefined if the writes in flight leave none. */
export function unlessDeleted(pending: PendingEntry): PendingEntry | undefined {
  return pending.isDeleted ? undefined : pending
}

const deleted = { isDeleted: true, value: nowhere, contentType: '', expiresAt: undefined, tags: undefined } as const

/** The in-flight read-modify-writes of one key. */
interface Run {
  last: Write
  /** The number of writes that have been sent and are waiting for replicas. */
  sent: number
  /**
   * The number of replication requests sent before the `sent` writes were buffered. While
   * `ReplicaLogs.requests` still has this value, they have not left yet and more writes can join them.
   */
  requests: number
  readonly deferred: Write[]
}

export function alwaysUsesGroupCommit({ type, operation }: NodeCommand): boolean {
  return type === 'increment' || operation !== undefined
}

/** Returns whether a write can run on the entry that its key's writes in flight will leave. */
export function mayBuildOnPending(command: NodeCommand): boolean {
  if (alwaysUsesGroupCommit(command) && command.condition === undefined) return true
  return command.reserved === 0 && command.valueLength <= groupCommitBytesMax && needsOnlyEntry(command)
}

export class GroupCommit {
  readonly #replicas: ReplicaLogs
  /** The in-flight read-modify-writes of each key, by the key's 16-bit hash. */
  #runs = new Map<number, Run>()

  constructor(replicas: ReplicaLogs) {
    this.#replicas = replicas
  }

  get isIdle(): boolean {
    return this.#runs.size === 0
  }

  /** Returns whether writes to a command's key are waiting to be sent. The command must not overtake them. */
  hasDeferred(command: NodeCommand): boolean {
    return this.#runs.size > 0 && (this.#runs.get(slotOf(command))?.deferred.length ?? 0) > 0
  }

  /**
   * Returns the entry that a key will have after its in-flight writes, as input for the next update of the key. Returns
   * undefined if it is unknown or too large. `inFlight` counts all in-flight writes with the key hash `slot`.
   */
  pendingEntry(command: NodeCommand, slot: number, inFlight: number): PendingEntry | undefined {
    const run = this.#runs.get(slot)
    if (run === undefined || run.sent + run.deferred.length !== inFlight) return undefined
    const { location, change, draft, isTracked } = run.last
    // The last write ends before the others if it has skipped a replica for which they wait.
    if (!isTracked || !isSameKey(location, command)) return undefined
    if (change.type !== 'entry') return { ...deleted, version: change.version }
    if (draft === undefined) return change.value.length <= groupCommitBytesMax ? change : undefined
    return command.operation === undefined || draft.isFull ? undefined : { ...change, draft }
  }

  /** Returns the write whose entry `pendingEntry` has just returned. */
  lastIn(slot: number): Write {
    return (this.#runs.get(slot) as Run).last
  }

  /**
   * Sends a read-modify-write to the replicas, or defers it until they reply to the key's earlier writes. Returns false
   * if the write is already complete, because it has no replica to wait for.
   */
  add(write: Write): boolean {
    const { requests } = this.#replicas
    const run = this.#runs.get(write.slot)
    if (run !== undefined && (run.deferred.length > 0 || run.requests !== requests || write.draft !== undefined)) {
      write.location.detach()
      run.deferred.push(write)
    } else if (!this.#send(write)) return false
    else if (run === undefined) this.#runs.set(write.slot, { last: write, sent: 1, requests, deferred: [] })
    else run.sent++
    if (run !== undefined) run.last = write
    return true
  }

  /** Records that a write's replication has ended. After the last one that was sent, sends the deferred writes. */
  ended({ slot }: Write): void {
    const run = this.#runs.get(slot) as Run
    run.sent = reduced(run.sent, 1, 'the sent writes of a group commit')
    if (run.sent > 0) return
    const { deferred } = run
    if (deferred.length === 0) {
      this.#runs = mapWithout(this.#runs, slot)
      return
    }
    if (run.last.draft !== undefined) {
      run.sent = deferred.splice(0).length
      if (!this.#send(run.last)) run.last.onReplicaResult(run.last, false)
      return
    }
    // The writes must leave in one request, so stop if a replica's buffer fills up and is flushed.
    run.requests = this.#replicas.requests
    const unsent: Write[] = []
    for (; run.sent < deferred.length && run.requests === this.#replicas.requests; run.sent++) {
      const write = deferred[run.sent] as Write
      if (!this.#send(write)) unsent.push(write)
    }
    deferred.splice(0, run.sent)
    for (const write of unsent) write.onReplicaResult(write, false)
  }

  /** Appends a write to its replicas' send buffers, and returns whether it must wait for any replica. */
  #send(write: Write): boolean {
    write.draft?.close()
    this.#replicas.send(write, this.#replicas.of(write.location.token))
    return write.pendingReplicas > 0
  }
}
