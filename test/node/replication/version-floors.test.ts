/**
 * Tests version floors, which keep deleted entries from reappearing after a node has dropped their tombstones. The test
 * nodes have memory for only a few tombstones and tag invalidations.
 */
import { encodeTag, packTags } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import { tagHash } from '#node/store/tag-log.js'
import { test } from '#tap'
import { SmallNet } from './small-net.ts'

const named = (prefix: string) => Array.from({ length: 60 }, (_, at) => `${prefix}-${at}`)
const [deleted, invalidated, kept, late] = [named('deleted'), named('invalidated'), named('kept'), named('late')]
const everything = [...deleted, ...invalidated, ...kept, ...late]

function fleet(): SmallNet {
  const net = new SmallNet(['a', 'b', 'c'], {
    parts: dataParts,
    settings: { compareIntervalMs: 1_000, claimTokensMax: 4_096 },
    budgets: { tombstoneBytesMax: 500, tagRecordsMax: 16 },
  })
  net.setView(net.all)
  net.run(40)
  for (const key of [...deleted, ...kept]) net.node('a').set(key, 'old')
  for (const key of invalidated) net.node('a').set(key, 'old', { tags: packTags([key]) })
  net.run(1_500)
  return net
}

/**
 * Deletes some test keys through node a, and invalidates the tags of other test keys. Then floods the nodes with
 * further deletes and invalidations. The flood exceeds the nodes' limits, so they drop the tombstones and tag
 * invalidations for the test keys.
 */
function overflow(net: SmallNet): void {
  const node = net.node('a')
  for (const key of [...deleted, ...named('absent')]) {
    node.remove(key)
    net.run(5)
  }
  for (const tag of [...invalidated, ...named('unused')]) {
    node.engine.invalidate({ cache: 'default', tags: [tagHash(encodeTag(tag))] }, node.moment, () => {})
    node.perform(node.engine.takeEffects())
    net.run(8)
  }
}

function isolate(net: SmallNet, isMutual: boolean): void {
  net.fate = ({ from, to }) => (from === 'c' || to === 'c' ? 'refused' : 1)
  net.setView({ a: 'alive', b: 'alive', c: 'dead' }, ['a', 'b'])
  if (isMutual) net.setView({ a: 'dead', b: 'dead', c: 'alive' }, ['c'])
  net.run(1_000)
}

function readable(net: SmallNet, at: string): string[] {
  const answers = everything.map((key) => ({ key, box: net.node(at).get(key) }))
  for (let ms = 0; ms < 3_000 && answers.some(({ box }) => box.answer === undefined); ms++) net.run(1)
  return answers.flatMap(({ key, box: { answer } }) => {
    if (answer === undefined || !('outcome' in answer)) throw new Error(`${key}: ${answer?.message ?? 'no answer'}`)
    return answer.outcome.type === 'miss' ? [] : key
  })
}

/** Returns the test keys stored on running nodes, listing each key once per copy. */
function held(net: SmallNet): string[] {
  const nodes = [...net.nodes.values()].filter(({ isDown }) => !isDown)
  return everything.flatMap((key) => nodes.flatMap((node) => (node.storedValue(key) === undefined ? [] : key)))
}

const twice = (keys: readonly string[]) => keys.flatMap((key) => [key, key])

test('a node that was paused serves no key deleted in the meantime, even after the deletion records were dropped', async (t) => {
  const net = fleet()
  isolate(net, false)
  for (const key of late) net.node('a').set(key, 'new')
  overflow(net)
  t.ok(net.node('a').store.floors.isActive)
  net.fate = () => 1
  net.node('c').incarnation++
  net.setView(net.all)
  t.strictSame(readable(net, 'c'), [...kept, ...late], 'immediately after it resumes')
  net.run(8_000)
  t.strictSame(held(net), twice([...kept, ...late]))
})

