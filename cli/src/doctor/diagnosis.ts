/** The checks of `ringhold doctor`: pure functions that turn the nodes' responses into findings with advice. */
import { longWaitMs, type NoticeName, noticeNames, operationNotices } from '@ringhold/cache-node/internal/settings'
import type { Topology } from '@ringhold/sdk/internal/protocol'
import { lacksTls, noTlsCure } from '../fleet/address-notes.ts'
import { agreementOf } from '../fleet/agreement.ts'
import type { NodeHealth, NodeStats } from '../fleet/node-api.ts'
import { fleetSettingsOf } from '../fleet/node-settings.ts'
import { type Survey, shownStatus, splitsOf, viewsOf } from '../fleet/survey.ts'
import { bytesText, countText, percentText, plural, secondsText } from '../output/format.ts'
import { printable } from '../output/terminal.ts'
import { accessFindings, uncheckedTokens } from './access-findings.ts'
import { brokenLinksOf, linkFindings } from './broken-links.ts'
import { type Finding, type FindingCode, isProblem, notice, problem } from './finding.ts'
import { keyspaceAdvice, keyspaceSubscriptionsOf } from './keyspace.ts'
import { largeCollectionAdvice, largeCollectionsOf } from './large-collections.ts'
import { nodeReports } from './node-reports.ts'
import { oversizedAdvice, oversizedKeysOf } from './oversized-keys.ts'
import { refusalFindings } from './refusals.ts'
import { isSerious, risksOf } from './risks.ts'
import { survivalOf } from './survival.ts'

/** Findings that may disappear once the fleet has converged. `doctor` rechecks them before it reports them. */
export const transientCodes: ReadonlySet<FindingCode> = new Set([
  'rings-differ',
  'caches-differ',
  'access-differs',
  'copies-missing',
  'not-ready',
  'unreachable',
  'too-slow',
])

/**
 * The notices that `doctor --strict` reports as problems: requests that were refused or have no effect, and nodes that
 * differ in who may connect, as they do on purpose during a rollout. Denied commands stay a notice, because an
 * application's tests may provoke them on purpose.
 */
const strictCodes: ReadonlySet<FindingCode> = new Set([
  'access-differs',
  'commands-refused',
  'script-limit',
  'oversized-writes',
  'keyspace-notifications',
])

/**
 * The responses that the diagnosis is based on. The maps are keyed by node name, and omit nodes that did not respond.
 */
export interface Evidence {
  readonly survey: Survey
  readonly stats: ReadonlyMap<string, NodeStats>
  readonly health: ReadonlyMap<string, NodeHealth>
}

/**
 * Clock skew above which `doctor` reports a problem. It is this large because the HTTP `Date` header has one-second
 * resolution.
 */
const clockSkewMsMax = 2_500
const memoryShareMax = 0.9
/** For this long after its start, a node may be slow only because it is compiling code and receiving entries. */
const warmUpMs = 30_000
/** A ready node may be off the ring for this long, because some platforms publish its address only after readiness. */
const offRingGraceMs = 60_000
/** A finding names this many keys, and counts the others. */
const namedKeysMax = 3

/** Runs all checks and returns the findings, with problems before notices. */
export function diagnose(evidence: Evidence): Finding[] {
  const findings = [
    ...missingMembers(evidence),
    ...readyOffRing(evidence),
    ...disagreement(evidence),
    ...copies(evidence),
    ...risksOf(survivalOf(evidence.survey, evidence.stats), evidence.stats),
    ...ownWarnings(evidence),
    ...ownNotices(evidence.health.values()),
    ...clocks(evidence),
    ...differences(evidence),
    ...accessFindings(evidence.stats),
    ...refusedSettings(evidence),
    ...load(evidence),
    ...memoryWaits(evidence),
    ...failedAssertions(evidence),
    ...refusalFindings(evidence.stats),
    ...nodeReports(evidence.stats),
    ...oversizedWrites(evidence),
    ...keyspaceNotifications(evidence),
    ...noticeNames.flatMap((name) => operationNotice(name, evidence)),
    ...largeCollections(evidence),
  ]
  return problemsFirst(findings)
}

