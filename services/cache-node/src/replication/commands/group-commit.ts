/**
 * Group commit for counters and other keys with many read-modify-writes. A command builds on the value of the write in
 * flight before it, but its record is held back until the replicas have replied to that write. All held records then
 * leave in one request, so a hot key costs one round trip per group.
 *
 *      sent: 1 2 │ held: 3 4 5      ─ the reply to 1 and 2, or its timeout ─►      sent: 3 4 5 │ held: 6
 *
 * A later value includes the earlier commands. If it could reach a replica without their records, that replica could
 * not recognize their retries after a failover, and would apply them twice.
 */
import type { CommandView } from '@ringhold/sdk/protocol'
import type { Entry } from '../../store/store.ts'
import { isSameKey } from '../record.ts'
import type { Write } from './in-flight-write.ts'
import type { ReplicaLogs } from './replica-logs.ts'

/** The largest value in flight that a command may build on. It bounds the memory of the held writes. */
export const groupedValueBytesMax = 1_024

/** The in-flight read-modify-writes of one key. */
interface Run {
  last: Write
  /** The number of writes that have been sent and are waiting for replicas. */
  sent: number
  /** The value of `ReplicaLogs.requests` before the sent writes were logged. While it lasts, they have not left yet. */
  requests: number
  readonly held: Write[]
}

export class GroupCommit {
  readonly #replicas: ReplicaLogs
  /** The runs, by the 16-bit hash of their key. */
  #runs = new Map<number, Run>()

  constructor(replicas: ReplicaLogs) {
    this.#replicas = replicas
  }

  /**
   * Returns the entry that a key will have after its writes in flight, if a command may build on it. `inFlight` is the
   * number of all writes in flight with the key hash `slot`.
   */
  pendingEntry(command: CommandView, slot: number, inFlight: number): Entry | undefined {
    const run = this.#runs.get(slot)
    if (run === undefined || run.sent + run.held.length !== inFlight) return undefined
    const { location, change } = run.last
    const isSmall = change.type === 'entry' && change.value.length <= groupedValueBytesMax
    return isSmall && isSameKey(location, command) ? change : undefined
  }

  /** Sends or holds a read-modify-write. Returns false if it is complete, because it has no replica to wait for. */
  add(write: Write): boolean {
    const { requests } = this.#replicas
    const run = this.#runs.get(write.slot)
    if (run !== undefined && (run.held.length > 0 || run.requests !== requests)) {
      write.location.detach()
      run.held.push(write)
    } else if (!this.#send(write)) return false
    else if (run === undefined) this.#runs.set(write.slot, { last: write, sent: 1, requests, held: [] })
    else run.sent++
    if (run !== undefined) run.last = write
    return true
  }

  /** Records that a write has ended. If it was the last one that had been sent, sends the next group. */
  ended({ slot }: Write): void {
    const run = this.#runs.get(slot) as Run
    if (--run.sent > 0) return
    const { held } = run
    if (held.length === 0) {
      // A long-lived Map would keep ended runs alive until a full garbage collection (see open-requests.ts).
      if (this.#runs.size === 1) this.#runs = new Map()
      else this.#runs.delete(slot)
      return
    }
    // A log that becomes full is sent at once, which ends the group.
    run.requests = this.#replicas.requests
    const unsent: Write[] = []
    for (; run.sent < held.length && run.requests === this.#replicas.requests; run.sent++) {
      const write = held[run.sent] as Write
      if (!this.#send(write)) unsent.push(write)
    }
    held.splice(0, run.sent)
    for (const write of unsent) write.onReplicaResult(write, false)
  }

  /** Logs a write for its replicas, and returns whether any of them has to reply. */
  #send(write: Write): boolean {
    this.#replicas.send(write, this.#replicas.of(write.location.token))
    return write.pendingReplicas > 0
  }
}
