/**
 * Both sides of SWIM probing. `ProbeRound` decides which probes to send to a member that may have failed, and
 * `IndirectProber` probes a member on behalf of another node.
 *
 *    a failed request,         ┌────────┐ failed  ┌───────────────────────────┐ all failed
 *    a stale heartbeat, ─────► │ direct │ ──────► │ indirect probes, and one  │ ─────────► result
 *    a hint, gossip            └────────┘         │ more direct probe         │             │ fewer than missesMin
 *                                  │              └───────────────────────────┘             │ failures: probe again
 *                                  └───── any reply or a higher heartbeat ends the round ───┘
 *
 * The result is 'suspect', or immediately 'dead' if the member's address refuses connections from both this node and
 * another one. A member that still has a connection to one of the probing nodes can only become a suspect.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import { type ExchangeOutcome, type ProbeFailure, probeFailureOf } from './exchanges.ts'
import { linkFailureOf, padding } from './link-check.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { Probe, Probed, Seniority } from './messages/message.ts'
import { cutOffAfterMs } from './settings.ts'

/** The action that the failure detector takes next in a probe round. */
export type ProbeStep = 'wait' | 'probe' | 'probe-indirectly' | 'suspect' | 'dead'

export class ProbeRound {
  readonly name: string
  readonly incarnation: number
  /** Whether a relaying node has reported that the member seems to be running. */
  seemsRunning = false
  /** Whether a relaying node has just had a message from the member, although the member refuses its connections. */
  wasHeard = false
  readonly #missesMin: number
  #misses = 0
  #refusals = 0
  #refusedToOthers = 0
  #stage: 'direct' | 'indirect' = 'direct'
  #awaited = 0

  constructor(member: { name: string; incarnation: number }, missesMin: number) {
    this.name = member.name
    this.incarnation = member.incarnation
    this.#missesMin = missesMin
  }

  get hasRefusal(): boolean {
    return this.#refusals > 0
  }

  /** Starts the round with a direct probe. If a failed request triggered the round, it counts as the first failure. */
  begin(cause?: ProbeFailure): ProbeStep {
    if (cause) this.#count(cause)
    this.#awaited = 1
    return 'probe'
  }

  /** Records that indirect probes were requested, so that the round also waits for their results. */
  expectIndirect(relays: number): void {
    this.#awaited += relays
  }

  /** Records a direct probe that was refused or timed out, and returns the next step. */
  missed(how: ProbeFailure): ProbeStep {
    this.#count(how)
    return this.#next()
  }

  /**
   * Records the result of an indirect probe, and returns the next step. Pass undefined if the relaying node reported no
   * failure or did not reply.
   */
  indirectResult(how: ProbeFailure | undefined): ProbeStep {
    if (how) this.#misses++
    if (how === 'refused') this.#refusedToOthers++
    return this.#next()
  }

