/**
 * Checks within one probe timeout whether a member has stopped serving, by sending the direct and the indirect probes
 * together. A replica needs that result to take over writes before the member is declared dead.
 *
 * A silent member is either paused or cut off, and notices both (see cut-off.ts), if two conditions hold:
 *
 * - An outside witness (zones.ts) finds it silent too. Otherwise one link may be broken, or this node may be the one that
 *   is cut off. No witness may get a message from the member meanwhile, because a member whose port is blocked keeps
 *   serving. Such a member keeps contacting its fixed witness (witnesses.ts).
 * - The silence lasts for `cutOffAfterMs`. One probe does not show that, because TCP retransmits it with a growing
 *   backoff, so a second one follows after that time.
 *
 * A member that refuses connections has crashed, unless another node reaches it, or a connection from it to this node
 * or to a witness is still open. A firewall may then be rejecting one link or the member's port. A running member always
 * has a connection to its fixed witness.
 *
 * The result changes no status and is not gossiped, so a short pause costs the member neither a new incarnation nor its
 * place on the ring. The failure detector (detector.ts) runs independently.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from '../core.ts'
import { type ExchangeOutcome, probeFailureOf } from '../exchanges.ts'
import type { MessageBuilder } from '../message-builder.ts'
import type { PeerMessage, Probe, ProbeOutcome } from '../messages/message.ts'
import { cutOffAfterMs } from '../settings.ts'
import { quickWitnessesOf } from './witnesses.ts'
import type { Zones } from './zones.ts'

interface QuickProbe {
  readonly name: string
  readonly since: number
  /** The awake time at which the second direct probe is due. It is infinite once that probe has been sent. */
  repeatAt: number
  /** The number of probes of this member that are still waiting for a reply or a timeout. */
  pending: number
  hasWitness: boolean
  /** Whether only a client has found the member silent, so that the witnesses do not tell it of a broken link. */
  isReported: boolean
}

export class QuickProbes {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #zones: Zones
  readonly #running = new Map<string, QuickProbe>()
  /** The members whose refusal of a connection is being checked. */
  readonly #refusing = new Set<string>()

  constructor(core: MembershipCore, builder: MessageBuilder, zones: Zones) {
    this.#core = core
    this.#builder = builder
    this.#zones = zones
  }

  /**
   * Sends the direct and indirect probes to a member. Starts no probe if one is running, or if this node is itself so
   * slow that timeouts would be unreliable. If the running probe came from a client's report and this one does not, the
   * witnesses are asked again, so that they tell the member of the broken link.
   */
  begin(name: string, isReported: boolean): void {
    const { memberList, settings, health, now, awake } = this.#core
    const member = memberList.livePeer(name)
    const running = this.#running.get(name)
    if (member && running?.isReported && !isReported) {
      running.isReported = false
      this.#askWitnesses(member, () => {})
    }
    if (!member || health.multiplier > 1 || running || this.#running.size >= settings.probeRoundsMax) return
    const repeatAt = awake + cutOffAfterMs(settings)
    const probe: QuickProbe = { name, since: now, repeatAt, pending: 1, hasWitness: false, isReported }
    const onDirect = (outcome: ExchangeOutcome): void => this.#count(probe, directResultOf(outcome) !== 'silent')
    if (!this.#send(member, this.#builder.gossip(name), onDirect)) return
    this.#running.set(name, probe)
    const zoneCount = this.#zones.count
    const onWitness = (found: ProbeOutcome, witness: Member): void => {
      probe.hasWitness ||= found === 'silent' && this.#zones.isOutside(witness, zoneCount)
      // A refusal means a crash rather than a stall, and the main failure detector handles crashes at once.
      this.#count(probe, found === 'reply' || found === 'refused')
    }
    probe.pending += this.#askWitnesses(member, onWitness, isReported ? { isReported } : {})
  }

  /** Reports a member that has refused a connection as crashed, unless it seems to be running. */
  checkRefusal(name: string): void {
    const { memberList, contacts, effects, now: since } = this.#core
    const member = memberList.livePeer(name)
    if (!member || this.#refusing.has(name) || !contacts.refused(member)) return
    let isReached = false
    const onWitness = (found: ProbeOutcome): void => {
      isReached ||= found === 'reply'
      if (--pending === 0) end()
    }
    let pending = this.#askWitnesses(member, onWitness, { afterRefusal: true })
    const end = (): void => {
      this.#refusing.delete(name)
      if (!isReached) effects.push({ type: 'crashed', member: name, since })
    }
    this.#refusing.add(name)
    if (pending === 0) end()
  }

  /** Checks whether a member still refuses connections, now that its own have closed. */
  checkRefusalAgain({ name, urls }: Member): void {
    this.#core.send(urls.peer, this.#builder.bare(), ({ type }) => {
      if (type === 'refused') this.checkRefusal(name)
    })
  }

  /** Ends the probes of a member from which a message has arrived, if only after a probe's timeout. */
  received({ name }: Member): void {
    if (this.#running.size > 0) this.#running.delete(name)
  }

  tick(): void {
    const { memberList, awake } = this.#core
    for (const probe of this.#running.values()) {
      if (awake < probe.repeatAt) continue
      probe.repeatAt = Number.POSITIVE_INFINITY
      const member = memberList.livePeer(probe.name)
      const isSent = member !== undefined && this.#send(member, this.#builder.gossip(probe.name), () => {})
      if (!isSent) this.#running.delete(probe.name)
    }
  }

  /** Asks witnesses to probe a member, and returns how many were asked. `done` is called once for each of those. */
  #askWitnesses(
    member: Member,
    done: (found: ProbeOutcome, witness: Member) => void,
    fields: Pick<Probe, 'isReported' | 'afterRefusal'> = {},
  ): number {
    const request = () => ({ ...this.#builder.probe(member), ...fields })
    const ask = (witness: Member): boolean =>
      this.#send(witness, request(), (outcome) => done(indirectResultOf(outcome), witness))
    return quickWitnessesOf(this.#core, member).filter(ask).length
  }

  /** Sends a request, and passes on its first outcome. A reply after the timeout is a second one. */
  #send(to: Member, message: PeerMessage, done: (outcome: ExchangeOutcome) => void): boolean {
    let isDone = false
    return this.#core.send(to.urls.peer, message, (outcome) => {
      if (!isDone) done(outcome)
      isDone = true
    })
  }

  #count(probe: QuickProbe, isRefuted: boolean): void {
    const { name, since } = probe
    if (this.#running.get(name) !== probe || (!isRefuted && --probe.pending > 0)) return
    this.#running.delete(name)
    if (!isRefuted && probe.hasWitness) this.#core.effects.push({ type: 'unresponsive', member: name, since })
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

/** Classifies a witness's answer. A member that seems to be running counts as if it had replied. */
function indirectResultOf(outcome: ExchangeOutcome): ProbeOutcome {
  if (outcome.type !== 'reply' || outcome.message.type !== 'probed') return 'unknown'
  return outcome.message.seemsRunning ? 'reply' : outcome.message.outcome
}