/** Turns `strictCodes` and serious risks into problems, for `--strict`. So is a node whose statistics are unknown. */
export function strictFindings(findings: readonly Finding[], { survey, stats }: Evidence): Finding[] {
  const unread = survey.members
    .filter(({ name, view }) => view !== undefined && !stats.has(name))
    .map(({ name }) => name)
  const text = `the statistics of ${unread.join(', ')} could not be read, so refused commands may be missing`
  return problemsFirst([
    ...findings.map(
      (each): Finding => (strictCodes.has(each.code) || isSerious(each, stats) ? { ...each, level: 'problem' } : each),
    ),
    ...(unread.length > 0 ? [problem('unreachable', unread, text, 'Run the check again.')] : []),
    ...uncheckedTokens(stats),
  ])
}

function problemsFirst(findings: readonly Finding[]): Finding[] {
  return [...findings.filter(isProblem), ...findings.filter((finding) => !isProblem(finding))]
}

/** Returns the notices in the nodes' health reports as findings, once for each node and text. */
export function ownNotices(reports: Iterable<NodeHealth>): Finding[] {
  const notices = [...reports].flatMap((report) => report.notices ?? [])
  const distinct = new Map(notices.map((each) => [`${each.node} ${each.text}`, each]))
  return [...distinct.values()].map(({ code, node, text, advice }) => notice(code, [node], `${node}: ${text}`, advice))
}

/** Returns the finding about the broken link that keeps a node off the ring, if there is one. */
function linkBlocking(name: string, stats: Evidence['stats']): Finding | undefined {
  return linkFindings(brokenLinksOf(stats.values()).filter(({ waiting }) => waiting === name))[0]
}

function missingMembers({ survey, stats }: Evidence): Finding[] {
  return survey.members.flatMap((member) => {
    const { name, url, silence } = member
    const status = shownStatus(member)
    if (status === 'unreachable') {
      if (lacksTls(member)) return problem('unreachable', [name], `${name} has no TLS at ${url}`, noTlsCure)
      if (member.isUnauthorized) {
        const advice = 'Other nodes accept it, so RINGHOLD_TOKENS differs between nodes. Give all nodes the same file.'
        return problem('unreachable', [name], `${name} refuses this command: ${silence}`, advice)
      }
      const advice = `Other nodes report it as alive. Check that no firewall blocks its ports, and that its process is not stalled. If ${url} is the wrong address for clients, set RINGHOLD_URL on that node.`
      return problem('unreachable', [name], `${name} is not responding at ${url}: ${silence}`, advice)
    }
    if (status !== 'dead') return []
    const link = linkBlocking(name, stats)
    if (link) return problem('dead', [name], `${name} is running, but counts as dead because ${link.text}`, link.advice)
    const advice = `Restart it or start a replacement node. If it will not return, run \`ringhold forget ${name}\`.`
    return problem('dead', [name], `${name} is dead`, advice)
  })
}

/** Reports the nodes that look healthy to a rollout, but hold no entries. `missingMembers` reports the dead ones. */
function readyOffRing({ survey, stats }: Evidence): Finding[] {
  const overdue = brokenLinksOf(stats.values()).filter(({ readyOffRingMs = 0 }) => readyOffRingMs > offRingGraceMs)
  return [...new Set(overdue.flatMap(({ waiting }) => waiting ?? []))].flatMap((name) => {
    const link = linkBlocking(name, stats)
    if (!link || survey.members.some((member) => member.name === name && shownStatus(member) === 'dead')) return []
    const text = `${printable(name)} reports ready, but has owned no keys for over a minute, because ${link.text}`
    return problem('off-ring', [name], text, `Pause any rollout. ${link.advice}`)
  })
}

