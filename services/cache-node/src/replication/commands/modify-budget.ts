/**
 * Makes read-modify-writes on large values wait while the replication account is full. Backpressure on input bounds
 * plain writes, but a touch or an `APPEND` of a few bytes copies and replicates the whole value. One of them may always
 * be in flight, so that plain writes cannot starve them. Commands on small values, such as counters, never wait.
 */

import { EntryHead } from '../../store/entry-head.ts'
import type { ReplicationContext } from '../context.ts'
import { isDerived } from './derive.ts'
import type { Write } from './in-flight-write.ts'
import type { NodeCommand } from './node-command.ts'
import type { ReplicaLogs } from './replica-logs.ts'

export class ModifyBudget {
  /** The key hashes (slots) whose queued commands wait for the account, oldest first. */
  readonly waiting = new Set<number>()
  readonly #context: ReplicationContext
  readonly #replicas: ReplicaLogs
  readonly #head = new EntryHead({ isPeek: true })
  /** The number of large read-modify-writes in flight. */
  #inFlight = 0

  constructor(context: ReplicationContext, replicas: ReplicaLogs) {
    this.#context = context
    this.#replicas = replicas
  }

  /** Whether another large read-modify-write would have to wait. */
  get isFull(): boolean {
    return this.#inFlight > 0 && this.#replicas.unreplicatedBytes >= this.#context.settings.replicationBytesMax
  }

  /** Returns whether a command would modify a large value while the account is full. */
  blocks(command: NodeCommand): boolean {
    if (!this.isFull || !isDerived(command)) return false
    const { store, now, settings } = this.#context
    const head = this.#head
    return store.readInto(command.token, command, now, head) === 'hit' && head.length >= settings.largeModifiedBytes
  }

  /** Counts a write that begins (1) or ends (-1), if it is a read-modify-write with a large new value or reply. */
  count({ change, derived }: Write, step: 1 | -1): void {
    if (derived === undefined) return
    const bytes = (change.type === 'entry' ? change.value.length : 0) + (derived.returnedBytes ?? 0)
    if (bytes >= this.#context.settings.largeModifiedBytes) this.#inFlight += step
  }
}
