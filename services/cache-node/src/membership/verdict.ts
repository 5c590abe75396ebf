/**
 * Decides whether a node drops all its entries after an outage. Each verdict is a pure function of facts that
 * partition.ts and sides.ts have observed, and names its reason.
 *
 * The problem
 *
 * The fleet remembers a delete for ten minutes. A node that was away for longer may hold an entry whose delete has been
 * forgotten, and would bring it back. So after an outage of `limitMs` (five minutes), one party must drop its entries.
 * The wrong choice empties the nodes that kept serving. The choice is hard, because every node sees the same thing in
 * any outage: its peers were silent. Its clocks do not settle the matter either. They may stop while its machine
 * is paused, and they may jump although nothing has happened.
 *
 * The cases
 *
 *      this node       ────────┤ paused          ├────►   It was paused. Its peers have missed it for far longer than
 *      its peers       ────────── miss it ────────────►   it has missed them. It drops, even if it is in the majority.
 *
 *      this node       ────────── misses them ────────►   The network was partitioned. Both sides have missed each
 *      its peers       ────────── miss it ────────────►   other for about as long. The smaller side drops.
 *
 *      this node       ────────┤ paused          ├────►   The whole fleet was paused, as on a laptop. No node was
 *      its peers       ────────┤ paused          ├────►   declared dead, and no delete was made. None drops.
 *
 * The three verdicts
 *
 *      a peer reports this node's death ──► verdictOnReport ──┐ reveals a pause
 *      a peer's heartbeats are far ahead ─────────────────────┤
 *      a clock of this machine shows a gap ───────────────────┴──► verdictOnPause ────► drop or keep
 *      any message, before it is merged ─────────────────────────► verdictOnMeeting ──► drop or keep
 *
 * The node drops its entries if either of the last two says so. A verdict to keep them is not final, because the next
 * message is judged again. In each function, the first branch that applies decides.
 *
 * Terms
 *
 *      miss       A node loses a member when it marks it as dead, and misses it until it returns. `goneMs` is that time
 *                 too, but also counts for a member that has left.
 *      instance   The ID of one process. A node that restarts keeps its name, and gets a new instance.
 *      incarnation
 *                 A number that a process raises to refute its death, so it tells one death from the next.
 *      side       The nodes that reach each other in a partition. A message describes one by its size and its first
 *                 member, whose name sorts first. The larger side wins, and in a tie the one with the first name.
 *      long       At least half of `limitMs`. The sides notice a partition at different times, so if this side finds it
 *                 long, the other may already find it over the limit.
 *      size 0     A node claims a side only while some member has been dead for long, and not in the `limitMs` after
 *                 a pause that reached the limit. Otherwise its side has size 0.
 *      meeting    The minute after two sides have made contact. Their nodes then gossip the largest side that they know
 *                 of, marked as `met`, so that the verdict reaches the nodes whose member lists have already merged.
 *
 * A peer's figures may be wrong or out of date, so the assertions concern only this node's own facts. A broken one is
 * reported but not thrown, because an exception could leave the node fenced (refusing all commands, see fence.ts).
 */
import { violated } from '@ringhold/sdk/internal/protocol'
import type { Side } from './messages/message.ts'

/** Why a node drops its entries. 'off-ring' is decided in lifecycle.ts, when a broken link has lasted for `limitMs`. */
export type DropReason = Extract<PauseVerdict | MeetingVerdict, { drops: true }>['reason'] | 'off-ring'

/** What a node knows when a peer reports that it has had the node marked dead. */
export interface ReportFacts {
  readonly limitMs: number
  /** For how long the peer has had this node marked dead. */
  readonly reportedMs: number
  /** Whether the report names an incarnation of this node whose pause it has handled in the last `limitMs`. */
  readonly isOfHandledPause: boolean
  /** Whether this node has dropped its entries for a pause found in the last minute, with no new death since. */
  readonly hasJustDropped: boolean
  /** Whether a pause over the limit was found in the last `limitMs`, and this node has not dropped its entries yet. */
  readonly hasPendingPause: boolean
  /** Whether a message of the last minute has shown that its sender has run for much longer than this node. */
  readonly hasFallenBehind: boolean
  /** The longest time for which this node has missed a member that is still dead or has returned in the last minute. */
  readonly missedMs: number
}

export type ReportVerdict =
  | { readonly revealsPause: true; readonly reason: 'fell-behind' | 'pause-confirmed' | 'outage-unnoticed' }
  | { readonly revealsPause: false; readonly reason: 'short-outage' | 'handled-pause' | 'just-dropped' | 'partition' }

