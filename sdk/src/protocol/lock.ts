/** How the entry of a `withLock` call, and a request for a turn at it, are recognized. */
import { type Condition, keepExpiryVersion, turnVersion } from './command.ts'

/** The content type of a lock, which is part of its stored format. Other clients read a lock as text. */
export const lockType = 'text/plain; charset=utf-8; lock=true'

/** Like `turnVersion`, this is a version that no entry has. */
const vacancyVersion = keepExpiryVersion - 1

/** The condition of a lease command for a turn that begins only when the key has no value. */
export const lockTurnCondition: Condition = { type: 'version', versions: [vacancyVersion, turnVersion] }

export function isLockTurn(condition: Condition | undefined): boolean {
  return condition?.type === 'version' && condition.versions[0] === vacancyVersion
}