for (const claims of ['all nodes claim their tokens again', 'the isolated node keeps its tokens']) {
  test(`after a partition, no deleted key reappears and the majority loses nothing: ${claims}`, async (t) => {
    const net = fleet()
    isolate(net, true)
    for (const key of late) net.node('a').set(key, 'new')
    overflow(net)
    t.ok(deleted.some((key) => net.node('c').storedValue(key) !== undefined))
    net.fate = () => 1
    for (const name of claims.startsWith('all') ? ['a', 'b', 'c'] : ['a', 'b']) net.node(name).incarnation++
    net.setView(net.all)
    net.run(10_000)
    t.strictSame(held(net), twice([...kept, ...late]))
  })
}

test('a join and a crash lose no entries, and repair goes idle even though the tombstones differ', async (t) => {
  const net = fleet()
  net.add('d')
  net.setView(net.all)
  overflow(net)
  net.run(6_000)
  t.strictSame(held(net), twice(kept))
  net.node('b').isDown = true
  net.setView({ ...net.all, b: 'dead' }, ['a', 'c', 'd'])
  overflow(net)
  net.run(6_000)
  t.strictSame(held(net), twice(kept))
  net.sent.length = 0
  net.run(3_000)
  t.strictSame(
    net.sent.map(({ request }) => request.type).filter((type) => !type.startsWith('compare')),
    [],
  )
  for (const name of ['a', 'c', 'd'])
    t.match(net.node(name).engine.status, { underReplicatedTokens: 0, strayTokens: 0 })
})

test('a coordinator that leaves before it has synced passes on its deletes, and no others', async (t) => {
  const net = fleet()
  const d = net.add('d')
  d.view(net.all)
  const { ring } = d.engine
  const gone = net.keyOf('d', ['d'])
  const token = ring.token(gone)
  let number = 0
  while (ring.token(`untouched-${number}`) !== token) number++
  const untouched = `untouched-${number}`
  for (const key of [gone, untouched]) net.node('a').set(key, 'old')
  // Node d cannot copy its ring tokens, and its peers hear nothing of its deletes.
  net.fate = ({ from, request, isReply }) =>
    from === 'd' && !isReply && ['pull', 'list', 'apply', 'evict'].includes(request.type) ? 'lost' : 1
  net.run(10)
  net.setView(net.all)
  net.run(200)
  for (const key of [gone, ...named('absent')]) {
    d.remove(key, { ack: 'one' })
    net.run(5)
  }
  t.ok(d.store.floors.dropped(token) > 0)
  t.equal(d.storedValue(untouched), undefined)
  net.setView({ ...net.all, d: 'leaving' })
  net.run(6_000)
  const values = (key: string) => ['a', 'b', 'c'].flatMap((name) => net.node(name).storedValue(key) ?? [])
  t.strictSame([values(gone), values(untouched)], [[], ['old', 'old']])
})

test('a replicated write that arrives after its tombstone was dropped is rejected', async (t) => {
  const net = fleet()
  const key = net.keyOf('a', ['a', 'b'])
  net.fate = ({ request, isReply }) => (request.type === 'apply' && !isReply ? 2_000 : 1)
  net.node('a').set(key, 'delayed', { ack: 'one' })
  net.fate = ({ request }) => (request.type === 'compare' ? 'lost' : 1)
  net.node('a').remove(key)
  overflow(net)
  net.run(500)
  t.equal(net.node('b').storedValue(key), undefined)
})

test('a returning node does not serve an old value after the value that replaced it has expired', async (t) => {
  const net = fleet()
  isolate(net, false)
  for (const key of deleted) net.node('a').set(key, 'short-lived', { ttlMs: 100 })
  net.run(1_200)
  for (const { store } of net.nodes.values()) store.sweep(net.now, 1_000)
  t.notOk(net.node('a').store.floors.isActive)
  net.fate = () => 1
  net.node('c').incarnation++
  net.setView(net.all)
  t.strictSame(readable(net, 'c'), [...invalidated, ...kept])
})
