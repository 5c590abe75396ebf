/**
 * Periodically contacts dead members while they remain in the member list, so that the two sides of a healed network
 * partition merge. The first member to reply learns that it was declared dead and refutes that in its reply. The two
 * nodes then do a push/pull.
 *
 * If no seed is in the fleet any more, a restarted node cannot find it, so members that have left are contacted too.
 */
import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { Seeds } from './seeds.ts'

/** The most dead members that one search contacts. Those that have died last come first, and one answer is enough. */
export const soughtMembersMax = 64

export class Reconnector {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #onReconnected: (peerUrl: string) => void
  readonly #contactedAt = new Map<string, number>()
  #dueAt = 0
  /** The members from which the latest search still awaits an answer. */
  #sought = new Set<string>()

  /** `onReconnected` is called with the peer URL of a dead member that replied. */
  constructor(core: MembershipCore, builder: MessageBuilder, onReconnected: (peerUrl: string) => void) {
    this.#core = core
    this.#builder = builder
    this.#onReconnected = onReconnected
  }

  tick(seeds: Pick<Seeds, 'areLost'>): void {
    const { awake, memberList, settings } = this.#core
    if (awake < this.#dueAt) return
    this.#dueAt = awake + 1_000
    for (const name of this.#contactedAt.keys())
      if (!memberList.get(name) || memberList.live.has(name)) this.#contactedAt.delete(name)
    const due: { member: Member; contactedAt: number }[] = []
    const members = seeds.areLost
      ? [...memberList.view.values()].filter(({ status }) => isGone(status))
      : memberList.dead()
    for (const member of members) {
      const contactedAt = this.#contactedAt.get(member.name) ?? Number.NEGATIVE_INFINITY
      if (awake - contactedAt >= settings.reconnectMs) due.push({ member, contactedAt })
    }
    due.sort((a, b) => a.contactedAt - b.contactedAt)
    for (const { member } of due.slice(0, settings.reconnectsPerSecond)) this.#contact(member)
  }

  /** Contacts the dead members now. A 'sought-dead' effect follows if all of them answer or refuse. */
  seek(): void {
    const { memberList, effects, now } = this.#core
    const goneMs = ({ name }: Member): number => memberList.goneMs(name, now) ?? 0
    const members = [...memberList.dead()].sort((a, b) => goneMs(a) - goneMs(b)).slice(0, soughtMembersMax)
    const sought = new Set(members.map(({ name }) => name))
    this.#sought = sought
    const endIfAnswered = (): void => {
      if (sought.size === 0 && sought === this.#sought) effects.push({ type: 'sought-dead' })
    }
    for (const member of members) this.#contact(member, () => sought.delete(member.name) && endIfAnswered())
    endIfAnswered()
  }

  #contact({ name, urls, status }: Member, onAnswered?: () => void): void {
    this.#contactedAt.set(name, this.#core.awake)
    const message = this.#builder.gossip(name, [name], status === 'left' ? { to: name } : undefined)
    this.#core.send(urls.peer, message, (outcome) => {
      if (outcome.type === 'reply' && outcome.message.from.name === name) this.#onReconnected(urls.peer)
      if (outcome.type !== 'late' && outcome.type !== 'failed') onAnswered?.()
    })
  }
}
