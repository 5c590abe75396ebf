/** Tracks the members that were declared dead but may still return with their entries, as after a partition. */
import type { ReplicationContext } from './context.ts'

/** How long the two sides of a partition count as merging after a dead member returns. */
const mergeWindowMs = 60_000

export class AbsentMembers {
  readonly #context: ReplicationContext
  /** For each dead member, the id of its process and the time when this node first saw it as dead. */
  readonly #dead = new Map<string, { readonly instance: string; readonly since: number }>()
  #returnedAt = Number.NEGATIVE_INFINITY

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /**
   * Whether any member is declared dead but could still return with its entries. A member that stays away for longer
   * than the tombstone grace period discards its entries.
   */
  get isAnyAbsent(): boolean {
    const { now, settings } = this.#context
    for (const { since } of this.#dead.values()) if (now - since < settings.tombstoneGraceMs) return true
    return false
  }

  /** Whether a process that this node had declared dead returned recently, as happens when a partition heals. */
  get isMerging(): boolean {
    return this.#context.now - this.#returnedAt < mergeWindowMs
  }

  /**
   * Reads the current membership view, and returns whether a member that was dead in the previous view has returned
   * without restarting.
   */
  viewChanged(): boolean {
    const { view, now } = this.#context
    let hasReturned = false
    for (const [name, { instance }] of this.#dead) {
      const member = view.get(name)
      if (member?.status === 'dead' && member.instance === instance) continue
      this.#dead.delete(name)
      hasReturned ||= member?.instance === instance && member.status !== 'left'
    }
    for (const { name, status, instance } of view.values()) {
      if (status === 'dead' && !this.#dead.has(name)) this.#dead.set(name, { instance, since: now })
    }
    if (hasReturned) this.#returnedAt = now
    return hasReturned
  }
}
