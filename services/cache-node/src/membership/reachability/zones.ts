/**
 * Says which peers count as outside this node's zone. A zone may be one machine, whose nodes lose their network
 * together, so hearing a peer of the same zone proves little. The answer depends on the purpose:
 *
 *      purpose                               one zone      two zones                three or more zones
 *      a request shows that writes arrive,   all peers     the other zone           the other zones
 *      or a witness allows a takeover
 *      a round trip lets this node serve     all peers *   all peers **             the other zones
 *      losing them means isolation           no peer       the other zone           the other zones
 *
 *      *  A node with only one peer needs no round trip, and neither does a joining node.
 *      ** A node that is alone in its zone needs none either, because no replica can find a witness of its silence.
 *
 * With two zones, a round trip inside the zone counts, because the outage of one zone would otherwise stop the other
 * one too. With one zone, isolation is only the loss of all peers, which needs no rule here.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from '../core.ts'

/** The peers whose round trips count. With 'none', the node is never cut off. */
export type RoundTripPeers = 'none' | 'all' | 'other-zones'

export class Zones {
  readonly #core: MembershipCore
  #count: number | undefined

  constructor(core: MembershipCore) {
    this.#core = core
  }

  /** The number of zones that have a live member, up to three. */
  get count(): number {
    if (this.#count !== undefined) return this.#count
    const { memberList } = this.#core
    const zones = new Set<string>()
    for (const name of memberList.live) if (zones.add((memberList.get(name) as Member).zone).size === 3) break
    this.#count = zones.size
    return zones.size
  }

  viewChanged(): void {
    this.#count = undefined
  }

  /** Returns whether a peer's requests and its word as a witness count, in a fleet of `count` zones. */
  isOutside(peer: Member, count = this.count): boolean {
    const { self } = this.#core
    return peer.name !== self.name && (count === 1 || isInOtherZone(self, peer))
  }

  get roundTripPeers(): RoundTripPeers {
    const { memberList, self, liveCount } = this.#core
    if (liveCount < 3 || self.status === 'joining') return 'none'
    if (this.count > 2) return 'other-zones'
    return [...memberList.live].some((name) => memberList.livePeer(name)?.zone === self.zone) ? 'all' : 'none'
  }
}

/** Returns whether the loss of a peer counts towards a node's isolation (`isIsolated` in peer-states.ts). */
export function isInOtherZone(self: Member | undefined, peer: Member | undefined): boolean {
  return peer?.zone !== self?.zone
}
