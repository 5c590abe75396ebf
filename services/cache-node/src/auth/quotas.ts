/** How many commands a second each token is good for. What a second leaves unused is good for a second more. */
import { RingholdError } from '@ringhold/sdk/protocol'
import type { Pass } from './pass.ts'

interface Left {
  commands: number
  at: number
}

export class Quotas {
  readonly #now: () => number
  /** By name: a file that is read again gives nobody a new quota. */
  readonly #left = new Map<string, Left>()

  /** `now` is in milliseconds on the monotonic clock. Default: performance.now. */
  constructor(now = () => performance.now()) {
    this.#now = now
  }

  /** take counts a command. Throws RINGHOLD_QUOTA_EXCEEDED where there have been too many. */
  take({ name, perSecond }: Pass): void {
    if (perSecond === undefined) return
    const now = this.#now()
    const left = this.#left.get(name) ?? { commands: perSecond, at: now }
    this.#left.set(name, left)
    left.commands = Math.min(perSecond, left.commands + ((now - left.at) / 1_000) * perSecond)
    left.at = now
    if (left.commands < 1) {
      const detail = `"${name}" is limited to ${perSecond} commands per second`
      throw new RingholdError('RINGHOLD_QUOTA_EXCEEDED', {
        detail,
        retryAfterMs: ((1 - left.commands) / perSecond) * 1_000,
      })
    }
    left.commands--
  }
}
