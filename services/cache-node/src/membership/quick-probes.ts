/**
 * Checks within one probe timeout whether a member has stopped responding, by sending the direct and the indirect
 * probes together. A replica uses the result to take over writes long before the member becomes a suspect.
 *
 * The result changes no status and is not gossiped, so a short pause costs the member neither a new incarnation nor its
 * place on the ring. The failure detector (detector.ts) runs independently.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import { type ExchangeOutcome, probeFailureOf } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { PeerMessage, ProbeOutcome } from './messages/message.ts'
import { sample } from './peer-order.ts'

interface QuickProbe {
  readonly name: string
  readonly since: number
  /** The number of probes of this member that are still waiting for a reply or a timeout. */
  pending: number
  /** How many more indirect probes must time out before the member counts as unresponsive. */
  witnessesNeeded: number
}

export class QuickProbes {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #running = new Map<string, QuickProbe>()

  constructor(core: MembershipCore, builder: MessageBuilder) {
    this.#core = core
    this.#builder = builder
  }

  /**
   * Sends the direct and indirect probes to a member. Does nothing if the member is already being probed, or if this
   * node is itself so slow that timeouts would be unreliable.
   */
  begin(name: string): void {
    const { memberList, settings, health, random, now, self, liveCount } = this.#core
    const member = memberList.livePeer(name)
    if (!member || health.multiplier > 1 || this.#running.has(name) || this.#running.size >= settings.probeRoundsMax)
      return
    const probe: QuickProbe = { name, since: now, pending: 0, witnessesNeeded: liveCount > 2 ? 1 : 0 }
    this.#running.set(name, probe)
    if (!this.#send(probe, member, this.#builder.gossip(name))) {
      this.#running.delete(name)
      return
    }
    const accept = (relay: string): boolean =>
      relay !== name && relay !== self.name && memberList.livePeer(relay)?.status === 'alive'
    for (const relay of sample([...memberList.live], settings.indirectProbeCount, { random, accept }))
      this.#send(probe, memberList.livePeer(relay) as Member, this.#builder.probe(member))
  }

  #send(probe: QuickProbe, to: Member, message: PeerMessage): boolean {
    const isDirect = to.name === probe.name
    let isCounted = false
    const isSent = this.#core.send(to.urls.peer, message, (outcome) => {
      const found = isDirect ? directResultOf(outcome) : indirectResultOf(outcome)
      // This callback runs again if a reply arrives after the timeout. The probe has been counted by then, so the
      // second result matters only if it shows that the member is alive.
      if (isCounted && found !== 'reply') return
      isCounted = true
      this.#count(probe, found, isDirect)
    })
    if (isSent) probe.pending++
    return isSent
  }

  #count(probe: QuickProbe, found: ProbeOutcome, isDirect: boolean): void {
    const { name, since } = probe
    if (this.#running.get(name) !== probe) return
    if (found === 'silent' && !isDirect) probe.witnessesNeeded--
    // Stop probing if the member replied, or if the connection was refused. A refusal means a crash rather than a
    // stall, and the main failure detector handles crashes at once.
    const isRefuted = found === 'reply' || found === 'refused' || (isDirect && found !== 'silent')
    if (!isRefuted && --probe.pending > 0) return
    this.#running.delete(name)
    if (!isRefuted && probe.witnessesNeeded <= 0) this.#core.effects.push({ type: 'unresponsive', member: name, since })
  }
}

/**
 * Classifies the result of a direct probe. A timeout is 'silent', but a broken connection is only 'unknown'. It can
 * break before the member has stalled for long enough to detect its own stall, so a failover would be unsafe.
 */
function directResultOf(outcome: ExchangeOutcome): ProbeOutcome {
  if (outcome.type === 'reply') return 'reply'
  return outcome.type === 'failed' ? 'unknown' : probeFailureOf(outcome)
}

function indirectResultOf(outcome: ExchangeOutcome): ProbeOutcome {
  return outcome.type === 'reply' && outcome.message.type === 'probed' ? outcome.message.outcome : 'unknown'
}
