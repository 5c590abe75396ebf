/**
 * The SWIM failure detector, with Lifeguard's local health multiplier and dynamic suspicion timeout. A failed request,
 * a stale heartbeat, a hint or another node's suspicion starts a `ProbeRound`, and the detector applies its result:
 *
 *    alive ──all probes of a round failed──► suspect ──not refuted within suspicionMs──► dead
 *      ▲                                        │
 *      └─ the suspect increments its incarnation┘
 *
 * A joining or leaving member is not on the ring, so it skips the suspect state and is immediately marked dead or left.
 */
import { isGone, type Member, type Status } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import { type ExchangeOutcome, type ProbeFailure, probeFailureOf } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { Probe } from './messages/message.ts'
import { ProbeRound, type ProbeStep } from './probe.ts'
import { roundWitnessesOf } from './reachability/witnesses.ts'
import { Suspicion, suspicionMs } from './suspicion.ts'

/** How many heartbeats are checked for staleness per tick. Larger fleets are checked round-robin over several ticks. */
const heartbeatsPerTick = 32

/**
 * The average number of nodes that contact a member when gossip reports it as suspect or dead. Each node does so with a
 * probability of this number divided by the fleet size.
 */
const gossipReactorsMean = 10

export interface DetectorEvents {
  /** Returns whether this node's own probes may lead to a suspicion. */
  readonly maySuspect: () => boolean
  /** Updates the member list after the failure detector has marked a member as suspect, dead or left. */
  readonly applyVerdict: (verdict: Member) => void
  /** Contacts a member immediately, so that it learns that it is suspected or declared dead. */
  readonly notify: (name: string) => void
  /** Called when another node confirms an existing suspicion. */
  readonly confirmed: (name: string) => void
}

export class Detector {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #events: DetectorEvents
  readonly #probeRounds = new Map<string, ProbeRound>()
  readonly #hintedAt = new Map<string, number>()
  #rotation: Iterator<string> | undefined

  constructor(core: MembershipCore, builder: MessageBuilder, events: DetectorEvents) {
    this.#core = core
    this.#builder = builder
    this.#events = events
  }

  /** Starts a probe round for a member after a request to it has failed. */
  missed(name: string, how: ProbeFailure): void {
    this.#startProbeRound(name, how)
  }