/** Decides whether a reported outage was a pause of this node. If so, it counts as a pause of `reportedMs`. */
export function verdictOnReport(facts: ReportFacts): ReportVerdict {
  const { limitMs, reportedMs } = facts
  if (facts.hasJustDropped && facts.hasPendingPause) violated('a pause is not both handled and pending')

  // After a short outage, the fleet still remembers every delete that has not reached this node.
  if (reportedMs < limitMs) return { revealsPause: false, reason: 'short-outage' }
  // Another resumed node can report the same death minutes after this node has rejoined.
  if (facts.isOfHandledPause) return { revealsPause: false, reason: 'handled-pause' }
  // Every peer reports the pause, and one drop answers them all.
  if (facts.hasJustDropped) return { revealsPause: false, reason: 'just-dropped' }
  // The peers have run on while this node has not, so it was paused, even if it misses a member that died earlier.
  if (facts.hasFallenBehind) return { revealsPause: true, reason: 'fell-behind' }
  // A clock has shown the pause and has added it to `missedMs`, so that figure does not prove that this node ran.
  if (facts.hasPendingPause) return { revealsPause: true, reason: 'pause-confirmed' }
  // A node that has missed others for at least half of the time was running, so `verdictOnMeeting` decides.
  if (facts.missedMs >= reportedMs / 2) return { revealsPause: false, reason: 'partition' }
  // A virtual machine whose clocks all stopped has noticed nothing.
  return { revealsPause: true, reason: 'outage-unnoticed' }
}

/** What a node knows of its own pause. A drop clears both the pause and the death. */
export interface PauseFacts {
  readonly limitMs: number
  /**
   * The length of a pause that has ended or been revealed in the last minute, or 0. A jump of the wall clock alone
   * counts only as far as peers have reported this node as dead, because the clock may have been set.
   */
  readonly pausedMs: number
  /** How long ago this node learned that peers had declared it dead, or undefined if they have not. */
  readonly declaredDeadAgoMs: number | undefined
}

export type PauseVerdict =
  | { readonly drops: true; readonly reason: 'long-pause' }
  | { readonly drops: false; readonly reason: 'not-declared-dead' | 'no-long-pause' | 'death-before-pause' }

/** Decides whether a pause has made this node's entries outdated. */
export function verdictOnPause({ limitMs, pausedMs, declaredDeadAgoMs }: PauseFacts): PauseVerdict {
  if (!(pausedMs >= 0)) violated('the length of a pause is not negative')

  // If the whole fleet was paused, no node has gone on without this one.
  if (declaredDeadAgoMs === undefined) return { drops: false, reason: 'not-declared-dead' }
  // A node that has stalled briefly, or was partitioned, is declared dead too.
  if (pausedMs < limitMs) return { drops: false, reason: 'no-long-pause' }
  // This node learned of its death before the pause began, so the whole fleet may have been paused with it.
  if (declaredDeadAgoMs > pausedMs) return { drops: false, reason: 'death-before-pause' }
  // The fleet has gone on without this node, and may have forgotten deletes.
  return { drops: true, reason: 'long-pause' }
}

/** What one message shows of a partition between its sender and this node. */
export interface Contact {
  /** Whether the message comes from outside: its sender is not live here, and it shows no ring member that is. */
  readonly isApart: boolean
  /** The longest time for which this node has listed a member as dead that the message shows as running. */
  readonly missedMs: number
  /** The age of the oldest death that the message reports for a member that is live here, including this node. */
  readonly reportedMs: number
  /** The age of the death that the message reports for this node itself, or 0. */
  readonly selfReportedMs: number
}

/** What a node knows when a message arrives. */
export interface MeetingFacts {
  readonly limitMs: number
  /** How long a meeting is gossiped. */
  readonly meetingMs: number
  /** The longest time that a message is assumed to travel. */
  readonly transitMs: number
  readonly contact: Contact
  readonly sender: {
    /** Whether the sender says that it owns keys, which a node that is still joining does not. */
    readonly isOnRing: boolean
    /** For how long this node has missed the sender, or 0. */
    readonly goneMs: number
    /** Whether a node of this side has been running since before the sender was lost. */
    readonly wasKnownToThisSide: boolean
  }
  /** The side that the message describes. A sender without a long-dead member or a meeting describes none. */
  readonly side: Side | undefined
  /** What this node knows of that side's first member. */
  readonly firstMember: {
    /** Whether the member list has it under the same instance, live or not. */
    readonly isKnown: boolean
    /** For how long this node has missed it, or had missed it if it has just arrived. Otherwise 0. */
    readonly goneMs: number
    /** Whether it has appeared on the ring after a long absence, at most `meetingMs / 2` ago. */
    readonly hasJustArrived: boolean
  }
  /** The members that this node lost together, if the message describes no side and the node has not dropped yet. */
  readonly estimate: Side | undefined
  /**
   * This node's side, which still counts the members that it has lost in the last minute. During a meeting, it is
   * replaced by the largest side that the node has learned of.
   */
  readonly own: Side
  /** The number of members that are with this node, even if it claims no side. */
  readonly memberCount: number
  /** The age of the oldest death in this node's member list, or 0. */
  readonly oldestDeathMs: number
  /** Whether this node has dropped its entries for a pause found in the last `limitMs`. */
  readonly hasDropped: boolean
  /** Whether this node has dropped its entries for a pause found in the last minute, with no new death since. */
  readonly hasJustDropped: boolean
}

