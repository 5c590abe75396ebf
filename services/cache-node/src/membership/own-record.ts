/**
 * Maintains this node's own member record. It applies local status changes, and refutes gossip that calls the node
 * suspect or dead. Only the node itself may increment its incarnation.
 */
import { compareMembers, isGone, type Member } from '@ringhold/sdk/membership'
import type { MembershipCore } from './core.ts'

export interface OwnRecordEvents {
  readonly changed: () => void
  /** Called when another process may be running under this node's name. */
  readonly rival: (received: Member) => void
}

export class OwnRecord {
  readonly #core: MembershipCore
  readonly #events: OwnRecordEvents
  /** The highest incarnation of this node that peers have marked dead or left. */
  #goneUpTo = 0

  constructor(core: MembershipCore, events: OwnRecordEvents) {
    this.#core = core
    this.#events = events
  }

  update(change: Partial<Pick<Member, 'incarnation' | 'status'>>): void {
    const { self, memberList } = this.#core
    const after = { ...self, ...change }
    if (compareMembers(after, self) === 0) return
    memberList.setSelf(after)
    this.#events.changed()
  }

  /**
   * Handles a gossiped record with this node's name. `goneMs` is how long ago the sender marked this node as dead or
   * left.
   */
  receive(received: Member, goneMs: number): void {
    const { self, health } = this.#core
    const reaction = reactionTo(self, received)
    const isOurs = received.instance === self.instance && reaction.type !== 'ignore'
    const revealsOutage = isOurs && this.#core.partition.reportedDown(goneMs)
    switch (reaction.type) {
      case 'ignore':
        break
      case 'name-conflict':
        this.#events.rival(received)
        break
      case 'was-dead':
        this.#onDeclaredDead(received)
        break
      case 'refute': {
        const { incarnation, declaredDead } = reaction
        if (declaredDead) this.#onDeclaredDead(received)
        if (received.instance === self.instance) health.degrade()
        this.#core.detectorCounts.refutations++
        this.#core.log('info', `refuting gossip that this node is ${received.status}`, {
          heard: received.status,
          incarnation,
        })
        this.update({ incarnation })
      }
    }
    if (revealsOutage) this.dropIfOutdated()
  }

  /**
   * Tells the node to drop its cache entries if it was paused or partitioned for so long that it may have missed
   * deletes. Called whenever the node learns more about that outage.
   */
  dropIfOutdated(): void {
    const { partition, effects, self } = this.#core
    const outage = partition.outage
    if (!outage?.isOutdated || self.status === 'joining') return
    partition.forget()
    effects.push({
      type: 'drop-entries',
      why: `this node was paused or partitioned from the fleet for ${Math.round(outage.ms)} ms`,
    })
  }

  /** Emits 'declared-dead', once for each incarnation of this node that peers marked dead or left. */
  #onDeclaredDead({ status, incarnation }: Member): void {
    const { self, effects, partition } = this.#core
    if (incarnation <= this.#goneUpTo || self.status === 'joining') return
    this.#goneUpTo = incarnation
    partition.declaredDead()
    const why = `other nodes marked this node as ${status} in incarnation ${incarnation}`
    effects.push({ type: 'declared-dead', why, outageMs: partition.outage?.ms ?? 0 })
    this.dropIfOutdated()
  }
}

export type OwnRecordReaction =
  /** No action is needed, because the node's own record is newer or the node is leaving anyway. */
  | { readonly type: 'ignore' }
  /**
   * Refute the record by moving to this incarnation. `declaredDead` means that peers marked the running node dead or
   * left, so its entries may be stale.
   */
  | { readonly type: 'refute'; readonly incarnation: number; readonly declaredDead: boolean }
  /**
   * Peers marked an earlier incarnation of this process dead or left. The node does not need to refute that record, but
   * its cache entries may be stale.
   */
  | { readonly type: 'was-dead'; readonly incarnation: number }
  /** Another process may be running under this node's name, so its address must be probed. */
  | { readonly type: 'name-conflict' }

const ignore: OwnRecordReaction = { type: 'ignore' }

/**
 * Decides how a node reacts to a gossiped record with its own name. The record may describe this process, an earlier
 * run of this node, or another process that uses the same name.
 */
export function reactionTo(self: Member, received: Member): OwnRecordReaction {
  if (self.status === 'leaving' || self.status === 'left') return ignore
  if (received.instance === self.instance) {
    if (isGone(received.status) && received.incarnation < self.incarnation) {
      return { type: 'was-dead', incarnation: received.incarnation }
    }
    const harmless = received.status === 'joining' || received.status === 'alive'
    return harmless && received.incarnation <= self.incarnation ? ignore : refuteIfBeaten(self, received)
  }
  const past = isGone(received.status) || received.urls.peer === self.urls.peer
  if (past) return refuteIfBeaten(self, received)
  // Two processes use the same node name. Only the one that would have to give it up probes the other. A joining
  // process yields to one that has joined. Otherwise the lower incarnation yields, or in a tie the lower instance id.
  const weJoin = self.status === 'joining'
  const theyJoin = received.status === 'joining'
  return (weJoin === theyJoin ? lower(self, received) : weJoin) ? { type: 'name-conflict' } : ignore
}

function refuteIfBeaten(self: Member, received: Member): OwnRecordReaction {
  if (compareMembers(received, self) < 0) return ignore
  const declaredDead = isGone(received.status) && self.status !== 'joining'
  return { type: 'refute', incarnation: received.incarnation + 1, declaredDead }
}

function lower(self: Member, received: Member): boolean {
  if (self.incarnation !== received.incarnation) return self.incarnation < received.incarnation
  return self.instance < received.instance
}
