/** Has a row for each branch of the verdicts, and for each side of their thresholds. */
import {
  type Contact,
  type MeetingFacts,
  type MeetingVerdict,
  type PauseFacts,
  type PauseVerdict,
  type ReportFacts,
  type ReportVerdict,
  verdictOnMeeting,
  verdictOnPause,
  verdictOnReport,
} from '#node/membership/verdict.js'
import { brokenInvariantsOf } from '#support/self-checks.ts'
import { test } from '#tap'

const limitMs = 300_000
const longMs = limitMs / 2
const outageMs = 400_000

const unnoticedPause: ReportFacts = {
  limitMs,
  reportedMs: outageMs,
  isOfHandledPause: false,
  hasJustDropped: false,
  hasPendingPause: false,
  hasFallenBehind: false,
  missedMs: 0,
}

test('a reported death reveals a pause, unless the node has handled it or was running', async (t) => {
  const rows: [history: string, Partial<ReportFacts>, ReportVerdict['reason'], revealsPause: boolean][] = [
    ['an outage just below the limit', { reportedMs: limitMs - 1 }, 'short-outage', false],
    ['an outage of exactly the limit', { reportedMs: limitMs }, 'outage-unnoticed', true],
    ['a late report of the last pause', { isOfHandledPause: true, hasFallenBehind: true }, 'handled-pause', false],
    ['a second peer reports the pause', { hasJustDropped: true, hasFallenBehind: true }, 'just-dropped', false],
    ['a member died before the pause', { hasFallenBehind: true, missedMs: outageMs }, 'fell-behind', true],
    ['a death has aged through the pause', { hasPendingPause: true, missedMs: outageMs }, 'pause-confirmed', true],
    ['the node saw half of the outage', { missedMs: outageMs / 2 }, 'partition', false],
    ['the node saw less than half', { missedMs: outageMs / 2 - 1 }, 'outage-unnoticed', true],
  ]
  for (const [history, facts, reason, revealsPause] of rows)
    t.strictSame(verdictOnReport({ ...unnoticedPause, ...facts }), { revealsPause, reason }, history)
})

test('a pause empties a node only if it was long, and the fleet went on without the node', async (t) => {
  const rows: [history: string, Omit<PauseFacts, 'limitMs'>, PauseVerdict['reason']][] = [
    ['the whole fleet slept', { pausedMs: outageMs, declaredDeadAgoMs: undefined }, 'not-declared-dead'],
    ['a pause just below the limit', { pausedMs: limitMs - 1, declaredDeadAgoMs: 0 }, 'no-long-pause'],
    ['a pause of exactly the limit', { pausedMs: limitMs, declaredDeadAgoMs: 0 }, 'long-pause'],
    ['the death was reported early', { pausedMs: outageMs, declaredDeadAgoMs: outageMs }, 'long-pause'],
    ['a death before the sleep', { pausedMs: outageMs, declaredDeadAgoMs: outageMs + 1 }, 'death-before-pause'],
  ]
  for (const [history, facts, reason] of rows)
    t.strictSame(verdictOnPause({ limitMs, ...facts }), { drops: reason === 'long-pause', reason }, history)
})

const sideOf = (size: number, name: string) => ({ size, name, instance: `i-${name}` })
const [larger, own, smaller] = [sideOf(3, 'x'), sideOf(2, 'c'), sideOf(1, 'x')]
const met = (side = larger, ageMs = 0, apartMs = outageMs) => ({ ...side, met: { apartMs, ageMs } })

/** The first message from a side of three nodes reaches a side of two. */
const firstContact: MeetingFacts = {
  limitMs,
  meetingMs: 60_000,
  transitMs: 1_000,
  contact: { isApart: true, missedMs: outageMs, reportedMs: outageMs, selfReportedMs: outageMs },
  sender: { isOnRing: true, goneMs: outageMs, wasKnownToThisSide: true },
  side: larger,
  firstMember: { isKnown: true, goneMs: outageMs, hasJustArrived: true },
  estimate: undefined,
  own,
  memberCount: 2,
  oldestDeathMs: outageMs,
  hasDropped: false,
  hasJustDropped: false,
}

type Changes = Partial<MeetingFacts>

