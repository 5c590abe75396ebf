/** Tracks the members that were declared dead but may still return with their entries, as after a partition. */
import type { ReplicationContext } from './context.ts'

/** How long after a dead member's return the two sides count as merging. */
const mergeWindowMs = 60_000

export class AbsentMembers {
  readonly #context: ReplicationContext
  /** Of each dead member: its process, and when this node first saw it dead. */
  readonly #dead = new Map<string, { readonly instance: string; readonly since: number }>()
  #returnedAt = Number.NEGATIVE_INFINITY

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /** Whether a member is dead, and has not been for so long that it would discard its entries on returning. */
  get isAnyAbsent(): boolean {
    const { now, settings } = this.#context
    for (const { since } of this.#dead.values()) if (now - since < settings.tombstoneGraceMs) return true
    return false
  }

  /** Whether a process that this node held dead has returned recently. */
  get isMerging(): boolean {
    return this.#context.now - this.#returnedAt < mergeWindowMs
  }

  /** Reads the current view, and returns whether a process that was dead in the last one has returned. */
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
