/**
 * Decides whether a node drops all its entries after an outage. Each verdict is a pure function of facts that
 * partition.ts and sides.ts have observed, and names its reason.
 *
 * The problem
 *
 * The fleet remembers a delete for ten minutes. A node that was away for longer may hold an entry whose delete has been
 * forgotten, and would bring it back. So after an outage of `limitMs` (five minutes), one party must drop its entries.
 * The wrong choice empties the nodes that kept serving. The choice is hard, because every node sees the same thing in
 * any outage: its peers were gone. Its clocks do not settle the matter either. They may stand still while its machine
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
 *      its peers       ────────┤ paused          ├────►   declared dead, and none has missed a delete. None drops.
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
 *      side       The nodes that reach each other in a partition. A message describes one by its size and its first
 *                 member, whose name sorts first. The larger side wins, and in a tie the one with the first name.
 *      size 0     A node that has just resumed, or has lost no member for long, claims no side. Its side has size 0.
 *      long       At least half of `limitMs`. The sides notice a partition at different times, so if this side finds it
 *                 long, the other may already find it over the limit.
 *      meeting    The minute after two sides have made contact. Their nodes then gossip the largest side that they know
 *                 of, marked as `met`, so that the verdict reaches the nodes whose member lists have already merged.
 *
 * A peer's figures may be wrong or out of date, so the assertions concern only this node's own facts. A broken one is
 * reported but not thrown, because an exception could leave the node fenced.
 */
import { violated } from '@ringhold/sdk/protocol'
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
  /** Whether this node has dropped its entries for a pause in the last minute, and has not been declared dead again. */
  readonly hasJustDropped: boolean
  /** Whether this node knows of a recent pause of at least `limitMs`, for which it has not dropped its entries yet. */
  readonly hasPendingPause: boolean
  /** Whether a message of the last minute has shown that its sender has run for much longer than this node. */
  readonly hasFallenBehind: boolean
  /** The longest time for which this node has itself missed a member that is still dead or has just returned. */
  readonly missedMs: number
}

export type ReportVerdict =
  | { readonly revealsPause: true; readonly reason: 'fell-behind' | 'pause-confirmed' | 'outage-unnoticed' }
  | { readonly revealsPause: false; readonly reason: 'short-outage' | 'handled-pause' | 'just-dropped' | 'partition' }

/** Decides whether a reported outage was a pause of this node. If so, it counts as a pause of `reportedMs`. */
export function verdictOnReport(facts: ReportFacts): ReportVerdict {
  const { limitMs, reportedMs } = facts
  if (facts.hasJustDropped && facts.hasPendingPause) violated('a pause is not both handled and pending')

  // After a short outage, the fleet still remembers every delete that this node has missed.
  if (reportedMs < limitMs) return { revealsPause: false, reason: 'short-outage' }
  // Another resumed node can report the same death minutes after this node has rejoined.
  if (facts.isOfHandledPause) return { revealsPause: false, reason: 'handled-pause' }
  // Every peer reports the pause, and one drop answers them all.
  if (facts.hasJustDropped) return { revealsPause: false, reason: 'just-dropped' }
  // A member that died before the pause must not make it look like a partition, if the peers have clearly run on.
  if (facts.hasFallenBehind) return { revealsPause: true, reason: 'fell-behind' }
  // If a clock has shown the pause, the deaths in the member list have aged through it, and prove no partition.
  if (facts.hasPendingPause) return { revealsPause: true, reason: 'pause-confirmed' }
  // A node that has missed others for at least half of the time was running, so `verdictOnMeeting` decides.
  if (facts.missedMs >= reportedMs / 2) return { revealsPause: false, reason: 'partition' }
  // A virtual machine whose clocks all stood still has noticed nothing.
  return { revealsPause: true, reason: 'outage-unnoticed' }
}

