/**
 * Resolves a name conflict, in which gossip lists this node's name at another address. The record may belong to a
 * running process, or to an earlier run of this node, such as a container that moved. The node probes that address
 * directly and indirectly. A process that replies there keeps the name.
 */
import { isGone, type Member } from '@ringhold/sdk/membership'
import type { Core } from './core.ts'
import type { Outcome } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import { sample } from './spread.ts'

/** How many rounds of probes must go unanswered before this node takes over a conflicting name. */
const attemptsMax = 2

export interface ContestEvents {
  /** Called when another running process has this node's name, so this node must shut down. */
  readonly lost: (rival: Member) => void
  /** Called when the process with the conflicting name is not running or is leaving, so this node keeps the name. */
  readonly won: (rival: Member) => void
}

export class Contest {
  readonly #core: Core
  readonly #builder: MessageBuilder
  readonly #events: ContestEvents
  #rival: Member | undefined
  #attempt = 0
  #awaited = 0

  constructor(core: Core, builder: MessageBuilder, events: ContestEvents) {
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
    this.#call(rival)
  }

  #call(rival: Member): void {
    this.#attempt++
    this.#awaited = 1
    const { roster, settings, random, deadlineMs } = this.#core
    const target = { name: rival.name, peer: rival.urls.peer }
    const probe = { type: 'probe', ...this.#builder.envelope(), target, deadlineMs: Math.round(deadlineMs) } as const
    const accept = (name: string): boolean => roster.livePeer(name) !== undefined
    for (const relay of sample([...roster.live], settings.relayCount, { random, accept })) {
      const to = roster.livePeer(relay)?.urls.peer
      if (to !== undefined && this.#core.send(to, probe, this.#listen(rival, relayedMember))) this.#awaited++
    }
    const direct = this.#listen(rival, repliedMember)
    if (!this.#core.send(target.peer, this.#builder.gossip(target.name), direct)) direct({ type: 'failed' })
  }

  #listen(rival: Member, whoReplied: (outcome: Outcome) => Member | undefined): (outcome: Outcome) => void {
    let counted = false
    return (outcome) => {
      const who = whoReplied(outcome)
      if (counted && !who) return
      this.#heard(rival, who, counted ? 0 : 1)
      counted = true
    }
  }

  #heard(rival: Member, who: Member | undefined, counts: number): void {
    if (this.#rival !== rival) return
    if (who?.name === rival.name && who.instance !== this.#core.self.instance) {
      this.#rival = undefined
      if (who.status === 'leaving' || isGone(who.status)) this.#events.won(rival)
      else this.#events.lost(who)
      return
    }
    this.#awaited -= counts
    if (this.#awaited > 0) return
    if (this.#attempt < attemptsMax) this.#call(rival)
    else {
      this.#rival = undefined
      this.#events.won(rival)
    }
  }
}

function repliedMember(outcome: Outcome): Member | undefined {
  return outcome.type === 'reply' ? outcome.message.from : undefined
}

function relayedMember(outcome: Outcome): Member | undefined {
  return outcome.type === 'reply' && outcome.message.type === 'probed' ? outcome.message.target?.member : undefined
}