/** What a message adds to the meeting that this node gossips. */
export interface MeetingUpdate {
  /** How long the partition has lasted. */
  readonly apartMs: number
  /** How long ago the sides met. */
  readonly ageMs: number
  /** The message's side, if it is larger than this node's. */
  readonly larger: Side | undefined
}

type MeetingOutcome =
  | { readonly drops: true; readonly reason: 'smaller-side' | 'smaller-than-estimate' }
  | {
      readonly drops: false
      readonly reason:
        | 'sender-was-paused'
        | 'short-partition'
        | 'not-reported-dead'
        | 'not-smaller-than-estimate'
        | 'not-comparable'
        | 'not-smaller'
        | 'same-side'
        | 'rejoined-larger-side'
        | 'just-rejoined'
        | 'no-side-claimed'
        | 'was-with-larger-side'
        | 'lost-no-member'
        | 'old-meeting'
    }

export type MeetingVerdict =
  | (MeetingOutcome & { readonly meeting: MeetingUpdate })
  | {
      readonly drops: false
      readonly reason: 'no-long-partition' | 'saw-only-the-end' | 'from-own-side'
      /** The message neither starts nor prolongs a meeting. */
      readonly meeting?: undefined
    }

/** Returns whether a message shows a long partition, or reports a meeting. No other message needs a verdict. */
export function concernsLongPartition(contact: Contact, side: Side | undefined, limitMs: number): boolean {
  return Math.max(contact.missedMs, contact.reportedMs) >= limitMs / 2 || side?.met !== undefined
}

/** Decides whether this node was on the smaller side of a partition that has lasted for `limitMs`. */
export function verdictOnMeeting(facts: MeetingFacts): MeetingVerdict {
  const { limitMs, contact, side, own } = facts
  const longMs = limitMs / 2
  if (contact.missedMs > facts.oldestDeathMs) violated('no member has been missed for longer than the oldest death')

  // This is the gossip of a healthy fleet, or the end of a brief partition.
  if (!concernsLongPartition(contact, side, limitMs)) return { drops: false, reason: 'no-long-partition' }

  const other = comparableSide(facts)
  const order = other && compareSides(other, own)
  // The message's side loses, or cannot be compared. An order of 0 repeats `own`, and so may prolong the meeting.
  const wouldKeep = side !== undefined && (order === undefined || order < 0)
  const peersApartMs = Math.max(contact.reportedMs, side?.met?.apartMs ?? 0)
  // A node that has itself missed a member for `limitMs` has seen enough, however long the peers were apart.
  const sawOnlyTheEnd = contact.missedMs > 0 && contact.missedMs < Math.min(peersApartMs / 2, limitMs)
  // A node that has seen only the end of the outage may have been paused, so it must not gossip that its side has won.
  if (wouldKeep && sawOnlyTheEnd) return { drops: false, reason: 'saw-only-the-end' }
  // A member of this side that has met the other side brings news if it shows members that this node has long missed.
  const forwardsLostMembers = side?.met !== undefined && contact.missedMs >= longMs
  // A member of this side repeats old deaths or a smaller side, which must not start the meeting again.
  if (wouldKeep && !contact.isApart && !forwardsLostMembers) return { drops: false, reason: 'from-own-side' }

  const meeting = meetingOf(facts, other)
  return { ...outcomeOf(facts, other, meeting), meeting }
}

