/**
 * Resolves a name conflict, in which gossip lists this node's name at another address. The record may belong to a
 * running process, or to an earlier run of this node, such as a container that moved. The node probes that address
 * directly and indirectly. If a process replies there, the junior of the two exits:
 *
 *      1. one that is joining    2. else one that had no peers before they met    3. else the one that started later
 *
 * Each process records its seniority once for each rival, so both compare the same two values and exactly one exits.
 * If a process accepts no connections, a relay adds its rival's seniority to the reply to its next gossip.
 * A leaving process sends no seniority. Without one, the incarnation and then the instance ID replace rules 2 and 3.
 */
import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import type { ExchangeOutcome } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { Seniority } from './messages/message.ts'
import { sample } from './peer-order.ts'

/**
 * How many times this node probes another process that is listed under its name. If no probe gets a reply, this node
 * keeps the name.
 */
const attemptsMax = 2
/** The most rivals for which this node remembers its seniority. The oldest one is forgotten first. */
const rivalsMax = 16
/** How long after two fleets meet their member lists may take to reveal a rival. */
const mergeMs = 3_000

export interface NameConflictEvents {
  /** Called when another running process has this node's name, so this node must shut down. */
  readonly lost: (rival: Member) => void
  /** Called when this node keeps the name. `rival` is given if peers may have accepted its record. */
  readonly won: (rival: Member | undefined) => void
}

export class NameConflict {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #events: NameConflictEvents
  #rival: Member | undefined
  #attempt = 0
  #awaited = 0
  /** The rival's record, if it has answered only through relays that passed on no seniority. */
  #relayed: Member | undefined
  readonly #seniorityByRival = new Map<string, Seniority>()
  /** The time from which this node counts as having peers, when its seniority is recorded. */
  #hasPeersFrom = Number.POSITIVE_INFINITY

  constructor(core: MembershipCore, builder: MessageBuilder, events: NameConflictEvents) {
    this.#core = core
    this.#builder = builder
    this.#events = events
  }

  /** True while a name conflict is being resolved. */
  get running(): boolean {
    return this.#rival !== undefined
  }

  /** Records the sender of a message, before the message is merged. */
  contacted(sender: Member): void {
    const { liveCount, self, awake } = this.#core
    if (liveCount > 1) return
    this.#hasPeersFrom = awake + (self.status === 'joining' || sender.status === 'joining' ? 0 : mergeMs)
  }

  /** Returns this node's seniority for the reply to a rival's probe, or undefined if the two do not compete. */
  seniorityAgainst({ name, instance }: Member): Seniority | undefined {
    const { self, liveCount, awake, uptimeMs } = this.#core
    if (name !== self.name || instance === self.instance || isLeaving(self)) return undefined
    const known = this.#seniorityByRival
    const hadPeers = self.status !== 'joining' && liveCount > 1 && awake >= this.#hasPeersFrom
    if (!known.has(instance)) known.set(instance, { member: self, against: instance, hadPeers, uptimeMs })
    const [oldest = ''] = known.keys()
    if (known.size > rivalsMax) known.delete(oldest)
    return known.get(instance)
  }

  /** Ends the conflict with a rival whose seniority has arrived. */
  decide(theirs: Seniority): void {
    const ours = this.seniorityAgainst(theirs.member)
    if (ours === undefined) return
    const rival = this.#rival?.instance === theirs.member.instance ? this.#rival : theirs.member
    if (isJunior(ours, theirs)) this.#events.lost(rival)
    else this.#win(rival, theirs.hadPeers)
  }

  /** Handles a rival's seniority from a relay. The rival got no reply, so this node sends its own if it is senior. */
  relayed(theirs: Seniority): void {
    const ours = this.seniorityAgainst(theirs.member)
    if (ours === undefined) return
    if (isJunior(ours, theirs)) this.#events.lost(theirs.member)
    else this.begin(theirs.member)
  }

