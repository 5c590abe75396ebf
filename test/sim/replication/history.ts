/**
 * The complete history of one key in a simulation: every version ever issued, the version that each node holds now,
 * what was acknowledged to clients, and which versions may legitimately be lost.
 */
import type { Change } from '#node/store/store.js'
import type { SimKey } from './keys.ts'
import type { SimNode } from './sim-node.ts'

export interface IssuedVersion {
  readonly type: Change['type']
  readonly operation: number | undefined
  readonly length: number
  /** The time at which this version was first stored on any node. */
  readonly at: number
  /** The expiry time of this version, on the simulation's clock. */
  expiresAt: number
  /** The node processes that have ever held this version. */
  readonly heldBy: Set<SimNode>
  /** True once the write that produced this version has been acknowledged. */
  isAcknowledged: boolean
}

export interface HeldCopy {
  readonly version: number
  readonly type: Change['type']
  /** The expiry time of this copy, on the simulation's clock. */
  readonly expiresAt: number
}

/** The latest write to a key that was acknowledged to a client. */
export interface AcknowledgedWrite {
  readonly version: number
  /**
   * The number of copies reported in the acknowledgement. It is lowered if the fleet later has fewer members than that.
   */
  copies: number
  /**
   * The number of nodes that have crashed while holding this write. The count is reset when the write again has as many
   * copies as it had when it was acknowledged.
   */
  crashes: number
}

export class History {
  readonly key: SimKey
  readonly issued = new Map<number, IssuedVersion>()
  /** The operations of the versions that their coordinator has completed without storing, because it had a newer one. */
  readonly overtaken = new Map<number, number | undefined>()
  readonly holders = new Map<SimNode, HeldCopy>()
  /** The highest version of the key that each node process has ever held. */
  readonly everHeld = new Map<SimNode, number>()
  acknowledged: AcknowledgedWrite | undefined
  /** The highest version that any operation has returned to a client. Later operations must not return a lower one. */
  shown = 0
  /** The highest version that was acknowledged to a client with as many copies as the replication factor. */
  complete = 0
  /**
   * How many times the highest version returned to clients (`shown`) was reset, for example because all copies of that
   * version were lost.
   */
  hidings = 0
  /**
   * Versions of the key up to this one may legitimately be missing, because they were evicted, or because all nodes
   * that held them crashed.
   */
  excusedUpTo = 0

  /** The highest version of the key that a node held when its process ended. */
  crashedUpTo = 0
  /**
   * The highest version of the key that any node has evicted. Repair does not send an evicted version back to the node
   * that evicted it, so the key's owners may differ permanently.
   */
  evictedUpTo = 0
  /** Whether any node has evicted the key because it was short of memory. */
  wasEvicted = false

  /**
   * The versions of tombstones that no client's delete wrote. A node generates such a tombstone to make a peer remove a
   * key that the node itself no longer holds.
   */
  readonly syntheticTombstones = new Set<number>()

  constructor(key: SimKey) {
    this.key = key
  }

  resetShown(): void {
    this.shown = 0
    this.complete = 0
    this.hidings++
  }

  /** Returns the number of nodes that hold an unexpired copy of this version or a higher one. */
  holdersOf(version: number, now: number): number {
    let count = 0
    for (const held of this.holders.values()) if (held.version >= version && held.expiresAt > now) count++
    return count
  }

  /**
   * Returns the number of holders that make up for a crash. Joining nodes do not, because no read reaches their entries,
   * and they drop them when their stream breaks.
   */
  copiesOf(version: number, now: number): number {
    let count = 0
    for (const [{ membership }, held] of this.holders)
      if (membership.self.status !== 'joining' && held.version >= version && held.expiresAt > now) count++
    return count
  }

  everHolding(version: number): number {
    let count = 0
    for (const highest of this.everHeld.values()) if (highest >= version) count++
    return count
  }

  /** Returns true if a node process that still takes part in the fleet has ever held this version or a later one. */
  isRemembered(version: number): boolean {
    for (const [{ isParticipating }, highest] of this.everHeld) if (isParticipating && highest >= version) return true
    return false
  }

  /**
   * Returns true if a node process must still know the write of this version: one that has held it, or the successor of
   * holders that have all left gracefully.
   */
  isWriteRemembered(version: number): boolean {
    const holders = [...(this.issued.get(version)?.heldBy ?? [])]
    const hasSuccessor = ({ membership, ring }: SimNode) => membership.self.status === 'left' && ring.members.length > 0
    if (holders.some(({ isParticipating }) => isParticipating)) return true
    return holders.every(hasSuccessor) && this.isRemembered(version)
  }

  /**
   * Returns true if this version may legitimately be missing: it was evicted, all nodes that held it were lost, or it
   * has expired. A later version that has expired also counts, because it may have replaced this one.
   */
  isGone(version: number, now: number): boolean {
    if (version <= this.excusedUpTo) return true
    for (const [other, { expiresAt }] of this.issued) if (other >= version && expiresAt <= now) return true
    return false
  }

  /** Returns true if enough nodes holding this version have crashed to explain its loss. */
  hasCrashed(version: number): boolean {
    const { acknowledged: promise } = this
    if (version > this.crashedUpTo) return false
    return promise === undefined || version > promise.version || promise.crashes >= promise.copies
  }

  /** Returns true if the key was deleted after this version was written. */
  isDeletedAbove(version: number): boolean {
    for (const [other, { type }] of this.issued) if (type === 'tombstone' && other > version) return true
    return false
  }
}
