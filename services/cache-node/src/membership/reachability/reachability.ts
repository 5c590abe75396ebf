/**
 * The rules for network faults that the failure detector alone would miss or misjudge. They keep a ring token from
 * having two coordinators, and keep a replica that has missed a write from answering hedged reads.
 *
 *      fault of a node                     rule                                                  file
 *      it is paused, or has no network     A replica takes over if witnesses find it silent.     quick-probes.ts
 *      no peer hears it                    It stops serving before a replica can take over.      cut-off.ts
 *      it cannot open connections          It keeps serving, because echoes are round trips.     echoes.ts
 *      its port drops connections          It asks for calls, so its fixed witness hears it,     inbound-silence.ts
 *                                          and it stops answering hedged reads.
 *      its port rejects connections        Its open connections show that it has not crashed.    ../contacts.ts
 *      its writes do not reach a replica   It tells the replica over every other path.           missed-writes.ts
 *
 * zones.ts says whose messages count for each rule, and witnesses.ts whom a node asks.
 */
import type { MembershipCore } from '../core.ts'
import type { MessageBuilder } from '../message-builder.ts'
import type { Gossip, Probe, Probed } from '../messages/message.ts'
import { CutOffDetector, type GossipRequests } from './cut-off.ts'
import { Echoes } from './echoes.ts'
import { InboundSilenceDetector } from './inbound-silence.ts'
import { MissedWriteNotices } from './missed-writes.ts'
import { QuickProbes } from './quick-probes.ts'
import { Zones } from './zones.ts'

export class Reachability {
  readonly cutOff: CutOffDetector
  readonly inboundSilence: InboundSilenceDetector
  readonly echoes: Echoes
  readonly missedWrites: MissedWriteNotices
  readonly quickProbes: QuickProbes
  readonly #zones: Zones

  constructor(core: MembershipCore, builder: MessageBuilder, gossip: GossipRequests) {
    this.#zones = new Zones(core)
    const zones = this.#zones
    this.cutOff = new CutOffDetector(core, zones, gossip)
    this.inboundSilence = new InboundSilenceDetector(core, builder, zones)
    this.echoes = new Echoes(core, builder, { zones, cutOff: this.cutOff, gossip })
    this.missedWrites = new MissedWriteNotices(core, builder)
    this.quickProbes = new QuickProbes(core, builder, zones)
  }

  /** Returns whether a tick at this awake time can be skipped. */
  isQuiet(awake: number): boolean {
    return this.cutOff.isQuiet(awake) && this.inboundSilence.isQuiet(awake) && this.echoes.isQuiet(awake)
  }

  tick(): void {
    this.cutOff.tick()
    this.inboundSilence.tick()
    this.echoes.tick()
    this.quickProbes.tick()
  }

  viewChanged(): void {
    this.#zones.viewChanged()
    this.cutOff.viewChanged()
  }

  /** Handles a peer's request. It is a round trip only if it is a prompt echo. */
  requested(request: Gossip | Probe): void {
    if (request.type === 'gossip' && request.echo === 'prompt') this.cutOff.heard(request.from)
    this.inboundSilence.requested(request.from)
  }

  /** Handles the reply to a request of this node. A witness may have held its reply, so that is no round trip. */
  replied({ from, type }: Gossip | Probe | Probed, afterMs: number): void {
    if (type === 'gossip') {
      this.cutOff.heard(from)
      this.cutOff.repliedAfter(afterMs)
    }
    this.inboundSilence.replied(from)
    this.echoes.replied()
  }
}
