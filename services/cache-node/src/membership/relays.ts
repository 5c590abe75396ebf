import type { Core } from './core.ts'
import { missedOf, type Outcome } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { Probe, Probed, ProbeOutcome } from './messages/message.ts'

/**
 * The fraction of the requester's timeout that an indirect probe may use. The rest is left for the round trip to the
 * requester.
 */
const shareOfDeadline = 0.8
const deadlineMsMax = 10_000

/**
 * Probes members on behalf of nodes that could not reach them (SWIM's ping-req), and reports the result. It only probes
 * members in the local member list, at the address recorded there.
 */
export class Relays {
  readonly #core: Core
  readonly #builder: MessageBuilder
  #underWay = 0

  constructor(core: Core, builder: MessageBuilder) {
    this.#core = core
    this.#builder = builder
  }

  /**
   * Handles a request for an indirect probe. Sends exactly one response, either immediately or when the probe has
   * succeeded or failed.
   */
  handle(requestId: number, { target, deadlineMs }: Probe): void {
    const member = this.#core.roster.get(target.name)
    if (member?.urls.peer !== target.peer || this.#underWay >= this.#core.settings.relaysMax) {
      this.#answer(requestId, { outcome: 'unknown' })
      return
    }
    let answered = false
    const done = (outcome: Outcome): void => {
      if (answered) return
      answered = true
      this.#underWay--
      this.#answer(requestId, findingOf(outcome, target.name))
    }
    this.#underWay++
    const ownDeadlineMs = Math.min(deadlineMsMax, deadlineMs * shareOfDeadline)
    const sent = this.#core.send(target.peer, this.#builder.gossip(target.name, [target.name]), done, ownDeadlineMs)
    if (!sent) {
      this.#underWay--
      this.#answer(requestId, { outcome: 'unknown' })
    }
  }

  #answer(requestId: number, finding: Finding): void {
    const message = { type: 'probed', ...this.#builder.envelope(), ...finding } as const
    this.#core.effects.push({ type: 'answer', requestId, message })
  }
}

interface Finding {
  readonly outcome: ProbeOutcome
  readonly target?: NonNullable<Probed['target']>
}

function findingOf(outcome: Outcome, name: string): Finding {
  if (outcome.type !== 'reply' || outcome.message.from.name !== name) return { outcome: missedOf(outcome) }
  const { from, heartbeat } = outcome.message
  return { outcome: 'reply', target: { member: from, heartbeat } }
}