function outcomeOf(facts: MeetingFacts, other: Side | undefined, meeting: MeetingUpdate): MeetingOutcome {
  const { limitMs, contact, own, firstMember } = facts
  const longMs = limitMs / 2

  // Resumed nodes drop their own entries, and may still count this side's members as theirs.
  if (wasSenderPaused(facts)) return { drops: false, reason: 'sender-was-paused' }
  // Both sides still remember every delete.
  if (meeting.apartMs < limitMs) return { drops: false, reason: 'short-partition' }
  // The sender describes no side, because it has no long-dead member and knows of no meeting.
  if (facts.side === undefined) return outcomeByEstimate(facts)
  // The sender has not long missed this side, so its size may count members of this side too.
  if (other === undefined) return { drops: false, reason: 'not-comparable' }
  // The message's side does not beat `own`: this side has won, or already knows the winner.
  if (meeting.larger === undefined) return { drops: false, reason: 'not-smaller' }
  // Two nodes of one side can count different sizes while a member joins or leaves.
  if (other.instance === own.instance) return { drops: false, reason: 'same-side' }

  const outnumbersOther = other.size < facts.memberCount
  // A resumed node that has rejoined empty claims no side, but must not yield to the few nodes that return after it.
  if (facts.hasDropped && outnumbersOther) return { drops: false, reason: 'rejoined-larger-side' }
  const overlapsOwnSide = own.size > 0 && !contact.isApart
  // A resumed node has just joined the serving side, and hears from it that it has grown or has a new first member.
  if (facts.hasJustDropped && overlapsOwnSide) return { drops: false, reason: 'just-rejoined' }
  // Two nodes that claim no side differ only in their names.
  if (other.size === 0) return { drops: false, reason: 'no-side-claimed' }

  // The first member is foreign once missed for `limitMs`, or for half of that if the sender has reached the limit.
  const foreignAfterMs = contact.selfReportedMs >= limitMs ? longMs : limitMs
  const wasWithFirstMember = firstMember.isKnown && firstMember.goneMs < foreignAfterMs
  // This node belongs to the larger side, even if it claims no side or was cut off from it for a minute or two.
  if (wasWithFirstMember) return { drops: false, reason: 'was-with-larger-side' }
  // A newcomer that has joined the merged fleet learns of a partition in which it had no part.
  if (lostForMs(facts, other) < longMs) return { drops: false, reason: 'lost-no-member' }
  // A verdict spreads in seconds, so half of the meeting is ample. A ring member of the other side needs no deadline.
  const isCurrent = meeting.ageMs < facts.meetingMs / 2 || (contact.isApart && facts.sender.isOnRing)
  // An old report may name a first member that has since restarted, and so only seems to be on another side.
  if (!isCurrent) return { drops: false, reason: 'old-meeting' }
  // The larger side has gone on without this node, and may have forgotten deletes.
  return { drops: true, reason: 'smaller-side' }
}

function outcomeByEstimate({ limitMs, contact, estimate, own }: MeetingFacts): MeetingOutcome {
  // The message may come from a member of this side, or from a node that has never missed this one.
  if (contact.selfReportedMs < limitMs / 2) return { drops: false, reason: 'not-reported-dead' }
  const isSmaller = estimate !== undefined && compareSides(estimate, own) > 0
  // The members that this node lost together are the best guess at the other side.
  if (isSmaller) return { drops: true, reason: 'smaller-than-estimate' }
  // This side beats the estimate, or there is none, because this node has resumed or has dropped in this meeting.
  return { drops: false, reason: 'not-smaller-than-estimate' }
}

/** Returns the message's side, if it comes from a meeting or straight from a side that has long missed this one. */
function comparableSide(facts: MeetingFacts): Side | undefined {
  const { limitMs, contact, side } = facts
  const isFromOtherSide = contact.isApart && contact.reportedMs >= limitMs / 2
  return (side?.met || isFromOtherSide) && !wasSenderPaused(facts) ? side : undefined
}

/** Returns whether a sender that was gone for long has missed this side for less than half of that time. */
function wasSenderPaused({ limitMs, contact, sender }: MeetingFacts): boolean {
  // The report on this node comes first, because the sender may have lost another member long before its pause.
  const reportedMs = contact.selfReportedMs || contact.reportedMs
  if (sender.goneMs < limitMs / 2 || reportedMs >= sender.goneMs / 2) return false
  // A sender that reports no death at all may never have known the nodes of this side, if they have started since.
  return reportedMs > 0 || sender.wasKnownToThisSide
}

function meetingOf(facts: MeetingFacts, other: Side | undefined): MeetingUpdate {
  const { contact, side } = facts
  const shownMs = Math.max(contact.missedMs, contact.reportedMs)
  const isLong = shownMs >= facts.limitMs / 2
  const isFirstHand = contact.isApart && isLong
  return {
    // Without a long death as evidence, the meeting's figure is hearsay, and is capped by what this node has missed.
    apartMs: isLong ? shownMs : Math.min(side?.met?.apartMs ?? 0, lostForMs(facts, other)),
    // The time in transit is added, so that nodes cannot prolong a meeting by repeating it to each other.
    ageMs: side?.met && !isFirstHand ? side.met.ageMs + facts.transitMs : 0,
    larger: other && compareSides(other, facts.own) > 0 ? other : undefined,
  }
}

/** Returns the longest time for which this node has missed a member that is dead, or the other side's first member. */
function lostForMs({ oldestDeathMs, firstMember }: MeetingFacts, other: Side | undefined): number {
  return other && firstMember.hasJustArrived ? Math.max(oldestDeathMs, firstMember.goneMs) : oldestDeathMs
}

/** Returns a positive number if side `a` keeps its entries against side `b`. */
function compareSides(a: Side, b: Side): number {
  return a.size - b.size || Number(a.name < b.name) - Number(a.name > b.name)
}
