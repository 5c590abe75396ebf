/** The findings about who may connect. Each node decides that alone, but serves the keys of the whole fleet. */

import type { AccessStats, NodeStats } from '../fleet/node-api.ts'
import { listText } from '../output/format.ts'
import { printable } from '../output/terminal.ts'
import { type Finding, notice } from './finding.ts'

type StatsByNode = ReadonlyMap<string, NodeStats>
type NodeAccess = AccessStats & { readonly name: string }

/** The variables that must be set on all nodes or on none, by the field that reports them. */
const variables = {
  hasTokens: 'RINGHOLD_TOKENS',
  hasTls: 'RINGHOLD_TLS_CERT',
  hasCa: 'RINGHOLD_TLS_CA',
  isTlsMutual: 'RINGHOLD_TLS_MUTUAL',
  isTlsOptional: 'RINGHOLD_TLS_OPTIONAL',
  isInsecure: 'RINGHOLD_INSECURE',
} as const

export function accessFindings(stats: StatsByNode): Finding[] {
  const nodes = accessIn(stats)
  const differences = [...differingVariables(nodes), ...differingTokens(nodes)]
  return [...(differences.length > 0 ? differences : differingOpenness(nodes)), ...openAccess(nodes)]
}

/** Returns a notice if nodes have kept their digests from the command, so that their files could not be compared. */
export function uncheckedTokens(stats: StatsByNode): Finding[] {
  const guarded = accessIn(stats).filter(({ hasTokens }) => hasTokens)
  const hidden = guarded.filter(({ tokensDigest }) => tokensDigest === undefined)
  if (guarded.length < 2 || hidden.length === 0) return []
  const text = `the access token files of ${namesText(hidden)} were not compared, because that needs the admin permission`
  const advice = 'Run the check again with an access token that has the admin permission, not only for single caches.'
  return [notice('access-unchecked', namesOf(hidden), text, advice)]
}

function accessIn(stats: StatsByNode): NodeAccess[] {
  return [...stats].map(([name, { access }]) => ({ ...access, name }))
}

function differingVariables(nodes: readonly NodeAccess[]): Finding[] {
  const advice =
    'Give all nodes the same settings, or finish the rollout that changes them. Until then, the least strict node decides who can use the fleet.'
  return Object.entries(variables).flatMap(([field, variable]) => {
    const set = nodes.filter((node) => node[field as keyof typeof variables])
    const unset = nodes.filter((node) => !set.includes(node))
    if (set.length === 0 || unset.length === 0) return []
    const text = `${variable} is set on ${allNamesOf(set)}, but not on ${allNamesOf(unset)}`
    return notice('access-differs', namesOf(nodes), text, advice)
  })
}

/** A node that hides its digest while another shows one gives the command's own access token other permissions. */
function differingTokens(nodes: readonly NodeAccess[]): Finding[] {
  const guarded = nodes.filter(({ hasTokens }) => hasTokens)
  const fileOf = ({ tokensDigest }: NodeAccess) => tokensDigest
  const files = [...new Set(guarded.map(fileOf))]
  if (files.length < 2) return []
  const groups = files.map((file) => `(${allNamesOf(guarded.filter((node) => fileOf(node) === file))})`)
  const text = `the access tokens in RINGHOLD_TOKENS differ between nodes: ${groups.join(' vs. ')}`
  const advice =
    'Copy the same file to all nodes, which reload it by themselves. Until then, some nodes accept revoked access tokens, or refuse new ones.'
  return [notice('access-differs', namesOf(guarded), text, advice)]
}

/** Finds the most dangerous difference between the files without their digests, so without the admin permission. */
function differingOpenness(nodes: readonly NodeAccess[]): Finding[] {
  const open = nodes.filter(({ servesAnonymous }) => servesAnonymous)
  const closed = nodes.filter(({ servesAnonymous }) => !servesAnonymous)
  if (open.length === 0 || closed.length === 0) return []
  const text = `clients without an access token are served by ${allNamesOf(open)}, but not by ${allNamesOf(closed)}`
  const advice = 'The line "anonymous" in RINGHOLD_TOKENS differs. Copy the same file to all nodes.'
  return [notice('access-differs', namesOf(nodes), text, advice)]
}

function openAccess(nodes: readonly NodeAccess[]): Finding[] {
  const exposed = nodes.filter(({ isExposed }) => isExposed)
  const finding = (open: readonly NodeAccess[], what: string, advice: string) => {
    const text = `nodes that listen beyond loopback ${what}: ${namesText(open)}`
    return open.length === 0 ? [] : [notice('open-access', namesOf(open), text, advice)]
  }
  return [
    ...finding(
      exposed.filter(({ servesAnonymous }) => servesAnonymous),
      'serve clients without an access token',
      'Unless only trusted programs can reach their ports, give each client an access token, and then use a RINGHOLD_TOKENS file without the line "anonymous".',
    ),
    ...finding(
      exposed.filter(({ isInsecure }) => isInsecure),
      'admit peers without the secret',
      'Give all nodes the secret and a RINGHOLD_TOKENS file, and then remove RINGHOLD_INSECURE.',
    ),
  ]
}

function namesOf(nodes: readonly NodeAccess[]): string[] {
  return nodes.map(({ name }) => name)
}

function namesText(nodes: readonly NodeAccess[]): string {
  return printable(listText(namesOf(nodes)))
}

/** Unlike `namesText`, this leaves out no node, because each one may need a correction. */
function allNamesOf(nodes: readonly NodeAccess[]): string {
  return printable(namesOf(nodes).join(', '))
}