const contact = (changes: Partial<Contact>): Changes => ({ contact: { ...firstContact.contact, ...changes } })
const sender = (changes: object): Changes => ({ sender: { ...firstContact.sender, ...changes } })
const firstMember = (changes: object): Changes => ({ firstMember: { ...firstContact.firstMember, ...changes } })
const apartFor = (ms: number): Changes => ({
  ...contact({ missedMs: ms, reportedMs: ms, selfReportedMs: ms }),
  ...sender({ goneMs: ms }),
})
const reports = (ms: number) => contact({ reportedMs: ms, selfReportedMs: ms })
/** A member of this side passes on the meeting, without any record of the other side. */
const forwarded = {
  contact: { isApart: false, missedMs: 0, reportedMs: 0, selfReportedMs: 0 },
  sender: { ...firstContact.sender, goneMs: 0 },
  side: met(),
}
const forwardedWith = (changes: Partial<Contact>) => ({ ...forwarded, contact: { ...forwarded.contact, ...changes } })
const withoutSide = { side: undefined, estimate: larger }
const resumed = { own: sideOf(0, 'c'), hasDropped: true }

test('only the smaller side of a long partition drops its entries', async (t) => {
  const rows: [history: string, Changes, MeetingVerdict['reason']][] = [
    ['a larger side', {}, 'smaller-side'],
    ['a smaller side', { side: smaller }, 'not-smaller'],
    ['a tie with an earlier name', { side: sideOf(2, 'a') }, 'smaller-side'],
    ['a tie with a later name', { side: sideOf(2, 'x') }, 'not-smaller'],
    ['a partition that is not long', apartFor(longMs - 1), 'no-long-partition'],
    ['a partition that is just long', apartFor(longMs), 'short-partition'],
    ['a partition just below the limit', apartFor(limitMs - 1), 'short-partition'],
    ['a partition of exactly the limit', apartFor(limitMs), 'smaller-side'],

    ['this node saw under half', { side: smaller, ...contact({ missedMs: outageMs / 2 - 1 }) }, 'saw-only-the-end'],
    ['this node saw half', { side: smaller, ...contact({ missedMs: outageMs / 2 }) }, 'not-smaller'],
    ['this node saw the limit of a far longer outage', { side: met(smaller, 0, 10 * outageMs) }, 'not-smaller'],
    ['this node saw only the end, and is smaller', contact({ missedMs: 1 }), 'smaller-side'],
    ['a member of this side repeats a smaller side', { ...forwarded, side: met(smaller) }, 'from-own-side'],
    ['it repeats an old death', { ...forwardedWith({ reportedMs: outageMs }), side: larger }, 'from-own-side'],
    ['it brings lost members', { ...forwardedWith({ missedMs: outageMs }), side: met(smaller) }, 'not-smaller'],
    ['it repeats the winner', { ...forwarded, side: met(own) }, 'not-smaller'],
    ['it passes on a larger side', forwarded, 'smaller-side'],

    ['the sender saw under half', reports(outageMs / 2 - 1), 'sender-was-paused'],
    ['the sender saw half', reports(outageMs / 2), 'smaller-side'],
    ['the sender has noticed nothing', reports(0), 'sender-was-paused'],
    ['the sender never knew this side', { ...reports(0), ...sender({ wasKnownToThisSide: false }) }, 'not-comparable'],
    ['it knew this node briefly', { ...reports(1), ...sender({ wasKnownToThisSide: false }) }, 'sender-was-paused'],
    ['it lost this node just now, and another long ago', contact({ selfReportedMs: 1 }), 'sender-was-paused'],

    ['a message without a side from a larger side', withoutSide, 'smaller-than-estimate'],
    [
      'a message without a side from a smaller side',
      { ...withoutSide, estimate: smaller },
      'not-smaller-than-estimate',
    ],
    ['a message without a side after the drop', { ...withoutSide, estimate: undefined }, 'not-smaller-than-estimate'],
    [
      'a message without a side that never missed this node',
      { ...withoutSide, ...contact({ selfReportedMs: 0 }) },
      'not-reported-dead',
    ],

    ['this side has grown', { ...forwarded, side: met({ ...own, size: 3 }) }, 'same-side'],
    ['a rejoined node meets fewer nodes', { ...resumed, memberCount: 4 }, 'rejoined-larger-side'],
    ['a rejoined node meets as many nodes', { ...resumed, memberCount: 3 }, 'smaller-side'],
    ['a node that has not dropped meets fewer nodes', { own: resumed.own, memberCount: 4 }, 'smaller-side'],
    ['the side that a node has just joined has grown', { ...forwarded, hasJustDropped: true }, 'just-rejoined'],
    ['a node that has just dropped meets another side', { hasJustDropped: true }, 'smaller-side'],
    ['it has joined no side yet', { ...forwarded, ...resumed, hasJustDropped: true }, 'smaller-side'],
    ['neither node claims a side', { own: sideOf(0, 'c'), side: sideOf(0, 'a') }, 'no-side-claimed'],

    [
      'this node was with the winner',
      { ...forwarded, ...firstMember({ goneMs: limitMs - 1 }) },
      'was-with-larger-side',
    ],
    ['the winner has missed this node', firstMember({ goneMs: longMs }), 'smaller-side'],
    ['the winner was lost only briefly', firstMember({ goneMs: longMs - 1 }), 'was-with-larger-side'],
    ['the winner has started since', firstMember({ isKnown: false, goneMs: 0 }), 'smaller-side'],
    ['the winner has just been merged', { ...forwarded, oldestDeathMs: 0 }, 'smaller-side'],
    [
      'a newcomer learns of the partition',
      {
        ...forwardedWith({ reportedMs: outageMs }),
        ...firstMember({ isKnown: false, goneMs: 0, hasJustArrived: false }),
        oldestDeathMs: 0,
      },
      'lost-no-member',
    ],
    [
      'a meeting is reported to a node that has lost no member for as long',
      { ...forwarded, ...firstMember({ hasJustArrived: false }), oldestDeathMs: longMs },
      'short-partition',
    ],
    ['a recent meeting', { ...forwarded, side: met(larger, 28_999) }, 'smaller-side'],
    ['an old meeting', { ...forwarded, side: met(larger, 29_000) }, 'old-meeting'],
    [
      'a ring member of the other side repeats it',
      { ...forwardedWith({ isApart: true }), side: met(larger, 29_000) },
      'smaller-side',
    ],
    [
      'a newcomer repeats it',
      { ...forwardedWith({ isApart: true }), ...sender({ isOnRing: false, goneMs: 0 }), side: met(larger, 29_000) },
      'old-meeting',
    ],
  ]
  for (const [history, facts, expected] of rows) {
    const { drops, reason } = verdictOnMeeting({ ...firstContact, ...facts })
    t.strictSame({ drops, reason }, { drops: expected.startsWith('smaller'), reason: expected }, history)
  }
})

