/** Refuses an old Node.js for the nodes that an application starts in its own process. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { nodeVersionProblem } from '../../bin/node-version.js'

/** Throws RINGHOLD_BAD_CONFIG if this version of Node.js is too old for a node. */
export function checkNodeVersion(): void {
  const detail = nodeVersionProblem()
  if (detail !== undefined) throw new RingholdError('RINGHOLD_BAD_CONFIG', { detail, advice: 'Upgrade Node.js.' })
}
