/**
 * Decides from a series of polls whether a fleet still has every entry that it had at the first poll. It performs no I/O.
 *
 * Nodes cannot answer that question themselves: a node that restarts empty, or takes over the ring tokens of dead nodes,
 * serves them like any others. This class therefore counts the node processes that have ended since the last checkpoint,
 * which is a poll at which every ring token had all its copies.
 *
 *      ended since the checkpoint                     result
 *      only nodes that handed over all entries        complete
 *      fewer nodes than a ring token had copies       complete
 *      anything else                                  lost
 *
 * Polls may be far apart without hiding a fault, because a restart shows in a node's uptime, and every other change in
 * the incarnation numbers of the member list.
 */
import { isGone } from '@ringhold/sdk/internal/membership'
import { isOnRing, type Topology, type TopologyMember } from '@ringhold/sdk/internal/protocol'
import type { NodeStats } from '../fleet/node-api.ts'
import { byName, mergeMembers } from '../fleet/survey.ts'

/** One node's reply to a poll. Times are on the local monotonic clock. */
export interface NodeReport {
  readonly topology: Topology
  readonly stats: Pick<NodeStats, 'ring' | 'uptimeMs' | 'copies'>
  readonly sentAt: number
  readonly receivedAt: number
}

export interface Poll {
  /**
   * The result of polling each node. A `silent` node did not respond but may still be running. A `stopped` node refused
   * the connection.
   */
  readonly nodes: ReadonlyMap<string, NodeReport | 'silent' | 'stopped'>
  /** The nodes that shut down gracefully, and handed over all their entries to other nodes first. */
  readonly handedOver: ReadonlySet<string>
}

export type Verdict =
  /**
   * Every ring token is served by a node that has all its entries. If two polls have the same `epoch`, that was also
   * true at every moment between them.
   */
  | { readonly state: 'complete'; readonly epoch: number; readonly topology: Topology }
  /** A read could miss entries now, but the fleet may recover. */
  | { readonly state: 'unsettled'; readonly reason: string }
  | { readonly state: 'lost'; readonly reason: string }

/** A node that was cut off from its fleet for this long drops all its entries when it rejoins. */
const absenceMsMax = 300_000
/** The allowance for rounding and drift when a node's uptime is compared with the local clock. */
const uptimeSlackMs = 50

export class Completeness {
  /** The nodes that crashed or stopped responding without a loss of entries. */
  readonly failed = new Set<string>()
  readonly #begunAt: number
  /**
   * The nodes whose running process may hold entries. The value is the node's last reply to a poll. If it has not
   * replied yet, the value is a time at which its process was running.
   */
  readonly #processes = new Map<string, NodeReport | number>()
  /** The latest record of each member. */
  readonly #members = new Map<string, TopologyMember>()
  /**
   * The nodes that have crashed or left since the checkpoint, which is the last poll at which every ring token was
   * fully replicated.
   */
  readonly #ended = new Map<string, 'crashed' | 'left'>()
  /** The nodes that the fleet has suspected or declared dead since it was last seen fully replicated. */
  readonly #suspected = new Set<string>()
  /** The number of copies that every ring token had when the fleet was last seen fully replicated. */
  #copies = 1
  /**
   * Counts how often a node has started, stopped or changed its status. Equal counts at two polls show that nothing
   * changed between them.
   */
  #changes = 0

  /** `begunAt` is the start time of the backup. Entries that are lost after that time make the backup incomplete. */
  constructor(begunAt: number) {
    this.#begunAt = begunAt
  }

