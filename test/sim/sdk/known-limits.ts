/**
 * Where a busy key still needs a round trip for each write. The tests show that each of these limits is still violated,
 * and require progress everywhere else. docs/internals/sdk.md describes the rule under "Order".
 */
import type { Pair, WriteName } from './write-pairs.ts'

/** Two writes share round trips only if they are in one of these groups. */
const sharingGroups: readonly (readonly WriteName[])[] = [
  ['set', 'delete'],
  ['increment'],
  ['increment with max'],
  ['hash.increment'],
  ['hash.remove'],
  ['memberSet.add', 'memberSet.add of one member'],
  ['memberSet.remove'],
  ['sortedSet.increment'],
  ['sortedSet.remove'],
  ['consume 1'],
  ['consume 2'],
]

export function isKnownToQueue(pair: Pair): boolean {
  return !sharingGroups.some((group) => pair.every((name) => group.includes(name)))
}

/** The request handlers of busy-keys.test.ts that time out, because their writes queue. */
export const handlersThatTimeOut: readonly string[] = [
  'a rate limit with refunds',
  'an increment with a touch',
  'a set with ifAbsent',
]