  /** Starts a probe round for a member that may have failed, at most once per `hintGapMs`. */
  hint(name: string): void {
    const { awake, settings } = this.#core
    const hintedAt = this.#hintedAt.get(name)
    if (hintedAt !== undefined && awake - hintedAt < settings.hintGapMs) return
    if (!this.#core.memberList.livePeer(name)) return
    this.#hintedAt.set(name, awake)
    this.#startProbeRound(name)
  }

  /** Starts a new probe round for a member that has refused connections, now that its own have closed. */
  probeAgain(member: Member): void {
    if (this.#probeRounds.delete(member.name) || this.#mayStartRound) this.#beginRound(member)
  }

  /** Stops probing a member that has shown a sign of life, unless that sign comes from an older incarnation. */
  alive(name: string, incarnation: number): void {
    const round = this.#probeRounds.get(name)
    if (round && incarnation >= round.incarnation) this.#probeRounds.delete(name)
  }

  /**
   * Handles a direct reply from a member. If a suspect replies without refuting the suspicion, it has not yet learned
   * that it is suspected. The detector then notifies the suspect and restarts the suspicion timeout.
   */
  replied(name: string, incarnation: number): void {
    this.alive(name, incarnation)
    const suspicion = this.#core.suspicions.get(name)
    if (!suspicion || incarnation < suspicion.incarnation) return
    suspicion.since = this.#core.awake
    this.#notifyThrottled(name)
  }

  /**
   * Updates probe rounds and suspicions after another member's record changed, either through gossip or by this node's
   * own decision.
   */
  changed(member: Member, received: boolean): void {
    const { name, incarnation, status } = member
    const { suspicions, awake } = this.#core
    const round = this.#probeRounds.get(name)
    if (round && (isGone(status) || incarnation > round.incarnation)) this.#probeRounds.delete(name)
    if (isGone(status)) this.#hintedAt.delete(name)
    if (status !== 'suspect') suspicions.delete(name)
    else if (suspicions.get(name)?.incarnation !== incarnation) suspicions.set(name, new Suspicion(incarnation, awake))
    if (!received || !this.#shouldReactToGossip()) return
    if (status === 'suspect') this.#startProbeRound(name)
    else if (status === 'dead') this.#events.notify(name)
  }

  /**
   * Tells a running member that it was declared dead, so that it gives up the ring tokens that others have taken over.
   * In a large fleet, only a random subset of the nodes sends this notice.
   */
  falselyDeclaredDead(name: string): void {
    if (this.#shouldReactToGossip()) this.#events.notify(name)
  }

  /** Records which nodes suspect the given incarnation of a member. Each new accuser shortens the suspicion timeout. */
  accused(name: string, incarnation: number, accusers: readonly string[]): void {
    const suspicion = this.#core.suspicions.get(name)
    if (suspicion?.incarnation !== incarnation) return
    let confirmed = false
    for (const accuser of accusers) {
      // Ignore a member that is listed as its own accuser, because a node never suspects itself. Otherwise a forged
      // record could shorten the suspicion timeout.
      if (accuser !== name && suspicion.accuse(accuser)) confirmed = true
    }
    if (confirmed) this.#events.confirmed(name)
  }

  #shouldReactToGossip(): boolean {
    return this.#core.random() * this.#core.liveCount < gossipReactorsMean
  }

  /** Whether no member is a suspect, and a single tick is enough to check the heartbeats of the fleet. */
  get isQuiet(): boolean {
    return this.#core.suspicions.size === 0 && this.#core.liveCount <= heartbeatsPerTick
  }

  tick(): void {
    this.#expireSuspicions()
    this.#checkHeartbeats()
  }

  #expireSuspicions(): void {
    const { suspicions, memberList, settings, health, heartbeats, awake, liveCount } = this.#core
    for (const [name, suspicion] of suspicions) {
      const timeoutMs = suspicionMs(settings, suspicion.accusers.length, liveCount) * health.multiplier
      if (awake - suspicion.since < timeoutMs) continue
      const member = memberList.get(name)
      if (!member) suspicions.delete(name)
      else if ((heartbeats.progressedAt(name) ?? 0) > suspicion.since) {
        // The suspect's heartbeat is still advancing, so it is running but unaware of the suspicion. Tell it, and
        // restart the timeout.
        suspicion.since = awake
        this.#notifyThrottled(name)
      } else this.#declareDead(member, 'it did not refute the suspicion in time')
    }
  }

  #checkHeartbeats(): void {
    const { memberList, heartbeats, settings, awake, liveCount } = this.#core
    const staleMs = Math.max(settings.staleAfterMs * Math.max(1, Math.log2(liveCount) / 3), 8 * heartbeats.refreshMs)
    for (let checked = 0; checked < Math.min(heartbeatsPerTick, liveCount); checked++) {
      this.#rotation ??= memberList.live.values()
      const { value: name, done } = this.#rotation.next()
      if (done) this.#rotation = undefined
      else if (awake - (heartbeats.progressedAt(name) ?? awake) >= staleMs) this.hint(name)
    }
  }

  #notifyThrottled(name: string): void {
    const { awake, settings } = this.#core
    if (awake - (this.#hintedAt.get(name) ?? Number.NEGATIVE_INFINITY) < settings.hintGapMs) return
    this.#hintedAt.set(name, awake)
    this.#events.notify(name)
  }

  #startProbeRound(name: string, cause?: ProbeFailure): void {
    const { memberList, self, suspicions } = this.#core
    const member = memberList.livePeer(name)
    if (!member || this.#probeRounds.has(name) || suspicions.get(name)?.accusers.includes(self.name)) return
    if (this.#mayStartRound) this.#beginRound(member, cause)
  }

  get #mayStartRound(): boolean {
    return this.#probeRounds.size < this.#core.settings.probeRoundsMax && this.#events.maySuspect()
  }

  #beginRound(member: Member, cause?: ProbeFailure): void {
    const round = new ProbeRound(member, this.#core.settings.missesMin)
    this.#probeRounds.set(member.name, round)
    this.#runStep(round, round.begin(cause))
  }

  #runStep(round: ProbeRound, step: ProbeStep): void {
    if (this.#probeRounds.get(round.name) !== round) return
    const member = this.#core.memberList.livePeer(round.name)
    if (!member) {
      this.#probeRounds.delete(round.name)
      return
    }
    switch (step) {
      case 'wait':
        break
      case 'probe':
        this.#probe(round, member)
        break
      case 'probe-indirectly':
        this.#probeIndirectly(round, member)
        this.#probe(round, member)
        break
      case 'suspect':
      case 'dead':
        this.#end(round)
        this.#conclude(round, member, step)
    }
  }

  /**
   * Applies a round's result. A member that refuses connections while one of its own is open may be running behind a
   * firewall. Refusals end a round at once, so its heartbeat gets the time to advance that silent probes would give it.
   * In a large fleet, heartbeats take longer than that to spread, so a message to the fixed witness counts too.
   */
  #conclude(round: ProbeRound, member: Member, result: 'suspect' | 'dead'): void {
    const { contacts, heartbeats, awake, deadlineMs } = this.#core
    const mayBeRunning = round.hasRefusal && (!contacts.refused(member) || round.seemsRunning)
    if (mayBeRunning && round.wasHeard) return
    const isStale = awake - (heartbeats.progressedAt(member.name) ?? 0) >= deadlineMs
    if (result === 'dead' && !mayBeRunning) this.#declareDead(member, 'its address refuses connections')
    else if (!mayBeRunning || isStale || member.status === 'suspect') this.#suspect(member)
  }

  #probe(round: ProbeRound, member: Member): void {
    const { name, status } = member
    const message = this.#builder.gossip(name, status === 'alive' ? [] : [name])
    let isCounted = false
    const sent = this.#core.send(member.urls.peer, message, (outcome) => {
      if (isReplyOf(outcome, name)) return this.#end(round)
      if (isCounted) return
      isCounted = true
      this.#runStep(round, round.missed(probeFailureOf(outcome)))
    })
    if (!sent) this.#abandon(round)
  }

  #probeIndirectly(round: ProbeRound, member: Member): void {
    const { memberList } = this.#core
    const { hasRefusal } = round
    const accept = (relay: string): boolean =>
      relay !== member.name && memberList.livePeer(relay)?.status === 'alive' && !this.#probeRounds.has(relay)
    for (const { name, urls } of roundWitnessesOf(this.#core, member, { hasRefusal, accept })) {
      const message: Probe = { ...this.#builder.probe(member), ...(hasRefusal && { afterRefusal: true }) }
      const expectsReply = accept(name)
      let isCounted = false
      const sent = this.#core.send(urls.peer, message, (outcome) => {
        if (isCounted) return
        isCounted = true
        this.#runStep(round, round.indirectResult(this.#indirectProbeFailure(outcome, round, expectsReply)))
      })
      if (sent) round.expectIndirect(1)
    }
  }

  #indirectProbeFailure(outcome: ExchangeOutcome, round: ProbeRound, expectsReply: boolean): ProbeFailure | undefined {
    const { name } = round
    if (outcome.type !== 'reply' || outcome.message.type !== 'probed') {
      // The node that was asked to relay the probe did not reply either. The fault may be local, so lengthen this
      // node's timeouts, unless this node was already probing or suspecting that relay.
      if (expectsReply) this.#core.health.degrade()
      return undefined
    }
    const { outcome: found, seemsRunning = false, wasHeard = false } = outcome.message
    round.seemsRunning ||= seemsRunning
    round.wasHeard ||= wasHeard
    if (found === 'reply') {
      const { target } = outcome.message
      this.#core.log('debug', 'a member replied to an indirect probe but not to a direct one', {
        member: name,
        relay: outcome.message.from.name,
      })
      if (target?.member.name === name) this.alive(name, target.member.incarnation)
    }
    return found === 'refused' || found === 'silent' ? found : undefined
  }

  #end(round: ProbeRound): void {
    const { name } = round
    if (this.#probeRounds.get(name) === round) this.#probeRounds.delete(name)
  }

  /**
   * Abandons a probe round because a probe could not be sent. The failures counted so far are discarded, and the
   * member's status stays unchanged.
   */
  #abandon(round: ProbeRound): void {
    this.#core.health.degrade()
    this.#end(round)
  }

  #suspect(member: Member): void {
    const why = 'it did not reply to any probe'
    if (member.status !== 'alive' && member.status !== 'suspect') this.#declareDead(member, why)
    else {
      if (member.status === 'alive') this.#setStatus(member, 'suspect', why)
      this.accused(member.name, member.incarnation, [this.#core.self.name])
    }
  }

  /** Declares a member dead. A member that had announced a graceful leave is marked as left instead. */
  #declareDead(member: Member, why: string): void {
    this.#setStatus(member, member.status === 'leaving' ? 'left' : 'dead', why)
  }

  #setStatus(member: Member, status: Status, why: string): void {
    const level = status === 'left' ? 'info' : 'warn'
    this.#core.log(level, `${member.name} is ${status}: ${why}`, { member: member.name, status, why })
    this.#events.applyVerdict({ ...member, status })
  }
}

function isReplyOf(outcome: ExchangeOutcome, name: string): boolean {
  return outcome.type === 'reply' && outcome.message.from.name === name
}
