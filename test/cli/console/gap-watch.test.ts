import { DeathWatch } from '#cli/console/death-watch.js'
import { EventWatch } from '#cli/console/event-watch.js'
import { GapWatch } from '#cli/console/gap-watch.js'
import { recentMs } from '#cli/console/refusal-watch.js'
import { test } from '#tap'

const alive = (...names) => names.map((name) => ({ name, status: 'alive' }))

test('each gap counts once and for five minutes, also if its node misses a poll or restarts', async (t) => {
  const watch = new GapWatch()
  const members = alive('a', 'without pub/sub')
  const poll = (now: number, uptimeMs: number, gaps: number) =>
    watch.update(
      [
        { node: 'a', uptimeMs, pubsub: { gaps } },
        { node: 'without pub/sub', uptimeMs: now },
      ],
      members,
      now,
    ).count
  t.equal(poll(0, recentMs, 7), 0, 'gaps before the first poll may be old')
  t.equal(poll(1, recentMs + 1, 9), 2)
  t.equal(poll(10, 5, 1), 3, 'the node has restarted')
  t.equal(watch.update([], members, 11).count, 3)
  t.equal(poll(12, 7, 1), 3)
  t.equal(poll(recentMs + 1, recentMs - 4, 1), 1)
  t.equal(poll(recentMs + 5, recentMs, 1), 0)
})

const node = (name, uptimeMs, pubsub = {}) => ({ node: name, uptimeMs, pubsub })
const dead = [...alive('a'), { name: 'b', status: 'dead' }]

test('the subscribers of a node that fails count once, however the console learns of it', async (t) => {
  const rows = {
    'it is declared dead': [[node('a', 19_000)], dead],
    'it has restarted': [[node('a', 19_000), node('b', 500)], alive('a', 'b')],
    'it has restarted, and is older than before': [[node('a', 19_000), node('b', 8_000)], alive('a', 'b')],
    'it is no member of the restarted fleet': [[node('a', 500)], alive('a')],
  }
  for (const [title, [nodes, members]] of Object.entries(rows)) {
    const watch = new GapWatch()
    watch.update([node('a', 9_000), node('b', 2_000, { subscribers: 3 })], alive('a', 'b'), 0)
    for (const now of [10_000, 10_001]) t.hasStrict(watch.update(nodes, members, now), { count: 3 }, title)
    const { count, lostNodes } = watch.update([node('b', 1)], alive('a', 'b'), 20_000)
    t.strictSame([count, lostNodes.includes('b')], [3, true], `${title}, and then starts`)
    t.strictSame(watch.update([], alive('a', 'b'), 20_000 + recentMs), { count: 0, lostNodes: [] })
  }
})

test('a failed node without known subscribers is named only in a fleet that uses channels', async (t) => {
  for (const [published, lostNodes] of [
    [0, []],
    [1, ['b']],
  ])
    t.strictSame(new GapWatch().update([node('a', 9_000, { published })], dead, 0), { count: 0, lostNodes })
})

test('a node that leaves as planned, or repeats a reading, causes no gap', async (t) => {
  const watch = new GapWatch()
  for (const now of [0, 3_000]) watch.update([node('b', 2_000, { subscribers: 3 })], alive('b'), now)
  watch.update([], [{ name: 'b', status: 'left' }], 4_000)
  t.strictSame(watch.update([node('b', 100)], alive('b'), 5_000), { count: 0, lostNodes: [] })
})

test('a planned restart between two polls causes no gap, but a later crash does', async (t) => {
  const [watch, deaths] = [new GapWatch(), new DeathWatch()]
  const poll = (now, uptimeMs, ...reports) => {
    for (const [status, incarnation] of reports) deaths.add({ type: 'member', name: 'b', status, incarnation }, now)
    watch.excuse(deaths.takeDepartures())
    return watch.update([node('b', uptimeMs, { subscribers: 3 })], alive('b'), now).count
  }
  t.equal(poll(0, 9_000), 0)
  t.equal(poll(5_000, 2_000, ['left', 1], ['alive', 2]), 0)
  t.equal(poll(10_000, 1_000, ['left', 1], ['alive', 3]), 3, 'a repeated report of the departure is no excuse')
})

test('a planned stop of the whole fleet is a gap, because no node takes over the subscribers', async (t) => {
  const follow = (events, era) => events.follow({ identity: { fleet: 'shop' }, members: [] }, era, {})
  const rows = {
    'a poll finds no node': (events) => events.lose(0),
    'the next poll finds the restarted fleet': (events) => follow(events, 1),
  }
  for (const [title, notice] of Object.entries(rows)) {
    const [watch, events] = [new GapWatch(), new EventWatch()]
    follow(events, 0)
    watch.update([node('b', 9_000, { subscribers: 3 })], alive('b'), 0)
    events.deaths.add({ type: 'member', name: 'b', status: 'left', incarnation: 1 }, 1_000)
    notice(events)
    watch.excuse(events.deaths.takeDepartures())
    t.strictSame(watch.update([node('b', 500)], alive('b'), 5_000), { count: 3, lostNodes: ['b'] }, title)
  }
})
