/**
 * Resolves a name conflict, in which gossip lists this node's name at another address. The record may belong to a
 * running process, or to an earlier run of this node, such as a container that moved. The node probes that address
 * directly and indirectly. A process that replies there keeps the name.
 */
import { isGone, type Member } from '@ringhold/sdk/membership'
import type { MembershipCore } from './core.ts'
import type { ExchangeOutcome } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import { sample } from './peer-order.ts'

/**
 * How many times this node probes another process that is listed under its name. If no probe gets a reply, this node
 * keeps the name.
 */
const attemptsMax = 2

export interface NameConflictEvents {
  /** Called when another running process has this node's name, so this node must shut down. */
  readonly lost: (rival: Member) => void
  /** Called when the process with the conflicting name is not running or is leaving, so this node keeps the name. */
  readonly won: (rival: Member) => void
}

export class NameConflict {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #events: NameConflictEvents
  #rival: Member | undefined
  #attempt = 0
  #awaited = 0

  constructor(core: MembershipCore, builder: MessageBuilder, events: NameConflictEvents) {
    this.#core = core
    this.#builder = builder
    this.#events = events
  }

  /** True while a name conflict is being resolved. */
  get running(): boolean {
    return this.#rival !== undefined
  }

  begin(rival: Member): void {
    if (this.#rival) return
    this.#rival = rival
    this.#attempt = 0
    this.#probe(rival)
  }

  #probe(rival: Member): void {
    this.#attempt++
    this.#awaited = 1
    const { memberList, settings, random, deadlineMs } = this.#core
    const target = { name: rival.name, peer: rival.urls.peer }
    const probe = { type: 'probe', ...this.#builder.envelope(), target, deadlineMs: Math.round(deadlineMs) } as const
    const accept = (name: string): boolean => memberList.livePeer(name) !== undefined
    for (const relay of sample([...memberList.live], settings.indirectProbeCount, { random, accept })) {
      const to = memberList.livePeer(relay)?.urls.peer
      if (to !== undefined && this.#core.send(to, probe, this.#listen(rival, relayedMember))) this.#awaited++
    }
    const direct = this.#listen(rival, repliedMember)
    if (!this.#core.send(target.peer, this.#builder.gossip(target.name), direct)) direct({ type: 'failed' })
  }

  #listen(
    rival: Member,
    responderOf: (outcome: ExchangeOutcome) => Member | undefined,
  ): (outcome: ExchangeOutcome) => void {
    let counted = false
    return (outcome) => {
      const responder = responderOf(outcome)
      if (counted && !responder) return
      this.#onResult(rival, responder, counted ? 0 : 1)
      counted = true
    }
  }

  #onResult(rival: Member, responder: Member | undefined, counts: number): void {
    if (this.#rival !== rival) return
    if (responder?.name === rival.name && responder.instance !== this.#core.self.instance) {
      this.#rival = undefined
      if (responder.status === 'leaving' || isGone(responder.status)) this.#events.won(rival)
      else this.#events.lost(responder)
      return
    }
    this.#awaited -= counts
    if (this.#awaited > 0) return
    if (this.#attempt < attemptsMax) this.#probe(rival)
    else {
      this.#rival = undefined
      this.#events.won(rival)
    }
  }
}

function repliedMember(outcome: ExchangeOutcome): Member | undefined {
  return outcome.type === 'reply' ? outcome.message.from : undefined
}

function relayedMember(outcome: ExchangeOutcome): Member | undefined {
  return outcome.type === 'reply' && outcome.message.type === 'probed' ? outcome.message.target?.member : undefined
}
