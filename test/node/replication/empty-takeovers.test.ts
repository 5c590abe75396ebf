/** Tests the version floors of ring tokens that one side of a partition has taken over without their entries. */
import { dataParts } from '#node/replication/data-parts.js'
import { test } from '#tap'
import { SmallNet } from './small-net.ts'

const named = (prefix, length) => Array.from({ length }, (_, at) => `${prefix}-${at}`)
const [sessions, leavers] = [named('session', 80), named('leaver', 40)]
const ownersOf = (net, key) => net.node('a').engine.ring.owners(net.node('a').engine.ring.token(key))

function fleet(names, settings = {}) {
  const net = new SmallNet([...names], {
    parts: dataParts,
    settings: { compareIntervalMs: 1_000, claimTokensMax: 16_384, ...settings },
    budgets: { tombstoneBytesMax: 500, expiredVersionBytesMax: 176 },
  })
  // The first node begins alone, so it has held every ring token while that was empty.
  net.setView({ a: 'alive' }, ['a'])
  net.run(40)
  net.setView(net.all)
  net.run(500)
  for (const key of [...sessions, ...leavers]) net.node('a').set(key, 'old')
  net.run(1_500)
  // Each neighbour shares the ring token of a session, so dropping its record raises that token's floor.
  const { ring } = net.node('a').engine
  const wanted = new Set([...sessions, ...leavers].map((key) => ring.token(key)))
  const neighbours = named('other', 100_000).filter((key) => wanted.delete(ring.token(key)))
  return { net, neighbours }
}

function split(net, side) {
  const others = [...net.nodes.keys()].filter((name) => !side.includes(name))
  const viewOf = (alive) =>
    Object.fromEntries([...net.nodes.keys()].map((name) => [name, alive.includes(name) ? 'alive' : 'dead']))
  net.fate = ({ from, to }) => (side.includes(from) === side.includes(to) ? 1 : 'refused')
  for (const alive of [others, [...side]]) net.setView(viewOf(alive), alive)
  net.run(1_000)
  return viewOf(side)
}

function heal(net, ms = 8_000) {
  const running = [...net.nodes.values()].filter(({ isDown }) => !isDown)
  net.fate = () => 1
  for (const node of running) node.incarnation++
  const statuses = [...net.nodes].map(([name, { isDown }]) => [name, isDown ? 'left' : 'alive'])
  net.setView(
    Object.fromEntries(statuses),
    running.map(({ name }) => name),
  )
  net.run(ms)
  return (keys) => keys.filter((key) => running.some((node) => node.storedValue(key) !== undefined))
}

const churns = {
  deletes: (node, key) => node.remove(key),
  expiries: (node, key) => node.set(key, 'counter', { ttlMs: 1 }),
}

/** Logs out the leavers, and then leaves so many records that the nodes drop those of the logouts. */
function logOut(net, neighbours, churn = churns.deletes) {
  const node = net.node('a')
  for (const key of [...leavers, ...neighbours, ...named('last', 40)]) {
    ;(leavers.includes(key) ? churns.deletes : churn)(node, key)
    net.run(5)
    for (const { store } of net.nodes.values()) store.sweep(net.now, 1_000)
  }
  net.run(2_500)
}

for (const [names, side] of [
  ['abc', 'a'],
  ['abcde', 'ab'],
])
  for (const [kind, churn] of Object.entries(churns))
    test(`${kind} on ${side.length} of ${names.length} nodes cost no old entry, and undo no logout`, async (t) => {
      const { net, neighbours } = fleet(names)
      const unseen = sessions.filter((key) => ownersOf(net, key).every((owner) => !side.includes(owner)))
      split(net, side)
      logOut(net, neighbours, churn)
      const { store, engine } = net.node('a')
      t.ok(unseen.filter((key) => store.floors.dropped(engine.ring.token(key)) > 1).length > 10, 'they have floors')
      const storedOf = heal(net)
      t.strictSame([storedOf(sessions), storedOf(leavers)], [sessions, []])
      const statuses = [...net.nodes.values()].map(({ engine }) => engine.status)
      const removals = statuses.reduce((sum, { floorRemovals }) => sum + floorRemovals, 0)
      t.equal(statuses[0].hasVersionFloors, true)
      // Only the deletes displace the tombstones of the logouts, of which the stores keep ten.
      if (kind === 'deletes') t.ok(removals >= leavers.length && removals <= 2 * leavers.length, `${removals} removals`)
    })

