import { eventsMax, FleetHistory } from '#cli/console/fleet-history.js'
import { versionEpochMs, versionsPerMs } from '#node/store/hybrid-clock.js'
import { test } from '#tap'

const member = (name, status, incarnation = 1) => ({ type: 'member', name, status, incarnation })
const ring = (members) => ({ type: 'ring', ring: `r${members}`, members })
const versionAt = (seconds) => seconds * 1_000 * versionsPerMs
const cut = (from, to, tags) => ({ type: 'cut', cache: 'c', tags, versions: [from, to].map(versionAt) })

/** Returns the log of one process of a node, from pairs of a time in seconds and an event. */
function logOf(node, process, ...events) {
  return events.map(([seconds, event], at) => {
    const time = new Date(versionEpochMs + seconds * 1_000).toISOString()
    return { id: `${process}-${at + 1}`, time, node, ...event }
  })
}

const linesOf = ({ lines }) => lines.map(({ at, text }) => `${(at - versionEpochMs) / 1_000} ${text}`).reverse()

/** Checks the history for both orders of the logs. Each log is read twice, as after a reconnection. */
function checkMerge(t, logs, expected) {
  for (const order of [logs, logs.toReversed()]) {
    const history = new FleetHistory()
    for (const report of order.flatMap((log) => [...log, ...log])) history.add(report, 0)
    t.strictSame(linesOf(history), expected)
  }
}

test('an outage is listed once, at the time of its earliest report', async (t) => {
  const logs = [
    logOf(
      'b',
      'p',
      [10, member('a', 'dead')],
      [10, ring(2)],
      [20, member('a', 'joining', 2)],
      [22, member('a', 'alive', 2)],
      [22, ring(3)],
    ),
    logOf(
      'c',
      'q',
      [11, member('a', 'suspect')],
      [12, member('a', 'dead')],
      [12, ring(2)],
      [23, member('a', 'alive', 2)],
      [23, ring(3)],
    ),
    logOf(
      'a',
      'r',
      [19, member('a', 'joining')],
      [19, ring(0)],
      [20, member('b', 'alive')],
      [20, ring(2)],
      [21, member('a', 'alive', 2)],
      [21, ring(3)],
    ),
  ]
  checkMerge(t, logs, [
    '10 a is dead.',
    '10 The ring has 2 nodes.',
    '20 a is joining. It was unreachable for about 10 s.',
    '21 a is alive.',
    '21 The ring has 3 nodes.',
  ])
})

test('each outage lasts from the first suspicion until the member returns', async (t) => {
  const log = logOf(
    'b',
    'p',
    [1, member('a', 'suspect')],
    [2, member('c', 'suspect')],
    [2.5, member('c', 'alive', 2)],
    [6, member('a', 'dead')],
    [201, member('a', 'alive', 2)],
    [300, member('a', 'suspect', 2)],
    [303, member('a', 'alive', 3)],
  )
  checkMerge(
    t,
    [log],
    [
      '1 a is suspect.',
      '2 c is suspect.',
      '2.5 c is alive. It was unreachable for less than a second.',
      '6 a is dead.',
      '201 a is alive. It was unreachable for about 3m20s.',
      '300 a is suspect.',
      '303 a is alive. It was unreachable for about 3 s.',
    ],
  )
})

test('incarnations start again after a restart of the fleet, and after a member was forgotten', async (t) => {
  const history = new FleetHistory()
  const log = logOf(
    'b',
    'p',
    [1, member('a', 'alive')],
    [2, member('a', 'dead')],
    [90_000, member('a', 'forgotten')],
    [90_001, member('a', 'alive')],
  )
  for (const report of log) history.add(report, 0)
  for (const report of logOf('b', 'q', [90_002, member('a', 'alive')])) history.add(report, 1)
  t.strictSame(linesOf(history), [
    '1 a is alive.',
    '2 a is dead.',
    '90000 a is forgotten.',
    '90001 a is alive.',
    '90002 a is alive.',
  ])
})