/** What a node knows of its own pause. A drop clears both the pause and the death. */
export interface PauseFacts {
  readonly limitMs: number
  /**
   * The length of a pause that has ended or been revealed in the last minute, or 0. A jump of the wall clock alone
   * counts only as far as peers have reported this node as down, because the clock may have been set.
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
  // A false death before the whole fleet was paused says nothing about that pause.
  if (declaredDeadAgoMs > pausedMs) return { drops: false, reason: 'death-before-pause' }
  // The fleet has gone on without this node, and may have forgotten deletes.
  return { drops: true, reason: 'long-pause' }
}

/** What one message shows of a partition between its sender and this node. */
export interface Contact {
  /** Whether neither the sender nor any member that it shows as running is on this node's side. */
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
    readonly isOnRing: boolean
    /** For how long this node has missed the sender, or 0. */
    readonly goneMs: number
    /** Whether a node of this side has been running since before the sender was lost. */
    readonly wasKnownToThisSide: boolean
  }
  /** The side that the message describes. Peers up to version 0.6.0 describe none. */
  readonly side: Side | undefined
  /** What this node knows of that side's first member. */
  readonly firstMember: {
    /** Whether the member list has that very process, live or not. */
    readonly isKnown: boolean
    /** For how long this node has missed it, or had missed it when it returned just now. Otherwise 0. */
    readonly goneMs: number
    readonly hasJustArrived: boolean
  }
  /** The members that this node lost together, if the message describes no side and the node has not dropped yet. */
  readonly estimate: Side | undefined
  /** This node's side. During a meeting, it is the largest side that the node knows of. */
  readonly own: Side
  /** The number of members that are with this node, even if it claims no side. */
  readonly memberCount: number
  /** The age of the oldest death in this node's member list, or 0. */
  readonly oldestDeathMs: number
  /** Whether this node has dropped its entries for a pause in the last `limitMs`. */
  readonly hasDropped: boolean
  /** Whether this node has dropped its entries for a pause in the last minute, and has not been declared dead again. */
  readonly hasJustDropped: boolean
}

/** What a message adds to the meeting that this node gossips. */
export interface MeetingUpdate {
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
  const wouldKeep = side !== undefined && (order === undefined || order < 0)
  const peersApartMs = Math.max(contact.reportedMs, side?.met?.apartMs ?? 0)
  const sawOnlyTheEnd = contact.missedMs > 0 && contact.missedMs < Math.min(peersApartMs / 2, limitMs)
  // A node that has seen only the end of the outage may have been paused, so it must not gossip that its side has won.
  if (wouldKeep && sawOnlyTheEnd) return { drops: false, reason: 'saw-only-the-end' }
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
  // A peer of version 0.6.0 or older describes no side.
  if (facts.side === undefined) return outcomeByEstimate(facts)
  // The sender has not reported a long absence of this side, so its side may include members of this one.
  if (other === undefined) return { drops: false, reason: 'not-comparable' }
  // This side has won, or the message repeats the winner that this node already knows.
  if (meeting.larger === undefined) return { drops: false, reason: 'not-smaller' }
  // Two nodes of one side can count different sizes while a member joins or leaves.
  if (other.instance === own.instance) return { drops: false, reason: 'same-side' }

  const outnumbersOther = other.size < facts.memberCount
  // A resumed node that has rejoined empty claims no side, but must not yield to the few nodes that return after it.
  if (facts.hasDropped && outnumbersOther) return { drops: false, reason: 'rejoined-larger-side' }
  const isWithWinner = own.size > 0 && !contact.isApart
  // A resumed node has just joined the serving side, which has grown or changed its first member since.
  if (facts.hasJustDropped && isWithWinner) return { drops: false, reason: 'just-rejoined' }
  // Two nodes that claim no side differ only in their names.
  if (other.size === 0) return { drops: false, reason: 'no-side-claimed' }

  // If the other side finds this node's absence over the limit, a long absence of its first member is enough.
  const foreignAfterMs = contact.selfReportedMs >= limitMs ? longMs : limitMs
  const wasWithFirstMember = firstMember.isKnown && firstMember.goneMs < foreignAfterMs
  // This node belongs to the larger side, or was only briefly cut off from it when another node's partition ended.
  if (wasWithFirstMember) return { drops: false, reason: 'was-with-larger-side' }
  // A newcomer that has joined the merged fleet hears of a partition in which it had no part.
  if (lostForMs(facts, other) < longMs) return { drops: false, reason: 'lost-no-member' }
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
  // This side has won, or this node has already dropped its entries in this meeting.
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
    // A partition that the message only reports counts for no longer than this node has itself missed a member.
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
