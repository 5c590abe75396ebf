/** Tests how long a leaving node waits for its successors, and what they report if it ends too early. */
import type { Status, View } from '@ringhold/sdk/internal/membership'
import { dataParts } from '#node/replication/data-parts.js'
import { causeOf, entriesOf, Handover, type LeaveSettings, leaveMsMax } from '#node/replication/rebalance/handover.js'
import { test } from '#tap'
import { SmallNet } from '../small-net.ts'

const urls = { client: 'http://x', peer: 'http://x' }
const viewOf = (statuses: Record<string, Status>): View =>
  new Map(
    Object.entries(statuses).map(([name, status]) => [
      name,
      { name, urls, incarnation: 1, status, zone: '', weight: 1, instance: name },
    ]),
  )
const byDefault = { leaveTimeoutMs: 10_000, extendsLeave: true }

function stateOf({ held = 0, claiming = 0, provisional = 0, strayTokens = 0, strays = 0, handoverSteps = 0 }) {
  const entries = { coordinated: 0, replicas: 0, strays }
  return { status: { tokens: { held, claiming, provisional }, strayTokens, entries }, handoverSteps }
}
type Remainder = Parameters<typeof stateOf>[0]

/** Polls a handover once per second. Returns how it ended, and after how many seconds. */
function endOf(remainderAt: (second: number) => Remainder, settings: LeaveSettings = byDefault, b: Status = 'alive') {
  const handover = new Handover('a', settings, 0)
  for (let second = 0; ; second++) {
    const end = handover.poll(viewOf({ a: 'leaving', b }), stateOf(remainderAt(second)), second * 1_000)
    if (end !== undefined) return [end, second]
  }
}

test('a leaving node may exit once it has no tokens and no stray copies', async (t) => {
  for (const status of ['alive', 'suspect', 'joining'] as const)
    for (const field of ['held', 'claiming', 'provisional', 'strayTokens'])
      t.strictSame(
        endOf((second) => (second < 3 ? { [field]: 1 } : {}), byDefault, status),
        ['complete', 3],
      )
})

test('a leaving node may exit immediately if no other node can take over', async (t) => {
  for (const status of ['leaving', 'left', 'dead'] as const)
    t.strictSame(
      endOf(() => ({ held: 16_384 }), byDefault, status),
      ['no-successor', 0],
    )
})

test('each kind of progress restarts the default timeout, but not an explicit one', async (t) => {
  const kinds: ((steps: number) => Remainder)[] = [
    (steps) => ({ held: 100 - steps, strayTokens: steps }),
    (steps) => ({ strayTokens: 1, handoverSteps: steps }),
  ]
  for (const kind of kinds) {
    t.strictSame(
      endOf((second) => kind(Math.min(second, 40))),
      ['stalled', 50],
    )
    t.strictSame(endOf(kind, { leaveTimeoutMs: 10_000 }), ['timed-out', 10])
  }
  t.strictSame(
    endOf((second) => ({ held: 1, strays: second % 2 })),
    ['stalled', 10],
    'writes are no progress',
  )
})

test('a leave that never stops making progress ends after ten minutes', async (t) => {
  t.strictSame(
    endOf((second) => ({ held: 1, handoverSteps: second })),
    ['timed-out', leaveMsMax / 1_000],
  )
})

test('the advice names the leave timeout only if it is set', async (t) => {
  t.match(causeOf('timed-out', byDefault), /^(?!.*RINGHOLD_).*10 minutes/)
  t.match(causeOf('timed-out', { leaveTimeoutMs: 10_000 }), /RINGHOLD_LEAVE_TIMEOUT_MS/)
})

const total = 900
const shortTimeout = { leaveTimeoutMs: 2_000, extendsLeave: true }

/** Returns three nodes with `total` entries, between which a page holds a few entries and takes 300 ms. */
function slowFleet(): SmallNet {
  const net = new SmallNet(['a', 'b', 'c'], { parts: dataParts, settings: { pageBytesMax: 1_024 } })
  net.setView(net.all)
  net.run(600)
  for (let at = 0; at < total; at++) net.node('a').set(`key-${at}`, 'x'.repeat(1_000))
  net.run(2_600)
  net.fate = ({ request, isReply }) => (isReply && request.type === 'pull' ? 300 : 1)
  return net
}

/** Lets nodes leave until their handovers end. They then stop without a message, as if they were killed. */
function leave(net: SmallNet, names: readonly string[], settings: LeaveSettings, statuses = net.all) {
  for (const name of names) statuses[name] = 'leaving'
  net.setView(statuses)
  const startedAt = net.now
  const handovers = new Map(names.map((name) => [name, new Handover(name, settings, startedAt)]))
  const ends = new Set<string>()
  for (; handovers.size > 0; net.run(250)) {
    for (const [name, handover] of handovers) {
      const end = handover.poll(viewOf(statuses), net.node(name).engine, net.now)
      if (end === undefined) continue
      ends.add(end)
      handovers.delete(name)
      net.node(name).isDown = true
      statuses[name] = 'left'
      net.setView(statuses)
    }
  }
  const ms = net.now - startedAt
  while (net.node('a').engine.status.tokens.claiming > 0) net.run(250)
  net.run(1_000)
  const { status } = net.node('a').engine
  const reported = status.incompleteHandovers.reduce((sum, { entries }) => sum + entries, 0)
  return { ends: [...ends], ms, lost: total - entriesOf(status), reported, count: status.incompleteHandoverCount }
}

