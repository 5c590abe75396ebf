import { compareMembers, isGone, type Member } from '@ringhold/sdk/membership'

export type Judgement =
  /** No action is needed, because the node's own record is newer or the node is leaving anyway. */
  | { readonly type: 'ignore' }
  /**
   * Refute the record by moving to this incarnation. `declaredDead` means that peers marked the running node dead or
   * left, so its entries may be stale.
   */
  | { readonly type: 'refute'; readonly incarnation: number; readonly declaredDead: boolean }
  /**
   * Peers marked an earlier incarnation of this process dead or left. No refutation is needed, but its entries may be
   * stale.
   */
  | { readonly type: 'was-dead'; readonly incarnation: number }
  /** Another process may be running under this node's name, so its address must be probed. */
  | { readonly type: 'contest' }

const ignore: Judgement = { type: 'ignore' }

/**
 * Decides how a node reacts to a gossiped record with its own name. The record may describe this process, an earlier
 * run of this node, or another process that uses the same name.
 */
export function judge(self: Member, heard: Member): Judgement {
  if (self.status === 'leaving' || self.status === 'left') return ignore
  if (heard.instance === self.instance) {
    if (isGone(heard.status) && heard.incarnation < self.incarnation) {
      return { type: 'was-dead', incarnation: heard.incarnation }
    }
    const harmless = heard.status === 'joining' || heard.status === 'alive'
    return harmless && heard.incarnation <= self.incarnation ? ignore : refuteIfBeaten(self, heard)
  }
  const past = isGone(heard.status) || heard.urls.peer === self.urls.peer
  if (past) return refuteIfBeaten(self, heard)
  // Only the process that would have to give up the name checks the conflict. A joining process yields to one that has
  // joined. Otherwise, the process with the lower record yields.
  const weJoin = self.status === 'joining'
  const theyJoin = heard.status === 'joining'
  return (weJoin === theyJoin ? lower(self, heard) : weJoin) ? { type: 'contest' } : ignore
}

function refuteIfBeaten(self: Member, heard: Member): Judgement {
  if (compareMembers(heard, self) < 0) return ignore
  const declaredDead = isGone(heard.status) && self.status !== 'joining'
  return { type: 'refute', incarnation: heard.incarnation + 1, declaredDead }
}

function lower(self: Member, heard: Member): boolean {
  if (self.incarnation !== heard.incarnation) return self.incarnation < heard.incarnation
  return self.instance < heard.instance
}
