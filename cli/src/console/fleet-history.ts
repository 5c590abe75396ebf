/**
 * The fleet's history, merged from the events of all nodes. Every node reports a change when it learns of it, so the
 * history keeps one event for all reports of a change, with the time of the earliest.
 *
 *      member             reports with the same name, incarnation and status
 *      ring               reports of the same ring that follow the same member event (see also ring-sizes.ts)
 *      cut                reports of different nodes whose versions overlap
 *      move, evictions    only the affected node reports them
 *
 * Times come from the nodes' clocks.
 */
import { wallMsOf } from '@ringhold/cache-node/internal/settings'
import { type Status, statuses } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import { durationText, plural } from '../output/format.ts'
import { type MemberState, type RingSize, RingSizes } from './ring-sizes.ts'

/** The number of events of each type that are kept, so that many invalidations cannot push out an outage. */
export const eventsMax = 500
/** A member's incarnations start again when it returns after it was forgotten, which takes a day. */
const forgottenMs = 86_400_000

/** The fields of a node's event that the history uses. Types that later versions add are ignored. */
export type EventReport = { readonly id: string; readonly time: string; readonly node: string } & (
  | MemberChange
  | RingChange
  | Cut
  | Burst
)

interface MemberChange {
  readonly type: 'member'
  readonly name: string
  readonly status: Status | 'forgotten'
  readonly incarnation: number
}

interface RingChange {
  readonly type: 'ring'
  readonly ring: string
  readonly members: number
}

interface Cut {
  readonly type: 'cut'
  readonly cache: string
  readonly tags?: number
  readonly versions: readonly [number, number]
}

type Burst = { readonly type: 'move' | 'evictions' } & (
  | { readonly state: 'begun' }
  | { readonly state: 'done'; readonly entries: number; readonly ms: number }
)

export interface HistoryLine {
  readonly id: number
  /** The time in milliseconds since the Unix epoch. */
  readonly at: number
  readonly text: string
}

interface Kept extends HistoryLine {
  readonly report?: EventReport
  /** Is equal for all reports of one member change or ring change. */
  readonly identity?: string
  /** The number of the event's fleet, which changes when the whole fleet restarts. */
  readonly era?: number
}

/** What the history knows of the process that currently reports under a node's name. */
interface Reporter {
  readonly process: string
  lastNumber: number
  isJoining: boolean
  /** The members that it has mentioned. */
  readonly members: Set<string>
  /** The identity of its latest member change, which explains its next ring. */
  cause?: string | undefined
  readonly begunAt: Partial<Record<Burst['type'], number>>
}

export class FleetHistory {
  /** Changes whenever the lines may have changed. */
  revision = 0
  readonly #kept = new Map<string, Kept[]>()
  readonly #reporters = new Map<string, Reporter>()
  readonly #ringSizes = new RingSizes()

  /** The events, newest first. */
  get lines(): HistoryLine[] {
    const sorted = [...this.#kept.values()].flat().sort((a, b) => a.at - b.at || a.id - b.id)
    return withOutageTimes(this.#ringSizes.filter(changesAmong(sorted), ringFactOf))
      .map(({ id, at, text }) => ({ id, at, text }))
      .reverse()
  }

  /** Takes one node's events in their order. It skips those that a new stream repeats. */
  add(report: EventReport, era: number): void {
    const reporter = this.#reporterOf(report)
    if (reporter === undefined) return
    const at = Date.parse(report.time)
    if (report.type === 'member') {
      const { name, status, incarnation } = report
      if (name === report.node) reporter.isJoining = status === 'joining'
      // A node that has just started lists the members that it finds, although they have not changed.
      const isDiscovery = reporter.isJoining && !reporter.members.has(name)
      if (status === 'forgotten') reporter.members.delete(name)
      else reporter.members.add(name)
      reporter.cause = isDiscovery ? undefined : `${era} ${name} ${incarnation} ${status}`
      const text = status === 'left' ? `${name} left the fleet.` : `${name} is ${status}.`
      if (reporter.cause) this.#addChange({ at, text, report, era, identity: reporter.cause })
      else this.#ringSizes.observe({ era, name, status, at })
    } else if (report.type === 'ring') {
      // A node that no longer retains the events of its own start has been a member for long.
      if (!reporter.members.has(report.node)) this.#ringSizes.observe({ era, name: report.node, status: 'alive', at })
      if (reporter.cause === undefined || reporter.isJoining) return
      const text = `The ring has ${plural(report.members, 'node')}.`
      this.#addChange({ at, text, report, era, identity: `${reporter.cause} ${report.ring}` })
    } else if (report.type === 'cut') {
      if (report.versions !== undefined || !reporter.isJoining) this.#addCut(report, at)
    } else if (report.type === 'move' || report.type === 'evictions') {
      if (report.state === 'begun') reporter.begunAt[report.type] = at
      // A node reports the end only after several quiet seconds.
      const begunAt = reporter.begunAt[report.type]
      const trueAt = report.state === 'done' && begunAt !== undefined ? begunAt + report.ms : at
      this.#keepEarliest(report, { at: trueAt, text: burstText(report), report }, () => false)
    }
  }

  /** Adds what the console has seen itself, because no node can report that all of them are gone. */
  note(text: string, at: number): void {
    this.#keep('note', { at, text })
  }

  /** Takes the fleet's current members, and drops what it knows of all other nodes. Their events stay. */
  setMembers(members: readonly { readonly name: string; readonly status: Status }[], era: number): void {
    // The console's clock may differ from the nodes', so this state counts only for a member without events.
    const at = Number.MAX_VALUE
    for (const { name, status } of members) if (isOnRing(status)) this.#ringSizes.observe({ era, name, status, at })
    for (const name of this.#reporters.keys())
      if (!members.some((member) => member.name === name)) this.#reporters.delete(name)
  }

  /** Returns the reporter of an event, or undefined if the event is not new. */
  #reporterOf({ id, node }: EventReport): Reporter | undefined {
    const [process = '', number] = id.split('-')
    const known = this.#reporters.get(node)
    const reporter: Reporter =
      known?.process === process ? known : { process, lastNumber: 0, isJoining: false, members: new Set(), begunAt: {} }
    this.#reporters.set(node, reporter)
    if (Number(number) <= reporter.lastNumber) return undefined
    reporter.lastNumber = Number(number)
    return reporter
  }

  #addChange(event: Required<Omit<Kept, 'id'>>): void {
    const { report, identity, at } = event
    this.#keepEarliest(report, event, (kept) => kept.identity === identity && Math.abs(kept.at - at) < forgottenMs)
  }

  #addCut(report: EventReport & Cut, reportedAt: number): void {
    const { cache, tags, versions } = report
    const text =
      tags === undefined ? `Cache “${cache}” was cleared.` : `Invalidated ${plural(tags, 'tag')} in cache “${cache}”.`
    // A node that was down or paused applies an invalidation late. Its version has the true time.
    const at = Math.min(reportedAt, versions ? wallMsOf(versions[0]) : reportedAt)
    this.#keepEarliest(report, { at, text, report }, (kept) => isSameCut(kept.report as EventReport & Cut, report))
  }

