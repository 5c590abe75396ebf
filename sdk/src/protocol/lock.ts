/** How the entry of a `withLock` call, and a request for a turn at it, are recognized. */
import { type Condition, keepExpiryVersion, turnVersion } from './command.ts'

/** The content type of a lock. It is text, because the SDK of 0.5.0 takes Ringhold's own types for data. */
export const lockType = 'text/plain; charset=utf-8; lock=true'

/** Like `turnVersion`, this is a version that no entry has. */
const vacancyVersion = keepExpiryVersion - 1

/**
 * The condition of a lease command for a turn that begins only when the key has no value. A node of 0.5.0 reads it as
 * a request for an ordinary turn, so its client may still find the lock taken.
 */
export const lockTurnCondition: Condition = { type: 'version', versions: [vacancyVersion, turnVersion] }

export function isLockTurn(condition: Condition | undefined): boolean {
  return condition?.type === 'version' && condition.versions[0] === vacancyVersion
}
