/** The notices about clients that the nodes have slowed down or refused, and about reserved memory that they gave up. */
import { defaultShareSlots, recentMs } from '@ringhold/cache-node/internal/settings'
import type { NodeStats } from '../fleet/node-api.ts'
import { printable } from '../output/terminal.ts'
import { type Finding, notice } from './finding.ts'

type Stats = ReadonlyMap<string, NodeStats>

const recently = `in the last ${recentMs / 60_000} minutes`

/** Returns the notices. Each can be intended, so none of them fails `doctor --strict`. */
export function nodeReports(stats: Stats): Finding[] {
  return [...throttling(stats), ...refusedCertificates(stats), ...endedShares(stats)]
}

function throttling(stats: Stats): Finding[] {
  const nodes = nodesWhere(stats, ({ recentRefusals }) => recentRefusals.hasThrottled)
  if (nodes.length === 0) return []
  const names = distinctOf(stats, ({ recentRefusals }) => recentRefusals.throttledAccessTokens)
  const subject =
    names.length > 1
      ? `the access tokens ${names.join(', ')} have reached their rate limits`
      : `${names.length === 0 ? 'an access token' : `the access token ${names[0]}`} has reached its rate limit`
  const search =
    names.length === 0
      ? ' To find the access token, run this command with the admin permission, or search the logs of the nodes for "RINGHOLD_QUOTA_EXCEEDED".'
      : ''
  const advice = `Throttled calls wait or fail, and those that fail open go to the database although their keys are cached. If that is not intended, raise the limit in the file RINGHOLD_TOKENS.${search}`
  return [notice('rate-limited', nodes, `${subject} on ${nodes.join(', ')} ${recently}`, advice)]
}

function refusedCertificates(stats: Stats): Finding[] {
  const nodes = nodesWhere(stats, ({ recentRefusals }) => recentRefusals.certificates.length)
  if (nodes.length === 0) return []
  const reasons = distinctOf(stats, ({ recentRefusals }) => recentRefusals.certificates)
  const text = `client certificates were refused by ${nodes.join(', ')} ${recently}: ${reasons.join(', ')}`
  const advice =
    'Those clients cannot connect. Each needs a certificate that has not expired and that comes from a CA in RINGHOLD_TLS_CA, with any intermediate CA in the same file.'
  return [notice('certificates-refused', nodes, text, advice)]
}

function endedShares(stats: Stats): Finding[] {
  const nodes = nodesWhere(stats, ({ hasEndedDefaultShares }) => hasEndedDefaultShares)
  if (nodes.length === 0) return []
  const text = `more than ${defaultShareSlots} caches without a memoryShare are in use on ${nodes.join(', ')}, so none of them has reserved memory`
  const advice =
    'When the memory is full, a large cache can evict a small one, such as that of sessions. Give the caches that must stay a memoryShare in RINGHOLD_CACHES, or use fewer caches.'
  return [notice('no-default-shares', nodes, text, advice)]
}

function nodesWhere(stats: Stats, isAffected: (stats: NodeStats) => unknown): string[] {
  return [...stats].filter(([, each]) => isAffected(each)).map(([name]) => name)
}

function distinctOf(stats: Stats, namesOf: (stats: NodeStats) => readonly string[] | undefined): string[] {
  return [...new Set([...stats.values()].flatMap((each) => namesOf(each) ?? []))].sort().map((name) => printable(name))
}
