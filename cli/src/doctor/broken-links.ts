/** Describes the links on which one node cannot reach another, for `doctor` and the console. */

import type { BrokenLink, NodeStats } from '../fleet/node-api.ts'
import { listText } from '../output/format.ts'
import { printable } from '../output/terminal.ts'
import { type Finding, notice } from './finding.ts'

const causes = new Map([
  ['unresolved', 'the host name does not resolve'],
  ['local', 'the address is only local'],
  ['refused', 'the connection is refused'],
  ['rejected', 'the handshake is rejected'],
  ['other-node', 'another node responds there'],
  ['silent', 'there is no response'],
  ['large-messages', 'small messages arrive, but large ones are lost'],
])

/** Returns the links that the nodes report. Several nodes may report the same one. */
export function brokenLinksOf(stats: Iterable<NodeStats>): BrokenLink[] {
  return [...stats].flatMap(({ gossip }) => gossip.brokenLinks)
}

/** Returns one finding for each unreachable node and reason. */
export function linkFindings(links: readonly BrokenLink[]): Finding[] {
  const distinct = new Map(links.map((link) => [`${link.to} ${link.reason}`, link]))
  return [...distinct.values()].map(({ to, url, reason }) => {
    const alike = links.filter((link) => link.to === to && link.reason === reason)
    const sources = [...new Set(alike.map(({ from }) => from))]
    const waiting = [...new Set(alike.flatMap((link) => link.waiting ?? []))]
    const effect = waiting.length > 0 ? `, which keeps ${listText(waiting)} off the ring` : ''
    const text = `${listText(sources)} cannot reach ${to} at ${url}: ${causes.get(reason) ?? reason}${effect}`
    return notice('broken-link', [...sources, to], printable(text), adviceOf(reason, printable(to)))
  })
}

function adviceOf(reason: string, to: string): string {
  if (reason === 'large-messages')
    return 'Check the MTU of the network between these nodes, and of any tunnel or overlay.'
  if (reason === 'rejected')
    return 'Check that these nodes have the same secret and fleet name, and valid certificates.'
  const address = `RINGHOLD_PEER_URL on ${to} is an address at which the other nodes reach it`
  // A DNS server that does not answer looks like a silent peer.
  if (reason === 'silent') return `Check that ${address}, that DNS resolves it, and that no firewall blocks it.`
  if (reason === 'unresolved' || reason === 'other-node')
    return `Check that ${address}. If all nodes have the same variables, use RINGHOLD_ADVERTISE_SUBNET, with a range that has no address which they share.`
  return `Check that ${address}${reason === 'refused' ? ', and that no firewall blocks it' : ''}.`
}
