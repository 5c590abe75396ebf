/**
 * Tells a replica that it is missing this node's writes, so that it stops answering hedged reads. The withdrawal of its
 * permit takes the same connection as the writes, so the notice takes every other path:
 *
 *      what is broken                      how the replica learns of it
 *      one connection                      from any gossip of this node (message-builder.ts)
 *      the link between the two nodes      from the witness of a probe (probe.ts), or from a peer that passes it on
 *      this node's outgoing connections    from a peer that finds it in a reply and passes it on, or from a reply to
 *                                          the replica's own gossip or replication
 *      the replica's incoming connections  from such a reply, or by itself (inbound-silence.ts)
 */
import type { MembershipCore } from '../core.ts'
import type { MessageBuilder } from '../message-builder.ts'
import { type Gossip, missingWritesMax } from '../messages/message.ts'

/** How many replies name a replica. One is enough, unless its receiver cannot reach the replica either. */
const relaysPerNotice = 3

export class MissedWriteNotices {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  /** How many more replies must name each replica. The one that has waited longest comes first. */
  readonly #relaysLeft = new Map<string, number>()

  constructor(core: MembershipCore, builder: MessageBuilder) {
    this.#core = core
    this.#builder = builder
  }

  /** Handles a replica that has begun to miss writes. */
  add(replica: string): void {
    if (this.#core.memberList.livePeer(replica) === undefined) return
    this.#relaysLeft.set(replica, relaysPerNotice)
    this.#notify(replica, this.#core.self.name)
  }

  /** Returns the field with which a reply asks its receiver to pass notices on, if any are waiting. */
  take(): Pick<Gossip, 'missingWrites'> | undefined {
    const { contacts, memberList } = this.#core
    if (this.#relaysLeft.size === 0) return undefined
    const missingWrites: string[] = []
    for (const [replica, left] of [...this.#relaysLeft]) {
      if (missingWrites.length === missingWritesMax) break
      this.#relaysLeft.delete(replica)
      if (!memberList.live.has(replica) || !contacts.other.isMissingWrites(replica)) continue
      missingWrites.push(replica)
      if (left > 1) this.#relaysLeft.set(replica, left - 1)
    }
    return missingWrites.length > 0 ? { missingWrites } : undefined
  }

  /** Passes on the notices in a coordinator's reply. */
  received({ from, missingWrites = [] }: Gossip): void {
    const { self, effects } = this.#core
    for (const replica of missingWrites) {
      if (replica === self.name) effects.push({ type: 'missed-writes-notice', member: from.name })
      else this.#notify(replica, from.name)
    }
  }

  #notify(replica: string, coordinator: string): void {
    const peer = this.#core.memberList.livePeer(replica)
    if (peer) this.#core.send(peer.urls.peer, { ...this.#builder.bare(), askedBy: coordinator }, () => {})
  }
}
