/** Tests the claims of nodes that have declared each other dead, when they meet again. */
import { deadSearchMsMax } from '#node/replication/ownership/dead-search.js'
import { returnedClaimMsMax } from '#node/replication/peer-states.js'
import { test } from '#tap'
import type { Sent, SmallNet, SmallNode } from '../small-net.ts'
import { fleet, textOf } from '../three-nodes.ts'

const withoutC = ({ from, to }: Sent) => (from === 'c' || to === 'c' ? 'lost' : 1)
const withoutLinkToC = ({ from, to }: Sent) => ([from, to].sort().join() === 'a,c' ? 'lost' : 1)

function holdersOf(net: SmallNet, key: string): string[] {
  const holds = ({ engine }: SmallNode) => engine.ownershipOf(engine.ring.token(key)) === 'held'
  return [...net.nodes.values()].filter(holds).map(({ name }) => name)
}

test('a node that has declared its peers dead claims its ring tokens again when they return', async (t) => {
  const { net, a, b, key } = fleet()
  net.fate = ({ from, to }) => (from === 'a' || to === 'a' ? 'lost' : 1)
  net.setView({ a: 'alive', b: 'dead', c: 'dead' }, ['a'])
  b.perform(b.engine.unresponsive('a', net.now, b.moment))
  b.set(key, 'new')
  net.run(1_000)
  a.incarnation++
  net.setView({ a: 'alive', b: 'dead', c: 'dead' }, ['a'])
  t.equal(a.get(key).answer, undefined, 'it has learned of its own death, and waits for those peers')
  net.run(3_100)
  const alone = a.get(key)
  net.run(deadSearchMsMax)
  t.equal(textOf(alone.answer), 'old', 'it serves alone again')
  net.fate = () => 1
  net.setView(net.all)
  const read = a.get(key)
  net.run(1_000)
  t.equal(textOf(read.answer), 'new')
})

test('a node that has lost only the other zones waits for them too, unless a peer remains there', async (t) => {
  for (const [zoneOfC, waits] of [
    ['first', true],
    ['third', false],
  ] as const) {
    const { net, a, key } = fleet({ zones: { a: 'first', b: 'second', c: zoneOfC } })
    net.fate = ({ from, to }) => (from === 'b' || to === 'b' ? 'lost' : 1)
    net.setView({ ...net.all, b: 'dead' }, ['a', 'c'])
    net.run(1_000)
    a.incarnation++
    net.setView({ ...net.all, b: 'dead' }, ['a', 'c'])
    net.run(2_000)
    t.equal(textOf(a.get(key).answer), waits ? undefined : 'old')
    net.run(1_100)
    t.equal(textOf(a.get(key).answer), 'old')
    a.incarnation++
    net.setView({ ...net.all, b: 'dead' }, ['a', 'c'])
    net.run(100)
    t.equal(textOf(a.get(key).answer), 'old', "a further suspicion can only be a neighbour's")
  }
})

test('a node keeps serving when a member returns that it cannot reach', async (t) => {
  const { net, a, key } = fleet()
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.run(1_000)
  net.fate = withoutLinkToC
  net.node('c').incarnation++
  net.setView(net.all)
  net.run(100)
  t.equal(textOf(a.get(key).answer), 'old')
})

test('two nodes that have declared each other dead serve again although their link stays broken', async (t) => {
  const { net, a, key } = fleet()
  const [c, keyOfC] = [net.node('c'), net.keyOf('c', ['c', 'a'])]
  c.set(keyOfC, 'old')
  net.run(10)
  net.fate = withoutC
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.setView({ a: 'dead', b: 'dead', c: 'alive' }, ['c'])
  net.run(1_000)
  a.set(keyOfC, 'new')
  net.run(1_000)
  net.fate = withoutLinkToC
  for (const name of ['a', 'b', 'c']) net.node(name).incarnation++
  net.setView(net.all)
  net.run(returnedClaimMsMax - 500)
  t.equal(a.get(key).answer, undefined, 'the link may only be slow to recover')
  net.run(1_000)
  const reads = [a.get(key), c.get(keyOfC)]
  net.run(100)
  t.strictSame(
    reads.map(({ answer }) => textOf(answer)),
    ['old', 'new'],
  )
  t.equal(a.engine.ownershipOf(a.engine.ring.token(keyOfC)), 'none')
})

test('a node keeps waiting for a holder behind a broken link that it has not declared dead', async (t) => {
  const { net, a } = fleet()
  const [c, key] = [net.node('c'), net.keyOf('c', ['c', 'a'])]
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.run(1_000)
  net.fate = withoutLinkToC
  c.incarnation++
  net.setView(net.all)
  net.run(2 * returnedClaimMsMax)
  const token = a.engine.ring.token(key)
  t.strictSame([a.engine.ownershipOf(token), c.engine.ownershipOf(token)], ['held', 'claiming'])
})

test('a member that refutes its death and then declares a peer dead gives up its ring tokens when it returns', async (t) => {
  const { net, a, c } = fleet()
  net.fate = withoutLinkToC
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.run(1_000)
  c.incarnation++
  net.setView(net.all)
  net.run(20)
  net.setView({ ...net.all, a: 'dead' }, ['b', 'c'])
  net.run(300)
  a.incarnation++
  net.setView(net.all)
  net.run(returnedClaimMsMax + 1_000)
  t.strictSame(holdersOf(net, net.keyOf('a', ['a', 'c'])), ['a'])
})

test('it also does so if that peer returns much later, and only then sees the refutation', async (t) => {
  const { net, a, c } = fleet()
  net.fate = withoutLinkToC
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.run(1_000)
  c.incarnation++
  net.setView({ ...net.all, a: 'dead' }, ['b', 'c'])
  net.run(1_000)
  net.now += 61_000
  a.incarnation++
  net.setView(net.all)
  net.run(returnedClaimMsMax + 1_000)
  t.strictSame(holdersOf(net, net.keyOf('a', ['a', 'c'])), ['a'])
})

test('a claim keeps waiting for a member that has replied since its return', async (t) => {
  const { net, a, c } = fleet()
  for (const node of [c, a]) {
    const others = [...net.nodes.keys()].filter((name) => name !== node.name)
    net.setView({ ...net.all, [node.name]: 'dead' }, others)
    net.run(2_000)
    if (node === a) net.fate = withoutLinkToC
    node.incarnation++
    net.setView(net.all)
    net.run(returnedClaimMsMax + 1_000)
  }
  t.equal(a.engine.ownershipOf(a.engine.ring.token(net.keyOf('a', ['a', 'c']))), 'claiming')
})

test("a node's own pause does not count as waiting for the members that have returned", async (t) => {
  const { net, a, b, c } = fleet()
  const key = net.keyOf('c', ['c', 'a'])
  net.fate = withoutC
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.setView({ a: 'dead', b: 'dead', c: 'alive' }, ['c'])
  net.run(1_000)
  for (const node of [a, b, c]) node.incarnation++
  net.setView(net.all)
  net.run(100)
  c.isPaused = true
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.run(returnedClaimMsMax + 1_000)
  c.isPaused = false
  c.perform(c.engine.woke(c.moment))
  t.strictSame(holdersOf(net, key), ['a'])
})