test('a slow handover completes, whether the successors copy from the leaving nodes or from each other', async (t) => {
  for (const names of [['b', 'c'], ['c']]) {
    const { ms, ...result } = leave(slowFleet(), names, shortTimeout)
    t.strictSame(result, { ends: ['complete'], lost: 0, reported: 0, count: 0 })
    t.ok(ms > 2 * shortTimeout.leaveTimeoutMs, `it took ${ms} ms`)
  }
})

test('a remaining node reports the entries that it had not pulled when their last holder ended', async (t) => {
  const { lost, reported } = leave(slowFleet(), ['b', 'c'], { leaveTimeoutMs: 2_000 })
  t.ok(lost > 100)
  t.ok(Math.abs(reported - lost) < lost / 10, `${reported} reported, ${lost} lost`)
})

test('a scale-down by one node at a time reports what the last handover lost, and nothing if that completes', async (t) => {
  const scaleDown = (lastSettings: LeaveSettings) => {
    const net = slowFleet()
    const statuses = net.all
    t.match(leave(net, ['c'], { leaveTimeoutMs: 500 }, statuses), { ends: ['timed-out'], count: 0 })
    return leave(net, ['b'], lastSettings, statuses)
  }
  const { lost, reported } = scaleDown({ leaveTimeoutMs: 1_000 })
  t.ok(lost > 50)
  t.ok(Math.abs(reported - lost) < lost / 10, `${reported} reported, ${lost} lost`)
  t.match(scaleDown(shortTimeout), { ends: ['complete'], lost: 0, count: 0 })
})

test('a leave that is cut short after a crash reports the entries that had not got their second copy back', async (t) => {
  for (const [afterMs, leaveTimeoutMs] of [
    [500, 0],
    [40_000, 0],
  ] as const) {
    const net = slowFleet()
    const statuses = { ...net.all, c: 'dead' as const }
    net.node('c').isDown = true
    net.setView(statuses)
    net.run(afterMs)
    const { lost, reported } = leave(net, ['b'], { leaveTimeoutMs }, statuses)
    t.equal(lost > 0, afterMs < 40_000)
    t.ok(Math.abs(reported - lost) <= lost / 5, `${reported} reported, ${lost} lost`)
  }
})

test('a remaining node estimates the loss if the holders ended before its claims', async (t) => {
  const { lost, reported } = leave(slowFleet(), ['b', 'c'], { leaveTimeoutMs: 0 })
  t.ok(Math.abs(reported - lost) < lost / 5, `${reported} reported, ${lost} lost`)
})

test('a handover whose pages never arrive stalls, and the loss is reported', async (t) => {
  const net = slowFleet()
  net.fate = ({ request: { type }, isReply }) => (isReply && (type === 'pull' || type === 'list') ? 'lost' : 1)
  const { ends, lost, reported } = leave(net, ['b', 'c'], byDefault)
  t.strictSame(ends, ['stalled'])
  t.ok(lost > 100)
  t.equal(reported, lost)
})

test('expiring entries do not prolong a stalled handover', async (t) => {
  t.strictSame(
    endOf((second) => ({ strayTokens: 500 - second, strays: 900 - second })),
    ['stalled', 10],
  )
})

test('a handover goes on while its successors slowly confirm the strays', async (t) => {
  const net = slowFleet()
  net.fate = ({ request, isReply }) => (isReply && request.type === 'compare' ? 200 : 1)
  const { ms, ...result } = leave(net, ['c'], shortTimeout)
  t.match(result, { ends: ['complete'], lost: 0 }, `it took ${ms} ms`)
})

test('nothing is reported if a remaining node has the entries', async (t) => {
  for (const leaveTimeoutMs of [0, 250])
    t.match(leave(slowFleet(), ['c'], { leaveTimeoutMs }), { ends: ['timed-out'], count: 0 })
})

test('the statistics list only the latest incomplete handovers, and count all', async (t) => {
  const net = new SmallNet(['a'], { parts: dataParts, copies: 1 })
  const others = (status: Status) => Object.fromEntries(Array.from({ length: 17 }, (_, at) => [`n${at}`, status]))
  net.setView({ a: 'alive', ...others('alive') })
  net.setView({ a: 'alive', ...others('left') })
  net.run(500)
  const { incompleteHandovers, incompleteHandoverCount } = net.node('a').engine.status
  t.strictSame([incompleteHandovers.length, incompleteHandoverCount], [16, 17])
})