  /**
   * Keeps an event in place of the other reports of it, unless one of those was made earlier. The same report comes
   * again from a fleet to which the console returns.
   */
  #keepEarliest({ id, type, time }: EventReport, event: Omit<Kept, 'id'>, isSame: (kept: Kept) => boolean): void {
    const all = this.#kept.get(type) ?? []
    const same = all.filter((kept) => kept.report?.id === id || isSame(kept))
    if (same.some(({ report }) => (report as EventReport).time <= time)) return
    this.#kept.set(
      type,
      all.filter((kept) => !same.includes(kept)),
    )
    this.#keep(type, event)
  }

  #keep(type: string, event: Omit<Kept, 'id'>): void {
    const all = [...(this.#kept.get(type) ?? []), { ...event, id: ++this.revision }]
    all.sort((a, b) => a.at - b.at)
    const dropped = all.length > eventsMax ? ringFactOf(all.shift() as Kept) : undefined
    if (dropped && 'status' in dropped) this.#ringSizes.drop(dropped)
    this.#kept.set(type, all)
  }
}

/** Leaves out the events that only repeat a member's status, because a node has learned of them late. */
function changesAmong(sorted: readonly Kept[]): Kept[] {
  const members = new Map<string, MemberChange>()
  return sorted.filter(({ report, era }) => {
    if (report?.type !== 'member') return true
    const before = members.get(`${era} ${report.name}`)
    const isOutdated = before?.incarnation === report.incarnation && rankOf(report) < rankOf(before)
    if (isOutdated && before.status !== 'forgotten') return false
    members.set(`${era} ${report.name}`, report)
    return before?.status !== report.status
  })
}

/** Returns what an event says about the ring, if anything. */
function ringFactOf({ report, era = 0, at }: Kept): MemberState | RingSize | undefined {
  if (report?.type === 'ring') return { era, members: report.members }
  return report?.type === 'member' ? { era, name: report.name, status: report.status, at } : undefined
}

/** Adds the duration of each outage, from the first suspicion, to the event with which its member returns. */
function withOutageTimes(changes: readonly Kept[]): Kept[] {
  const downSince = new Map<string, number>()
  return changes.map((event) => {
    const { report, era, at, text } = event
    if (report?.type !== 'member') return event
    const member = `${era} ${report.name}`
    const since = downSince.get(member)
    if (report.status === 'suspect' || report.status === 'dead') {
      downSince.set(member, since ?? at)
      return event
    }
    downSince.delete(member)
    if (since === undefined || report.status === 'left' || report.status === 'forgotten') return event
    return { ...event, text: `${text} It was unreachable for ${roughDurationText(at - since)}.` }
  })
}

/** Formats a duration in whole seconds, because nodes and the console look for changes at most twice a second. */
export function roughDurationText(ms: number): string {
  const seconds = Math.round(ms / 1_000)
  if (ms < 750) return 'less than a second'
  return `about ${seconds < 120 ? `${seconds} s` : durationText(1_000 * seconds)}`
}

function rankOf({ status }: MemberChange): number {
  return status === 'forgotten' ? statuses.length : statuses.indexOf(status)
}

function isSameCut(a: EventReport & Cut, b: EventReport & Cut): boolean {
  if (a.cache !== b.cache || (a.tags === undefined) !== (b.tags === undefined)) return false
  if (a.id.split('-')[0] === b.id.split('-')[0]) return false
  return a.versions[0] <= b.versions[1] && b.versions[0] <= a.versions[1]
}

function burstText(burst: EventReport & Burst): string {
  const { type, node } = burst
  if (burst.state === 'begun')
    return type === 'move'
      ? `Rebalancing to ${node} started.`
      : `${node} is out of memory and started evicting entries.`
  const duration = roughDurationText(burst.ms)
  const entries = plural(burst.entries, 'entry', 'entries')
  return type === 'move' ? `${entries} moved to ${node} in ${duration}.` : `${node} evicted ${entries} in ${duration}.`
}