test('an invalidation counts once, however the nodes have combined it, and keeps its time', async (t) => {
  const [first, second] = [
    logOf('a', 'p', [3, cut(1, 3, 3)], [9, cut(8, 8)]),
    logOf('b', 'q', [2, cut(1, 1, 1)], [4, cut(2, 3, 2)]),
  ]
  const late = logOf('c', 'r', [60, cut(1, 3, 3)], [60, cut(8, 8)])
  checkMerge(
    t,
    [first, second, late],
    ['1 Invalidated 1 tag in cache “c”.', '2 Invalidated 2 tags in cache “c”.', '8 Cache “c” was cleared.'],
  )
  checkMerge(t, [late], ['1 Invalidated 3 tags in cache “c”.', '8 Cache “c” was cleared.'])
})

test('the end of an activity has its own time, and no more precision than was measured', async (t) => {
  const burst = (type, from, ms) => [
    [from, { type, state: 'begun' }],
    [from + ms / 1_000 + 5, { type, state: 'done', entries: 9, ms }],
  ]
  checkMerge(
    t,
    [logOf('a', 'p', ...burst('move', 1, 0), ...burst('evictions', 10, 3_000))],
    [
      '1 Rebalancing to a started.',
      '1 9 entries moved to a in less than a second.',
      '10 a is out of memory and started evicting entries.',
      '13 a evicted 9 entries in about 3 s.',
    ],
  )
})

test('the oldest events of a type are dropped, and those of other types stay', async (t) => {
  const history = new FleetHistory()
  const cuts = Array.from({ length: eventsMax + 1 }, (_, at) => [at + 2, cut(at + 2, at + 2)])
  for (const report of logOf('a', 'p', [1, member('b', 'dead')], ...cuts)) history.add(report, 0)
  const lines = linesOf(history)
  t.strictSame([lines.length, ...lines.slice(0, 2)], [eventsMax + 1, '1 b is dead.', '3 Cache “c” was cleared.'])
})

test("a ring's size is listed only if the fleet had it, and not as a node's passing view", async (t) => {
  const start = (name, at) => [
    [at, member(name, 'joining')],
    [at + 1, member(name, 'alive')],
  ]
  const logs = [
    logOf(
      'a',
      'p',
      ...start('a', 0),
      [1, ring(1)],
      [4, member('b', 'alive')],
      [4, ring(2)],
      [8, member('c', 'alive')],
      [8, ring(3)],
    ),
    // b has not heard of a yet, and c enters the ring before it hears of b.
    logOf('b', 'q', ...start('b', 2), [3, ring(1)], [9, member('a', 'alive')], [9, ring(2)]),
    logOf('c', 'r', [5, member('c', 'joining')], [5, member('a', 'alive')], [6, member('c', 'alive')], [6, ring(2)]),
  ]
  for (const order of [logs, logs.toReversed()]) {
    const history = new FleetHistory()
    for (const report of order.flat()) history.add(report, 0)
    const sizes = linesOf(history).filter((line) => line.includes('ring'))
    t.strictSame(sizes, ['1 The ring has 1 node.', '4 The ring has 2 nodes.', '8 The ring has 3 nodes.'])
  }
})

test("a ring's size includes the members whose events are older than the history", async (t) => {
  const history = new FleetHistory()
  history.setMembers([{ name: 'unreachable', status: 'alive' }], 0)
  const outages = Array.from({ length: eventsMax }, (_, at) => {
    const status = at % 2 === 0 ? 'dead' : 'alive'
    return [
      [10 + at, member('c', status, 1 + Math.ceil(at / 2))],
      [10 + at, ring(status === 'dead' ? 3 : 4)],
    ]
  })
  const older = [
    [1, member('b', 'alive')],
    [2, member('gone', 'alive')],
    [3, member('gone', 'dead')],
  ]
  for (const report of logOf('a', 'p', ...older, ...outages.flat())) history.add(report, 0)
  const sizes = linesOf(history).filter((line) => line.includes('ring'))
  t.strictSame([sizes.length, sizes[0]], [eventsMax, '10 The ring has 3 nodes.'])
})

test('the events of a fleet to which the console returns are not listed again', async (t) => {
  const history = new FleetHistory()
  const log = logOf('a', 'p', [1, member('a', 'alive')], [2, cut(2, 2)], [3, { type: 'move', state: 'begun' }])
  for (const report of log) history.add(report, 0)
  for (const report of logOf('a', 'q', [4, member('a', 'alive')])) history.add(report, 1)
  for (const report of log) history.add(report, 0)
  t.strictSame(linesOf(history), [
    '1 a is alive.',
    '2 Cache “c” was cleared.',
    '3 Rebalancing to a started.',
    '4 a is alive.',
  ])
})
