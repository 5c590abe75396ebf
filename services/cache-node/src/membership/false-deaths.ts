/**
 * Notifies members that were falsely declared dead. A member that refutes a suspicion may never learn that some nodes
 * had already declared it dead and taken over its ring tokens, because its higher incarnation overrides the death
 * record first. Each node that had it marked dead therefore keeps that record for a while and includes it in every
 * message to the member. The member then reacts as if it had received the record in time.
 */
import type { Member } from '@ringhold/sdk/membership'
import type { MembershipCore } from './core.ts'
import type { MemberUpdate } from './messages/message.ts'

export class FalseDeathNotices {
  readonly #core: MembershipCore
  readonly #records = new Map<string, { update: MemberUpdate; until: number }>()

  constructor(core: MembershipCore) {
    this.#core = core
  }

  /**
   * Keeps the death record `before` if `after` shows that the same process is alive, and returns true in that case. A
   * restarted process has no stale entries, so it needs no notice.
   */
  note(before: Member | undefined, after: Member): boolean {
    if (before?.status !== 'dead' || before.instance !== after.instance) return false
    const { awake, settings, partition } = this.#core
    const update = { member: before, ageMs: partition.markedDeadMs(after.name) }
    this.#records.set(after.name, { update, until: awake + settings.revisitMs })
    return true
  }

  /** Returns the death record to include in messages to the given member, if there is one. */
  noticeFor(name: string): MemberUpdate | undefined {
    return this.#records.get(name)?.update
  }

  tick(): void {
    for (const [name, { until }] of this.#records) if (this.#core.awake >= until) this.#records.delete(name)
  }
}