function disagreement({ survey, stats }: Evidence): Finding[] {
  const views = viewsOf(survey).filter(({ node }) => linkBlocking(node, stats) === undefined)
  const differences = [...agreementOf(views).differences, ...splitsOf(survey)]
  if (differences.length === 0) return []
  const advice =
    'All nodes must be able to reach each other on their peer ports (7101 by default). Check RINGHOLD_SEEDS, RINGHOLD_PEER_URL and your firewalls.'
  const names = views.map(({ node }) => node)
  return [problem('rings-differ', names, `the nodes disagree: ${differences.join('; ')}`, advice)]
}

function copies({ survey, stats }: Evidence): Finding[] {
  const [view] = viewsOf(survey) as [Topology]
  const alive = view.members.filter(({ status }) => status === 'alive').map(({ name }) => name)
  if (alive.length < view.copies) {
    const text = `the replication factor is ${view.copies}, but only ${alive.length} node${alive.length === 1 ? ' is' : 's are'} alive`
    return [notice('too-few-nodes', alive, text, 'Start more nodes. Until then, a node crash can lose entries.')]
  }
  const lacking = [...stats].filter(([, { copies }]) => copies.underReplicatedTokens > 0)
  if (lacking.length === 0) return []
  const tokens = lacking.reduce((sum, [, { copies }]) => sum + copies.underReplicatedTokens, 0)
  // A node that waits off the ring owns no ring tokens, so its links cannot be the cause.
  const [link] = linkFindings(brokenLinksOf(stats.values()).filter(({ waiting }) => waiting === undefined))
  const text = `${tokens} of 16384 ring tokens may be under-replicated${link ? `, because ${link.text}` : ''}`
  const cure = link?.advice ?? 'If it does not decrease, check the logs and the memory use of the nodes.'
  return [problem('copies-missing', namesOf(lacking), text, `Do not stop any node until this count reaches 0. ${cure}`)]
}

function ownWarnings({ health, stats }: Evidence): Finding[] {
  return [...health].flatMap(([name, { unready, warnings }]) => [
    ...(unready === undefined ? [] : [notReady(name, unready, stats)]),
    ...warnings.map((warning) => {
      const [text = warning, ...advice] = warning.split(': ')
      return problem('advertised-name', [name], `${name}: ${text}`, sentence(advice.join(': ')))
    }),
  ])
}

function notReady(name: string, reason: string, all: Evidence['stats']): Finding {
  const link = linkBlocking(name, all)
  if (link) return problem('not-ready', [name], `${name} is not ready, because ${link.text}`, link.advice)
  const stats = all.get(name)
  const received = stats?.status === 'joining' ? stats.copies.entries.replicas : 0
  if (received === 0)
    return problem('not-ready', [name], `${name} is not ready: ${reason}`, "If this persists, check the node's log.")
  const text = `${name} is being filled before it enters the ring, and has ${plural(received, 'entry', 'entries')} so far`
  const advice =
    'This is normal after a start. Do not stop another node until it is ready; `ringhold wait` waits for that.'
  return problem('not-ready', [name], text, advice)
}

function clocks({ health }: Evidence): Finding[] {
  const leads = [...health].flatMap(([name, { clockLeadMs }]) =>
    clockLeadMs === undefined ? [] : { name, clockLeadMs },
  )
  leads.sort((a, b) => a.clockLeadMs - b.clockLeadMs)
  const [slowest, fastest] = [leads.at(0), leads.at(-1)]
  if (!slowest || !fastest) return []
  const apartMs = fastest.clockLeadMs - slowest.clockLeadMs
  if (apartMs <= clockSkewMsMax) return []
  const text = `clock skew: ${fastest.name} is ${secondsText(apartMs)} ahead of ${slowest.name}`
  const advice =
    'Synchronize the clocks with NTP. After a network partition, the write with the later timestamp wins, even if it happened first.'
  return [problem('clocks-apart', [fastest.name, slowest.name], text, advice)]
}

