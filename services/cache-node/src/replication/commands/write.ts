import type { RingholdError, Version } from '@ringhold/sdk/protocol'
import type { Change, KeyLocation } from '../../store/store.ts'
import type { IdempotencyKey } from '../dedup/dedup-table.ts'
import type { DerivedWrite } from './derive.ts'
import type { CommandCallback } from './executed.ts'

/** Settled is told of each replica that answered or is given up. */
export type ReplicaCallback = (write: Write, isHeld: boolean) => void

/** WriteOutcome is what a write comes to. */
export interface WriteOutcome {
  readonly type: 'created' | 'replaced' | 'deleted' | 'absent'
  readonly version: Version
  /** Raised before anybody is told that waits for all. */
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

/** Write is one in flight: what it changes, and how far it is. */
export class Write {
  readonly place: KeyLocation
  readonly change: Change
  /** Of the ownership that it was begun under. */
  readonly epoch: number
  /** By what it is known when it comes again, and its number among the outcomes. */
  idempotencyKey: IdempotencyKey | undefined = undefined
  dedupNumber = 0
  /** Where it follows from what the key had. */
  derived: DerivedWrite | undefined = undefined
  /** Of its key, see writes.ts. */
  readonly keySlot: number
  /** Where it counts as sent by its client and not applied yet; -1: it does not. */
  clientSlot = -1
  /** Where it counts as in flight. */
  slot = -1
  /** Replicas that have not answered. */
  pendingReplicas = 0
  /** How many nodes hold it, once it is applied. */
  copies = 1
  /** Whoever waits for it; undefined: nobody. */
  done: CommandCallback | undefined = undefined
  /** What it came to in the own store, with the copies that there were then; undefined: it is not applied. */
  outcome: WriteOutcome | undefined = undefined
  error: RingholdError | undefined = undefined
  /** Called for each replica that answered or is given up. */
  readonly onReplicaResult: ReplicaCallback
  /** Its value, where that is a copy that goes back to the memory of values when the write has ended. */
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
