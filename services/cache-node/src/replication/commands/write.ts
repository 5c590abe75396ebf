/**
 * The state of one in-flight write, and the helpers that the write path (writes.ts) uses to check, store and pipeline
 * it.
 */
import type { RingholdError, Version } from '@ringhold/sdk/protocol'
import type { Change, KeyLocation } from '../../store/store.ts'
import type { IdempotencyKey } from '../dedup/dedup-table.ts'
import type { DerivedWrite } from './derive.ts'
import type { CommandCallback } from './executed.ts'

/** Called once per replica, when it replies to a write or times out. `isHeld` says whether it stored the write. */
export type ReplicaCallback = (write: Write, isHeld: boolean) => void

/** The result of applying a write to the local store. */
export interface WriteOutcome {
  readonly type: 'created' | 'replaced' | 'deleted' | 'absent'
  readonly version: Version
  /** The number of nodes that hold the write. It is updated before the client is acknowledged. */
  copies: number
}

interface WriteOptions {
  readonly place: KeyLocation
  readonly keySlot: number
  readonly change: Change
  readonly epoch: number
  readonly onReplicaResult: ReplicaCallback
  readonly borrowedValue: Uint8Array | undefined
}

/** An in-flight write: the change that it makes, and the progress of its replication. */
export class Write {
  readonly place: KeyLocation
  readonly change: Change
  /** The ownership epoch in which the write started. The write is not acknowledged if the epoch has changed since. */
  readonly epoch: number
  /** The key by which a retry of this write is recognized. `dedupNumber` is its entry in the deduplication table. */
  idempotencyKey: IdempotencyKey | undefined = undefined
  dedupNumber = 0
  /** Set if the write comes from a read-modify-write command. */
  derived: DerivedWrite | undefined = undefined
  /** The 16-bit hash of the key, by which writes.ts orders writes to the same key. */
  readonly keySlot: number
  /** The slot that counts this write among its client's unapplied writes, or -1 if it is not counted. */
  clientSlot = -1
  /** The slot that counts this write as in flight, or -1 if it is not counted. */
  slot = -1
  /** The number of replicas that have not replied yet. */
  pendingReplicas = 0
  /** The number of nodes that hold the write, counting this one. */
  copies = 1
  /** The callback that is waiting for the acknowledgement, if there is one. */
  done: CommandCallback | undefined = undefined
  /** The result of applying the write to the local store, or undefined until then. */
  outcome: WriteOutcome | undefined = undefined
  error: RingholdError | undefined = undefined
  /** Called once per replica, when it replies or times out. */
  readonly onReplicaResult: ReplicaCallback
  /** The write's value, if it was allocated from ValueMemory and must be released when the write ends. */
  readonly borrowedValue: Uint8Array | undefined

  constructor({ place, keySlot, change, epoch, onReplicaResult: settled, borrowedValue: lent }: WriteOptions) {
    this.borrowedValue = lent
    this.onReplicaResult = settled
    this.place = place
    this.keySlot = keySlot
    this.change = change
    this.epoch = epoch
  }
}