function differences({ stats }: Evidence): Finding[] {
  const releases = nodesBy(stats, ({ release }) => release)
  const settings = nodesBy(stats, ({ caches }) => {
    const set = Object.entries(caches).flatMap(([name, { settings }]) => (settings ? [[name, settings] as const] : []))
    return JSON.stringify(set.sort(([a], [b]) => (a < b ? -1 : 1)))
  })
  const found: Finding[] = []
  if (releases.size > 1) {
    const text = `the nodes run different versions: ${[...releases].map(([release, names]) => `${release} (${names.join(', ')})`).join('; ')}`
    found.push(
      notice(
        'releases-differ',
        [...stats.keys()],
        text,
        'Finish the upgrade. New features work only when all nodes run the new version.',
      ),
    )
  }
  if (settings.size > 1) {
    const text = `RINGHOLD_CACHES differs between nodes: ${[...settings.values()].map((names) => `(${names.join(', ')})`).join(' vs. ')}`
    const advice =
      "Give all nodes the same settings: a file reloads by itself, and inline JSON needs a rolling restart. Until then, a key's TTL depends on which node receives the write."
    found.push(problem('caches-differ', [...stats.keys()], text, advice))
  }
  return found
}

function refusedSettings({ stats }: Evidence): Finding[] {
  const { refusals } = fleetSettingsOf([...stats.values()])
  return refusals.map(({ nodes, text, advice }) => notice('caches-refused', nodes, printable(text), advice))
}

function load({ stats }: Evidence): Finding[] {
  // Failed probes raise the stretch at both ends of a broken link, but members do not probe a node that is off the ring.
  const linkEnds = new Set(brokenLinksOf(stats.values()).flatMap(({ from, to, waiting }) => waiting ?? [from, to]))
  return [...stats].flatMap(([name, { bytes, memoryBytesMax, gossip, uptimeMs }]) => {
    const share = bytes / memoryBytesMax
    const { stretch } = gossip
    const found: Finding[] = []
    if (share >= memoryShareMax) {
      const text = `${name} is using ${percentText(share)} of its ${bytesText(memoryBytesMax)} memory limit`
      found.push(
        notice('memory-full', [name], text, 'A full node evicts entries. Increase RINGHOLD_MEMORY or add a node.'),
      )
    }
    if (stretch > 1 && uptimeMs >= warmUpMs && !linkEnds.has(name)) {
      const text = `${name} is short of CPU, so it detects failures more slowly`
      found.push(
        problem(
          'too-slow',
          [name],
          text,
          'Give it a dedicated CPU core, or check what else is running on its machine.',
        ),
      )
    }
    return found
  })
}

/** The likely cause of a long wait in each memory account. */
const memoryAdvice: Readonly<Record<string, string>> = {
  input:
    'Clients that send large values slowly hold this memory. They look idle in `ringhold clients`. Look for a slow network link or a stuck upload.',
  output: 'Clients that read their replies slowly hold this memory. Find them with `ringhold clients --sort unread`.',
  replication:
    'Writes that wait for a slow replica hold this memory. Check the CPU and the network of the other nodes.',
}

/** A request that still waits is a problem. Earlier long waits are a notice, because their clients have often given up. */
function memoryWaits({ stats }: Evidence): Finding[] {
  return [...stats].flatMap(([name, { accounts }]) =>
    Object.entries(memoryAdvice).flatMap(([account, advice]) => {
      const { waitedMs = 0, longWaits = 0 } = accounts[account] ?? {}
      const memory = `${account} buffer memory on ${name}`
      const current = `large requests wait for ${memory}, the oldest for ${Math.floor(waitedMs / 1_000)} s so far`
      if (waitedMs >= longWaitMs) return [problem('memory-waits', [name], current, advice)]
      const past = `${plural(longWaits, 'request has', 'requests have')} waited ${longWaitMs / 1_000} s or more for ${memory} since it started`
      return longWaits > 0 ? [notice('memory-waits', [name], past, advice)] : []
    }),
  )
}

