/**
 * The last node's search for a successor, before it exits with the only copies. A seed that restarted may have formed
 * another fleet, which the other restarted nodes have joined. The node therefore contacts its seeds and the members that
 * have left. If any of them replies, the fleets merge, and the ordinary handover follows. A seed may have any name, but
 * a former member must have kept its own, because its address may now belong to another cache.
 */
import type { BrokenLinks } from './broken-links.ts'
import type { MembershipCore } from './core.ts'
import type { PushPull } from './push-pull.ts'
import type { Seeds } from './seeds.ts'

/** The longest time by which the search delays an exit. */
export const searchMsMax = 1_500
/** The most former members that are contacted. Those that left last come first. */
export const formerMembersMax = 32

export interface SuccessorSearchParts {
  readonly core: MembershipCore
  readonly seeds: Seeds
  readonly pushPull: PushPull
  readonly links: BrokenLinks
}

export class SuccessorSearch {
  readonly #parts: SuccessorSearchParts
  #endsAt = Number.NEGATIVE_INFINITY
  #pending = 0

  constructor(parts: SuccessorSearchParts) {
    this.#parts = parts
  }

  /** Whether a successor may still appear. A node that waits off the ring enters it when it finds the ring empty. */
  get isRunning(): boolean {
    const { core, seeds, links } = this.#parts
    return core.awake < this.#endsAt && (this.#pending > 0 || seeds.isBusy || links.isAnyWaiting)
  }

  begin(): void {
    const { core, seeds, pushPull } = this.#parts
    const { memberList, now } = core
    this.#endsAt = core.awake + searchMsMax
    seeds.retryNow()
    const former = [...memberList.view.values()].filter(({ status }) => status === 'left')
    former.sort((a, b) => (memberList.goneMs(a.name, now) ?? 0) - (memberList.goneMs(b.name, now) ?? 0))
    for (const { name, urls } of former.slice(0, formerMembersMax)) {
      this.#pending++
      pushPull.run(urls.peer, () => this.#pending--, name)
    }
  }
}