test('a node that leaves during a partition passes on the deletes that its fellow owner has missed', async (t) => {
  const { net, neighbours } = fleet('abcde')
  const view = split(net, 'ab')
  const { fate } = net
  net.fate = () => 'refused'
  const { ring } = net.node('a').engine
  const own = leavers.filter((key) => ring.coordinator(ring.token(key)) === 'a')
  logOut(net, neighbours)
  net.run(60_000)
  net.fate = fate
  net.setView({ ...view, a: 'leaving' }, ['a', 'b'])
  net.run(5_000)
  t.equal(net.node('a').engine.status.strayTokens, 0, 'it has handed everything over')
  net.node('a').isDown = true
  t.ok(own.length > 10)
  t.strictSame(heal(net)(own), [])
})

/** Splits a and b from the others, and logs out the leavers while b is declared dead too. Then b returns. */
function logOutWithoutFellow({ hasPaused }) {
  const { net, neighbours } = fleet('abcde')
  const view = split(net, 'ab')
  const [{ fate }, b] = [net, net.node('b')]
  b.isPaused = true
  net.fate = () => 'refused'
  net.setView({ ...view, b: 'dead' }, ['a'])
  net.run(1_000)
  logOut(net, neighbours)
  net.fate = fate
  b.isPaused = false
  if (hasPaused) b.perform(b.engine.woke(b.moment))
  b.incarnation++
  net.setView(view, ['a', 'b'])
  net.run(10_000)
  return net
}

/** Heals the partition, and returns the leavers that a read finds at any time, also before the repair has finished. */
function leaversReadAfterHealing(net) {
  heal(net, 0)
  const found = new Set()
  for (let round = 0; round < 30; round++) {
    const reads = leavers.map((key) => [key, net.node('c').get(key)])
    net.run(200)
    for (const [key, { answer }] of reads) if (answer?.outcome?.type === 'hit') found.add(key)
  }
  return [...found]
}

test('after a partition, a delete holds although only one of two owners with equal floors has received it', async (t) => {
  t.strictSame(leaversReadAfterHealing(logOutWithoutFellow({ hasPaused: false })), [])
})

test('a coordinator that takes its ring tokens back during a partition covers the deletes that it has missed', async (t) => {
  const net = logOutWithoutFellow({ hasPaused: false })
  const own = leavers.filter((key) => ownersOf(net, key)[0] === 'b')
  net.node('a').isDown = true
  const returned = leaversReadAfterHealing(net).filter((key) => own.includes(key))
  t.ok(own.length > 10)
  t.strictSame(returned, [])
})

test('a replica that has paused during a partition covers the deletes that it has missed', async (t) => {
  const net = logOutWithoutFellow({ hasPaused: true })
  net.node('a').isDown = true
  t.strictSame(leaversReadAfterHealing(net), [])
})

test('a floor covers all keys again once the absent members have been gone for the grace period', async (t) => {
  const { net } = fleet('abcde', { tombstoneGraceMs: 5_000 })
  split(net, 'ab')
  const { floors } = net.node('a').store
  t.equal(floors.hasFiltered, true)
  net.run(15_000)
  t.equal(floors.hasFiltered, false)
})

test('the crash of one owner gives no floor a filter', async (t) => {
  const { net } = fleet('abc')
  net.node('c').isDown = true
  net.setView({ a: 'alive', b: 'alive', c: 'dead' }, ['a', 'b'])
  net.run(2_000)
  t.strictSame([net.node('a').store.floors.hasFiltered, net.node('b').store.floors.hasFiltered], [false, false])
})

test('a new replica that has once held a ring token while it was empty does not count as complete', async (t) => {
  const { net } = fleet('abc')
  const key = sessions.find((each) => !ownersOf(net, each).includes('a'))
  const { engine, store } = net.node('a')
  t.equal(store.floors.ceiling(engine.ring.token(key)), 1)
  net.fate = () => 'refused'
  net.setView({ a: 'alive', b: 'alive', c: 'dead' }, ['a'])
  t.equal(store.floors.ceiling(engine.ring.token(key)), 0)
})
