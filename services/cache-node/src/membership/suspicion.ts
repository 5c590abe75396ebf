/** A suspicion against a member, and how long the member has to refute it. */
import { accusersMax } from './messages/message.ts'
import type { MembershipSettings } from './settings.ts'

export type SuspicionSettings = Pick<MembershipSettings, 'suspicionMinMs' | 'suspicionMaxMs' | 'suspicionConfirmations'>

/**
 * Returns how long a suspect has to refute before it is declared dead. `members` counts the live members, including the
 * suspect.
 *
 * Confirmations by other nodes shorten the timeout. A single accuser has to wait longest, because the fault may be its
 * own. This is Lifeguard's dynamic suspicion timeout, with the formula from hashicorp/memberlist:
 *
 *    timeout   max ┤■                 max = suspicionMaxMs × max(1, log10 N)
 *                  │   ■              min = suspicionMinMs
 *                  │       ■          max − (max − min) × log(c + 1) / log(k + 1)
 *              min ┤           ■
 *                  └┬───┬───┬───┬─    c confirmations, of k expected
 *                   0   1   2   3
 */
export function suspicionMs(settings: SuspicionSettings, accusers: number, members: number): number {
  const { suspicionMinMs: min } = settings
  const max = Math.max(min, settings.suspicionMaxMs * Math.max(1, Math.log10(members)))
  // The suspect and the first accuser cannot confirm the suspicion, which leaves `members - 2` nodes that can.
  const expected = Math.min(settings.suspicionConfirmations, accusersMax - 1, members - 2)
  if (expected < 1) return min
  const confirmations = Math.min(Math.max(0, accusers - 1), expected)
  return Math.round(max - ((max - min) * Math.log(confirmations + 1)) / Math.log(expected + 1))
}

/** The state of a suspicion against one incarnation of a member: when it began and which nodes share it. */
export class Suspicion {
  readonly incarnation: number
  /**
   * When the suspicion began, on the clock that excludes pauses of this process. It is reset whenever the suspect shows
   * a sign of life.
   */
  since: number
  readonly #accusers: string[] = []

  constructor(incarnation: number, since: number) {
    this.incarnation = incarnation
    this.since = since
  }

  get accusers(): readonly string[] {
    return this.#accusers
  }

  /** Adds an accuser. Returns false if that node is already listed or the list is full. */
  accuse(accuser: string): boolean {
    if (this.#accusers.length >= accusersMax || this.#accusers.includes(accuser)) return false
    this.#accusers.push(accuser)
    return true
  }
}
