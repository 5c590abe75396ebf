/**
 * Gives a node round trips that need no connection of its own. A request does not show that its sender hears this node
 * (cut-off.ts), and behind a firewall that blocks its outgoing connections, the node gets no replies. So it asks for an
 * echo in its own reply:
 *
 *      peer ── any gossip ─────► node
 *           ◄─ echoInMs: 0 ─────          the node has heard no peer for a while
 *           ── echo: 'prompt' ─►          this shows that the reply has just arrived
 *           ◄─ echoInMs: 450 ───          the peer is the node's caller, and calls again before the node would stop
 *           ── echo: 'delayed' ─►         this only gives the node the chance to ask again
 *
 * Random gossip can leave a node without a request for longer than it may wait, and a node that has stopped cannot
 * claim its ring tokens through such a firewall. Even a healthy node therefore keeps one caller. It keeps several,
 * which call more often, while its own requests get no replies.
 */
import type { MembershipCore } from '../core.ts'
import type { MessageBuilder } from '../message-builder.ts'
import type { Gossip } from '../messages/message.ts'
import { cutOffAfterMs } from '../settings.ts'
import type { CutOffDetector, GossipRequests } from './cut-off.ts'
import type { Zones } from './zones.ts'

/** The most nodes that this node calls back. It ignores further requests, and those nodes then ask other peers. */
export const delayedEchoesMax = 64

/** Durations, as shares of `cutOffAfterMs`. */
const shares = {
  /** The node's own requests count as blocked after this long without a reply, which exceeds one gossip interval. */
  blocked: 7 / 8,
  /** The silence at which a caller should call, while the node's own requests work. */
  call: 5 / 8,
  /** A peer echoes at once if the call would be due within this time. A caller that is this late is replaced. */
  margin: 1 / 4,
  /** The longest delay. The peer's next tick must come before the node takes it for a silence (inbound-silence.ts). */
  longestDelay: 9 / 16,
  /** The delay while the node's own requests are blocked. It is one tick, so that a pause of the callers stops no node. */
  delayIfBlocked: 1 / 10,
}

interface EchoParts {
  readonly zones: Zones
  readonly cutOff: CutOffDetector
  readonly gossip: GossipRequests
}

export class Echoes {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #parts: EchoParts
  /** This node's callers, each with the awake time at which it is replaced. */
  readonly #callers = new Map<string, number>()
  /** The members that this node must call, each with the awake time at which that is due. */
  readonly #due = new Map<string, number>()
  #repliedAt = 0

  constructor(core: MembershipCore, builder: MessageBuilder, parts: EchoParts) {
    this.#core = core
    this.#builder = builder
    this.#parts = parts
  }

  /** Returns whether a tick at this awake time can be skipped. */
  isQuiet(awake: number): boolean {
    for (const dueAt of this.#due.values()) if (awake >= dueAt) return false
    return true
  }

  /** Records a reply to one of this node's own requests. */
  replied(): void {
    this.#repliedAt = this.#core.awake
  }

  /** Returns the field with which the reply to a request asks for an echo, if this node wants one from that peer. */
  ask({ from, echo }: Gossip): Pick<Gossip, 'echoInMs'> | undefined {
    const { awake, settings, memberList, self } = this.#core
    if (self.status === 'joining' || self.status === 'left') return undefined
    if (memberList.livePeer(from.name) === undefined) return undefined
    const limitMs = cutOffAfterMs(settings)
    const marginMs = shares.margin * limitMs
    const isBlocked = awake - this.#repliedAt >= shares.blocked * limitMs
    const leftMs = isBlocked ? 0 : shares.call * limitMs - this.#parts.cutOff.unheardMs
    if (leftMs <= marginMs && echo !== 'prompt' && this.#parts.cutOff.counts(from)) return { echoInMs: 0 }
    if (!this.#parts.zones.isOutside(from)) return undefined
    for (const [name, until] of this.#callers) if (name === from.name || awake >= until) this.#callers.delete(name)
    if (this.#callers.size >= (isBlocked ? settings.fanout : 1)) return undefined
    const delayMs = Math.min(Math.max(leftMs, marginMs), shares.longestDelay * limitMs)
    const echoInMs = Math.round(isBlocked ? shares.delayIfBlocked * limitMs : delayMs)
    this.#callers.set(from.name, awake + echoInMs + marginMs)
    return { echoInMs }
  }

  /** Sends or schedules the echo for which a peer's message asks. */
  received({ from: { name }, echoInMs }: Gossip): void {
    if (echoInMs === undefined) return
    this.#due.delete(name)
    if (echoInMs === 0) this.#send(name, 'prompt')
    else if (this.#due.size < delayedEchoesMax) this.#due.set(name, this.#core.awake + echoInMs)
  }

  tick(): void {
    const { awake, settings } = this.#core
    for (const [name, dueAt] of this.#due) {
      // A gossip round that has just chosen the member makes the call unnecessary, unless its request is delayed.
      if (awake < dueAt + (this.#parts.gossip.isBusy(name) ? settings.tickIntervalMs : 0)) continue
      this.#due.delete(name)
      this.#send(name, 'delayed')
    }
  }

  #send(name: string, echo: NonNullable<Gossip['echo']>): void {
    const { memberList, self } = this.#core
    const peer = memberList.livePeer(name)
    if (peer && self.status !== 'left') this.#core.send(peer.urls.peer, { ...this.#builder.bare(), echo }, () => {})
  }
}
