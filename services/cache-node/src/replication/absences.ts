/** Tracks the members that were declared dead but may still return with their entries, as after a partition. */
import type { Core } from './context.ts'

/** How long after a dead member's return the two sides count as merging. */
const reunionMs = 60_000

export class Absences {
  readonly #core: Core
  /** Of each dead member: its process, and when this node first saw it dead. */
  readonly #dead = new Map<string, { readonly instance: string; readonly since: number }>()
  #returnedAt = Number.NEGATIVE_INFINITY

  constructor(core: Core) {
    this.#core = core
  }

  /** Whether a member is dead, and has not been for so long that it would discard its entries on returning. */
  get isAnyAbsent(): boolean {
    const { now, settings } = this.#core
    for (const { since } of this.#dead.values()) if (now - since < settings.tombstoneGraceMs) return true
    return false
  }

  /** Whether a process that this node held dead has returned recently. */
  get isMerging(): boolean {
    return this.#core.now - this.#returnedAt < reunionMs
  }

  /** Reads the current view, and returns whether a process that was dead in the last one has returned. */
  viewChanged(): boolean {
    const { view, now } = this.#core
    let isReunion = false
    for (const [name, { instance }] of this.#dead) {
      const member = view.get(name)
      if (member?.status === 'dead' && member.instance === instance) continue
      this.#dead.delete(name)
      isReunion ||= member?.instance === instance && member.status !== 'left'
    }
    for (const { name, status, instance } of view.values()) {
      if (status === 'dead' && !this.#dead.has(name)) this.#dead.set(name, { instance, since: now })
    }
    if (isReunion) this.#returnedAt = now
    return isReunion
  }
}
