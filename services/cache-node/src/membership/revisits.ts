/**
 * Periodically contacts dead members while they remain in the member list, so that the two sides of a healed network
 * partition merge. The first member to reply learns that it was declared dead and refutes that in its reply. The two
 * nodes then do a push/pull.
 */
import type { Member } from '@ringhold/sdk/membership'
import type { Core } from './core.ts'
import type { MessageBuilder } from './message-builder.ts'

export class Revisits {
  readonly #core: Core
  readonly #builder: MessageBuilder
  readonly #met: (peerUrl: string) => void
  readonly #visitedAt = new Map<string, number>()
  #dueAt = 0

  /** `onReconnected` is called with the peer URL of a dead member that replied. */
  constructor(core: Core, builder: MessageBuilder, met: (peerUrl: string) => void) {
    this.#core = core
    this.#builder = builder
    this.#met = met
  }

  tick(): void {
    const { awake, roster, settings } = this.#core
    if (awake < this.#dueAt) return
    this.#dueAt = awake + 1_000
    for (const name of this.#visitedAt.keys()) if (roster.get(name)?.status !== 'dead') this.#visitedAt.delete(name)
    const due: { member: Member; visitedAt: number }[] = []
    for (const member of roster.dead()) {
      const visitedAt = this.#visitedAt.get(member.name) ?? Number.NEGATIVE_INFINITY
      if (awake - visitedAt >= settings.revisitMs) due.push({ member, visitedAt })
    }
    due.sort((a, b) => a.visitedAt - b.visitedAt)
    for (const { member } of due.slice(0, settings.revisitsPerSecond)) this.#visit(member)
  }

  #visit({ name, urls }: Member): void {
    this.#visitedAt.set(name, this.#core.awake)
    this.#core.send(urls.peer, this.#builder.gossip(name, [name]), (outcome) => {
      if (outcome.type === 'reply' && outcome.message.from.name === name) this.#met(urls.peer)
    })
  }
}