  #count(how: ProbeFailure): void {
    this.#misses++
    if (how === 'refused') this.#refusals++
  }

  #next(): ProbeStep {
    this.#awaited--
    if (this.#awaited > 0) return 'wait'
    if (this.#stage === 'direct') {
      this.#stage = 'indirect'
      this.#awaited = 1
      return 'probe-indirectly'
    }
    if (this.#refusals >= 2 && this.#refusedToOthers >= 1) return 'dead'
    if (this.#misses >= this.#missesMin) return 'suspect'
    this.#awaited = 1
    return 'probe'
  }
}

/**
 * The fraction of the requester's timeout that an indirect probe may use. The rest is left for the round trip to the
 * requester.
 */
const shareOfDeadline = 0.8
const deadlineMsMax = 10_000
/** How long a relay keeps an undelivered seniority. The time is short, because the sender may have exited. */
const undeliveredMs = 3_000

/**
 * Probes members on behalf of nodes that could not reach them (SWIM's ping-req), and reports the result. It only probes
 * members in the local member list, at the address recorded there.
 */
export class IndirectProber {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  /** The seniorities that probes have not delivered, by the receiver's instance ID. */
  readonly #undelivered = new Map<string, { readonly seniority: Seniority; readonly until: number }>()
  #inFlight = 0

  constructor(core: MembershipCore, builder: MessageBuilder) {
    this.#core = core
    this.#builder = builder
  }

  /**
   * Handles a request for an indirect probe. Sends exactly one response, either immediately or when the probe has
   * succeeded or failed.
   */
  handle(requestId: number, probe: Probe): void {
    const { target, deadlineMs, seniority } = probe
    // A padded request only tests whether large messages arrive.
    if (probe.padding !== undefined) return void this.#answer(requestId, { outcome: 'unknown', padding })
    if (seniority) this.#keep(seniority)
    const member = this.#core.memberList.get(target.name)
    if (member?.urls.peer !== target.peer) return void this.#answer(requestId, { outcome: 'unknown' })
    const { contacts, settings, now: since } = this.#core
    if (this.#inFlight >= settings.indirectProbesMax) return void this.#answerUnprobed(requestId, probe, member)
    let answered = false
    const done = (outcome: ExchangeOutcome): void => {
      if (answered) return
      answered = true
      if (seniority && outcome.type === 'reply') this.#undelivered.delete(outcome.message.from.instance)
      this.#inFlight--
      const result = indirectResultOf(outcome, this.#core.self, target)
      // A firewall that rejects a port also resets the connections to it that were already open.
      const isRejected = result.outcome === 'refused' || (probe.afterRefusal === true && outcome.type === 'failed')
      const seemsRunning =
        (isRejected && !contacts.refused(member)) ||
        (result.outcome === 'silent' && contacts.hasMessageSince(member.name, since))
      if (!seemsRunning) return void this.#answer(requestId, result)
      const wasHeard = isRejected && contacts.hasMessageSince(member.name, since - cutOffAfterMs(settings))
      this.#answer(requestId, { ...result, seemsRunning, ...(wasHeard && { wasHeard }) })
    }
    this.#inFlight++
    const ownDeadlineMs = Math.min(deadlineMsMax, deadlineMs * shareOfDeadline)
    // In a link test, a node requests a probe of itself.
    const asked = probe.from.name === target.name || probe.isReported ? undefined : { askedBy: probe.from.name }
    const message = seniority
      ? { ...this.#builder.bare(), seniority }
      : this.#builder.gossip(target.name, [target.name, ...this.#joiningPeersFor(probe)], asked)
    const sent = this.#core.send(target.peer, message, done, ownDeadlineMs)
    if (!sent) {
      this.#inFlight--
      this.#answerUnprobed(requestId, probe, member)
    }
  }

  /**
   * Answers a request for which this node is too busy. It may be the only one that hears the member, and all replicas
   * ask the same fixed witness, so an open connection from the member must then prevent a takeover.
   */
  #answerUnprobed(requestId: number, { afterRefusal }: Probe, member: Member): void {
    const { contacts } = this.#core
    const seemsRunning = afterRefusal ? !contacts.refused(member) : contacts.other.isConnected(member.instance)
    this.#answer(requestId, { outcome: 'unknown', ...(seemsRunning && { seemsRunning }) })
  }

  /** Removes and returns a rival's seniority for the reply to a process that may accept no connections. */
  takeUndelivered({ instance }: Member): Seniority | undefined {
    const kept = this.#undelivered.get(instance)
    this.#undelivered.delete(instance)
    return kept && this.#core.now < kept.until ? kept.seniority : undefined
  }

  /**
   * Returns the joining nodes if a probe is a link test. A newcomer must test its links to them too, and their
   * broadcasts may have ended while it counted as gone.
   */
  #joiningPeersFor({ from, target }: Probe): string[] {
    if (from.name !== target.name || from.status !== 'joining') return []
    const { memberList } = this.#core
    return [...memberList.live].filter((name) => memberList.livePeer(name)?.status === 'joining')
  }

  #keep(seniority: Seniority): void {
    const { now, settings } = this.#core
    for (const [instance, { until }] of this.#undelivered) if (now >= until) this.#undelivered.delete(instance)
    if (this.#undelivered.size < settings.indirectProbesMax)
      this.#undelivered.set(seniority.against, { seniority, until: now + undeliveredMs })
  }

  #answer(requestId: number, result: IndirectProbeResult): void {
    const message = { type: 'probed', ...this.#builder.envelope(), ...result } as const
    this.#core.effects.push({ type: 'reply', requestId, message })
  }
}

type IndirectProbeResult = Pick<
  Probed,
  'outcome' | 'seemsRunning' | 'wasHeard' | 'reason' | 'target' | 'seniority' | 'padding'
>

function indirectResultOf(outcome: ExchangeOutcome, self: Member, target: Probe['target']): IndirectProbeResult {
  if (outcome.type !== 'reply' || outcome.message.from.name !== target.name)
    return { outcome: probeFailureOf(outcome), reason: linkFailureOf(outcome, self, target.peer) }
  const { from, heartbeat, seniority } = outcome.message
  return { outcome: 'reply', target: { member: from, heartbeat }, ...(seniority && { seniority }) }
}