  begin(rival: Member): void {
    if (this.#rival) return
    this.#rival = rival
    this.#attempt = 0
    this.#relayed = undefined
    this.#probe(rival)
  }

  #probe(rival: Member): void {
    this.#attempt++
    this.#awaited = 1
    const { memberList, settings, random } = this.#core
    const seniority = this.seniorityAgainst(rival)
    const probe = { ...this.#builder.probe(rival), ...(seniority && { seniority }) }
    const accept = (name: string): boolean => memberList.livePeer(name) !== undefined
    for (const relay of sample([...memberList.live], settings.indirectProbeCount, { random, accept })) {
      const to = memberList.livePeer(relay)?.urls.peer
      if (to !== undefined && this.#core.send(to, probe, this.#listen(rival))) this.#awaited++
    }
    const direct = this.#listen(rival)
    const message = { ...this.#builder.bare(), ...(seniority && { seniority }) }
    if (!this.#core.send(rival.urls.peer, message, direct)) direct({ type: 'failed' })
  }

  #listen(rival: Member): (outcome: ExchangeOutcome) => void {
    let isCounted = false
    return (outcome) => {
      if (this.#rival !== rival) return
      const reply = outcome.type === 'reply' ? outcome.message : undefined
      const responder = reply?.type === 'probed' ? reply.target?.member : reply?.from
      if (reply && responder?.name === rival.name && responder.instance !== this.#core.self.instance) {
        if (reply.seniority && responder.instance === rival.instance) return this.decide(reply.seniority)
        // A third process has compared itself with a seniority that was not recorded for it, so start again.
        if (reply.seniority) {
          this.#rival = undefined
          return this.begin(responder)
        }
        if (reply.type === 'gossip') return this.#decideByRecord(rival, responder)
        this.#relayed = responder
      }
      if (isCounted) return
      isCounted = true
      if (--this.#awaited > 0) return
      if (this.#relayed) this.#decideByRecord(rival, this.#relayed)
      else if (this.#attempt < attemptsMax) this.#probe(rival)
      else this.#win(rival, false)
    }
  }

  /** Ends the conflict with a process that sends no seniority, because it is leaving. */
  #decideByRecord(rival: Member, responder: Member): void {
    const { self } = this.#core
    if (isLeaving(responder) || isLeaving(self)) return void this.#win(rival, true)
    const order = joinOrder(self, responder) || self.incarnation - responder.incarnation
    if (order === 0 ? self.instance < responder.instance : order < 0) return void this.#events.lost(responder)
    // This node's record already overrides the rival's, so the rival will probe this node and exit.
    this.#rival = undefined
    this.#events.won(undefined)
  }

  /**
   * Keeps the name. A new incarnation would make this node claim its ring tokens again. It needs none if its peers have
   * disputed the rival's record (see message-handler.ts), and the rival had no peers of its own.
   */
  #win(rival: Member, hadRivalPeers: boolean): void {
    if (this.#rival === rival) this.#rival = undefined
    const isUnharmed = !hadRivalPeers && rival.incarnation <= this.#core.self.incarnation
    this.#events.won(isUnharmed && this.seniorityAgainst(rival)?.hadPeers ? undefined : rival)
  }
}

function isJunior(ours: Seniority, theirs: Seniority): boolean {
  const byPeers = Number(ours.hadPeers) - Number(theirs.hadPeers)
  const order = joinOrder(ours.member, theirs.member) || byPeers || ours.uptimeMs - theirs.uptimeMs
  return order === 0 ? ours.member.instance < theirs.member.instance : order < 0
}

/** Returns a negative number if only `a` is joining, and a positive one if only `b` is. */
function joinOrder(a: Member, b: Member): number {
  return Number(b.status === 'joining') - Number(a.status === 'joining')
}

function isLeaving({ status }: Member): boolean {
  return status === 'leaving' || isGone(status)
}
