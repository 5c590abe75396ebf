/** The check of `ringhold wait`: a pure function that decides from the nodes' responses whether a fleet has formed. */

import { agreementOf } from '../fleet/agreement.ts'
import type { NodeStats } from '../fleet/node-api.ts'
import { shownStatus, splitsOf, viewsOf } from '../fleet/survey.ts'
import { plural } from '../output/format.ts'
import type { Evidence } from './diagnosis.ts'

/**
 * Returns the reason why the fleet is not ready, or undefined if it is. A fleet is ready if at least `count` nodes are
 * alive and serving, agree on the ring, and have finished rebalancing. Members that are dead or have left are ignored,
 * and so are problems that waiting does not solve, such as a shortage of CPU.
 */
export function unreadinessOf({ survey, stats, health }: Evidence, count: number): string | undefined {
  const members = survey.members.filter(({ status, view }) => view || (status !== 'dead' && status !== 'left'))
  const changing = members.find((member) => shownStatus(member) !== 'alive')
  if (changing) return `${changing.name} is ${shownStatus(changing)}${changing.silence ? ` (${changing.silence})` : ''}`
  const [split] = splitsOf(survey)
  if (split) return `the nodes disagree: ${split}`
  if (members.length < count) return `only ${members.length} of ${plural(count, 'node')} joined`
  const { agree, differences } = agreementOf(viewsOf(survey))
  if (!agree) return `the nodes disagree: ${differences.join('; ')}`
  for (const { name } of members) {
    const [probe, copies] = [health.get(name), stats.get(name)?.copies]
    if (probe === undefined || copies === undefined) return `${name} did not report its state`
    if (probe.unready !== undefined) return `${name} is not ready: ${probe.unready}`
    if (isRebalancing(copies)) return `${name} is still rebalancing`
  }
  return undefined
}

/** Returns how many entries lack a copy because a replica has no memory for them. Waiting does not change that. */
export function underReplicatedEntriesOf(stats: Iterable<NodeStats>): number {
  return [...stats].reduce((sum, { copies }) => sum + copies.underReplicatedEntries, 0)
}

/** Returns whether a node is still claiming ring tokens, pulling their entries, or waiting for their replicas. */
export function isRebalancing({ tokens, syncingTokens, underReplicatedTokens }: NodeStats['copies']): boolean {
  return tokens?.claiming > 0 || syncingTokens > 0 || underReplicatedTokens > 0
}
