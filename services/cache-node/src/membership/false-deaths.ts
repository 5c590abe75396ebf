/**
 * Notifies members that were falsely declared dead. Some nodes may declare a suspect dead, and take over its ring
 * tokens, just before its refutation reaches them. The refutation has a higher incarnation and overwrites the death
 * record, so the member might never learn of the takeover.
 *
 * Each of those nodes therefore keeps the death record for a while, and adds it to every message to the member. The
 * member then reacts as if the record had arrived in time.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MemberUpdate } from './messages/message.ts'
import type { PartitionTracker } from './partition.ts'
import type { MembershipSettings } from './settings.ts'

/** The fields of `MembershipCore` that are needed to notify members that were falsely declared dead. */
interface NoticeContext {
  readonly awake: number
  readonly settings: MembershipSettings
  readonly partition: PartitionTracker
}

export class FalseDeathNotices {
  readonly #core: NoticeContext
  readonly #records = new Map<string, { update: MemberUpdate; until: number }>()

  constructor(core: NoticeContext) {
    this.#core = core
  }

  /**
   * Handles the change of a member's record from `before` to `after`. If the same process was dead in `before`, it
   * saves that record, so that the member can be told that it was declared dead. A restarted process has no stale
   * entries and needs no notice. Returns whether the record was saved.
   */
  note(before: Member | undefined, after: Member): boolean {
    if (before?.status !== 'dead' || before.instance !== after.instance) return false
    const { awake, settings, partition } = this.#core
    const update = { member: before, ageMs: partition.markedDeadMs(after.name) }
    this.#records.set(after.name, { update, until: awake + settings.reconnectMs })
    return true
  }

  /** Returns the record that tells a running member that it was declared dead, or undefined if none is to be sent. */
  noticeFor(name: string): MemberUpdate | undefined {
    return this.#records.get(name)?.update
  }

  tick(): void {
    for (const [name, { until }] of this.#records) if (this.#core.awake >= until) this.#records.delete(name)
  }
}
