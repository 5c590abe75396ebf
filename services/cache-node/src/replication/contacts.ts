/**
 * Tracks when each peer was last heard from, and which peers have stopped responding.
 *
 *      responding ──a request waits for hedgeAfterMs──► silent ──no probe gets a reply──► unresponsive
 *          ▲                                              │                                    │
 *          └─────────────────── any request or reply from the peer ────────────────────────────┘
 *
 * Reads for a silent coordinator go to a replica first. An unresponsive coordinator's writes fail over, and an
 * unresponsive replica gets hints. Both states are local to this node, and last only while the evidence is recent.
 */
import type { ReplicationContext } from './context.ts'
import type { PeerRequest } from './wire/messages.ts'

/** How long a peer must be silent before it is probed, and the shortest time between two probes of one peer. */
const probeAfterMs = 250
/** The shortest time between two probes if the peer has responded in between, which shows that it is only busy. */
const busyProbeGapMs = 1_000
/** How long a peer counts as unresponsive after the probes have failed. Commands for its keys renew the probes. */
const unresponsiveMs = 3_000

export class PeerContacts {
  readonly #context: ReplicationContext
  readonly #lastAt = new Map<string, number>()
  readonly #silent = new Set<string>()
  readonly #probedAt = new Map<string, number>()
  readonly #unresponsiveUntil = new Map<string, number>()

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /** Records that a request or a reply has arrived from a member. */
  record(member: string): void {
    this.#lastAt.set(member, this.#context.now)
    if (this.#silent.size > 0) this.#silent.delete(member)
    if (this.#unresponsiveUntil.size > 0) this.#unresponsiveUntil.delete(member)
  }

  /** Returns whether a request or a reply has arrived from the member after the given time. */
  hasContactSince(member: string, since: number): boolean {
    return (this.#lastAt.get(member) ?? Number.NEGATIVE_INFINITY) > since
  }

  isSilent(member: string): boolean {
    return (this.#silent.size > 0 && this.#silent.has(member)) || this.isUnresponsive(member)
  }

  isUnresponsive(member: string): boolean {
    return this.#unresponsiveUntil.size > 0 && this.#context.now < (this.#unresponsiveUntil.get(member) ?? 0)
  }

  /** Asks the membership protocol to probe a member, unless that was done a moment ago. */
  probe(member: string): void {
    const { now, settings, view, self, effects } = this.#context
    if (settings.hedgeAfterMs === 0 || member === self || !view.has(member)) return
    const probedAt = this.#probedAt.get(member) ?? Number.NEGATIVE_INFINITY
    if (now - probedAt < (this.hasContactSince(member, probedAt) ? busyProbeGapMs : probeAfterMs)) return
    this.#probedAt.set(member, now)
    effects.push({ type: 'probe', member })
  }

  /**
   * Records that the probes sent at the time `since` got no reply. Returns whether the member is now unresponsive,
   * which it is not if a message has arrived from it in the meantime.
   */
  probesFailed(member: string, since: number): boolean {
    if (this.hasContactSince(member, since)) return false
    this.#unresponsiveUntil.set(member, this.#context.now + unresponsiveMs)
    return true
  }

  /** Finds the silent peers, and probes those that stay silent. */
  tick(): void {
    const { now, settings, rpc } = this.#context
    if (this.#silent.size > 0) this.#silent.clear()
    if (settings.hedgeAfterMs === 0) return
    for (const { call, sentAt } of rpc.sentBefore(now - settings.hedgeAfterMs)) {
      call.onSlow?.()
      if (!expectsPromptReply(call.request) || this.hasContactSince(call.to, sentAt)) continue
      this.#silent.add(call.to)
      if (now - sentAt >= probeAfterMs) this.probe(call.to)
    }
  }

  /** Forgets the peers that are not in the membership view. */
  viewChanged(): void {
    for (const times of [this.#lastAt, this.#probedAt, this.#unresponsiveUntil]) {
      for (const name of times.keys()) if (!this.#context.view.has(name)) times.delete(name)
    }
  }
}

/**
 * Returns whether a healthy peer answers a request without a long wait. A lease request can wait for another client.
 */
function expectsPromptReply(request: PeerRequest): boolean {
  return request.type === 'apply' || (request.type === 'command' && request.command.type !== 'lease')
}