test('a meeting records the larger side, and ages with every node that passes it on', async (t) => {
  const rows: [history: string, Changes, MeetingVerdict['meeting']][] = [
    ['a larger side', {}, { apartMs: outageMs, ageMs: 0, larger }],
    ['a smaller side', { side: smaller }, { apartMs: outageMs, ageMs: 0, larger: undefined }],
    ['first hand', { side: met(larger, 5_000) }, { apartMs: outageMs, ageMs: 0, larger: met(larger, 5_000) }],
    ['passed on', forwarded, { apartMs: outageMs, ageMs: 1_000, larger: met() }],
    ['a paused sender', reports(0), { apartMs: outageMs, ageMs: 0, larger: undefined }],
    ['a smaller side is passed on', { ...forwarded, side: met(smaller) }, undefined],
  ]
  for (const [history, facts, meeting] of rows)
    t.strictSame(verdictOnMeeting({ ...firstContact, ...facts }).meeting, meeting, history)
})

test("a broken assumption is reported, and the verdict is still returned, but a peer's figures break none", async (t) => {
  const reasons: string[] = []
  const broken = await brokenInvariantsOf(() =>
    reasons.push(
      verdictOnReport({ ...unnoticedPause, hasJustDropped: true, hasPendingPause: true }).reason,
      verdictOnPause({ limitMs, pausedMs: -1, declaredDeadAgoMs: 0 }).reason,
      verdictOnMeeting({ ...firstContact, oldestDeathMs: 0 }).reason,
      verdictOnMeeting({ ...firstContact, ...reports(2 ** 40), side: met(sideOf(2 ** 53, 'x'), 2 ** 53, 0) }).reason,
    ),
  )
  t.strictSame(reasons, ['just-dropped', 'no-long-pause', 'smaller-side', 'smaller-side'])
  t.strictSame(broken, [
    'a pause is not both handled and pending',
    'the length of a pause is not negative',
    'no member has been missed for longer than the oldest death',
  ])
})
