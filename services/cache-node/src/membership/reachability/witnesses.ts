/**
 * Chooses the witnesses: the peers that probe a member for this node. Random peers may have no connection from a member
 * whose port is blocked, so each member also keeps one to its fixed witness, which every node can compute.
 *
 *      probe                           random witnesses                       the fixed witness is added
 *      quick probe (quick-probes.ts)   from other zones first                 always
 *      probe round (../detector.ts)    any that this node is not probing      after a refused connection
 *
 * A quick probe allows a takeover after a second, so it needs a witness in another zone, and the fixed witness's veto.
 * A probe round lasts long enough for a running member's heartbeat to end it, unless refusals cut it short. Both ask the
 * fixed witness even while it is a suspect or is being probed, because it may only have been slow.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import type { MembershipCore } from '../core.ts'
import { sample, shuffle } from '../peer-order.ts'

export function quickWitnessesOf(core: MembershipCore, member: Member): Member[] {
  return withFixedWitness(core, member, peersAcrossZones(core, core.settings.indirectProbeCount, member.name))
}

/** Returns the witnesses of a probe round. `accept` says which live peers may be chosen at random. */
export function roundWitnessesOf(
  core: MembershipCore,
  member: Member,
  { hasRefusal, accept }: { readonly hasRefusal: boolean; readonly accept: (name: string) => boolean },
): Member[] {
  const { memberList, settings, random } = core
  const names = sample([...memberList.live], settings.indirectProbeCount, { random, accept })
  const witnesses = names.map((name) => memberList.get(name) as Member)
  return hasRefusal ? withFixedWitness(core, member, witnesses) : witnesses
}

function withFixedWitness(core: MembershipCore, member: Member, witnesses: Member[]): Member[] {
  const fixed = fixedWitnessOf(core, member)
  return fixed && fixed.name !== core.self.name && !witnesses.includes(fixed) ? [...witnesses, fixed] : witnesses
}

/** Returns the member that follows the given one by name, skipping those of its zone unless there are no others. */
export function fixedWitnessOf({ memberList }: MembershipCore, member: Member): Member | undefined {
  const { names } = memberList
  const at = names.indexOf(member.name)
  let inside: Member | undefined
  for (let step = 1; step < names.length; step++) {
    const next = memberList.get(names[(at + step) % names.length] as string)
    if (next === undefined || !isOnRing(next.status)) continue
    if (next.zone !== member.zone) return next
    inside ??= next
  }
  return inside
}

/**
 * Returns up to `count` random peers that are alive, apart from the one named `except`. It takes one from each other
 * zone first, and those of this node's zone last, so that the outage of one zone cannot silence all of them.
 */
export function peersAcrossZones(core: MembershipCore, count: number, except?: string): Member[] {
  const { memberList, self, random } = core
  const peers = [...memberList.live].flatMap((name) => {
    const peer = memberList.livePeer(name)
    return peer?.status === 'alive' && name !== except ? peer : []
  })
  const zones = new Set<string>()
  const [first, further, inside]: [Member[], Member[], Member[]] = [[], [], []]
  for (const peer of peers.length > count ? shuffle(peers, random) : peers) {
    const group = peer.zone === self.zone ? inside : zones.has(peer.zone) ? further : first
    group.push(peer)
    zones.add(peer.zone)
  }
  return [...first, ...further, ...inside].slice(0, count)
}