  /** The members to poll next: those that may hold entries, and those that have neither died nor left. */
  get members(): TopologyMember[] {
    return [...this.#members.values()].filter(({ name, status }) => !isGone(status) || this.#processes.has(name))
  }

  observe(poll: Poll): Verdict {
    // A node that is still joining serves nothing, and may not know the members yet.
    const replies = [...poll.nodes.values()].filter((report) => typeof report === 'object')
    const reports = replies.filter((report) => ownRecordOf(report)?.status !== 'joining')
    const members = mergeMembers(reports.map(({ topology }) => topology))
    if (this.#members.size === 0) this.#begin(reports, members)
    else this.#noteUnseenProcesses(members, Math.max(...reports.map(({ receivedAt }) => receivedAt)))
    for (const member of members) this.#noteMember(member)
    this.#noteProcesses(poll)

    const crashed = [...this.#ended].flatMap(([name, how]) => (how === 'crashed' ? [name] : []))
    if (crashed.length > 0 && this.#ended.size >= this.#copies) return { state: 'lost', reason: this.#lossText() }
    // This finds the loss of a node that had closed its client port before the first poll.
    const cutShort = reports.flatMap(({ stats, sentAt }) =>
      stats.copies.incompleteHandovers.filter(({ entries, agoMs }) => entries > 0 && sentAt - agoMs > this.#begunAt),
    )[0]
    if (cutShort !== undefined) return { state: 'lost', reason: `the handover of ${cutShort.node} was incomplete` }
    const silent = [...this.#processes.keys()].filter((name) => poll.nodes.get(name) === 'silent')
    if (silent.length > 0 && new Set([...silent, ...this.#ended.keys()]).size >= this.#copies)
      return { state: 'unsettled', reason: `${listOf(silent)} did not respond` }
    const disagreement = disagreementIn(reports, members)
    if (disagreement !== undefined) return { state: 'unsettled', reason: disagreement }

    for (const name of [...crashed, ...silent]) this.failed.add(name)
    const [{ topology }] = reports as [NodeReport]
    if (isFullyReplicated(reports)) this.#checkpoint(topology, silent)
    // If all owners of a ring token were suspected, another node may have taken the token over without its entries.
    // Reads could miss those entries until anti-entropy repair has copied them.
    else if (this.#suspected.size >= this.#copies)
      return { state: 'unsettled', reason: `the fleet has not repaired the ring tokens of ${listOf(this.#suspected)}` }
    return { state: 'complete', epoch: this.#changes, topology }
  }

  /**
   * Handles the first poll, and checks for faults that may just have removed all copies of an entry. If at least as
   * many nodes are unresponsive as an entry has copies, the backup has to wait for them. If all responding nodes have
   * restarted since the backup began, they count as crashed.
   */
  #begin(reports: readonly NodeReport[], members: readonly TopologyMember[]): void {
    const onRing = members.filter(({ status }) => isOnRing(status))
    const absent = onRing.filter(({ name }) => !reports.some(({ topology }) => topology.node === name))
    const copies = Math.min(reports[0]?.topology.copies ?? 1, onRing.length)
    if (absent.length >= copies) for (const { name } of absent) this.#processes.set(name, this.#begunAt)
    if (reports.every((report) => hasRestarted(this.#begunAt, report)))
      for (const { topology } of reports) this.#end(topology.node, 'crashed')
  }

  /**
   * Compares the members' incarnation numbers and statuses with those of the last poll, to find the nodes that were
   * suspected, started or crashed between the two polls.
   */
  #noteUnseenProcesses(members: readonly TopologyMember[], now: number): void {
    for (const { name, incarnation, status } of members) {
      const before = this.#members.get(name)
      const starts = incarnation - (before?.incarnation ?? 0)
      if (this.#processes.has(name)) {
        if (starts > 0 || status === 'dead') this.#suspected.add(name)
      } else if (starts > 1 || (starts === 1 && isGone(status))) this.#end(name, 'crashed')
      else if (isOnRing(status) && (starts === 1 || before?.status === 'joining')) this.#processes.set(name, now)
    }
  }

  #noteMember(member: TopologyMember): void {
    const before = this.#members.get(member.name)
    if (before?.incarnation !== member.incarnation || before.status !== member.status) this.#changes++
    this.#members.set(member.name, member)
  }

  #noteProcesses({ nodes, handedOver }: Poll): void {
    for (const [name, report] of nodes) {
      const before = this.#processes.get(name)
      if (before !== undefined && report !== 'silent' && (report === 'stopped' || hasRestarted(before, report)))
        this.#end(name, handedOver.has(name) ? 'left' : 'crashed')
      if (typeof report === 'object') this.#processes.set(name, report)
    }
  }

  #end(name: string, how: 'crashed' | 'left'): void {
    this.#changes++
    this.#processes.delete(name)
    this.#suspected.delete(name)
    if (this.#ended.get(name) !== 'crashed') this.#ended.set(name, how)
  }

  #checkpoint({ copies, members }: Topology, silent: readonly string[]): void {
    this.#copies = Math.min(copies, members.filter(({ status }) => isOnRing(status)).length)
    this.#ended.clear()
    this.#suspected.clear()
    for (const name of silent) this.#processes.delete(name)
  }

  #lossText(): string {
    const copies = this.#copies === 1 ? 'only one copy' : `only ${this.#copies} copies`
    return `${listOf(this.#ended.keys())} failed or stopped while entries had ${copies}, so some may be missing`
  }
}

/**
 * Returns whether the node that sent `report` has restarted, or dropped its entries, since `before`. That is an earlier
 * report of the node, or a time.
 */
function hasRestarted(before: NodeReport | number, report: NodeReport): boolean {
  const { stats, sentAt, receivedAt } = report
  if (typeof before === 'number') return sentAt - stats.uptimeMs > before + uptimeSlackMs
  const gapMs = receivedAt - before.sentAt
  if (gapMs > absenceMsMax && ownRecordOf(report)?.incarnation !== ownRecordOf(before)?.incarnation) return true
  return stats.uptimeMs < gapMs && hasRestarted(before.receivedAt - before.stats.uptimeMs, report)
}

/** Returns why the nodes do not form one fleet in which every member responds, or undefined if they do. */
function disagreementIn(reports: readonly NodeReport[], members: readonly TopologyMember[]): string | undefined {
  const serving = members.filter(({ status }) => isOnRing(status) || status === 'leaving')
  const absent = serving
    .filter(({ name }) => !reports.some(({ topology }) => topology.node === name))
    .map(({ name }) => name)
  if (absent.length > 0) return `${listOf(absent)} did not respond`
  if (!serving.some(({ status }) => isOnRing(status))) return 'no node that responded is on the ring'
  const expected = recordsOf(members)
  const others = reports.filter(({ topology, stats }) => {
    return stats.ring !== topology.ring || recordsOf(mergeMembers([topology])) !== expected
  })
  if (others.length === 0) return undefined
  return `${listOf(others.map(({ topology }) => topology.node))} disagreed with the other nodes about the members`
}

/**
 * Returns the names, incarnations and statuses of the live members as one string, for comparing the nodes' views. Dead
 * and departed members are left out, because nodes forget them at different times.
 */
function recordsOf(members: readonly TopologyMember[]): string {
  const running = members.filter(({ status }) => !isGone(status))
  return running.map(({ name, incarnation, status }) => `${name} ${incarnation} ${status}`).join()
}

function isFullyReplicated(reports: readonly NodeReport[]): boolean {
  const held = reports.reduce((sum, { stats }) => sum + stats.copies.tokens.held, 0)
  return reports.every((report) => {
    const { tokens, syncingTokens, underReplicatedTokens } = report.stats.copies
    const isBusy = tokens.claiming + tokens.provisional + syncingTokens + underReplicatedTokens > 0
    return !isBusy && ownRecordOf(report)?.status === 'alive' && held === report.topology.tokens
  })
}

function ownRecordOf({ topology }: NodeReport): TopologyMember | undefined {
  return topology.members.find(({ name }) => name === topology.node)
}

function listOf(names: Iterable<string>): string {
  return [...names].sort(byName).join(', ')
}
