/**
 * The coordinator's half of the rule for late writes (see resp/execution/presence.ts). It tells whether a write is late,
 * and whether the value of its key has changed since the write's client was last seen connected.
 */
import type { Outcome, Version } from '@ringhold/sdk/internal/protocol'
import type { ReplicationContext } from '../context.ts'
import type { NodeCommand } from '../node-command.ts'

export type Guard = NonNullable<NodeCommand['guard']>

/**
 * A write counts as late this long after its client was last seen connected, and is then rejected if its key has
 * changed since. Prompt writes skip that check, because concurrent writes of one key would keep failing it.
 */
export const lateAfterMs = 50

/** The guard of a late write whose key is known to have changed. It fails only if the write would overwrite the key. */
export const unlessOverwriting: Guard = { version: 0, lateAt: Number.NEGATIVE_INFINITY }

/**
 * Returns the outcome of a late write whose key has changed to `version`. It shares its frame with a failed condition,
 * and resp/execution/unexecuted.ts tells the two apart.
 */
export function late(version: Version): Outcome {
  return { type: 'condition-failed', version }
}

export class LateWrites {
  readonly #context: ReplicationContext
  /**
   * For each slot (a hash of the key), the version of the last write that changed only a TTL, and the version at which
   * that entry got its value. If another key has taken the slot, the change of the TTL counts as a change of the value.
   */
  readonly #touches: Float64Array

  constructor(context: ReplicationContext, slots: number) {
    this.#context = context
    this.#touches = new Float64Array(2 * slots)
  }

  isLate({ guard }: NodeCommand): boolean {
    return guard !== undefined && guard.lateAt <= this.#context.now
  }

  /**
   * Returns the version at which the key of a late write was last written, deleted or cleared, if that is higher than
   * the version in its guard.
   */
  newerVersion(command: NodeCommand, slot: number): Version | undefined {
    const { store, now } = this.#context
    const stored = store.version(command, now)
    const written = stored === undefined ? (store.expiredVersion(command) ?? 0) : this.#valueVersion(slot, stored)
    const version = Math.max(written, store.clearedVersion(command.cache))
    return version > (command.guard as Guard).version ? version : undefined
  }

  /** Records that the write with `version` changes only the TTL of the entry that has the version `before`. */
  touched(slot: number, version: Version, before: Version): void {
    this.#touches[2 * slot + 1] = this.#valueVersion(slot, before)
    this.#touches[2 * slot] = version
  }

  #valueVersion(slot: number, version: Version): Version {
    return this.#touches[2 * slot] === version ? (this.#touches[2 * slot + 1] as Version) : version
  }
}