function failedAssertions({ stats }: Evidence): Finding[] {
  const failing = [...stats].filter(([, each]) => each.failedAssertions)
  if (failing.length === 0) return []
  const text = `an internal check has failed on ${namesOf(failing).join(', ')}, which indicates a bug in Ringhold`
  const advice = 'Search the logs for "an assertion failed", and report those lines. Then restart each of these nodes.'
  return [problem('failed-assertions', namesOf(failing), text, advice)]
}

function oversizedWrites({ stats }: Evidence): Finding[] {
  const refusing = [...stats].filter(([, each]) => each.oversizedWrites)
  const total = refusing.reduce((sum, [, each]) => sum + (each.oversizedWrites ?? 0), 0)
  if (total === 0) return []
  const keys = oversizedKeysOf([...stats.values()]).map(
    ({ cache, key, count }) =>
      `${key === undefined ? '' : `${quoted(key)} in `}cache "${printable(cache)}" (${countText(count)})`,
  )
  const where = keys.length === 0 ? '' : `: ${firstKeysText(keys)}`
  const text = `${plural(total, 'write was', 'writes were')} refused as too large since the nodes started${where}`
  return [notice('oversized-writes', namesOf(refusing), text, oversizedAdvice)]
}

function keyspaceNotifications({ stats }: Evidence): Finding[] {
  const total = keyspaceSubscriptionsOf([...stats.values()])
  if (total === 0) return []
  const nodes = namesOf([...stats].filter(([, each]) => each.pubsub?.keyspaceSubscriptions))
  const text = `clients have made ${plural(total, 'subscription')} to keyspace notifications since the nodes started`
  return [notice('keyspace-notifications', nodes, text, keyspaceAdvice)]
}

function operationNotice(name: NoticeName, { stats }: Evidence): Finding[] {
  const cachesOf = ([, each]: [string, NodeStats]): string[] => Object.keys(each[name] ?? {})
  const affected = [...stats].filter((node) => cachesOf(node).length > 0)
  if (affected.length === 0) return []
  const caches = [...new Set(affected.flatMap(cachesOf))].sort().map(printable)
  const { code, text, advice } = operationNotices[name]
  return [notice(code, namesOf(affected), `${text}: ${caches.join(', ')}`, advice)]
}

function largeCollections({ stats }: Evidence): Finding[] {
  const all = largeCollectionsOf([...stats.values()])
  if (all.length === 0) return []
  const named = all.map(({ cache, key, fullness, rewrittenBytesPerSecond: rate }) => {
    const load = `${percentText(fullness)} full, rewritten at ${bytesText(rate)}/s`
    return `${quoted(key)} in cache "${printable(cache)}" (${load})`
  })
  const text = `Redis hashes, sets or groups are more than half full, or are rewritten very often: ${firstKeysText(named)}`
  const nodes = namesOf([...stats].filter(([, each]) => each.largeCollections?.length))
  return [notice('large-collections', nodes, text, largeCollectionAdvice)]
}

/** Returns a key in quotes. `printable` adds them only to a key that it has to escape. */
function quoted(key: string): string {
  const text = printable(key)
  return text === key ? `"${key}"` : text
}

function firstKeysText(keys: readonly string[]): string {
  const others = keys.length > namedKeysMax ? ` and ${countText(keys.length - namedKeysMax)} more` : ''
  return keys.slice(0, namedKeysMax).join(', ') + others
}

function nodesBy(stats: Evidence['stats'], keyOf: (stats: NodeStats) => string): Map<string, string[]> {
  const nodes = new Map<string, string[]>()
  for (const [name, each] of stats) nodes.set(keyOf(each), [...(nodes.get(keyOf(each)) ?? []), name])
  return nodes
}

function namesOf(entries: readonly (readonly [string, unknown])[]): string[] {
  return entries.map(([name]) => name)
}

function sentence(text: string): string {
  return text === '' ? "Check the node's log." : `${text[0]?.toUpperCase()}${text.slice(1)}.`
}
