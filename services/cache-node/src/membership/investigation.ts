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
 * another one.
 */
export type Missed = 'refused' | 'silent'

/** The action that the failure detector takes next in a probe round. */
export type Step = 'wait' | 'probe' | 'probe-and-ask-relays' | 'suspect' | 'dead'

export class Investigation {
  readonly name: string
  readonly incarnation: number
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

  /** Starts the round with a direct probe. If a failed request triggered the round, it counts as the first failure. */
  begin(cause?: Missed): Step {
    if (cause) this.#count(cause)
    this.#awaited = 1
    return 'probe'
  }

  /** Records that indirect probes were requested, so that the round also waits for their results. */
  asked(relays: number): void {
    this.#awaited += relays
  }

  /** Records a direct probe that was refused or timed out, and returns the next step. */
  missed(how: Missed): Step {
    this.#count(how)
    return this.#next()
  }

  /**
   * Records the result of an indirect probe, and returns the next step. Pass undefined if the relaying node reported no
   * failure or did not reply.
   */
  relayed(how: Missed | undefined): Step {
    if (how) this.#misses++
    if (how === 'refused') this.#refusedToOthers++
    return this.#next()
  }

  #count(how: Missed): void {
    this.#misses++
    if (how === 'refused') this.#refusals++
  }

  #next(): Step {
    this.#awaited--
    if (this.#awaited > 0) return 'wait'
    if (this.#stage === 'direct') {
      this.#stage = 'indirect'
      this.#awaited = 1
      return 'probe-and-ask-relays'
    }
    if (this.#refusals >= 2 && this.#refusedToOthers >= 1) return 'dead'
    if (this.#misses >= this.#missesMin) return 'suspect'
    this.#awaited = 1
    return 'probe'
  }
}
