/** Handles gossip about this node itself, and refutes the records that call it suspect or dead. */
import { compareMembers, isGone, type Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'

export class OwnRecord {
  readonly #core: MembershipCore
  readonly #onRival: (received: Member) => void

  /** `onRival` is called when another process may be running under this node's name. */
  constructor(core: MembershipCore, onRival: (received: Member) => void) {
    this.#core = core
    this.#onRival = onRival
  }

  /**
   * Handles a gossiped record with this node's name. `goneMs` is how long ago the sender marked this node as dead or
   * left.
   */
  receive(received: Member, goneMs: number): void {
    const { self, lifecycle, health } = this.#core
    const { announced, keptOutBy } = lifecycle
    // If another process's record has overridden this node's, that process may also be running and waiting off the
    // ring.
    if (keptOutBy && announced && received.instance !== self.instance && compareMembers(received, announced) > 0)
      this.#onRival(received)
    // Peers probe only the address in their record, so override a record that has an earlier process's address.
    if (announced && isGone(received.status) && received.urls.peer !== self.urls.peer)
      return void lifecycle.override(received)
    const reaction = reactionTo(self, received)
    const isOurs = received.instance === self.instance && reaction.type !== 'ignore'
    const revealsOutage = isOurs && this.#core.partition.reportedDown(goneMs, received.incarnation)
    switch (reaction.type) {
      case 'ignore':
        break
      case 'name-conflict':
        this.#onRival(received)
        break
      case 'was-dead':
        lifecycle.declaredDead(received)
        break
      case 'refute': {
        const { incarnation, declaredDead } = reaction
        const isOwnDeath = isOurs && isGone(received.status)
        if (declaredDead || isOwnDeath) lifecycle.declaredDead(received)
        if (isOurs) health.degrade()
        this.#core.detectorCounts.refutations++
        this.#core.log('info', `refuting gossip that this node is ${received.status}`, {
          heard: received.status,
          incarnation,
        })
        lifecycle.refute(incarnation, isOwnDeath)
      }
    }
    if (revealsOutage) lifecycle.dropIfOutdated()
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
  // Two processes use the same node name. If only the other one is joining, it does the probing.
  return received.status === 'joining' && self.status !== 'joining' ? ignore : { type: 'name-conflict' }
}

function refuteIfBeaten(self: Member, received: Member): OwnRecordReaction {
  if (compareMembers(received, self) < 0) return ignore
  const declaredDead = isGone(received.status) && self.status !== 'joining'
  return { type: 'refute', incarnation: received.incarnation + 1, declaredDead }
}
